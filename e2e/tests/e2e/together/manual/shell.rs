//! A reader's shell. It runs a command of the manual for real, or tries it as far as that leaves the cluster as it is.

use pgherd_e2e::{
    Result,
    kubectl::{kubectl, run},
};
use serde_json::Value;
use tempfile::TempDir;

/// Commands with these words wait for a person, or need what the test does not have.
const IMPOSSIBLE: [&str; 15] = [
    " -w",
    " --watch",
    " --follow",
    " -f",
    " -k ",
    "-file",
    "podmonitor",
    ":9187",
    "prometheusrule",
    "--all --install-missing",
    "rollout restart",
    "rollout undo",
    "--previous",
    " < ",
    "…",
];

/// Verbs of kubectl that really run.
const READING: [&str; 7] = ["get", "events", "describe", "logs", "exec", "explain", "rollout"];
/// Verbs that get a dry run. A verb that is in neither list is not run.
const WRITING: [&str; 11] =
    ["annotate", "cordon", "create", "delete", "drain", "label", "patch", "scale", "set", "taint", "uncordon"];

/// How far a command was tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tried {
    Run,
    DryRun,
    /// The program knows the subcommand and the flags.
    FlagsOnly,
    /// The server understood it, but it names an object that the tutorial does not create.
    ObjectMissing,
    NotRun,
}

pub(super) struct Shell<'a> {
    pub(super) namespace: &'a str,
    /// Holds a kubeconfig whose context has the namespace, and the files that commands write.
    folder: TempDir,
    /// Declares the variables that earlier commands have set.
    variables: String,
}

impl<'a> Shell<'a> {
    pub(super) async fn open(namespace: &'a str) -> Result<Self> {
        let config = run("kubectl", &["config", "view", "--minify", "--flatten", "-o=json"], None).await?;
        let mut config: Value = serde_json::from_str(&config)?;
        config["contexts"][0]["context"]["namespace"] = Value::from(namespace);
        let folder = tempfile::tempdir()?;
        std::fs::write(folder.path().join("kubeconfig"), config.to_string())?;
        Ok(Self { namespace, folder, variables: String::new() })
    }

    /// Runs the command in the checkout's root, and returns what it printed on both streams.
    pub(super) async fn run(&mut self, command: &str) -> Result<String> {
        let variable =
            command.split_once('=').map(|(name, _)| name).filter(|name| name.chars().all(char::is_alphabetic));
        let ran = match variable {
            Some(name) => self.run_script(&format!("{command}\ndeclare -p {name}")).await,
            None => self.run_script(&format!("exec 2>&1\n{command}")).await,
        };
        let printed = ran.map_err(|error| format!("{command}: {error}"))?;
        if variable.is_some() {
            self.variables += &printed;
            return Ok(String::new());
        }
        Ok(printed)
    }

    async fn run_script(&self, script: &str) -> Result<String> {
        let script =
            format!("set -eo pipefail\nexport KUBECONFIG=$1/kubeconfig\n{}{{ {script}\n}} </dev/null", self.variables);
        run("timeout", &["600", "bash", "-s", &self.folder.path().to_string_lossy()], Some(&script)).await
    }

    pub(super) async fn try_command(&self, command: &str) -> Result<Tried> {
        let (script, tried) = match decide_trial(command) {
            Tried::FlagsOnly => {
                let own = command.split(" -- ").next().unwrap_or(command);
                let own = own.split(['|', '>', ';', '&']).next().unwrap_or(own);
                (format!("{} --help", own.replace("NAME", "shop")), Tried::FlagsOnly)
            }
            Tried::NotRun => return Ok(Tried::NotRun),
            tried => (format!("{}\n{command}", build_guards()), tried),
        };
        if let Err(error) = self.run_script(&format!("cd \"$1\"\n{script}")).await {
            return if names_missing_object(&error.to_string()) { Ok(Tried::ObjectMissing) } else { Err(error) };
        }
        // kubectl prints nothing for a field that does not exist.
        if let Some((field, _)) =
            command.split_once("pgc shop -o jsonpath='{").and_then(|(_, rest)| rest.split_once(['}', '[']))
        {
            kubectl(self.namespace, &["explain", &format!("postgrescluster{}", field.trim_start_matches("range "))])
                .await?;
        }
        Ok(tried)
    }
}

/// Shell functions that turn each writing kubectl into a dry run. The filters may find nothing in this cluster's output.
fn build_guards() -> String {
    format!(
        r#"kubectl() {{
          local verb=$1
          case $verb in -n | --namespace) verb=$3 ;; esac
          case $verb in
            {}) timeout 120 kubectl "$@" ;;
            *) command kubectl --dry-run=server --warnings-as-errors "$@" ;;
          esac
        }}
        grep() {{ command grep "$@" || [ $? = 1 ]; }}
        head() {{ command head "$@"; cat >/dev/null; }}"#,
        READING.join("|")
    )
}

fn decide_trial(command: &str) -> Tried {
    if command.starts_with("pgherd ") || command.starts_with("kubectl pgherd") {
        return if command.contains(['…', '[']) { Tried::NotRun } else { Tried::FlagsOnly };
    }
    let verbs: Vec<&str> = command.split("kubectl ").skip(1).map(find_verb).collect();
    let is_known = |verb: &&str| READING.contains(verb) || WRITING.contains(verb);
    if !command.starts_with("kubectl ") || !verbs.iter().all(is_known) || !is_possible(command) {
        Tried::NotRun
    } else if verbs.iter().all(|verb| READING.contains(verb)) {
        Tried::Run
    } else if command.split(' ').count() <= 3 {
        // `kubectl delete pod` only names a command.
        Tried::NotRun
    } else {
        Tried::DryRun
    }
}

fn find_verb(arguments: &str) -> &str {
    match arguments.split_whitespace().collect::<Vec<_>>()[..] {
        ["-n" | "--namespace", _, verb, ..] | [verb, ..] => verb,
        [] => "",
    }
}

/// A word in capitals, outside quotes and column headings, is for the reader to fill in.
fn is_possible(command: &str) -> bool {
    let arguments = command.split("custom-columns=").next().unwrap_or(command);
    let mut words = arguments.split(['\'', '"']).step_by(2).flat_map(|text| text.split(|c: char| !c.is_alphabetic()));
    let has_placeholder = words.any(|word| word.len() > 2 && word.chars().all(char::is_uppercase));
    !has_placeholder && !IMPOSSIBLE.iter().any(|words| command.contains(words))
}

/// Whether kubectl or psql failed only because the page speaks of other objects than the tutorial's. The cluster `shop` must be found.
fn names_missing_object(error: &str) -> bool {
    let is_of_object =
        |line: &str| ["relation", "role", "database"].iter().any(|kind| line.contains(&format!("  {kind} \"")));
    let is_missing =
        |line: &str| line.contains("\" not found") || line.contains("does not exist") && is_of_object(line);
    (error.lines().any(is_missing) || error.contains("already exists")) && !error.contains("\"shop\" not found")
}
