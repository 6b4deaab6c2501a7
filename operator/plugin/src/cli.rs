//! The command line. A verb or flag that was released stays.

mod check;
mod dumps;
mod look;

use std::{path::PathBuf, time::Duration};

use clap::{Args, Parser, Subcommand, ValueEnum};
use jiff::SignedDuration;

pub(crate) use self::check::Check;
pub(crate) use self::dumps::Dumps;
pub(crate) use self::look::{Before, Inclusion, Look};

const EXIT_CODES: &str = "Exit codes: 0 all is well, or done; 1 error; 2 wrong call; 3 needs you;
4 no writes, or commits wait; 5 refused; 6 --timeout is over; 7 partly undone;
8 partly checked; 130 Ctrl-C";

/// Inspect and operate PostgreSQL clusters. Without a verb: which cluster needs you?
#[derive(Debug, Parser)]
#[command(name = "kubectl-pgherd", bin_name = "kubectl pgherd", version = env!("PGHERD_BUILD"), after_help = EXIT_CODES)]
pub(crate) struct Cli {
    #[command(subcommand)]
    pub verb: Option<Verb>,
    /// List the clusters of all namespaces
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
    #[command(flatten, next_help_heading = "For all verbs")]
    pub connection: Connection,
    /// Stop waiting after this time, such as 10m [default: never]
    #[arg(long, global = true, value_name = "TIME", value_parser = parse_duration)]
    pub timeout: Option<Duration>,
    /// Print the result for a program
    #[arg(short, long, global = true, value_name = "FORMAT")]
    pub output: Option<Format>,
    /// Show and read times in UTC
    #[arg(long, global = true)]
    pub utc: bool,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
pub(crate) enum Format {
    Json,
}

#[derive(Clone, Debug, Default, Args)]
pub(crate) struct Connection {
    /// The namespace [default: that of the context]
    #[arg(short, long, global = true, value_parser = parse_name)]
    pub namespace: Option<String>,
    /// The context of the kubeconfig
    #[arg(long, global = true)]
    pub context: Option<String>,
    /// The kubeconfig
    #[arg(long, global = true, value_name = "FILE")]
    pub kubeconfig: Option<String>,
    /// Act as this user
    #[arg(long = "as", global = true)]
    pub user: Option<String>,
    /// Limit for each request; 0 for none [default: 30s]
    #[arg(long, global = true, value_name = "TIME", value_parser = parse_duration)]
    pub request_timeout: Option<Duration>,
}

impl Connection {
    /// The flags that lead kubectl to the same place.
    pub(crate) fn to_arguments(&self) -> Vec<String> {
        let flags = [
            ("-n", &self.namespace),
            ("--context", &self.context),
            ("--kubeconfig", &self.kubeconfig),
            ("--as", &self.user),
        ];
        flags.into_iter().filter_map(|(flag, value)| Some([flag.to_owned(), value.clone()?])).flatten().collect()
    }
}

#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Does it take writes, and does it need you?
    Status {
        #[command(flatten)]
        cluster: Named,
        /// Show every change until Ctrl-C
        #[arg(short, long)]
        watch: bool,
    },
    /// Why, and what to type
    Explain(Named),
    /// Would this Kubernetes accept the cluster, and let it fail over?
    Check(Check),
    /// Pack objects, Events and logs into a file, without secrets
    Report {
        #[command(flatten)]
        cluster: Named,
        /// The new file [default: NAME-TIME.tar.gz]
        #[arg(long)]
        file: Option<PathBuf>,
    },
    /// Open psql as superuser in the application's database
    Psql {
        #[command(flatten)]
        cluster: Named,
        /// The instance [default: the primary]
        #[arg(value_parser = parse_pod)]
        pod: Option<String>,
        /// Arguments for psql
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Make a backup, and wait until it is restorable
    Backup(Change),
    /// List the scheduled dumps, or download one
    Dumps(Dumps),
    /// Make another instance the primary
    #[command(aliases = ["switchover", "promote"])]
    Move {
        #[command(flatten)]
        change: Change,
        /// The new primary [default: the best replica]
        #[arg(value_parser = parse_pod)]
        pod: Option<String>,
        /// Promote POD although the failover is blocked. Commits can be lost
        #[arg(long, requires = "pod")]
        force: bool,
    },
    /// Give a replica a new copy of the data
    Rebuild {
        #[command(flatten)]
        change: Change,
        /// The replica
        #[arg(value_parser = parse_pod)]
        pod: String,
        /// Also replace its volumes, as for a replica that does not answer
        #[arg(long)]
        delete_volumes: bool,
    },
    /// Get back the data of an earlier time, in a new cluster or in place
    Restore(Restore),
    /// Find what was dropped or deleted, look at it, and undo that
    Look(Look),
    /// Promote a standby cluster, after a disaster or in a regional switchover
    TakeOver(TakeOver),
    /// Install tab completion beside this program
    Completion,
    // People try the following verbs, which other plugins have.
    #[command(hide = true, aliases = ["get", "ls"])]
    List {
        #[arg(short = 'A', long)]
        all_namespaces: bool,
    },
    #[command(hide = true)]
    Version,
    #[command(hide = true)]
    Restart(Unread),
    #[command(hide = true, alias = "log")]
    Logs(Unread),
    #[command(hide = true)]
    Complete {
        #[arg(last = true)]
        words: Vec<String>,
    },
}

/// The arguments of a verb that only names the command to use instead.
#[derive(Debug, Args)]
pub(crate) struct Unread {
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    words: Vec<String>,
}

impl Unread {
    fn cluster(&self) -> String {
        self.words.first().and_then(|word| parse_cluster(word).ok()).unwrap_or_else(|| "CLUSTER".to_owned())
    }

    pub(crate) fn hint_at_restart(&self) -> String {
        let command = format!("kubectl annotate pgc {} pgherd.dev/restart=now", self.cluster());
        format!("There is no verb restart. This restarts the instances one by one: {command}")
    }

    pub(crate) fn hint_at_logs(&self) -> String {
        let command = format!("kubectl logs -l pgherd.dev/cluster={} -c postgres --prefix", self.cluster());
        format!("There is no verb logs. This shows the logs of all instances: {command}")
    }
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// The cluster
    #[arg(value_parser = parse_cluster)]
    pub name: String,
}

#[derive(Debug, Args)]
pub(crate) struct Change {
    /// The cluster
    #[arg(value_parser = parse_cluster)]
    pub name: String,
    /// Don't ask, unless data can be lost
    #[arg(short, long)]
    pub yes: bool,
    /// Don't ask even if data can be lost; takes the cluster's name
    #[arg(long, value_name = "NAME")]
    pub confirm: Option<String>,
    /// Print the object or patch, and change nothing
    #[arg(long)]
    pub dry_run: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Restore {
    #[command(flatten)]
    pub change: Change,
    /// latest, 10:21 (the last one), "5 minutes ago", "2026-11-22 10:21:30 UTC", RFC 3339, or an id from look --dropped
    #[arg(long, value_name = "TIME")]
    pub to: String,
    /// Follow this timeline [default: the one that was being written at TIME]
    #[arg(long, value_name = "NUMBER", value_parser = parse_timeline)]
    pub timeline: Option<u32>,
    /// Set the cluster itself back. Later writes are lost
    #[arg(long)]
    pub in_place: bool,
    /// The new cluster's name [default: NAME-HHMM]
    #[arg(long, value_name = "NEW", conflicts_with = "in_place", value_parser = parse_name)]
    pub into: Option<String>,
}

#[derive(Debug, Args)]
pub(crate) struct TakeOver {
    #[command(flatten)]
    pub change: Change,
    /// After a disaster: the time that the standby must have reached [default: the time that it shows]
    #[arg(long, value_name = "TIME", conflicts_with_all = ["handover", "from_context", "from_namespace"])]
    pub reached: Option<String>,
    /// A regional switchover: the token in status.handover of a source that is retired already
    #[arg(long, value_name = "TOKEN", conflicts_with_all = ["from_context", "from_namespace"])]
    pub handover: Option<String>,
    /// A regional switchover: first retire the source in this context of the kubeconfig
    #[arg(long, value_name = "CONTEXT")]
    pub from_context: Option<String>,
    /// A regional switchover: first retire the source in this namespace [default: as for the standby]
    #[arg(long, value_name = "NAMESPACE", value_parser = parse_name)]
    pub from_namespace: Option<String>,
}

/// Names become part of URLs.
fn parse_name(text: &str) -> Result<String, &'static str> {
    let is_name = text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'));
    match is_name && !text.is_empty() && !text.starts_with('-') {
        true => Ok(text.to_owned()),
        false => Err("a name has only a-z, 0-9 and '-', such as shop"),
    }
}

/// Also with its kind before it, as kubectl takes and prints it.
fn parse_cluster(text: &str) -> Result<String, &'static str> {
    parse_with_kind(text, &["pgc", "postgrescluster", "postgresclusters"])
}

fn parse_pod(text: &str) -> Result<String, &'static str> {
    parse_with_kind(text, &["po", "pod", "pods"])
}

fn parse_with_kind(text: &str, kinds: &[&str]) -> Result<String, &'static str> {
    let is_known = |kind: &str| kinds.contains(&kind.to_lowercase().trim_end_matches(".pgherd.dev"));
    parse_name(text.split_once('/').filter(|(kind, _)| is_known(kind)).map_or(text, |(_, name)| name))
}

/// The names of backups and WAL files have the timeline in hexadecimal, with leading zeros.
fn parse_timeline(text: &str) -> Result<u32, &'static str> {
    let number = text.parse().ok().filter(|_| !text.trim_start_matches('+').starts_with('0'));
    number.ok_or("give a decimal number from 1 on; 00000010 in a backup's id is timeline 16")
}

/// A bare number is seconds, as for kubectl.
fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    let with_unit = || text.parse::<SignedDuration>().ok()?.try_into().ok();
    text.parse().ok().map(Duration::from_secs).or_else(with_unit).ok_or("write a time such as 30s, 10m or 1h")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        Cli::try_parse_from(line.split(' '))
    }

    #[test]
    fn flags_stand_before_or_behind_the_verb() {
        let cli = parse("pgherd -n prod status shop --as ann --timeout 1m30s --request-timeout 5").unwrap();
        assert_eq!(cli.connection.to_arguments(), ["-n", "prod", "--as", "ann"]);
        assert_eq!(cli.timeout, Some(Duration::from_secs(90)));
        assert_eq!(cli.connection.request_timeout, Some(Duration::from_secs(5)));
    }

    #[test]
    fn names_may_have_their_kind_and_the_verbs_of_other_plugins_are_understood() {
        for line in
            ["move pgc/shop pod/shop-1", "promote postgrescluster.pgherd.dev/shop shop-1", "switchover shop po/shop-1"]
        {
            let Some(Verb::Move { change, pod, .. }) = parse(&format!("pgherd {line}")).unwrap().verb else {
                panic!("{line}")
            };
            assert_eq!((change.name.as_str(), pod.as_deref()), ("shop", Some("shop-1")));
        }
        assert!(parse("pgherd status pod/shop-1").is_err() && parse("pgherd status pgc/../x").is_err());
        assert!(matches!(parse("pgherd list -A").unwrap().verb, Some(Verb::List { all_namespaces: true })));
        let Some(Verb::Restart(words)) = parse("pgherd restart pgc/shop --now").unwrap().verb else {
            panic!("no hint")
        };
        assert!(words.hint_at_restart().ends_with("kubectl annotate pgc shop pgherd.dev/restart=now"));
    }

    #[test]
    fn wrong_calls_exit_with_2() {
        for line in [
            "status",
            "status ../secrets",
            "move shop --force",
            "check",
            "check shop -f shop.yaml",
            "restore shop",
            "take-over shop --reached 10:21 --from-context south",
            "take-over shop --handover pgherd1-A --from-namespace south",
            "--timeout=-1s",
            "-o xml",
            "restore shop --to latest --timeline 00000010",
            "restore shop --to latest --timeline +0",
        ] {
            assert_eq!(parse(&format!("pgherd {line}")).unwrap_err().exit_code(), 2, "{line}");
        }
    }
}
