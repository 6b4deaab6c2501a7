//! "All is well" and "Goes on by itself" are said only when they are true.

use super::*;

/// The cluster with these fields in the entry of its replica.
fn with_replica(mut cluster: Value, fields: &Value) -> Value {
    cluster["status"]["members"][1].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    cluster
}

/// A condition that the operator also lists in `attention`.
fn troubled(condition: &str, message: &str) -> Value {
    with(set(cluster(), condition, 5, message), json!({"attention": condition.split(' ').next_back()}))
}

fn ago(seconds: i64) -> String {
    (now().timestamp() - SignedDuration::from_secs(seconds)).to_string()
}

fn advice(cluster: &Value) -> String {
    summary(&diagnose(cluster), &style(None)).at("troubles")[0].text("do").to_owned()
}

#[test]
fn a_replica_shows_its_lag_and_its_damage() {
    let line = |fields| draw(status, &with_replica(cluster(), &fields)).remove(2);
    assert_eq!(line(json!({"lagSeconds": 0})), "  old-1  replica  kn1  lag under 5 s");
    let both = json!({"lagSeconds": 135, "lagBytes": 32 << 20, "checksumFailures": 2});
    assert_eq!(line(both), "  old-1  replica  kn1  2 CHECKSUM FAILURE(S), lag 2 min (32 MiB)");
}

#[test]
fn a_stalled_replay_is_shown_during_an_update_and_the_advice_names_the_process() {
    let stalled =
        set(set(cluster(), "Ready=False Updating", 5, ""), "ReplicasReady=False ReplayStalled", 5, "old-1 has");
    assert_eq!(judge(&stalled), "3 !ReplayStalled ~Updating");
    assert!(advice(&stalled).ends_with("kubectl delete pod old-1 -n prod"));
    let command = "kubectl exec old-1 -c postgres -n prod -- psql -c 'SELECT pg_terminate_backend(71)'";
    assert!(advice(&with_replica(stalled, &json!({"blockingPid": 71}))).ends_with(command));
}

#[test]
fn a_deleted_claim_is_explained_by_the_condition_that_names_the_danger() {
    let outdated = troubled("InstancesCurrent=False ClaimDeleted", "old-0 must get new volumes");
    let cluster = set(outdated, "VolumesStay=False ClaimDeleted", 5, "Do not delete the pod old-0");
    let messages: Vec<String> = diagnose(&cluster).troubles.into_iter().map(|trouble| trouble.message).collect();
    assert_eq!(messages, ["Do not delete the pod old-0"]);
}

#[test]
fn nobody_is_advised_to_rebuild_the_primary_while_it_has_the_role() {
    assert!(
        advice(&troubled("DataIntact=False ReplicaDamaged", "old-1: pages")).ends_with("rebuild old old-1 -n prod")
    );
    let both = "kubectl pgherd switchover old -n prod; kubectl pgherd rebuild old old-0 -n prod";
    assert!(advice(&troubled("DataIntact=False PrimaryDamaged", "old-0: pages")).ends_with(both));
    let failed = |pod| advice(&set(cluster(), "Stalled=True InstanceFailed", 5, &format!("{pod}: it can't start")));
    assert!(failed("old-1").contains("rebuild") && !failed("old-0").contains("rebuild"));
}

#[test]
fn all_is_not_well_without_backups_and_only_a_broken_schedule_changes_the_exit_code() {
    for (cluster, verdict, exit_code) in [
        (set(cluster(), "BackupHealthy=Unknown NotConfigured", 5, ""), "It has no backups.", 0),
        (troubled("BackupHealthy=False FirstBackupPending", ""), "It has no backup yet.", 0),
        (set(cluster(), "SchedulesHealthy=Unknown NoSchedule", 5, ""), "No backups are scheduled.", 0),
        (troubled("SchedulesHealthy=False ScheduleSuspended", ""), "No backups are scheduled.", 0),
        (troubled("SchedulesHealthy=False InvalidSchedule", ""), "Needs you.", 3),
    ] {
        assert_eq!(draw(status, &cluster)[0], format!("old takes writes, 2/2 ready. {verdict}"));
        assert_eq!(diagnose(&cluster).exit_code(), exit_code, "{verdict}");
    }
    let mut broken = troubled("SchedulesHealthy=False InvalidSchedule", "spec.timeZone is unknown");
    broken["status"]["unhealthySchedule"] = "nightly".into();
    assert!(advice(&broken).ends_with("kubectl edit pgbs nightly -n prod"));
}

#[test]
fn advice_that_offers_to_wait_keeps_its_command() {
    assert!(advice(&troubled("BackupHealthy=False FirstBackupPending", "")).ends_with("pgherd backup old -n prod"));
    assert!(advice(&troubled("InstancesCurrent=False UpdatePending", "")).ends_with("pgherd switchover old -n prod"));
}

#[test]
fn a_first_backup_setup_is_one_passing_line() {
    let pending = troubled("BackupHealthy=False ArchivingPending", "");
    assert_eq!(judge(&set(pending, "Archiving=Unknown ArchivingPending", 5, "")), "0 ~ArchivingPending");
}

#[test]
fn hints_come_with_advice_and_leave_the_verdict_alone() {
    let unrequested = set(cluster(), "ResourcesRequested=False NoResourceRequests", 5, "no cpu");
    let killed = |age| with_replica(unrequested.clone(), &json!({"lastKill": {"at": ago(age), "message": "killed"}}));
    let lines = draw(status, &killed(60));
    assert!(lines[0].ends_with("All is well.") && judge(&killed(60)) == "0");
    assert_eq!(lines[6..], ["hint        old-1: killed", "hint        no cpu"]);
    assert!(draw(explain, &killed(60)).concat().contains("lower work_mem"));
    assert_eq!(draw(status, &killed(90_000))[6..], ["hint        no cpu"]);
}

#[test]
fn the_place_of_the_primary_is_only_a_hint_however_long_it_lasts() {
    let elsewhere = set(cluster(), "PrimaryPlaced=False ReturnPending", 90_000, "elsewhere");
    let both = set(elsewhere, "CommitsSpanZones=False OneZoneConfirms", 90_000, "one zone");
    assert_eq!(judge(&both), "0");
    assert_eq!(draw(status, &both)[6..], ["hint        elsewhere", "hint        one zone"]);
}

#[test]
fn a_replica_goes_on_by_itself_for_as_long_as_it_advances() {
    let judge_after = |age, fields| judge(&with_replica(set(cluster(), "Ready=False NotStreaming", age, ""), &fields));
    let copying = |age| json!({"phase": "Cloning", "progress": {"at": ago(age), "percent": 40}});
    assert_eq!(judge_after(9_000, copying(10)), "0 ~NotStreaming");
    assert_eq!(judge_after(300, copying(200)), "3 !NotStreaming");
    assert_eq!(judge_after(100, json!({"phase": "Waiting"})), "0 ~NotStreaming");
    assert_eq!(judge_after(200, json!({"phase": "Waiting"})), "3 !NotStreaming");
    assert_eq!(judge_after(200, json!({"phase": "Starting"})), "0 ~NotStreaming", "a crash recovery has no measure");
}

#[test]
fn only_the_instance_that_the_status_names_is_shown_as_the_primary() {
    for role in ["primary", "unknown"] {
        let lines = draw(status, &with_replica(cluster(), &json!({"phase": "Primary", "role": role})));
        assert_eq!(lines[1..3], ["  old-0  primary   kn3", "  old-1  replaced  kn1"]);
    }
}

#[test]
fn a_status_that_may_be_out_of_date_does_not_say_that_all_is_well() {
    let mut cluster = cluster();
    let silent = diagnose(&cluster).with_silent_primary(true);
    assert_eq!(
        status(&silent, &style(None))[0],
        "old took writes until a moment ago, 2/2 ready. Its primary is silent."
    );
    assert_eq!(silent.exit_code(), 0);
    cluster["metadata"]["generation"] = json!(99);
    assert_eq!(draw(status, &cluster)[0], "old takes writes, 2/2 ready. Its last change has not been read yet.");
}

#[test]
fn a_kill_by_the_supervisor_is_a_hint() {
    let fenced = with_replica(cluster(), &json!({"lastFence": {"at": ago(60), "message": "killed"}}));
    assert_eq!(draw(status, &fenced)[6..], ["hint        old-1: killed"]);
    assert!(draw(explain, &fenced).concat().contains("LeaseNotRenewed"));
}

#[test]
fn a_primary_without_transaction_ids_needs_a_person_at_once() {
    let cluster = troubled("PrimaryAvailable=False WraparoundReached", "old-0 refuses writes");
    assert_eq!(diagnose(&cluster).exit_code(), crate::error::NO_WRITES);
    assert!(advice(&cluster).ends_with("kubectl exec old-0 -c postgres -n prod -- vacuumdb --all"));
}
