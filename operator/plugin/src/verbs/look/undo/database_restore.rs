//! `restore --database`: sets one database of a running cluster back, and leaves the others as they are.
//!
//! `load` brings the database from the temporary copy under another name. `swap` then exchanges the names in one transaction. So the
//! application has the old or the new database at every moment. `present` names what forbids that.

mod named_views;
pub(crate) mod plan;
pub(crate) mod present;
pub(crate) mod swap;

use futures::future::join_all;
use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::postgres_cluster::{MemberPhase::Known, MemberStatus},
};
use pgherd_loader::protocol::{Report, WantedDatabase};
use serde_json::json;

use self::present::Present;
use super::{PREFIX, announce::announce, limit_progress, load};
use crate::{
    api::CLUSTERS,
    cli::{Look, Restore},
    entry_id::EntryId,
    error::{DONE, Error, NEEDS_YOU, PARTLY_UNDONE, Result},
    exec::{EXEC, Instance},
    objects::{Cluster, Text},
    request::Goal,
    screens::layout::size,
    session::Session,
    terminal, time,
    verbs::{
        look::{
            count,
            logical_restore::{LogicalRestore, checks, find_instances, sql::quote_name},
            open, print_statements,
        },
        require_store,
    },
    wait,
};

const STAYS: &str =
    "The loaded database stays for a day. Repeat the command to swap it in, or drop it with look --end.";

pub(crate) async fn run(session: &Session, call: &Restore, database: &str) -> Result<i32> {
    let (change, name) = (&call.change, &call.change.name);
    let (goal, moment) = parse_goal(call, &session.now())?;
    present::refuse_reserved(database)?;
    let cluster = session.api.get(CLUSTERS, name).await?;
    require_store(&cluster)?;
    let present = wait::limit(session, inspect(session, &cluster, database)).await?;
    let effect = describe_effect(call, database, &moment);
    if change.dry_run {
        let replaced = present.name_replaced();
        session.say(&format!("{effect} What was written since stays only in {replaced}."))?;
        return session
            .print_object(&json!({"result": "DryRun", "database": database, "moment": moment, "replaced": replaced}));
    }
    // The question comes after the load, which can take hours. A call that could not answer it ends here.
    if change.confirm.is_some() || !terminal::can_ask() {
        terminal::confirm_loss(change, &effect).await?;
    }
    let wanted = name_wanted(database, goal, moment);
    let explain = |error| explain_failure(database, error);
    let (pod, mut loaded) = load_or_attach(session, call, &cluster, (goal, &wanted)).await.map_err(explain)?;
    let (primary, moment) = (Instance { session, pod: &pod }, loaded.wanted.moment.clone());
    let [load_time, proof_time] =
        [loaded.load_ms, loaded.proof_ms].map(|ms| time::span(i64::try_from(ms / 1000).unwrap_or_default()));
    session.say_step(&format!("{database} was loaded in {load_time}, and compared with the copy in {proof_time}"))?;
    let explain = |error| add_sentence(explain(error), STAYS);
    // The load may have taken long enough for a replica to get a slot.
    let cluster = session.api.get(CLUSTERS, name).await?;
    let present = wait::limit(session, inspect(session, &cluster, database)).await.map_err(explain)?;
    let replaced = present.name_replaced();
    let question =
        format!("{} What was written since stays only in {replaced}.", describe_effect(call, database, &moment));
    if let Err(declined) = terminal::confirm_loss(change, &question).await {
        load::cancel(session).await;
        return Err(declined);
    }
    session.note_unfinished(format!(
        "If the database {replaced} exists, {database} is restored, and you must end the sessions in {replaced} on the replicas. \
         Otherwise {database} was not changed."
    ));
    let cluster = session.api.get(CLUSTERS, name).await?;
    wait::limit(session, inspect(session, &cluster, database)).await.map_err(explain)?;
    let restore = LogicalRestore::new(PREFIX, &primary, &primary, &|_| Ok(()));
    let ended = wait::limit(session, swap::swap_names(&restore, &mut loaded, &present)).await.map_err(explain)?;
    session.take_load();
    // The operator applies scripts and roles again when it sees this record.
    let what = format!("The database {database} was restored to {moment}");
    announce(session, &cluster, "DatabaseSetBack", &what, &[]).await;
    let replicas = wait::limit(session, async { Ok(clear_replicas(session, &cluster, &present).await) }).await?;
    session.say_step(&format!("{what}, which ended {}.", count(ended + replicas.ended, "session")))?;
    report(session, &present, &loaded, &replicas.unreached)
}

/// Words such as "5 minutes ago" mean another moment each time, so only the absolute one identifies a load.
fn name_wanted(database: &str, goal: Goal, moment: String) -> WantedDatabase {
    WantedDatabase { database: database.to_owned(), moment, spellings: vec![goal.render_flags()] }
}

fn describe_effect(call: &Restore, database: &str, moment: &str) -> String {
    format!("The database {database} in {} goes back to {moment}, and its sessions end.", call.change.name)
}

/// Returns the primary's pod, and the report of the database that is loaded there.
async fn load_or_attach(
    session: &Session,
    call: &Restore,
    cluster: &Cluster,
    (goal, wanted): (Goal, &WantedDatabase),
) -> Result<(String, Report)> {
    let (progress, mut pod) = (limit_progress(session), cluster.status.primary.text().to_owned());
    let earlier = wait::limit(session, load::find(&Instance { session, pod: &pod }, wanted)).await?;
    let is_attached = earlier.is_some();
    let report = if let Some(report) = earlier {
        session.note_load(&pod, &wanted.database);
        session
            .say_step(&format!("attaching to the load of {} as it was at {}", wanted.database, report.wanted.moment))?;
        report
    } else {
        let change = &call.change;
        let look = Look { name: change.name.clone(), yes: change.yes || change.confirm.is_some(), ..Look::default() };
        let (copy, _) = open::open(session, &look, cluster, goal, None).await?;
        // The restore may have taken long enough for the primary or the free space to change.
        let cluster = session.api.get(CLUSTERS, &change.name).await?;
        let (from, into) = find_instances(session, &copy, &cluster).await?;
        let restore = LogicalRestore::new(PREFIX, &from, &into, &progress);
        let present = wait::limit(session, Present::inspect(&into, &wanted.database)).await?;
        let preflight = wait::limit(session, plan::check_past(&restore, &present)).await?;
        checks::require_known_room(&cluster, preflight.bytes)?;
        session.say_step(&format!("loading {} ({}) in {}", wanted.database, size(preflight.bytes), into.pod))?;
        into.pod.clone_into(&mut pod);
        session.note_load(&pod, &wanted.database);
        let report = wait::limit(session, load::start(&restore, wanted, preflight, call.overrides)).await?;
        // The load's login exists only in the copy that had this name a moment ago.
        if let Err(error) = open::require_unchanged(session, &copy).await {
            load::cancel(session).await;
            return Err(error);
        }
        report
    };
    session.note_unfinished(format!("The database {} was not changed.", wanted.database));
    let primary = Instance { session, pod: &pod };
    let loaded = wait::limit(session, load::follow(&primary, report, (call.overrides, is_attached), &progress)).await?;
    Ok((pod, loaded))
}

/// Also returns the moment in words.
fn parse_goal(call: &Restore, now: &Zoned) -> Result<(Goal, String)> {
    match (call.to.parse::<EntryId>(), call.timeline) {
        (Ok(id), None) => Ok((Goal::before(id), format!("the moment before {id}"))),
        (Ok(id), Some(_)) => Err(Error::WrongCall(format!("The id {id} has its own timeline. Leave out --timeline."))),
        (Err(_), timeline) => {
            let target = time::parse_moment("--to", "an id from look --dropped, ", &call.to, now)?;
            Ok((Goal { time: Some(target), position: None, timeline }, time::in_full(target, now)))
        }
    }
}

/// Refuses a database that can't be replaced.
async fn inspect(session: &Session, cluster: &Cluster, database: &str) -> Result<Present> {
    checks::refuse_migration(cluster)?;
    let no_primary = || Error::Refused(format!("{} has no primary.", cluster.name()));
    let pod = cluster.primary().ok_or_else(no_primary)?;
    session.api.require("create", EXEC, pod).await?;
    let present = Present::inspect(&Instance { session, pod }, database).await?;
    for replica in list_replicas(cluster).filter(|member| member.phase == Known(Reason::Replica)) {
        present.refuse_blockers(&Instance { session, pod: &replica.pod }).await?;
    }
    Ok(present)
}

fn list_replicas(cluster: &Cluster) -> impl Iterator<Item = &MemberStatus> {
    cluster.status.members.iter().filter(|member| member.pod.as_str() != cluster.status.primary.text())
}

#[derive(Default)]
struct ClearedReplicas {
    ended: i64,
    /// These pods may still have sessions in the replaced database.
    unreached: Vec<String>,
}

/// The names are swapped already, so a failure here is only a warning.
async fn clear_replicas(session: &Session, cluster: &Cluster, present: &Present) -> ClearedReplicas {
    let attempts = list_replicas(cluster).map(|member| async move {
        let pod = member.pod.as_str();
        (pod.to_owned(), swap::end_replica_sessions(&Instance { session, pod }, present).await)
    });
    let mut replicas = ClearedReplicas::default();
    for (pod, outcome) in join_all(attempts).await {
        match outcome {
            Ok(ended) => replicas.ended += ended,
            Err(error) => {
                terminal::warn(&format!(
                    "Sessions on {pod} may still read the replaced database. End them once that replica has caught up. {error}"
                ));
                replicas.unreached.push(pod);
            }
        }
    }
    replicas
}

fn explain_failure(database: &str, error: Error) -> Error {
    add_sentence(error, &format!("The database {database} was not changed."))
}

fn add_sentence(error: Error, sentence: &str) -> Error {
    let explain = |why: &str| format!("{}. {sentence}", why.trim_end_matches('.'));
    match error {
        Error::Refused(why) => Error::Refused(explain(&why)),
        Error::Failed(why) => Error::Failed(explain(&why)),
        error => error,
    }
}

fn report(session: &Session, present: &Present, loaded: &Report, unreached: &[String]) -> Result<i32> {
    let replaced = present.name_replaced();
    let statements = [format!("DROP DATABASE {};", quote_name(&replaced))];
    if session.wants_json {
        session.print_object(&json!({
            "result": if loaded.left.is_empty() { "SetBack" } else { "PartlySetBack" },
            "database": present.name, "moment": loaded.wanted.moment, "replaced": replaced, "statements": statements,
            "left": loaded.left, "notes": loaded.notes, "unreachedReplicas": unreached,
            "loadMilliseconds": loaded.load_ms, "proofMilliseconds": loaded.proof_ms,
        }))?;
    } else {
        loaded.left.iter().try_for_each(|sentence| session.say(sentence))?;
        session.say(&format!("The newer writes are in {replaced}. When you no longer need them, run:"))?;
        print_statements(&statements)?;
    }
    Ok(match (unreached, loaded.left.as_slice()) {
        ([], []) => DONE,
        ([], _) => PARTLY_UNDONE,
        _ => NEEDS_YOU,
    })
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;
    use crate::{
        cli::{Cli, Verb},
        screens::tests::now,
    };

    #[test]
    fn the_same_words_on_another_day_do_not_attach_to_a_load_and_the_refusal_has_the_time_that_does() {
        let want = |to: &str, now: &Zoned| {
            let line = ["pgherd", "restore", "shop", "--database", "app", "--to", to];
            let Some(Verb::Restore(call)) = Cli::parse_from(line).verb else { panic!("{to}") };
            let (goal, moment) = parse_goal(&call, now).unwrap();
            name_wanted("app", goal, moment)
        };
        let (first, tomorrow) = (want("5 minutes ago", &now()), now().tomorrow().unwrap());
        let load = || Report { wanted: first.clone(), ..Report::default() };
        let refusal = load::require_same(load(), &want("5 minutes ago", &tomorrow)).unwrap_err().to_string();
        let advised = refusal.split_once("--to ").unwrap().1.split_once(". ").unwrap().0;
        load::require_same(load(), &want(advised, &tomorrow)).unwrap();
    }

    #[test]
    fn the_target_is_a_time_or_an_id() {
        let parse = |flags: &str| {
            let line = format!("pgherd restore shop --database app {flags}");
            let Some(Verb::Restore(call)) = Cli::parse_from(line.split(' ')).verb else { panic!("{line}") };
            parse_goal(&call, &now()).map_or_else(|error| error.to_string(), |(_, moment)| moment)
        };
        assert_eq!(parse("--to 02:50"), "2026-12-18 02:50:00 CET");
        assert_eq!(parse("--to 2:0/E02858"), "the moment before 2:0/E02858");
        assert!(parse("--to 2:0/E02858 --timeline 1").ends_with("Leave out --timeline."));
        assert!(parse("--to latest").starts_with(r#"--to "latest" is not a time. Write an id from look --dropped, "#));
    }
}
