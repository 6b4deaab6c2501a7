//! Restores in place that pass their check and then fail. The check's answer is made up here. Everything after it is the operator's and
//! the agent's own code, which fails when it opens the store. The data from before must serve again, whatever else breaks at any step.
//!
//! Other restores complete: for those, the download and the recovery are restated here.

use std::{sync::Arc, time::Duration};

use pgherd_agent::{steps::data_dir, volume::local_state::LocalState};
use pgherd_core::cluster::{
    register::{REGISTER_ANNOTATION, Register},
    rollback::{FAILING_MS, register_committed},
};
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    changes_tests::{assert_found, find_line, has, play},
    data::DataDir,
    faults::{Fault, Whom},
    instance::Instance,
    mutants::Mutant,
    run::Report,
    trace::note,
    watchers::list_copies,
    world::{SYSTEM_ID, World},
};

const BACKUP: &str = "20260523T020304Z-00000001-0-3000028";
const FAILS: Fault = Fault::FailingRestore { is_withdrawn: false };

/// `spec.restore`.
pub(crate) fn restore_spec() -> Value {
    json!({"id": "first", "backupId": BACKUP})
}

/// How the ids of the restores that complete begin.
const COMPLETING: &str = "completing";

/// `spec.restore` for a new one of those.
pub(crate) fn completing_restore_spec(world: &World) -> Value {
    json!({"id": format!("{COMPLETING}-{}", world.next_number()), "backupId": BACKUP})
}

/// Keeps the primary's data as it is now.
pub(crate) fn take_backup(world: &World) {
    let primary = world.routed().first().and_then(|pod| world.server_of(pod));
    *world.backup.lock().unwrap() = primary.map(|primary| primary.with(|data| DataDir::copied(data)));
}

/// Fills the data directory once the agent's own attempt has set the former data aside and has failed at the store.
pub(crate) async fn complete_restores(instance: Arc<Instance>) {
    let (agent, world) = (&instance.agent, &instance.world);
    let is_due = |register: &Register| {
        let is_asked = register.restore.as_ref().is_some_and(|mark| mark.id.starts_with(COMPLETING));
        let is_ours = register.restore_of_term().is_some() && agent.lease.still_holds(register, register.term);
        is_asked && is_ours && agent.layout.building_marker().exists()
    };
    loop {
        sleep(Duration::from_secs(1)).await;
        if !agent.lease.known().is_some_and(|register| is_due(&register)) {
            continue;
        }
        let _acting = agent.acting.lock().await;
        let Ok(seen) = agent.lease.refresh().await else { continue };
        let committed = register_committed(&seen.lease.register).unwrap_or(seen.lease.register);
        if !is_due(&committed) {
            continue;
        }
        let (term, id) = (committed.term, committed.restore.clone().unwrap().id);
        if agent.lease.store.replace(seen.lease.version, committed, None).await.is_err() {
            continue;
        }
        let mut data = world.backup.lock().unwrap().clone().unwrap();
        discard_all_but(world, &data);
        if !world.ledger.lock().unwrap().restores.insert(id.clone()) {
            world.violate(format!("I19: the restore {id} has run twice"));
        }
        let highest = list_copies(world).values().map(|copy| copy.lock().unwrap().history.timeline).max();
        data.switch_above(highest.unwrap().max(world.archive.find_highest()), world.next_number());
        instance.volume.put(data);
        let local =
            LocalState { term, was_primary: true, promoted_term: term, ..LocalState::new((agent.name_member)()) };
        data_dir::complete(agent, &local, SYSTEM_ID).await.unwrap();
        note("the restore is complete");
        agent.wake.notify_one();
    }
}

fn discard_all_but(world: &World, restored: &DataDir) {
    let (kept, mut ledger) = (restored.ids(), world.ledger.lock().unwrap());
    let discarded: Vec<u64> = ledger.acknowledged.keys().filter(|id| !kept.contains(id)).copied().collect();
    ledger.discarded.extend(discarded);
    ledger.acknowledged.retain(|id, _| kept.contains(id));
    ledger.seen.retain(|id| kept.contains(id));
}

/// What every agent answers when it is asked whether a restore can be done.
pub(crate) fn possible() -> Value {
    json!({"possible": {"backup_id": BACKUP, "timeline": 1}})
}

/// Takes the record for the rollback out of a Lease that is being written.
pub(crate) fn drop_rollback(sent: &mut Value) {
    edit_register(sent, |register| {
        if let Some(mark) = register.get_mut("restore").and_then(Value::as_object_mut) {
            mark.remove("rollback");
        }
    });
}

/// Takes a restore out of a Lease that is being written, once the restored data has served.
pub(crate) fn drop_completed_restore(sent: &mut Value) {
    edit_register(sent, |register| {
        let has_served = register["holder"]["member"].is_string() && register["restore"]["order"]["term"].is_u64();
        if has_served {
            register["restore"] = json!({"id": register["restore"]["id"]});
        }
    });
}

/// Changes the register in a request's body, if it has one.
pub(crate) fn edit_register(sent: &mut Value, edit: impl FnOnce(&mut Value)) {
    let Some(text) = sent.pointer_mut("/metadata/annotations").and_then(|all| all.get_mut(REGISTER_ANNOTATION)) else {
        return;
    };
    let mut register: Value = serde_json::from_str(text.as_str().unwrap()).unwrap();
    edit(&mut register);
    *text = json!(register.to_string());
}

/// Runs the restore with one more fault, and fails unless the restore had set the data aside.
fn play_with(instances: u32, restore: (Fault, u64, u64), fault: Option<(Fault, u64, u64)>) -> Report {
    let report = play(1, instances, &[restore].into_iter().chain(fault).collect::<Vec<_>>());
    assert!(find_line(&report, "renaming a data directory").is_some(), "the restore did not begin: {report}");
    report
}

#[test]
fn the_draws_find_a_restore_without_a_rollback() {
    assert_found(Mutant::NoRollback, "I3:", |drawn| has(drawn, &FAILS));
}

#[test]
fn the_former_data_serves_again_when_a_restore_fails_or_is_withdrawn() {
    let report = play_with(1, (FAILS, 0, 1), None);
    assert!(report.longest_gap.as_millis() >= FAILING_MS.into(), "a short outage of the store would end it: {report}");
    play_with(2, (Fault::FailingRestore { is_withdrawn: true }, 0, 15), None);
}

#[test]
fn the_former_data_serves_again_when_the_pod_ends_at_any_step_of_a_failing_restore() {
    // While the primary stops, between two attempts, and when the restore is withdrawn.
    for (fault, at) in [
        (Fault::KillContainer(Whom::Primary), 2),
        (Fault::DeletePod(Whom::Primary), 10),
        (Fault::KillContainer(Whom::Primary), 21),
    ] {
        play_with(2, (Fault::FailingRestore { is_withdrawn: true }, 0, 20), Some((fault, at, 1)));
    }
}
