//! What is said of faults that clients notice although every instance runs.

use std::sync::Arc;

use pgherd_core::agent_api::{Health, Incident, ReplayBlocker, ReplicaLag};
use pgherd_crds::{BackupSchedule, v1alpha1::postgres_cluster::RolloutStatus};
use serde_json::{Value, json};

use super::*;

const WITH_STORE: &str = "{instances: 3, storage: {size: 1Gi}, \
    backup: {objectStore: {endpoint: 'https://s3', bucket: abc, credentialsSecretRef: {name: keys}}}}";

impl StatusSetup {
    fn health(&mut self, ordinal: usize) -> &mut Health {
        &mut self.observed.pods[ordinal].answer.as_mut().unwrap().health
    }
}

fn schedule(name: &str, suspend: bool, status: &Value) -> Arc<BackupSchedule> {
    let spec = json!({"clusterRef": {"name": "shop"}, "schedule": "0 3 * * *", "suspend": suspend});
    Arc::new(serde_json::from_value(json!({"metadata": {"name": name}, "spec": spec, "status": status})).unwrap())
}

/// The status of a schedule with one condition.
fn says(type_: &str, status: &str, reason: &str, next_ms: Option<u64>) -> Value {
    let since = at(0).wall.to_string();
    json!({
        "nextScheduleTime": next_ms.map(|ms| at(ms).wall.to_string()),
        "conditions": [{"type": type_, "status": status, "reason": reason, "message": "why", "lastTransitionTime": since}],
    })
}

#[test]
fn the_lag_changes_the_status_only_in_steps() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let shown = [0, 4_900, 5_000, 9_000, 40_000, 49_000, 50_000, 300].map(|ms| {
        setup.health(1).lag = Some(ReplicaLag { ms, ..ReplicaLag::default() });
        setup.next().members[1].lag_seconds.unwrap()
    });
    assert_eq!(shown, [0, 0, 5, 5, 40, 40, 50, 0]);
    assert_eq!(setup.next().members[2].lag_seconds, None, "an agent of an earlier version reports no lag");
}

#[test]
fn a_replica_whose_replay_stands_still_is_named_with_the_blocking_process() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let well = setup.next();
    setup.health(2).lag = Some(ReplicaLag { ms: 61_000, is_behind: true, ..ReplicaLag::default() });
    assert_eq!(value(&setup.next(), "ReplicasReady"), ("False", "ReplicaBehind"));
    setup.health(2).lag.as_mut().unwrap().is_stalled = true;
    setup.health(2).replay_blocker = Some(ReplayBlocker { cause: "it waits for 71".into(), blocking_pid: Some(71) });
    let status = setup.next();
    assert_eq!([value(&status, "ReplicasReady"), value(&status, "Ready")], [("False", "ReplayStalled"); 2]);
    let message =
        "shop-2 has replayed no WAL for over a minute and serves old data. Its replay stands still: it waits for 71";
    assert_eq!(condition(&status, "ReplicasReady").message, message);
    assert_eq!((status.members[2].blocking_pid, events(&well, &status)), (Some(71), vec!["ReplayStalled"]));
    let answer = setup.observed.pods[2].answer.take();
    assert_eq!(setup.next(), status, "a missed answer changes nothing");
    setup.observed.pods[2].answer = answer;
    *setup.health(2) = Health::default();
    assert_eq!(value(&setup.next(), "Ready"), ("True", "Ready"));
}

#[test]
fn checksum_failures_get_the_advice_that_fits_the_instances_that_are_left() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let mut before = setup.next();
    for (ordinal, reason, pods) in [
        (1, "ReplicaDamaged", "shop-1:"),
        (0, "PrimaryDamaged", "shop-0, shop-1:"),
        (2, "AllInstancesDamaged", "shop-0, shop-1, shop-2:"),
    ] {
        setup.health(ordinal).checksum_failures = 2;
        let status = setup.next();
        assert_eq!((status.attention.as_deref(), events(&before, &status)), (Some(reason), vec![reason]));
        assert!(condition(&status, "DataIntact").message.starts_with(pods));
        before = status;
    }
    setup.observed.pods[1].answer = None;
    let silent = (0..20).map(|_| setup.next()).last().unwrap();
    assert_eq!((silent.members[1].phase.as_str(), silent.members[1].checksum_failures), ("Unreachable", Some(2)));
    let sample = sample::build_sample(setup.input(&setup.observed), &silent);
    assert_eq!(sample.checksum_failures.values().sum::<u64>(), 6);
}

#[test]
fn a_primary_that_has_lost_its_last_voter_says_so_but_one_that_never_had_a_voter_does_not() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let (replicated, quorum) = (setup.next(), std::mem::take(&mut setup.register().quorum));
    let alone = setup.next();
    assert_eq!(value(&alone, "CommitsReplicated"), ("False", "WritesAlone"));
    assert_eq!((alone.attention.as_deref(), events(&replicated, &alone)), (Some("WritesAlone"), vec!["WritesAlone"]));
    assert_eq!(setup.next().attention, alone.attention);
    setup.register().quorum = quorum;
    assert_eq!(setup.next().attention, None);

    let mut new = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    new.register().quorum = Default::default();
    assert_eq!([new.next().attention, new.next().attention], [None, None]);
}

#[test]
fn a_pooler_that_cannot_look_up_passwords_is_not_available() {
    let mut setup = StatusSetup::new("{instances: 3, storage: {size: 1Gi}, pooler: {}}", settled(at(1), "1", 1));
    setup.pooler().serves = true;
    let well = setup.next();
    setup.health(0).pooler_login_error = Some("permission denied".into());
    let status = setup.next();
    assert_eq!(
        (value(&status, "PoolerAvailable"), events(&well, &status)),
        (("False", "PoolerLoginFails"), vec!["PoolerLoginFails"])
    );
    assert!(condition(&status, "PoolerAvailable").message.ends_with("permission denied"));
    *setup.health(0) = Health { last_repair: Some(Incident::default()), ..Health::default() };
    let repaired = setup.next();
    assert_eq!((repaired.attention.as_deref(), events(&status, &repaired)), (None, vec!["OwnRoleRestored"]));
}

#[test]
fn a_killed_process_is_told_once_and_is_the_cause_of_its_failover() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let well = setup.next();
    setup.health(1).last_kill = Some(Incident { at: at(0).wall.as_second(), what: "it was killed".into() });
    let killed = setup.next();
    assert_eq!(events(&well, &killed), ["ProcessKilled"]);
    let mut find_cause = |term, at_ms| {
        let at = at(at_ms).wall.to_string();
        setup.memory.last_failover = Some(LastFailover { from: "shop-1".into(), term, at, ..LastFailover::default() });
        setup.next().last_failover.unwrap().cause
    };
    assert_eq!(find_cause(7, 2_000).as_deref(), Some("it was killed: check spec.resources and work_mem"));
    assert_eq!(find_cause(8, 900_000), None);
    *setup.health(1) = Health::default();
    assert_eq!(setup.next().members, killed.members, "after a restart of the agent");
}

#[test]
fn an_error_that_repeats_needs_a_person() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.health(1).repeated_error = Some("no route to host".into());
    let status = setup.next();
    assert_eq!(value(&status, "Stalled"), ("True", "ErrorRepeats"));
    assert!(condition(&status, "Stalled").message.ends_with("no route to host"));
}

#[test]
fn missing_requests_are_a_hint_and_no_alarm() {
    let hint = |resources: &str| {
        let spec = format!("{{instances: 3, storage: {{size: 1Gi}}, resources: {resources}}}");
        let status = StatusSetup::new(&spec, settled(at(1), "1", 1)).next();
        assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", None));
        status.condition("ResourcesRequested").map(|found| found.message.clone())
    };
    assert!(hint("{}").unwrap().contains("has no cpu and no memory,"));
    assert!(hint("{requests: {memory: 1Gi}}").unwrap().contains("has no cpu,"));
    assert_eq!(hint("{requests: {cpu: '1'}, limits: {memory: 1Gi}}"), None);
}

#[test]
fn a_schedule_that_does_not_do_its_work_is_named_beside_one_that_does() {
    let mut setup = StatusSetup::new(WITH_STORE, settled(at(1), "1", 1));
    let good = says("Ready", "True", "Scheduled", Some(9_000));
    let mut judge = |schedules: Vec<Arc<BackupSchedule>>| {
        setup.observed.schedules = schedules;
        setup.next().condition("SchedulesHealthy").map(|found| format!("{} {}", found.reason, found.message))
    };
    assert_eq!(judge(vec![schedule("a", false, &good), schedule("b", true, &Value::Null)]), None);
    for (status, expected) in [
        (says("Ready", "False", "InvalidSchedule", None), "InvalidSchedule BackupSchedule b: why"),
        (says("Ready", "True", "Scheduled", None), "InvalidSchedule BackupSchedule b: spec.schedule matches no"),
        (says("Verified", "False", "AmcheckFailed", Some(9_000)), "AmcheckFailed BackupSchedule b: why"),
    ] {
        let said = judge(vec![schedule("a", false, &good), schedule("b", false, &status)]).unwrap();
        assert!(said.starts_with(expected), "{said}");
    }
    assert!(judge(vec![schedule("b", true, &Value::Null)]).unwrap().starts_with("ScheduleSuspended"));
}

#[test]
fn a_missing_schedule_is_reported_but_needs_no_attention() {
    let status = StatusSetup::new(WITH_STORE, settled(at(1), "1", 1)).next();
    let found = status.condition("SchedulesHealthy").map(|found| (found.status.as_str(), found.reason.as_str()));
    assert_eq!(found, Some(("Unknown", "NoSchedule")));
    assert!(!status.attention.unwrap_or_default().contains("NoSchedule"));
}

#[test]
fn a_first_backup_setup_raises_no_alarm_while_the_instances_restart_for_it() {
    let mut setup = StatusSetup::new(WITH_STORE, settled(at(1), "1", 1));
    setup.observed.pods[0].answer.as_mut().unwrap().archive.last_error = Some("this pod has no credentials".into());
    let mut during = |phase: &str, worked| {
        setup.plan.changes.rollout = Some(RolloutStatus { phase: phase.into(), worked, ..RolloutStatus::default() });
        setup.next()
    };
    let restarting = during("Running", serde_json::Map::new());
    assert_eq!(value(&restarting, "Archiving"), ("Unknown", "ArchivingPending"));
    assert_eq!(value(&restarting, "BackupHealthy"), ("False", "ArchivingPending"));
    assert_eq!(value(&during("Pending", serde_json::Map::new()), "Archiving"), ("False", "ArchivingNeedsRestart"));
    let other_change = during("Running", validated(WITH_STORE).rolled);
    assert_eq!(value(&other_change, "Archiving"), ("False", "ArchiveFailing"));
    assert_eq!(value(&other_change, "BackupHealthy"), ("False", "NoBackup"));

    for (due_in_hours, reason) in [(20, "FirstBackupPending"), (200, "NoBackup")] {
        let status = says("Ready", "True", "Scheduled", Some(due_in_hours * 3_600_000));
        setup.observed.schedules = vec![schedule("nightly", false, &status)];
        assert_eq!(value(&setup.next(), "BackupHealthy"), ("False", reason));
    }
}

#[test]
fn an_intervention_of_the_memory_guard_is_shown_for_as_long_as_the_agent_reports_it() {
    let mut setup = StatusSetup::new(WITH_STORE, settled(at(1), "1", 1));
    let well = setup.next();
    setup.health(1).memory_shortage = Some("a session was ended".into());
    let short = setup.next();
    assert_eq!(events(&well, &short), ["MemoryShort"]);
    assert!(short.attention.unwrap().contains("MemoryShort"));
    setup.health(1).memory_shortage = None;
    assert_eq!(setup.next().attention, well.attention);
}

#[test]
fn blocked_sessions_and_a_throttled_cpu_get_an_event_and_need_no_attention() {
    use pgherd_core::load::{Backend, WaitKind, locks::Blockage};
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    let before = setup.next();
    let [role, database, application, state] = ["app", "shop", "report", "idle in transaction"].map(String::from);
    let (backend_start, transaction_start) = (Some(at(0).wall), Some(at(0).wall));
    let root =
        Backend { pid: 7, role, database, application, state, backend_start, transaction_start, ..Backend::default() };
    setup.health(0).blockage = Some(Blockage { root: root.clone(), waiting: 11, is_exact: true });
    setup.health(1).throttling_limit = Some(100);
    let status = setup.next();
    let message = &status.condition("LocksGranted").unwrap().message;
    let named = "shop-0: 11 sessions wait for a lock behind process 7 (role app, database shop, application report), which is idle in";
    assert!(message.starts_with(named), "{message}");
    assert_eq!(status.members[0].lock_holder.as_ref().map(|holder| holder.pid), Some(7));
    assert_eq!((value(&status, "Ready").0, &status.attention), ("True", &None));
    assert_eq!(status.list_needs(at(9_000_000).wall), [""; 0]);
    let events = decide_events(&before, &status);
    assert_eq!(Vec::from_iter(events.iter().map(|event| event.reason)), ["SessionsBlocked", "CpuThrottled"]);
    assert_eq!(setup.next(), status, "a lasting wait causes no further write");

    let root = Backend { wait: WaitKind::Replica, ..root };
    setup.health(0).blockage = Some(Blockage { root, waiting: 100, is_exact: false });
    setup.health(0).bottleneck = Some("commits wait for the replica shop-1".to_owned());
    let rooted = setup.next();
    let message = |type_| rooted.condition(type_).unwrap().message.as_str();
    assert!(message("LocksGranted").starts_with("shop-0: at least 100 sessions wait"));
    assert_eq!(message("StatementsFast"), "shop-0: clients are slow because commits wait for the replica shop-1");
    assert_eq!((&rooted.attention, decide_events(&status, &rooted)[0].reason), (&None, "Bottleneck"));
    assert_eq!(
        setup.next().members[0].lock_holder,
        None,
        "to end that session would expose a commit that no replica has"
    );
    (*setup.health(0), *setup.health(1)) = Default::default();
    let status = setup.next();
    assert!(["StatementsFast", "LocksGranted", "CpuSufficient"].iter().all(|type_| status.condition(type_).is_none()));
}
