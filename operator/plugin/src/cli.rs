//! The command line. A verb or flag that was released stays.

mod check;
mod dumps;
mod hints;
mod look;
mod move_writes;
mod moving;
#[cfg(test)]
mod tests;
mod top;
mod undo;

use std::{path::PathBuf, time::Duration};

use clap::{Args, Parser, Subcommand, ValueEnum};
use pgherd_core::quantity;

pub(crate) use self::check::Check;
pub(crate) use self::dumps::Dumps;
pub(crate) use self::hints::find_hint;
pub(crate) use self::look::{Before, Inclusion, Look, Overrides};
pub(crate) use self::move_writes::MoveWrites;
pub(crate) use self::moving::{MoveIn, TakeOver};
pub(crate) use self::top::Top;
pub(crate) use self::undo::Undo;

const EXIT_CODES: &str = "Exit codes: 0 all is well, or done; 1 error; 2 wrong call; 3 needs you;
4 no writes, or commits wait; 5 refused; 6 --timeout is over; 7 partly undone;
8 partly checked; 130 Ctrl-C";

/// Inspect and operate PostgreSQL clusters. Without a verb, list the clusters.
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
    /// Show whether a cluster takes writes, and whether it needs you
    #[command(after_help = "Example:\n  kubectl pgherd status shop")]
    Status {
        #[command(flatten)]
        cluster: Named,
        /// Show every change until Ctrl-C
        #[arg(short, long)]
        watch: bool,
    },
    /// Explain what is wrong with a cluster, and which command helps
    #[command(after_help = "Example:\n  kubectl pgherd explain shop")]
    Explain(Named),
    /// Show a loss that the cluster waits for, and accept it
    #[command(
        after_help = "Examples:\n  kubectl pgherd accept shop\n  kubectl pgherd accept shop BackupsFound --confirm shop"
    )]
    Accept {
        #[command(flatten)]
        change: Change,
        /// The status word of the loss. It is needed with --confirm, and if there are several
        word: Option<String>,
    },
    /// Show what the sessions do and wait for, now or in the last day
    #[command(after_help = "Examples:\n  kubectl pgherd top shop\n  kubectl pgherd top shop --since 2h")]
    Top(Top),
    /// List the last failovers and operations, such as rollouts, restores and upgrades
    #[command(after_help = "Example:\n  kubectl pgherd history shop")]
    History(Named),
    /// Check whether this Kubernetes would accept a cluster, and let it fail over
    #[command(after_help = "Examples:\n  kubectl pgherd check -f shop.yaml\n  kubectl pgherd check shop --store")]
    Check(Check),
    /// Translate the manifests of CloudNativePG, without changing anything
    #[command(after_help = "Example:\n  kubectl pgherd convert -f shop.yaml")]
    Convert(Convert),
    /// Move a cluster of CloudNativePG to pgherd, with a short pause of the writes
    #[command(after_help = "Examples:\n  kubectl pgherd move-in shop --dry-run\n  kubectl pgherd move-in shop")]
    MoveIn(MoveIn),
    /// Pack objects, Events and logs into a file, without secrets
    #[command(after_help = "Example:\n  kubectl pgherd report shop")]
    Report {
        #[command(flatten)]
        cluster: Named,
        /// The new file [default: NAME-TIME.tar.gz]
        #[arg(long)]
        file: Option<PathBuf>,
    },
    /// Open psql as superuser in the application's database
    #[command(
        after_help = "Examples:\n  kubectl pgherd psql shop\n  kubectl pgherd psql shop shop-1 -- -c 'SELECT now()'"
    )]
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
    #[command(after_help = "Example:\n  kubectl pgherd backup shop")]
    Backup(Change),
    /// List the backups
    #[command(after_help = "Example:\n  kubectl pgherd backups shop")]
    Backups(Named),
    /// List the scheduled dumps, or download one
    #[command(after_help = "Examples:\n  kubectl pgherd dumps shop\n  kubectl pgherd dumps shop --database app")]
    Dumps(Dumps),
    /// Make another instance the primary
    #[command(after_help = "Example:\n  kubectl pgherd switchover shop shop-1")]
    #[command(aliases = ["move", "promote"])]
    Switchover {
        #[command(flatten)]
        change: Change,
        /// The new primary [default: the best replica]
        #[arg(value_parser = parse_pod)]
        pod: Option<String>,
        /// Promote POD although the failover is blocked. Commits can be lost
        #[arg(long, requires = "pod")]
        force: bool,
    },
    /// Restart the instances one by one, the primary last
    #[command(after_help = "Example:\n  kubectl pgherd restart shop")]
    Restart(Change),
    /// Replace the certificate authority without an outage
    #[command(after_help = "Examples:\n  kubectl pgherd replace-ca shop\n  kubectl pgherd replace-ca shop --finish")]
    ReplaceCa {
        #[command(flatten)]
        change: Change,
        /// The clients trust both CAs: change the certificates, and drop the old CA
        #[arg(long)]
        finish: bool,
    },
    /// Give a replica a new copy of the data
    #[command(after_help = "Example:\n  kubectl pgherd rebuild shop shop-2")]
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
    /// Get back the data of an earlier time, in a new cluster, in place, or for one database
    #[command(
        after_help = "Examples:\n  kubectl pgherd restore shop --to 10:21 --into shop-copy\n  kubectl pgherd restore shop --to 10:21 --database app"
    )]
    Restore(Restore),
    /// List what was dropped or deleted, or open the database as it was before that
    #[command(after_help = "Examples:\n  kubectl pgherd look shop\n  kubectl pgherd look shop --before last")]
    Look(Look),
    /// Undo a drop, a delete or an update while the cluster runs
    #[command(after_help = "Examples:\n  kubectl pgherd undo shop\n  kubectl pgherd undo shop 2:0/702F9E0 --dry-run")]
    Undo(Undo),
    /// Compare the tables and schemas on both servers of a migration
    #[command(after_help = "Example:\n  kubectl pgherd compare shop17")]
    Compare {
        #[command(flatten)]
        cluster: Named,
        /// Also exit with 3 if a database stays behind, or if a schema, a grant, a large object or a row of an unlogged table or of an extension differs
        #[arg(long)]
        strict: bool,
    },
    /// Perform the cutover of a migration or its failback, or finish the migration
    #[command(
        after_help = "Examples:\n  kubectl pgherd move-writes shop17 --dry-run\n  kubectl pgherd move-writes shop17\n  kubectl pgherd move-writes shop17 --finish"
    )]
    MoveWrites(MoveWrites),
    /// Promote a standby cluster, after a disaster or in a planned move
    #[command(
        after_help = "Examples:\n  kubectl pgherd take-over shop --from-context south\n  kubectl pgherd take-over shop --control-data control.txt"
    )]
    TakeOver(TakeOver),
    /// Install tab completion beside this program
    #[command(after_help = "Example:\n  kubectl pgherd completion")]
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
    Complete {
        #[arg(last = true)]
        words: Vec<String>,
    },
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
pub(crate) struct Convert {
    /// A manifest, a folder of manifests, or - for standard input; can be repeated
    #[arg(short, long, value_name = "FILE", required = true)]
    pub filename: Vec<PathBuf>,
    /// The new cluster is called NAME-SUFFIX, so that it can run beside the old one
    #[arg(long, default_value = "pg", value_parser = parse_name)]
    pub suffix: String,
    /// The new cluster copies the old one and follows it by streaming, until you take over
    #[arg(long)]
    pub follow: bool,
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
    /// Restore the cluster itself. Later writes are lost
    #[arg(long)]
    pub in_place: bool,
    /// The new cluster's name [default: NAME-HHMM]
    #[arg(long, value_name = "NEW", conflicts_with = "in_place", value_parser = parse_name)]
    pub into: Option<String>,
    /// Restore only this database, to a time or an id. The present one stays as DATABASE_replaced
    #[arg(long, conflicts_with_all = ["in_place", "into", "let_postgres_try"])]
    pub database: Option<String>,
    /// Make the copy even if pgherd finds a break in the WAL. It opens only if PostgreSQL reaches the target
    #[arg(long, conflicts_with = "in_place")]
    pub let_postgres_try: bool,
    #[command(flatten)]
    pub overrides: Overrides,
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

fn parse_duration(text: &str) -> Result<Duration, &'static str> {
    quantity::parse_duration(text).map(|it| it.unsigned_abs()).or(Err("write a time such as 30s, 10m, 1h or 2d"))
}
