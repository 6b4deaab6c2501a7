//! `look --dropped`: runs `pgherd list-losses` in an instance, which has the store's settings and keys. A list that lacks any time up to
//! now ends with an error.

pub(super) mod accident_search;
mod render;

use jiff::{Timestamp, Zoned};
use pgherd_core::quantity::parse_duration;
use pgherd_crds::{
    Reason,
    v1alpha1::postgres_cluster::{MemberPhase::Known, MemberStatus},
};
use pgherd_loader::{
    accident::{
        Accident,
        loss::{Loss, list_shown},
        names::add_names,
    },
    entry_id::{EntrySpan, Position},
    undo,
    words::count_rows,
};
use serde_json::{Value, json};

use crate::{
    cli::{Before, Look},
    error::{DONE, Error, Result},
    exec::{EXEC, Instance, PROGRAM, Psql, Server, describe_failure, failed_to_run},
    json::Fields,
    objects::{Cluster, Text},
    session::Session,
    terminal, time,
    verbs::require_store,
};

const DEFAULT_MIN_ROWS: u64 = 1000;

struct List {
    losses: Vec<Loss>,
    /// As `pgherd list-losses` prints it.
    covered: Value,
    /// Sentences that say what the list lacks.
    omissions: Vec<String>,
}

/// What the search is asked for.
#[derive(Clone, Copy)]
struct Question {
    since: Timestamp,
    min_rows: u64,
    /// This entry is listed however few rows it has, and so are the small transactions around it.
    include: Option<EntrySpan>,
}

impl Question {
    fn new(session: &Session, call: &Look) -> Result<Self> {
        let since = parse_since(call.since.as_deref().unwrap_or("24h"), &session.now())?;
        Ok(Self { since, min_rows: find_min_rows(call), include: None })
    }
}

impl List {
    /// Each gap has one of the omissions. A further one says that the newest WAL is missing.
    fn is_complete_since(&self, time: Timestamp) -> bool {
        let gaps = self.covered.items("gaps");
        self.omissions.len() == gaps.len() && gaps.iter().all(|gap| gap.time("to").is_some_and(|end| end < time))
    }

    fn require_complete(&self) -> Result<()> {
        match self.omissions.is_empty() {
            true => Ok(()),
            false => Err(Error::Failed(format!("The list is incomplete. {}", self.omissions.join(" ")))),
        }
    }
}

pub(super) async fn run(session: &Session, call: &Look, cluster: &Cluster) -> Result<i32> {
    let (list, now) = (observe_list(session, cluster, Question::new(session, call)?).await?, session.now());
    let min_rows = find_min_rows(call);
    let shown = list_shown(&list.losses, min_rows);
    if session.wants_json {
        session
            .print_object(&json!({"losses": shown, "covered": list.covered, "complete": list.omissions.is_empty()}))?;
    } else if shown.is_empty() {
        session.say(&format!("No loss was found {}.", render::describe_times(&list.covered, &now)))?;
    } else {
        terminal::print(&render::build_table(&shown, &now).join("\n"))?;
        session.say(&format!("The list goes {}.", render::describe_times(&list.covered, &now)))?;
        let command =
            |verb: &str, flags: &str| session.style().command(&format!("kubectl pgherd {verb} {} {flags}", call.name));
        let since = call.since.as_ref().map(|_| format!(" --since {}", list.covered.text("from"))).unwrap_or_default();
        let min_rows = call.min_rows.map(|rows| format!(" --min-rows {rows}")).unwrap_or_default();
        session.say(&format!("To undo an entry: {}", command("undo", &format!("ID{since}{min_rows}"))))?;
        session.say(&format!("To see the data from right before it: {}", command("look", "--before ID")))?;
    }
    if min_rows > 1 && !session.wants_json {
        let rows = count_rows(min_rows.try_into().unwrap_or(i64::MAX));
        session.say(&format!("Deletes and updates of fewer than {rows} are left out. --min-rows 1 lists them too."))?;
    }
    list.require_complete().map(|()| DONE)
}

/// Returns the id of the newest entry, and the list that has it.
async fn find_last_id(session: &Session, call: &Look, cluster: &Cluster) -> Result<(EntrySpan, List)> {
    let (list, now) = (observe_list(session, cluster, Question::new(session, call)?).await?, session.now());
    list.require_complete().map_err(|error| Error::Failed(format!("{error} Choose an id from --dropped instead.")))?;
    let none = || Error::Failed(format!("No loss was found {}.", render::describe_times(&list.covered, &now)));
    Ok((Accident::find_last_id(&list.losses, find_min_rows(call)).ok_or_else(none)?, list))
}

pub(super) async fn find_last(session: &Session, call: &Look, cluster: &Cluster) -> Result<Accident> {
    let (id, list) = find_last_id(session, call, cluster).await?;
    // This list has only the sum of a run.
    let Some(last) = Accident::find(&list.losses, id, find_min_rows(call)).filter(|_| id.last.is_none()) else {
        return accident_search::find_accident(session, call, cluster, Before::Entry(id)).await;
    };
    session.say(&format!("The last entry is {id}, {}.", render::describe_accident(&last, &session.now())))?;
    Ok(last)
}

fn find_min_rows(call: &Look) -> u64 {
    call.min_rows.unwrap_or(DEFAULT_MIN_ROWS)
}

async fn observe_list(session: &Session, cluster: &Cluster, question: Question) -> Result<List> {
    require_store(cluster)?;
    let (now, Question { since, min_rows, include }) = (session.now(), question);
    let reader = Instance { session, pod: choose_reader(cluster, "list-losses")? };
    session.api.require("create", EXEC, reader.pod).await?;
    let primary = cluster.primary().map(|pod| Instance { session, pod });
    let written = match primary {
        Some(primary) => primary.query("postgres", include_str!("list/archive.sql"), &[]).await,
        None => Err(Error::Failed(format!("{} has no primary.", cluster.name()))),
    };
    let timeline =
        written.as_ref().ok().and_then(|written| written.number("timeline")).or(cluster.status.timeline.map(i64::from));
    let mut flags = vec![format!("--system-id={}", cluster.status.system_id.text()), format!("--since={since}")];
    flags.extend(timeline.map(|timeline| format!("--timeline={timeline}")));
    flags.push(format!("--min-rows={min_rows}"));
    flags.extend(include.map(|id| format!("--include={}", id.first.position)));
    flags.extend(include.and_then(|id| id.last).map(|last| format!("--include-until={}", last.position)));
    flags.push("--spans".to_owned());
    flags.extend(include.map(|_| "--neighbours".to_owned()));
    let (mut losses, covered) = search(reader, &flags).await?;
    if let Err(error) = add_names(&Psql(&primary.unwrap_or(reader)), &mut losses).await {
        terminal::warn(&format!("Some names may be missing. {error}"));
    }
    // An undo that fails drops the database that it had begun to fill.
    losses.retain(|loss| !loss.database.as_ref().is_some_and(|name| name.starts_with(undo::PREFIX)));
    Ok(List { losses, omissions: list_omissions(&covered, &written, &now), covered })
}

fn parse_since(text: &str, now: &Zoned) -> Result<Timestamp> {
    // 10:21:30 is a time of day here.
    let duration = parse_duration(text).ok().filter(|_| !text.contains(':'));
    match duration.and_then(|duration| now.checked_sub(duration).ok()) {
        Some(since) => Ok(since.timestamp()),
        None => time::parse_moment("--since", "90m, 7d, ", text, now),
    }
}

/// A replica that streams, so that the search does not slow the primary, or else the primary.
pub(crate) fn choose_reader<'a>(cluster: &'a Cluster, command: &str) -> Result<&'a str> {
    let streams = |member: &&MemberStatus| member.role == "replica" && member.phase == Known(Reason::Replica);
    let replica = cluster.status.members.iter().find(streams).map(|member| member.pod.as_str());
    match replica.or(cluster.primary()) {
        Some(pod) if cluster.spec.instances != 0 => Ok(pod),
        _ => Err(Error::Refused(format!(
            "{} has no running instance that could read its archive. Start one, or run pgherd {command} with the store's keys.",
            cluster.name()
        ))),
    }
}

/// Returns the losses, and what the search has covered. The program prints that last, so a list that was cut off lacks it.
async fn search(reader: Instance<'_>, flags: &[String]) -> Result<(Vec<Loss>, Value)> {
    let program: Vec<&str> =
        [PROGRAM, "list-losses", "--instance"].into_iter().chain(flags.iter().map(String::as_str)).collect();
    let output = reader.start(&program, None)?.wait_with_output().await.map_err(failed_to_run)?;
    let objects = serde_json::Deserializer::from_slice(&output.stdout).into_iter::<Value>();
    let mut losses: Vec<Value> = objects.map_while(std::result::Result::ok).collect();
    let (pod, failure) = (reader.pod, describe_failure(&output));
    match losses.pop().and_then(|mut last| last.get_mut("covered").map(Value::take)) {
        Some(covered) => match serde_json::from_value(Value::Array(losses)) {
            Ok(losses) => Ok((losses, covered)),
            Err(error) => Err(Error::Failed(format!("The list from {pod} can't be read: {error}"))),
        },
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{objects::tests::typed, screens::tests::now};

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
    fn a_replica_reads_the_archive_if_one_streams() {
        let members = json!([{"pod": "c-1", "role": "replica", "phase": "Restoring"}, {"pod": "c-2", "role": "replica", "phase": "Replica"}]);
        let mut cluster = json!({"spec": {"instances": 3}, "status": {"primary": "c-0", "members": members}});
        assert_eq!(choose_reader(typed(&cluster), "list-losses").unwrap(), "c-2");
        cluster["status"]["members"] = json!([]);
        assert_eq!(choose_reader(typed(&cluster), "list-losses").unwrap(), "c-0");
        cluster["spec"]["instances"] = json!(0);
        assert!(choose_reader(typed(&cluster), "list-losses").unwrap_err().to_string().contains("pgherd list-losses"));
    }

    #[test]
    fn since_is_a_duration_or_a_time() {
        let since = |text| time::second(parse_since(text, &now()).unwrap(), &now());
        assert_eq!(since("1h"), time::second(now().timestamp() - jiff::SignedDuration::from_hours(1), &now()));
        assert_eq!(since("02:10:30"), "02:10:30");
        assert_eq!([since("90m"), since("7d")], [since("1h30m"), since("168h")]);
        assert!(parse_since("soon", &now()).unwrap_err().to_string().starts_with("--since \"soon\" is not a time"));
    }
}
