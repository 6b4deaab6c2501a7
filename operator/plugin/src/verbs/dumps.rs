//! `dumps`: lists the scheduled dumps, or downloads one file. An instance reads the store, because it has the settings and the keys.

use std::{
    fs,
    path::{Path, PathBuf},
    pin::pin,
};

use serde_json::{Value, json};

use super::{look::list::choose_reader, require_store};
use crate::{
    api::CLUSTERS,
    cli::Dumps,
    error::{DONE, Error, Result},
    exec::{EXEC, Instance, PROGRAM, Server, describe_failure, failed_to_run},
    json::Fields,
    progress::{Amount, Bar, REDRAW},
    screens::layout::{clean, size, table},
    session::Session,
    terminal, time,
};

pub(crate) async fn run(session: &Session, call: &Dumps) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &call.cluster.name).await?;
    require_store(&cluster)?;
    let reader = Instance { session, pod: choose_reader(&cluster, "list-dumps")? };
    session.api.require("create", EXEC, reader.pod).await?;
    let dumps = observe_dumps(reader).await?;
    if call.database.is_none() && !call.roles {
        return print_list(session, cluster.name(), &dumps);
    }
    let (dump, file) = choose_file(&dumps, call)?;
    if let Some(failed) = find_later_failure(&dumps, dump, call) {
        let id = clean(failed.text("id"));
        terminal::warn(&format!("The database has failed in the dump {id}, so this file is from an older dump."));
    }
    let path = call.file.clone().unwrap_or_else(|| name_file(dump.text("id"), call.database.as_deref()));
    download(reader, dump.text("id"), file, &path).await?;
    if session.wants_json {
        return session.print_object(
            &json!({"id": dump["id"], "dataTime": dump["dataTime"], "file": path, "bytes": file["bytes"]}),
        );
    }
    session.say(&format!(
        "Wrote {} ({}), with the data of {}.",
        path.display(),
        render_size(file),
        render_time(session, dump)
    ))?;
    Ok(DONE)
}

async fn observe_dumps(reader: Instance<'_>) -> Result<Vec<Value>> {
    let output =
        reader.start(&[PROGRAM, "list-dumps", "--instance"], None)?.wait_with_output().await.map_err(failed_to_run)?;
    let (pod, said) = (reader.pod, describe_failure(&output));
    match output.status.code() {
        Some(DONE) if !output.stderr.is_empty() => terminal::warn(&clean(&said)),
        Some(DONE) => {}
        _ => return Err(Error::Failed(format!("{pod} failed to list the dumps: {said}"))),
    }
    let dumps: serde_json::Result<_> = serde_json::Deserializer::from_slice(&output.stdout).into_iter().collect();
    dumps.map_err(|error| Error::Failed(format!("The list from {pod} can't be read: {error}")))
}

fn print_list(session: &Session, cluster: &str, dumps: &[Value]) -> Result<i32> {
    if session.wants_json {
        return session.print_object(&json!({"cluster": cluster, "dumps": dumps}));
    }
    if dumps.is_empty() {
        session.say(&format!("{cluster} has no complete dump. A BackupSchedule with spec.dump makes them."))?;
        return Ok(DONE);
    }
    let mut rows = vec![["ID", "DATA OF", "SIZE", "DATABASE"].map(str::to_owned).to_vec()];
    for dump in dumps {
        for file in dump.items("files").iter().filter(|file| file["database"].is_string()) {
            rows.push(vec![
                clean(dump.text("id")),
                render_time(session, dump),
                render_size(file),
                clean(file.text("database")),
            ]);
        }
        for name in dump.items("failedDatabases").iter().filter_map(Value::as_str) {
            rows.push(vec![clean(dump.text("id")), render_time(session, dump), "failed".to_owned(), clean(name)]);
        }
    }
    terminal::print(&table(&rows, terminal::width()).join("\n"))?;
    session.say(&format!(
        "Download the newest: {}",
        session.style().command(&format!("kubectl pgherd dumps {cluster} --database NAME"))
    ))?;
    Ok(DONE)
}

fn render_time(session: &Session, dump: &Value) -> String {
    let text = dump.text("dataTime");
    text.parse().map_or_else(|_| clean(text), |moment| time::minute(moment, &session.now()))
}

fn render_size(file: &Value) -> String {
    size(file["bytes"].as_i64().unwrap_or_default())
}

/// The newest dump that has the file, among those that `--id` allows.
fn choose_file<'a>(dumps: &'a [Value], call: &Dumps) -> Result<(&'a Value, &'a Value)> {
    let allowed = dumps.iter().rev().filter(|dump| call.id.as_ref().is_none_or(|id| dump.text("id") == id));
    let mut files = allowed.flat_map(|dump| dump.items("files").iter().map(move |file| (dump, file)));
    files.find(|(_, file)| file["database"].as_str() == call.database.as_deref()).ok_or_else(|| {
        let id = call.id.as_ref().map(|id| format!(" with the id {id}")).unwrap_or_default();
        let database = call.database.as_ref().map(|name| format!(" of the database {name}")).unwrap_or_default();
        let cluster = &call.cluster.name;
        Error::NotFound(format!(
            "{cluster} has no complete dump{database}{id}. This lists them: kubectl pgherd dumps {cluster}"
        ))
    })
}

/// The newest dump that was passed over for `chosen`, because the database has failed in it.
fn find_later_failure<'a>(dumps: &'a [Value], chosen: &Value, call: &Dumps) -> Option<&'a Value> {
    let (None, Some(database)) = (&call.id, &call.database) else { return None };
    let mut later = dumps.iter().rev().take_while(|dump| *dump != chosen);
    later.find(|dump| dump.items("failedDatabases").iter().any(|name| name.as_str() == Some(database)))
}

/// Both names come from the store, so they must not lead into another folder.
fn name_file(id: &str, database: Option<&str>) -> PathBuf {
    let name = database.map_or_else(|| format!("{id}-roles.sql"), |database| format!("{id}-{database}.dump"));
    name.replace(|letter: char| !letter.is_alphanumeric() && !"-_.".contains(letter), "_").into()
}

/// The file gets its name only when it is complete. Only its owner can read it.
async fn download(reader: Instance<'_>, id: &str, file: &Value, path: &Path) -> Result<()> {
    let failed = |error| Error::Io(format!("write {}", path.display()), error);
    if fs::exists(path).map_err(failed)? {
        return Err(Error::Refused(format!("{} exists already. Name another file with --file.", path.display())));
    }
    let folder = path.parent().filter(|folder| !folder.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let partial = tempfile::Builder::new().prefix(".pgherd-dump-").tempfile_in(folder).map_err(failed)?;
    let which = file["database"].as_str().map_or_else(|| "--roles".to_owned(), |name| format!("--database={name}"));
    let mut kubectl = tokio::process::Command::from(reader.build_launcher(false));
    kubectl.args([PROGRAM, "fetch-dump", "--instance", &format!("--id={id}"), &which]).kill_on_drop(true);
    kubectl.stdin(std::process::Stdio::null()).stderr(std::process::Stdio::piped());
    let child = kubectl.stdout(partial.as_file().try_clone().map_err(failed)?).spawn().map_err(failed_to_run)?;
    let (mut ending, mut bar) = (pin!(child.wait_with_output()), Bar::default());
    let output = loop {
        bar.show(Amount { done: partial.as_file().metadata().map_err(failed)?.len(), total: file["bytes"].as_u64() })?;
        if let Ok(output) = tokio::time::timeout(REDRAW, &mut ending).await {
            break output.map_err(failed_to_run)?;
        }
    };
    if !output.status.success() {
        return Err(Error::Failed(format!("{} failed to read the dump: {}", reader.pod, describe_failure(&output))));
    }
    // kubectl can end with 0 although a proxy has cut its connection.
    let bytes = partial.as_file().metadata().map_err(failed)?.len();
    if file["bytes"] != bytes {
        return Err(Error::Failed(format!("Only {bytes} of {} bytes have arrived. Try again.", file["bytes"])));
    }
    partial.as_file().sync_all().map_err(failed)?;
    partial.persist_noclobber(path).map(drop).map_err(|error| failed(error.error))
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        call: Dumps,
    }

    fn parse(flags: &str) -> std::result::Result<Dumps, clap::Error> {
        Line::try_parse_from(["dumps", "shop"].into_iter().chain(flags.split(' '))).map(|line| line.call)
    }

    #[test]
    fn a_dash_is_refused_as_the_name_of_the_file() {
        let error = parse("--roles --file -").unwrap_err();
        assert!(error.exit_code() == 2 && error.to_string().contains("standard output"), "{error}");
        assert!(parse("--roles --file ./-").is_ok());
    }

    #[test]
    fn a_database_that_has_failed_comes_from_its_last_good_dump() {
        let dumps = [
            json!({"id": "old", "files": [{"database": "app"}, {"database": "wiki"}]}),
            json!({"id": "new", "files": [{"database": "app"}], "failedDatabases": ["wiki"]}),
        ];
        for (flags, expected) in [
            ("--database app", ("new", None)),
            ("--database wiki", ("old", Some("new"))),
            ("--database wiki --id old", ("old", None)),
        ] {
            let call = parse(flags).unwrap();
            let (chosen, _) = choose_file(&dumps, &call).unwrap();
            let failed = find_later_failure(&dumps, chosen, &call).map(|dump| dump.text("id"));
            assert_eq!((chosen.text("id"), failed), expected);
        }
    }

    #[test]
    fn the_name_of_a_database_cannot_lead_into_another_folder() {
        assert_eq!(name_file("nightly-1", Some("../größe/x")), Path::new("nightly-1-.._größe_x.dump"));
        assert_eq!(name_file("nightly-1", None), Path::new("nightly-1-roles.sql"));
    }
}
