//! `restore --database`: sets one database of a running cluster back, and leaves the others as they are.
//!
//! `plan` loads the database from the temporary copy under another name. `swap` then exchanges the names in one transaction. So the
//! application has the old or the new database at every moment. `present` names what forbids that.

pub(crate) mod plan;
pub(crate) mod present;
pub(crate) mod swap;

use futures::future::join_all;
use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::postgres_cluster::{MemberPhase::Known, MemberStatus},
};
use serde_json::json;

use self::{plan::SetBack, present::Present};
use super::{PREFIX, announce::announce, limit_progress};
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
            count, open, print_statements,
            rescue::{Rescue, checks, find_instances, sql::quote_name},
        },
        require_store,
    },
    wait,
};

pub(crate) async fn run(session: &Session, call: &Restore, database: &str) -> Result<i32> {
    let (change, name) = (&call.change, &call.change.name);
    let (goal, moment) = parse_goal(call, &session.now())?;
    present::refuse_reserved(database)?;
    let cluster = session.api.get(CLUSTERS, name).await?;
    require_store(&cluster)?;
    let present = wait::limit(session, inspect(session, &cluster, database)).await?;
    let effect = format!("The database {database} in {name} goes back to {moment}, and its sessions end.");
    if change.dry_run {
        let replaced = present.name_replaced();
        session.say(&format!("{effect} What was written since stays only in {replaced}."))?;
        return session.print_object(&json!({"result": "DryRun", "database": database, "replaced": replaced}));
    }
    // The question comes after the load, which can take hours. A call that could not answer it ends here.
    if change.confirm.is_some() || !terminal::can_ask() {
        terminal::confirm_loss(change, &effect).await?;
    }
    let look = Look { name: name.clone(), yes: change.yes || change.confirm.is_some(), ..Look::default() };
    let (copy, _) = open::open(session, &look, &cluster, goal, None).await?;
    // The restore may have taken long enough for the primary or the free space to change.
    let cluster = session.api.get(CLUSTERS, name).await?;
    let (from, into) = find_instances(session, &copy, &cluster).await?;
    let progress = limit_progress(session);
    let rescue = Rescue::new(PREFIX, &from, &into, &progress);
    let mut plan = wait::limit(session, SetBack::prepare(&rescue, database)).await?;
    checks::require_known_room(&cluster, plan.bytes)?;
    plan.left.iter().chain(&plan.notes).for_each(|sentence| terminal::warn(sentence));

    session.note_unfinished(format!("The database {database} was not changed."));
    let explain = |error| explain_failure(database, error);
    session.say_step(&format!("loading {database} ({}) as {}", size(plan.bytes), rescue.name))?;
    let loaded = wait::limit(session, plan.load(&rescue)).await.map_err(explain)?;
    let replaced = plan.present.name_replaced();
    terminal::confirm_loss(change, &format!("{effect} What was written since stays only in {replaced}.")).await?;
    // A replica can have got a slot during the load.
    let cluster = session.api.get(CLUSTERS, name).await?;
    wait::limit(session, inspect(session, &cluster, database)).await.map_err(explain)?;
    session.note_unfinished(format!(
        "If the database {replaced} exists, {database} is set back, and you must end the sessions in {replaced} on the replicas. \
         Otherwise {database} was not changed."
    ));
    let ended = wait::limit(session, plan.swap(&rescue, loaded)).await.map_err(explain)?;
    let replicas = wait::limit(session, async { Ok(clear_replicas(session, &cluster, &plan.present).await) }).await?;
    let what = format!("The database {database} was set back to {moment}");
    announce(session, &cluster, "DatabaseSetBack", &what, &[]).await;
    session.say_step(&format!("{what}, which ended {}.", count(ended + replicas.ended, "session")))?;
    report(session, &plan, &replicas.unreached)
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
        present.refuse_obstacles(&Instance { session, pod: &replica.pod }).await?;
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
    let explain = |why: &str| format!("{}. The database {database} was not changed.", why.trim_end_matches('.'));
    match error {
        Error::Refused(why) => Error::Refused(explain(&why)),
        Error::Failed(why) => Error::Failed(explain(&why)),
        error => error,
    }
}

fn report(session: &Session, plan: &SetBack, unreached: &[String]) -> Result<i32> {
    let replaced = plan.present.name_replaced();
    let statements = [format!("DROP DATABASE {};", quote_name(&replaced))];
    if session.wants_json {
        session.print_object(&json!({
            "result": if plan.left.is_empty() { "SetBack" } else { "PartlySetBack" },
            "database": plan.present.name, "replaced": replaced, "statements": statements,
            "left": plan.left, "notes": plan.notes, "unreachedReplicas": unreached,
        }))?;
    } else {
        plan.left.iter().try_for_each(|sentence| session.say(sentence))?;
        session.say(&format!("The newer writes are in {replaced}. When you no longer need them, run:"))?;
        print_statements(&statements)?;
    }
    Ok(match (unreached, plan.left.as_slice()) {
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
