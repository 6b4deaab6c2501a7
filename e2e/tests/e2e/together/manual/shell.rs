//! Runs a command of the manual as far as that leaves the cluster as it is.

use std::path::PathBuf;

use pgherd_e2e::{
    Result,
    kubectl::{kubectl, run},
};

/// Commands with these words wait for a person, or need what the test does not have.
const IMPOSSIBLE: [&str; 11] = [
    " edit ",
    " -w",
    "kubectl wait",
    "podmonitor",
    " -f",
    "shop-pooler",
    "--from-file",
    "--all --install-missing",
    "krew",
    "rollout restart",
    "…",
];

/// Verbs of kubectl that have no dry run.
const READING: [&str; 7] = ["get", "events", "describe", "logs", "exec", "explain", "rollout"];

/// How far a command was tried.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Tried {
    Run,
    DryRun,
    /// The program knows the subcommand and the flags.
    FlagsOnly,
    NotRun,
}

pub(super) struct Shell<'a> {
    pub(super) namespace: &'a str,
    /// For the files that commands name.
    pub(super) folder: PathBuf,
}

impl Shell<'_> {
    pub(super) async fn run(&self, command: &str) -> Result<String> {
        self.run_with(command, "").await
    }

    /// `flags` go to each kubectl that changes something.
    async fn run_with(&self, command: &str, flags: &str) -> Result<String> {
        let script = format!(
            r#"set -eo pipefail; cd "$1"; PATH="$2:$PATH"
            kubectl() {{
              case $1 in
                pgherd) command kubectl "$@" ;;
                {1}) timeout 120 kubectl -n {0} "$@" ;;
                *) command kubectl -n {0} "$@" {flags} ;;
              esac
            }}
            {{ {command}
            }} </dev/null"#,
            self.namespace,
            READING.join("|")
        );
        let test = std::env::current_exe()?;
        let programs = test.ancestors().find(|folder| folder.join("pgherd").is_file()).ok_or("pgherd is not built")?;
        let ran =
            run("bash", &["-s", &self.folder.to_string_lossy(), &programs.to_string_lossy()], Some(&script)).await;
        ran.map_err(|error| format!("{command}: {error}").into())
    }

    pub(super) async fn try_command(&self, command: &str) -> Result<Tried> {
        let (command, flags, tried) = match command.split(' ').collect::<Vec<_>>()[..] {
            ["pgherd", ..] | ["kubectl", "pgherd", ..]
                if command.contains(['|', '>', ';', '&']) || command.contains(" -- ") =>
            {
                return Ok(Tried::NotRun);
            }
            ["pgherd", ..] | ["kubectl", "pgherd", ..] => (format!("{command} --help"), "", Tried::FlagsOnly),
            ["kubectl", verb, ..] if is_possible(command) => {
                let reads = READING.contains(&verb);
                (
                    command.to_owned(),
                    "--dry-run=server --warnings-as-errors",
                    if reads { Tried::Run } else { Tried::DryRun },
                )
            }
            _ => return Ok(Tried::NotRun),
        };
        self.run_with(&command, flags).await?;
        // kubectl prints nothing for a field that does not exist.
        if let Some((field, _)) =
            command.split_once("pgc shop -o jsonpath='{").and_then(|(_, rest)| rest.split_once(['}', '[']))
        {
            kubectl(self.namespace, &["explain", &format!("postgrescluster{field}")]).await?;
        }
        Ok(tried)
    }
}

/// A word in capitals, outside quotes, is for the reader to fill in.
fn is_possible(command: &str) -> bool {
    let mut words = command.split(['\'', '"']).step_by(2).flat_map(|text| text.split(|c: char| !c.is_alphabetic()));
    let has_placeholder = words.any(|word| word.len() > 2 && word.chars().all(char::is_uppercase));
    !has_placeholder && !IMPOSSIBLE.iter().any(|words| command.contains(words))
}
