//! `restore --database`: restores one database of a running cluster, and leaves the others as they are.
//!
//! One runner has the database loaded, and another one swaps it in. Between them, the plugin asks the user, and checks the replicas.

use futures::future::join_all;
use jiff::Zoned;
use pgherd_core::postgres::quote::quote_identifier;
use pgherd_crds::{
    Reason,
    v1alpha1::postgres_cluster::{MemberPhase::Known, MemberStatus},
};
use pgherd_loader::{
    database_restore::present::{self, Present},
    entry_id::EntryId,
    protocol::{Report, WantedDatabase},
    runner::messages::Request,
    words::count,
};
use serde_json::json;

use super::{
    announce::announce,
    checks, copies,
    dialog::{add_sentence, listen, print_statements},
    load, open,
    runner::{Listener, Runner},
};
use crate::{
    api::CLUSTERS,
    cli::{Look, Restore},
    error::{DONE, Error, NEEDS_YOU, PARTLY_UNDONE, Result},
    exec::{EXEC, Instance, Psql, Server},
    objects::{Cluster, Text},
    request::Goal,
    screens::layout::size,
    session::Session,
    terminal, time,
    verbs::require_store,
    wait,
};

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
    let explain = |error| add_sentence(error, &format!("This command has not changed the database {database}."));
    let (pod, loaded) = load_or_attach(session, call, &cluster, (goal, &wanted)).await.map_err(explain)?;
    let (primary, moment) = (Instance { session, pod: &pod }, loaded.wanted.moment.clone());
    let [load_time, proof_time] =
        [loaded.load_ms, loaded.proof_ms].map(|ms| time::span(i64::try_from(ms / 1000).unwrap_or_default()));
    session.say_step(&format!("{database} was loaded in {load_time}, and compared with the copy in {proof_time}"))?;
    let (cluster, present, (ended, loaded)) = match ask_and_swap(session, call, &primary, &loaded).await {
        Ok(swapped) => swapped,
        Err(error) => return Err(explain_load(explain(error), &primary, &loaded).await),
    };
    session.take_load();
    // The operator applies scripts and roles again when it sees this record.
    let what = format!("The database {database} was restored to {moment}");
    announce(session, &cluster, "DatabaseSetBack", &what, &[]).await;
    let replicas = wait::limit(session, async { Ok(clear_replicas(session, &cluster, &present).await) }).await?;
    session.say_step(&format!("{what}, which ended {}.", count(ended + replicas.ended, "session")))?;
    report(session, &present, &loaded, &replicas.unreached)
}

/// Returns the cluster, the database that was replaced, and the runner's answer.
async fn ask_and_swap(
    session: &Session,
    call: &Restore,
    primary: &Instance<'_>,
    loaded: &Report,
) -> Result<(Cluster, Present, (i64, Report))> {
    let (name, WantedDatabase { database, moment, .. }) = (&call.change.name, &loaded.wanted);
    // The load may have taken long enough for a replica to get a slot.
    let cluster = session.api.get(CLUSTERS, name).await?;
    let present = wait::limit(session, inspect(session, &cluster, database)).await?;
    let replaced = present.name_replaced();
    let question =
        format!("{} What was written since stays only in {replaced}.", describe_effect(call, database, moment));
    if let Err(declined) = terminal::confirm_loss(&call.change, &question).await {
        load::cancel(session).await;
        return Err(declined);
    }
    session.note_unfinished(format!(
        "If the database {replaced} exists, {database} is restored, and you must end the sessions in {replaced} on the replicas. \
         Otherwise {database} was not changed."
    ));
    let cluster = session.api.get(CLUSTERS, name).await?;
    wait::limit(session, inspect(session, &cluster, database)).await?;
    let answer = wait::limit(session, swap(primary, loaded, &present, &listen(session, primary.pod))).await?;
    Ok((cluster, present, answer))
}

/// The runner refuses if `present` no longer has its name. Returns the number of ended sessions, and the completed report.
pub(super) async fn swap(
    primary: &impl Server,
    loaded: &Report,
    present: &Present,
    listener: Listener<'_>,
) -> Result<(i64, Report)> {
    let request = Request::Swap { loaded: Box::new(loaded.clone()), present: present.clone() };
    Runner::start(primary, &[]).await?.ask(&request, listener).await
}

/// Adds that the loaded database still waits, if it does. Another command may have swapped it in or dropped it.
async fn explain_load(error: Error, primary: &Instance<'_>, loaded: &Report) -> Error {
    if !matches!(error, Error::Refused(_) | Error::Failed(_)) {
        return error;
    }
    match wait::limit(primary.session, load::find(primary, &loaded.wanted, &|_| Ok(()))).await {
        Ok(Some(found)) if found.name == loaded.name => add_sentence(
            error,
            &format!(
                "The loaded database stays for a day. To swap it in, repeat the command with {}. To drop it, run look --end.",
                loaded.wanted.target
            ),
        ),
        // Without an answer, nothing is known about it.
        _ => error,
    }
}

fn name_wanted(database: &str, goal: Goal, moment: String) -> WantedDatabase {
    WantedDatabase { database: database.to_owned(), moment, target: goal.render_flags() }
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
    let (database, pod) = (&wanted.database, cluster.status.primary.text());
    let (primary, listener) = (Instance { session, pod }, listen(session, pod));
    let note_unfinished = || session.note_unfinished(format!("This command has not changed the database {database}."));
    if let Some(found) = wait::limit(session, load::find(&primary, wanted, &listener)).await? {
        session.say_step(&format!("attaching to the load of {database} as it was at {}", found.wanted.moment))?;
        note_unfinished();
        let loaded = load::follow(&primary, &found.name, call.overrides.accepts_differences_of(&found), &listener);
        return Ok((pod.to_owned(), wait::limit(session, loaded).await?));
    }
    let change = &call.change;
    let look = Look { name: change.name.clone(), yes: change.yes || change.confirm.is_some(), ..Look::default() };
    let (copy, _) = open::open(session, &look, cluster, goal, None).await?;
    // The restore may have taken long enough for the primary or the free space to change.
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    let (mut runner, links) = wait::limit(session, copies::connect(session, &cluster, &[&copy], false)).await?;
    let pod = cluster.status.primary.text();
    let (primary, listener) = (Instance { session, pod }, listen(session, pod));
    let request = Request::Load { wanted: wanted.clone(), overrides: call.overrides, copy: links[0].access.clone() };
    let bytes = wait::limit(session, runner.ask(&request, &listener)).await?;
    checks::require_known_room(&cluster, bytes)?;
    session.say_step(&format!("loading {database} ({}) in {pod}", size(bytes)))?;
    note_unfinished();
    let loaded = async {
        match (runner.proceed(false, &listener).await, session.find_load()) {
            (Err(Error::Disconnected(_)), Some(load)) => load::follow(&primary, &load.name, false, &listener).await,
            (outcome, _) => outcome,
        }
    };
    Ok((pod.to_owned(), wait::limit(session, loaded).await?))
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
    let present = Present::inspect(&Psql(&Instance { session, pod }), database).await?;
    for replica in list_replicas(cluster).filter(|member| member.phase == Known(Reason::Replica)) {
        present.refuse_blockers(&Psql(&Instance { session, pod: &replica.pod })).await?;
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
        (pod.to_owned(), end_replica_sessions(&Instance { session, pod }, present).await)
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

/// A rename does not disturb the sessions of a replica, so they would read the replaced database for ever. Returns their number.
pub(super) async fn end_replica_sessions(replica: &impl Server, present: &Present) -> Result<i64> {
    let variables = [("oid", present.oid.to_string()), ("replaced", present.name_replaced())];
    let variables = variables.each_ref().map(|(name, value)| (*name, value.as_str()));
    let ended = replica.query("postgres", include_str!("end_replica_sessions.sql"), &variables).await?;
    ended.as_i64().ok_or_else(|| Error::Failed(format!("{} has answered {ended} instead of a number.", replica.name())))
}

fn report(session: &Session, present: &Present, loaded: &Report, unreached: &[String]) -> Result<i32> {
    let replaced = present.name_replaced();
    let statements = [format!("DROP DATABASE {};", quote_identifier(&replaced))];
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

        let refusal = want("5 minutes ago", &tomorrow).require_same(&first).unwrap_err().to_string();
        let advised = refusal.split_once("--to ").unwrap().1.split_once(". ").unwrap().0;
        want(advised, &tomorrow).require_same(&first).unwrap();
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
