//! A restore in place beside everything else that a reconcile decides.

use pgherd_core::{
    agent_api::{Phase, RecoveryTarget, RestoreAnswer, RestoreQuestion},
    cluster::{
        register::{CheckedRestore, Term},
        rollback::register_failed_attempts,
    },
    postgres::timeline::TimelineId,
};
use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::MigrationStatus};

use super::*;
use crate::postgres_cluster::{
    decide::{
        ChangeKind,
        changes::{Answered, Check, find_restore_size, judge_room, memory::VALID_MS},
        decide,
    },
    effective::keep_instances,
    observe::{
        Observed,
        testing::{at, empty_agent, held_by_0, observed, pod, primary, replica, settled, voters},
    },
    test_support::validated,
};

const SPEC: &str = r#"
instances: 3
storage: {size: 10Gi}
synchronous: {mode: Required, replicas: 1}
backup: {objectStore: {endpoint: "https://minio.minio.svc:9000", bucket: backups, credentialsSecretRef: {name: minio}}}
restore: {id: one}
"#;

fn request() -> RestoreRequest {
    let question =
        RestoreQuestion { backup_id: None, target: RecoveryTarget::Latest, timeline: None, wants_shortage: true };
    RestoreRequest { id: "one".into(), question }
}

fn answered(answer: RestoreAnswer) -> Memory {
    let mut memory = Memory::default();
    memory.changes.restore = Some(Answered { question: request(), answer, at_ms: 0 });
    memory
}

fn possible() -> Memory {
    answered(RestoreAnswer::Possible { backup_id: "b".into(), timeline: TimelineId(1), stop: None })
}

fn plan(seen: &Observed, memory: &mut Memory) -> Plan {
    decide(&validated(SPEC), seen, memory, at(seen.read_at_ms))
}

/// The register of term 2, in which shop-0 restores.
fn restoring() -> Register {
    let checked = CheckedRestore {
        backup_id: "b".into(),
        target: RecoveryTarget::Latest,
        timeline: TimelineId(1),
        term: Some(Term(2)),
    };
    let mut register = held_by_0(voters(&[], 1));
    (register.term, register.seal_term) = (Term(2), Term(2));
    if let Some(holder) = register.holder.as_mut() {
        holder.member = None;
    }
    Register { restore: Some(RestoreEntry { id: "one".into(), checked: Some(checked), rollback: None }), ..register }
}

fn phase(plan: &Plan) -> Option<&str> {
    plan.changes.restore.as_ref().map(|restore| restore.phase.as_str())
}

#[test]
fn an_instance_is_asked_while_the_cluster_is_looked_after_as_ever() {
    let asked = plan(&settled(at(1), "1", 1), &mut Memory::default());
    assert_eq!(phase(&asked), Some("Checking"));
    let check = Check { pod: "shop-0".into(), question: Question::Restore(request()) };
    assert_eq!(asked.action, Action::Planned(PlannedAction::Check(check)));
    let refused = plan(&settled(at(1), "1", 1), &mut answered(RestoreAnswer::Refused("no backup".into())));
    assert_eq!((phase(&refused), &refused.action), (Some("Refused"), &Action::Nothing));
    let again = plan(&settled(at(VALID_MS), "1", 1), &mut answered(RestoreAnswer::Refused("no backup".into())));
    assert!(matches!(again.action, Action::Planned(PlannedAction::Check(_))));
}

#[test]
fn a_restore_that_lacks_room_waits_for_the_volumes_to_grow_or_names_the_command_that_helps() {
    const GI: u64 = 1 << 30;
    let lack = RestoreAnswer::LacksRoom { total: 16 * GI };
    let limited = |size: &str| validated(&SPEC.replace("10Gi", &format!("10Gi, autoGrow: {{maxSize: {size}}}")));
    let refusal = |cluster, capacity| match judge_room(&cluster, Some(capacity * GI), lack.clone()) {
        RestoreAnswer::Refused(why) => why,
        other => panic!("{other:?}"),
    };
    assert!(
        refusal(validated(SPEC), 10).trim_end().ends_with(r#"--type=merge -p '{"spec":{"storage":{"size":"22Gi"}}}'"#)
    );
    assert!(refusal(limited("15Gi"), 10).contains(r#"{"size":"22Gi","autoGrow":{"maxSize":"22Gi"}}"#));
    assert!(refusal(limited("17Gi"), 17).contains("23Gi"), "it has grown to the limit, and that was not enough");

    let (cluster, mut memory, mut seen) = (limited("99Gi"), answered(lack.clone()), settled(at(1), "1", 1));
    assert_eq!(judge_room(&cluster, Some(10 * GI), lack.clone()), lack);
    assert_eq!(find_restore_size(&cluster, &memory.changes, at(1)), Some(22 * GI));
    assert_eq!(find_restore_size(&limited("17Gi"), &memory.changes, at(1)), Some(17 * GI));
    seen.capacities = [("shop-0".to_owned(), 22 * GI), ("shop-1".to_owned(), 10 * GI)].into();
    let waiting = decide(&cluster, &seen, &mut memory, at(1));
    assert_eq!((phase(&waiting), &waiting.action), (Some("Checking"), &Action::Nothing));
    seen.capacities.insert("shop-1".to_owned(), 22 * GI);
    assert!(matches!(decide(&cluster, &seen, &mut memory, at(1)).action, Action::Planned(PlannedAction::Check(_))));
}

#[test]
fn once_it_can_be_done_the_holder_is_asked_to_stop_and_its_label_goes_with_its_role() {
    let stop = plan(&settled(at(1), "1", 1), &mut possible());
    let Action::Change { register, kind: ChangeKind::InPlace } = stop.action else { panic!("{:?}", stop.action) };
    assert!(register.awaits_restore() && register.handover.is_some());
    let released = Register { released: true, ..*register };
    let pods = vec![pod(0, Some("primary"), Some(empty_agent(0))), pod(1, Some("replica"), Some(replica(1)))];
    let begin = plan(&observed(at(1), &released, "2", pods), &mut Memory::default());
    assert_eq!(phase(&begin), Some("Restoring"));
    assert!(begin.roles.iter().any(|change| change.pod == "shop-0" && change.role.is_none()));
    let Action::Change { register, .. } = begin.action else { panic!("{:?}", begin.action) };
    assert_eq!(register.restore_of_term().and_then(|checked| checked.term), Some(Term(2)));
}

#[test]
fn while_it_restores_nobody_is_promoted_whoever_is_silent() {
    let mut memory = Memory::default();
    for ms in (0..11_000).step_by(1_000) {
        let pods = vec![pod(0, None, None), pod(1, None, Some(replica(1))), pod(2, None, Some(replica(2)))];
        let plan = plan(&observed(at(ms + 1), &restoring(), "same", pods), &mut memory);
        assert_eq!((phase(&plan), &plan.action), (Some("Restoring"), &Action::Nothing), "after {ms} ms");
    }
}

#[test]
fn what_was_restored_is_written_down_and_backed_up() {
    let mut status = primary(0, &[], &voters(&[], 1));
    (status.term, status.member) = (Term(2), Some(pgherd_core::cluster::register::MemberId("new".into())));
    let seen = |register: &Register| observed(at(1), register, "1", vec![pod(0, None, Some(status.clone()))]);
    let recorded = plan(&seen(&restoring()), &mut Memory::default());
    let Action::Change { register, kind: ChangeKind::Record } = recorded.action else {
        panic!("{:?}", recorded.action)
    };
    let after = plan(&seen(&register), &mut Memory::default());
    assert_eq!(phase(&after), Some("Completed"));
    let mut cluster = validated(SPEC);
    let done = RestoreStatus { id: "one".into(), phase: "Completed".into(), ..RestoreStatus::default() };
    cluster.status = PostgresClusterStatus { restore: Some(done), ..PostgresClusterStatus::default() };
    let mut plan = Plan::default();
    let seen = seen(&register);
    let view = seen.view().unwrap();
    let input = PlanInput { cluster: &cluster, observed: &seen, view: &view, now: at(1) };
    super::super::plan_behind_failover(&input, &mut Memory::default().changes, &mut plan);
    assert_eq!(plan.action, Action::Planned(PlannedAction::BackUp { name: "shop-restored-2".into() }));
}

#[test]
fn a_restore_that_is_cancelled_too_late_is_shown_as_completed_and_is_backed_up() {
    let mut register = restoring();
    register.holder.as_mut().unwrap().member = held_by_0(voters(&[], 1)).holder.unwrap().member;
    let seen = observed(at(1), &register, "1", vec![pod(0, None, Some(empty_agent(0)))]);
    for instead in ["", "restore: {id: two}"] {
        let mut cluster = validated(&SPEC.replace("restore: {id: one}", instead));
        let show = |cluster: &ValidatedCluster| decide(cluster, &seen, &mut Memory::default(), at(1)).changes.restore;
        let shown = show(&cluster).unwrap();
        assert_eq!((shown.id.as_str(), &shown.phase), ("one", &RestorePhase::Completed));
        assert!(shown.message.as_ref().unwrap().contains("cancelled too late"), "{shown:?}");

        cluster.status.restore = Some(shown.clone());
        let input = PlanInput { cluster: &cluster, observed: &seen, view: &seen.view().unwrap(), now: at(1) };
        assert_eq!(name_backup(&input).as_deref(), Some("shop-restored-2"));
        assert_eq!(show(&cluster), Some(shown.clone()), "it stays until the status names its backup");

        cluster.status.restore = Some(RestoreStatus { backup: Some("shop-restored-2".into()), ..shown });
        assert_eq!(show(&cluster).map(|next| next.id), (!instead.is_empty()).then(|| "two".to_owned()));
    }
}

#[test]
fn an_id_that_the_status_calls_complete_is_not_carried_out_by_a_register_that_forgot_it() {
    let mut cluster = validated(SPEC);
    let done = RestoreStatus { id: "one".into(), phase: "Completed".into(), ..RestoreStatus::default() };
    cluster.status = PostgresClusterStatus { restore: Some(done), ..PostgresClusterStatus::default() };
    let plan = decide(&cluster, &settled(at(1), "1", 1), &mut possible(), at(1));
    assert_eq!(plan.action, Action::Nothing);
}

#[test]
fn an_id_that_only_a_volume_remembers_is_ignored_and_returns_to_the_register() {
    let mut seen = settled(at(1), "1", 1);
    seen.pods[2].answer.as_mut().unwrap().used_restores = Some(UsedRestores::default().with("one", Term(1)));
    let with_old_primary = plan(&seen, &mut possible());
    assert_eq!((phase(&with_old_primary), &with_old_primary.action), (Some("Ignored"), &Action::Nothing));
    seen.pods[0].answer.as_mut().unwrap().used_restores = Some(UsedRestores::default());
    let action = plan(&seen, &mut possible()).action;
    let Action::Change { register, kind: ChangeKind::Record } = action else { panic!("{action:?}") };
    assert!(register.used_restores.contains("one") && register.restore.is_none());
}

#[test]
fn what_stands_in_the_spec_of_a_new_cluster_is_ignored() {
    let fresh = observed(at(1), &Register::default(), "1", vec![pod(0, None, Some(empty_agent(0)))]);
    let first = plan(&fresh, &mut Memory::default());
    let Action::Change { register, kind: ChangeKind::Bootstrap } = first.action else { panic!("{:?}", first.action) };
    assert_eq!(register.restore, Some(RestoreEntry { id: "one".into(), checked: None, rollback: None }));
    let settled = settled(at(1), "1", 1);
    let register = Register { restore: register.restore, ..held_by_0(voters(&[1, 2], 1)) };
    let seen = observed(at(1), &register, "1", settled.pods);
    let plan = plan(&seen, &mut possible());
    assert_eq!((phase(&plan), &plan.action), (Some("Ignored"), &Action::Nothing));
}

#[test]
fn hibernation_waits_for_a_restore_that_has_stopped_the_primary_and_not_for_one_that_is_only_asked_for() {
    let asleep = validated(&SPEC.replace("instances: 3", "instances: 0"));
    let reconcile = |mut seen: Observed| {
        seen.template.replicas = 3;
        let plan = decide(&keep_instances(&asleep, &seen), &seen, &mut possible(), at(1));
        (plan.replicas, plan.changes.turn.running, plan.changes.turn.waiting)
    };
    let begun = observed(at(1), &restoring(), "1", vec![pod(0, None, Some(empty_agent(0)))]);
    assert_eq!(reconcile(begun), (3, Some(Change::Restore), vec![Change::Hibernation]));
    assert_eq!(reconcile(settled(at(1), "1", 1)), (0, Some(Change::Hibernation), vec![Change::Restore]));
}

#[test]
fn a_restore_waits_for_the_end_of_a_migration_and_says_so() {
    let mut cluster = validated(&format!("{SPEC}migration: {{from: {{clusterRef: {{name: old}}}}}}"));
    cluster.status.migration = Some(MigrationStatus { phase: "Following".into(), ..MigrationStatus::default() });
    let plan = decide(&cluster, &settled(at(1), "1", 1), &mut possible(), at(1));
    assert_eq!(plan.action, Action::Nothing);
    assert!(plan.changes.restore.unwrap().message.unwrap().ends_with("remove spec.migration to end it"));
}

fn written(plan: &Plan) -> Register {
    let Action::Change { register, .. } = &plan.action else { panic!("{:?}", plan.action) };
    (**register).clone()
}

/// The register in which shop-0 restores, and can be rolled back.
fn begun() -> Register {
    let stopped = Register { released: true, ..written(&plan(&settled(at(1), "1", 1), &mut possible())) };
    written(&plan(&observed(at(1), &stopped, "2", settled(at(1), "1", 1).pods), &mut Memory::default()))
}

fn seen_restoring(register: &Register) -> Observed {
    observed(at(1), register, "3", vec![pod(0, None, Some(empty_agent(0))), pod(1, None, Some(replica(1)))])
}

#[test]
fn failed_attempts_and_the_rollback_stand_in_the_status() {
    let fail = |register: &Register, at_ms| {
        register_failed_attempts(register, |it| it.note_failure("no such key", at_ms)).unwrap()
    };
    let failed_once = fail(&begun(), 0);
    let status = plan(&seen_restoring(&failed_once), &mut Memory::default()).changes.restore.unwrap();
    assert_eq!((status.failed_attempts, status.last_error.as_deref()), (Some(1), Some("no such key")));
    let given_up = plan(&seen_restoring(&fail(&fail(&failed_once, 1_000), 60_000)), &mut Memory::default());
    let afterwards = plan(&seen_restoring(&written(&given_up)), &mut possible());
    for status in [given_up, afterwards].map(|plan| plan.changes.restore.unwrap()) {
        assert_eq!(status.phase, RestorePhase::Failed);
        assert!(status.message.unwrap().ends_with("it failed 3 times. The last error was: no such key"));
    }
}

#[test]
fn a_manifest_that_is_reverted_to_an_earlier_restore_rolls_back_and_does_not_repeat_that_one() {
    let mut cluster = validated(&SPEC.replace("id: one", "id: earlier"));
    cluster.status.earlier_restore =
        Some(RestoreStatus { id: "earlier".into(), phase: "Completed".into(), ..Default::default() });
    let rolled_back = written(&decide(&cluster, &seen_restoring(&begun()), &mut Memory::default(), at(1)));
    assert!(rolled_back.is_rolling_back());
    let afterwards = decide(&cluster, &seen_restoring(&rolled_back), &mut Memory::default(), at(1));
    assert_eq!((phase(&afterwards), &afterwards.action), (Some("Completed"), &Action::Nothing));
}

#[test]
fn the_refusal_of_a_newer_request_stands_in_the_status_while_an_older_one_runs() {
    let mut older = restoring();
    older.restore.as_mut().unwrap().id = "older".into();
    let status = plan(&seen_restoring(&older), &mut answered(RestoreAnswer::Refused("no backup".into())))
        .changes
        .restore
        .unwrap();
    assert_eq!((status.id.as_str(), status.phase.as_str()), ("one", "Refused"));
    assert_eq!(status.message.unwrap(), "no backup. The restore older has not ended either");
}

#[test]
fn the_search_shows_its_progress_and_is_asked_again() {
    let searching =
        plan(&settled(at(1), "1", 1), &mut answered(RestoreAnswer::Searching { done: 1 << 30, total: 5 << 30 }));
    assert!(matches!(searching.action, Action::Planned(PlannedAction::Check(_))));
    let message = searching.changes.restore.unwrap().message.unwrap();
    assert!(message.ends_with(&format!("{} of at most {}", render_bytes(1 << 30), render_bytes(5 << 30))), "{message}");
}

#[test]
fn a_pod_that_fails_to_make_the_first_database_is_replaced_once_its_template_has_changed() {
    let restarts = |system_id: Option<&str>, revision: &str| {
        let mut register = Register { system_id: system_id.map(String::from), ..held_by_0(voters(&[], 1)) };
        register.holder.as_mut().unwrap().member = None;
        let mut failing = empty_agent(0);
        failing.phase = Phase::Failed;
        let mut seen = observed(at(1), &register, "1", vec![pod(0, None, Some(failing))]);
        (seen.pods[0].revision, seen.template.revision) = (Some("first".into()), Some(revision.into()));
        let plan = decide(&validated("instances: 1\nstorage: {size: 10Gi}"), &seen, &mut Memory::default(), at(1));
        matches!(plan.action, Action::Planned(PlannedAction::Restart(restart)) if restart.claims.is_empty())
    };
    assert!(restarts(None, "with the Secret"));
    assert!(!restarts(None, "first") && !restarts(Some("7"), "with the Secret"));
}
