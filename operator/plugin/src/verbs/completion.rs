//! Tab completion. kubectl runs `kubectl_complete-pgherd` for it; krew installs only one file, so the plugin writes that.

use std::{
    env,
    fs::OpenOptions,
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};

use clap::{ArgMatches, Command, CommandFactory, FromArgMatches};
use kube::api::ListParams;

use crate::{
    api::{Api, CLUSTERS, Kind},
    cli::{Cli, Connection},
    error::{DONE, Error, Result},
    json::Fields,
    screens::members::list_pods,
    terminal,
};

const SCRIPT: (&str, &str) = match cfg!(windows) {
    true => ("kubectl_complete-pgherd.cmd", "@kubectl-pgherd complete -- %*\r\n"),
    false => ("kubectl_complete-pgherd", "#!/bin/sh\nexec kubectl-pgherd complete -- \"$@\"\n"),
};
/// The last line, which tells the shell to offer no file names.
const NO_FILES: &str = ":4";
/// The last line that lets the shell offer them.
const FILES: &str = ":0";
const FILE_FLAGS: [&str; 4] = ["-f", "--filename", "--file", "--kubeconfig"];

pub(crate) fn install() -> Result<i32> {
    let program = env::current_exe().map_err(|error| Error::Io("find this program".to_owned(), error))?;
    let Some(folder) = find_own_folder(&program, env::split_paths(&env::var_os("PATH").unwrap_or_default())) else {
        let advice = "Put it there as kubectl-pgherd, and run this command again.";
        return Err(Error::Failed(format!("{} is not on PATH, where kubectl looks. {advice}", program.display())));
    };
    let path = folder.join(SCRIPT.0);
    let mut options = OpenOptions::new();
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o755);
    let file = options.write(true).create(true).truncate(true).open(&path);
    let written = file.and_then(|mut file| file.write_all(SCRIPT.1.as_bytes()));
    written.map_err(|error| Error::Io(format!("write {}", path.display()), error))?;
    terminal::print(&format!("Wrote {}. It works wherever kubectl's own completion does.", path.display()))?;
    Ok(DONE)
}

/// The folder through which kubectl finds this very program, perhaps by a link. Another copy does not count.
fn find_own_folder(program: &Path, mut folders: impl Iterator<Item = PathBuf>) -> Option<PathBuf> {
    let (program, name) = (program.canonicalize().ok()?, format!("kubectl-pgherd{}", env::consts::EXE_SUFFIX));
    folders.find(|folder| folder.join(&name).canonicalize().is_ok_and(|found| found == program))
}

/// Prints the choices for the last word.
pub(crate) async fn complete(words: &[String]) -> Result<i32> {
    let (begun, before) = words.split_last().map_or(("", words), |(last, before)| (last.as_str(), before));
    if before.last().is_some_and(|flag| FILE_FLAGS.contains(&flag.as_str())) {
        return terminal::print(FILES).map(|()| DONE);
    }
    // An error would garble the line that is being typed.
    let mut choices = list_choices(before, begun).await.unwrap_or_default();
    choices.retain(|choice| choice.starts_with(begun));
    choices.push(NO_FILES.to_owned());
    terminal::print(&choices.join("\n"))?;
    Ok(DONE)
}

async fn list_choices(before: &[String], begun: &str) -> Option<Vec<String>> {
    let mut root = Cli::command().ignore_errors(true);
    root.build();
    let typed = root.try_get_matches_from_mut(["pgherd"].into_iter().chain(before.iter().map(String::as_str))).ok()?;
    let verb = typed.subcommand_name().and_then(|name| root.find_subcommand(name));
    let mut flags = verb.unwrap_or(&root).get_arguments().filter(|argument| !argument.is_positional());
    if begun.starts_with('-') {
        return Some(
            flags
                .filter(|flag| !flag.is_hide_set())
                .filter_map(|flag| Some(format!("--{}", flag.get_long()?)))
                .collect(),
        );
    }
    let last = before.last().map_or("", String::as_str);
    let open = flags.find(|flag| {
        let spellings =
            [flag.get_long().map(|long| format!("--{long}")), flag.get_short().map(|short| format!("-{short}"))];
        flag.get_action().takes_values() && spellings.contains(&Some(last.to_owned()))
    });
    match (open, verb) {
        (Some(flag), _) if flag.get_id() == "namespace" => {
            list_names(&connect(&typed).await?.within(""), Kind("v1", "namespaces")).await
        }
        (Some(flag), _) => Some(flag.get_possible_values().iter().map(|value| value.get_name().to_owned()).collect()),
        (None, Some(verb)) => list_operands(verb, &typed).await,
        (None, None) => Some(
            root.get_subcommands().filter(|verb| !verb.is_hide_set()).map(|verb| verb.get_name().to_owned()).collect(),
        ),
    }
}

/// Clusters, and then their pods.
async fn list_operands(verb: &Command, typed: &ArgMatches) -> Option<Vec<String>> {
    let given = typed.subcommand()?.1;
    match verb.get_positionals().map(|operand| operand.get_id().as_str()).find(|id| !given.contains_id(id))? {
        "name" => list_names(&connect(typed).await?, CLUSTERS.0).await,
        "pod" => Some(list_pods(&connect(typed).await?.get(CLUSTERS, given.get_one::<String>("name")?).await.ok()?)),
        _ => None,
    }
}

async fn connect(typed: &ArgMatches) -> Option<Api> {
    let flags = Connection::from_arg_matches(typed).ok()?;
    Api::connect(&Connection { request_timeout: Some(Duration::from_secs(5)), ..flags }).await.ok()
}

async fn list_names(api: &Api, kind: Kind) -> Option<Vec<String>> {
    Some(api.list(kind, &ListParams::default()).await.ok()?.iter().map(|object| object.name().to_owned()).collect())
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    #[test]
    fn the_script_goes_beside_a_link_to_this_program_and_not_beside_another_copy() {
        let root = env::temp_dir().join(format!("pgherd-completion-{}", std::process::id()));
        let [own, copy, link] = ["own", "copy", "link"].map(|name| root.join(name));
        for folder in [&own, &copy, &link] {
            std::fs::create_dir_all(folder).unwrap();
        }
        let program = own.join("kubectl-pgherd");
        std::fs::write(&program, "").unwrap();
        std::fs::copy(&program, copy.join("kubectl-pgherd")).unwrap();
        std::os::unix::fs::symlink(&program, link.join("kubectl-pgherd")).unwrap();
        assert_eq!(find_own_folder(&program, [copy.clone()].into_iter()), None);
        assert_eq!(find_own_folder(&program, [copy, link.clone()].into_iter()), Some(link));
        std::fs::remove_dir_all(root).unwrap();
    }
}
