//! `look --dropped`: runs `pgherd list-losses` in an instance, which has the store's settings and keys. A list that lacks any time up to
//! now ends with an error.

mod render;

use std::collections::{BTreeSet, HashMap};

use jiff::{Span, Timestamp, Zoned};
use pgherd_crds::Reason;
use serde_json::{Value, json};

use super::{DATABASES, accident::Accident};
use crate::{
    cli::Look,
    entry_id::Position,
    error::{DONE, Error, Result},
    exec::{EXEC, Instance, Server, describe_failure, failed_to_run},
    json::Fields,
    session::Session,
    terminal, time,
    verbs::require_store,
};

/// The init container puts it there.
const PROGRAM: &str = "/run/pgherd/bin/pgherd";
/// With this exit code the program refuses its command line.
const UNKNOWN_COMMAND: i32 = 2;
const DEFAULT_MIN_ROWS: u64 = 1000;

/// The objects are those that `pgherd list-losses` prints.
struct List {
    losses: Vec<Value>,
    covered: Value,
    /// Sentences that say what the list lacks.
    omissions: Vec<String>,
}

impl List {
    fn require_complete(&self) -> Result<()> {
        match self.omissions.is_empty() {
            true => Ok(()),
            false => Err(Error::Failed(format!("The list is incomplete. {}", self.omissions.join(" ")))),
        }
    }
}

pub(super) async fn run(session: &Session, call: &Look, cluster: &Value) -> Result<i32> {
    let (list, now) = (observe_list(session, call, cluster).await?, session.now());
    if session.wants_json {
        session.print_object(
            &json!({"losses": list.losses, "covered": list.covered, "complete": list.omissions.is_empty()}),
        )?;
    } else if list.losses.is_empty() {
        session.say(&format!("No loss was found {}.", render::describe_times(&list.covered, &now)))?;
    } else {
        terminal::print(&render::build_table(&list.losses, &now).join("\n"))?;
        session.say(&format!("The list goes {}.", render::describe_times(&list.covered, &now)))?;
        let command = session.style().command(&format!("kubectl pgherd look {} --before ID", call.name));
        session.say(&format!("To see the data from right before an entry: {command}"))?;
    }
    let min_rows = call.min_rows.unwrap_or(DEFAULT_MIN_ROWS);
    if min_rows > 1 && !session.wants_json {
        let rows = super::count_rows(min_rows.try_into().unwrap_or(i64::MAX));
        session.say(&format!("Deletes and updates of fewer than {rows} are left out. --min-rows 1 lists them too."))?;
    }
    list.require_complete().map(|()| DONE)
}

pub(super) async fn find_last(session: &Session, call: &Look, cluster: &Value) -> Result<Accident> {
    let (list, now) = (observe_list(session, call, cluster).await?, session.now());
    list.require_complete().map_err(|error| Error::Failed(format!("{error} Choose an id from --dropped instead.")))?;
    let none = || Error::Failed(format!("No loss was found {}.", render::describe_times(&list.covered, &now)));
    let last = Accident::find_last(&list.losses).ok_or_else(none)?;
    session.say(&format!("The last entry is {}, {}.", last.id, render::describe_accident(&last, &now)))?;
    Ok(last)
}

async fn observe_list(session: &Session, call: &Look, cluster: &Value) -> Result<List> {
    require_store(cluster)?;
    let now = session.now();
    let since = parse_since(call.since.as_deref().unwrap_or("24h"), &now)?;
    let reader = Instance { session, pod: choose_reader(cluster)? };
    session.api.require("create", EXEC, reader.pod).await?;
    let primary = cluster.given("status.primary").map(|pod| Instance { session, pod });
    let written = match primary {
        Some(primary) => primary.query("postgres", include_str!("list/archive.sql"), &[]).await,
        None => Err(Error::Failed(format!("{} has no primary.", cluster.name()))),
    };
    let timeline =
        written.as_ref().ok().and_then(|written| written.number("timeline")).or(cluster.number("status.timeline"));
    let mut flags = vec![format!("--system-id={}", cluster.text("status.systemId")), format!("--since={since}")];
    flags.extend(timeline.map(|timeline| format!("--timeline={timeline}")));
    let min_rows = call.min_rows.unwrap_or(DEFAULT_MIN_ROWS);
    flags.push(format!("--min-rows={min_rows}"));
    let (mut losses, covered) = search(reader, cluster, &flags).await?;
    if let Err(error) = add_names(primary.unwrap_or(reader), &mut losses).await {
        terminal::warn(&format!("Some names may be missing. {error}"));
    }
    apply_limit(&mut losses, min_rows);
    Ok(List { losses, omissions: list_omissions(&covered, &written, &now), covered })
}

/// The search may have counted rows that [`add_names`] has removed since, such as the pieces of long values.
fn apply_limit(losses: &mut Vec<Value>, min_rows: u64) {
    let mut sums = HashMap::<String, u64>::new();
    for loss in losses.iter() {
        let rows = if loss["file"].is_null() { min_rows } else { loss["rows"].as_u64().unwrap_or_default() };
        let sum = sums.entry(loss.text("id").to_owned()).or_default();
        *sum = sum.saturating_add(rows);
    }
    losses.retain(|loss| sums[loss.text("id")] >= min_rows);
}

fn parse_since(text: &str, now: &Zoned) -> Result<Timestamp> {
    // A span can also be written as 10:21:30, which here is a time of day.
    let span = if text.contains(':') { None } else { text.parse::<Span>().ok() };
    match span.and_then(|span| now.checked_sub(span.abs()).ok()) {
        Some(since) => Ok(since.timestamp()),
        None => time::parse_moment("--since", "90m, 7d, ", text, now),
    }
}

/// A replica that streams, so that the search does not slow the primary, or else the primary.
fn choose_reader(cluster: &Value) -> Result<&str> {
    let streams = |member: &&Value| member["role"] == "replica" && member["phase"] == Reason::Streaming.as_str();
    let replica = cluster.items("status.members").iter().find(streams).map(|member| member.text("pod"));
    match replica.or(cluster.given("status.primary")) {
        Some(pod) if cluster.at("spec.instances") != 0 => Ok(pod),
        _ => Err(Error::Refused(format!(
            "{} has no running instance that could read its archive. Start one, or run pgherd list-losses with the store's keys.",
            cluster.name()
        ))),
    }
}

/// Returns the losses, and what the search has covered. The program prints that last, so a list that was cut off lacks it.
async fn search(reader: Instance<'_>, cluster: &Value, flags: &[String]) -> Result<(Vec<Value>, Value)> {
    let program: Vec<&str> =
        [PROGRAM, "list-losses", "--instance"].into_iter().chain(flags.iter().map(String::as_str)).collect();
    let output = reader.start(&program, None)?.wait_with_output().await.map_err(failed_to_run)?;
    let objects = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let mut losses: Vec<Value> = objects.map_while(std::result::Result::ok).collect();
    let (pod, failure) = (reader.pod, describe_failure(&output));
    match losses.pop().and_then(|mut last| last.get_mut("covered").map(Value::take)) {
        Some(covered) => Ok((losses, covered)),
        None if output.status.code() == Some(UNKNOWN_COMMAND) && failure.contains("unrecognized subcommand") => {
            let restart = format!("kubectl annotate pgc {} pgherd.dev/restart=now", cluster.name());
            let restart = reader.session.style().command(&restart);
            Err(Error::Refused(format!(
                "{pod} runs a pgherd before 0.5.0. Upgrade the operator, and restart the instances: {restart}"
            )))
        }
        None => Err(Error::Failed(format!("The search in {pod} did not come to its end: {failure}"))),
    }
}

/// `written` is the position that the primary had reached before the search.
fn list_omissions(covered: &Value, written: &Result<Value>, now: &Zoned) -> Vec<String> {
    let describe_gap =
        |gap| format!("It lacks the time {}, because {}.", render::describe_times(gap, now), gap.text("cause"));
    let mut omissions: Vec<String> = covered.items("gaps").iter().map(describe_gap).collect();
    match written {
        Ok(written) if Position::parse(covered.text("endLsn")) >= Position::parse(written.text("lsn")) => {}
        Ok(_) if covered.items("gaps").last().is_some_and(|gap| gap["to"].is_null()) => {}
        Ok(_) => {
            omissions.push("The newest WAL has not reached the archive; kubectl pgherd explain says why.".to_owned())
        }
        Err(error) => omissions.push(format!("The newest WAL may not be in the archive: {error}")),
    }
    omissions
}

/// The WAL has only the names on pages that have changed. The running cluster knows those of everything that still exists.
async fn add_names(instance: Instance<'_>, losses: &mut Vec<Value>) -> Result<()> {
    let concerned: BTreeSet<i64> = losses.iter().filter_map(|loss| loss.number("databaseOid")).collect();
    if concerned.is_empty() {
        return Ok(());
    }
    let databases = instance.query("postgres", DATABASES, &[]).await?;
    for oid in concerned {
        let Some(database) = databases[oid.to_string()].as_str() else { continue };
        let list = |field: &str| {
            let own = losses.iter().filter(|loss| loss["databaseOid"] == oid);
            json!(own.filter_map(|loss| loss.number(field)).collect::<BTreeSet<_>>()).to_string()
        };
        let (schemas, files) = (list("schemaOid"), list("file"));
        let names = instance
            .query(database, include_str!("list/names.sql"), &[("schemas", &schemas), ("files", &files)])
            .await?;
        losses.retain_mut(|loss| loss["databaseOid"] != oid || apply_names(loss, database, &names));
    }
    Ok(())
}

/// False if the rows are not those of a user's table.
fn apply_names(loss: &mut Value, database: &str, names: &Value) -> bool {
    let (schema, table) = (&names["schemas"][loss["schemaOid"].to_string()], &names["files"][loss["file"].to_string()]);
    loss["database"] = json!(database);
    if schema.is_string() {
        loss["schema"] = schema.clone();
    }
    if table.is_object() {
        (loss["schema"], loss["table"]) = (table["schema"].clone(), table["table"].clone());
    }
    table["isUsers"] != false
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screens::tests::now;

    #[test]
    fn a_list_is_complete_only_without_gaps_and_up_to_what_the_primary_had_written() {
        let written = |lsn: &str| Ok(json!({"lsn": lsn}));
        let mut covered = json!({"endLsn": "1/0", "gaps": []});
        assert!(list_omissions(&covered, &written("0/FF000028"), &now()).is_empty());
        assert!(list_omissions(&covered, &written("1/28"), &now())[0].starts_with("The newest WAL has not reached"));
        assert!(list_omissions(&covered, &Err(Error::TimedOut), &now())[0].starts_with("The newest WAL may not be"));
        covered["gaps"] =
            json!([{"from": "2026-12-18T01:50:00Z", "to": null, "cause": "the archive lacks the segment X"}]);
        let expected = "It lacks the time from 02:50:00 on, because the archive lacks the segment X.";
        assert_eq!(list_omissions(&covered, &written("1/28"), &now()), [expected]);
    }

    #[test]
    fn the_running_cluster_names_files_and_hides_those_that_are_no_users_tables() {
        let files = json!({"7": {"schema": "public", "table": "items", "isUsers": true}, "8": {"isUsers": false}});
        let names = json!({"schemas": {"9": "billing"}, "files": files});
        let apply =
            |mut loss: Value| apply_names(&mut loss, "app", &names).then(|| json!([loss["schema"], loss["table"]]));
        assert_eq!(apply(json!({"file": 7})), Some(json!(["public", "items"])));
        assert_eq!(apply(json!({"file": 8})), None);
        assert_eq!(apply(json!({"file": 6})), Some(json!([null, null])));
        assert_eq!(apply(json!({"schemaOid": 9, "table": "gone"})), Some(json!(["billing", "gone"])));
    }

    #[test]
    fn the_limit_counts_the_rows_of_a_whole_transaction() {
        let deleted = |id: &str, rows: u32| json!({"id": id, "file": 7, "rows": rows});
        let listed = [deleted("a", 6), deleted("a", 4), json!({"id": "b", "kind": "Dropped"}), deleted("b", 1)];
        let mut losses = [&listed[..], &[deleted("c", 9)]].concat();
        apply_limit(&mut losses, 10);
        assert_eq!(losses, listed);
    }

    #[test]
    fn a_replica_reads_the_archive_if_one_streams() {
        let members = json!([{"pod": "c-1", "role": "replica", "phase": "Restoring"}, {"pod": "c-2", "role": "replica", "phase": "Streaming"}]);
        let mut cluster = json!({"spec": {"instances": 3}, "status": {"primary": "c-0", "members": members}});
        assert_eq!(choose_reader(&cluster).unwrap(), "c-2");
        cluster["status"]["members"] = json!([]);
        assert_eq!(choose_reader(&cluster).unwrap(), "c-0");
        cluster["spec"]["instances"] = json!(0);
        assert!(choose_reader(&cluster).unwrap_err().to_string().contains("pgherd list-losses"));
    }

    #[test]
    fn since_is_a_duration_or_a_time() {
        let since = |text| time::second(parse_since(text, &now()).unwrap(), &now());
        assert_eq!(since("1h"), time::second(now().timestamp() - jiff::SignedDuration::from_hours(1), &now()));
        assert_eq!(since("02:10:30"), "02:10:30");
        assert!(parse_since("soon", &now()).unwrap_err().to_string().starts_with("--since \"soon\" is not a time"));
    }
}
