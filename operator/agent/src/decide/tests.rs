//! Every rule of [`super::decide_local`].

use pgherd_core::{
    agent_api::RecoveryTarget,
    cluster::register::{
        CheckedRestore, Handover, Holder, MemberId, Register, RestoreEntry, Term, UpgradeEntry, Voter,
    },
    postgres::timeline::TimelineId,
};

use super::*;

const STANDBY: PostgresView = PostgresView::Standby { ready: true, upstream: None };

fn following(pod: &str) -> PostgresView {
    PostgresView::Standby { ready: true, upstream: Some(pod.to_owned()) }
}

fn register(term: u64, holder: &str) -> Register {
    let holder = Holder {
        pod: holder.to_owned(),
        pod_uid: format!("uid-{holder}"),
        boot_nonce: String::new(),
        address: None,
        member: None,
    };
    Register {
        term: Term(term),
        seal_term: Term(term),
        holder: Some(holder),
        system_id: Some("7".to_owned()),
        ..Register::default()
    }
}

fn ready(term: u64, promoted: u64) -> DataView {
    let local = LocalState {
        member: MemberId("m".to_owned()),
        term: Term(term),
        sealed_term: Term(0),
        was_primary: promoted > 0,
        promoted_term: Term(promoted),
        upgraded_from: None,
    };
    DataView::Ready { local, system_id: "7".to_owned() }
}

fn sealed(data: DataView, promise: u64) -> DataView {
    match data {
        DataView::Ready { mut local, system_id } => {
            local.sealed_term = Term(promise);
            DataView::Ready { local, system_id }
        }
        other => other,
    }
}

/// Decides for the pod `c-1` of a cluster of three.
fn decide(register: &Register, data: &DataView, postgres: &PostgresView) -> LocalStep {
    decide_local(&LocalInput {
        pod: "c-1",
        pod_uid: "uid-c-1",
        register,
        data,
        postgres,
        instances: 3,
        diverged: false,
        standby: None,
    })
}

fn is_stop(action: &LocalStep) -> bool {
    matches!(action, LocalStep::StopNow(_))
}

#[test]
fn without_a_holder_everybody_waits() {
    let action = decide(&Register::default(), &DataView::Absent, &PostgresView::Stopped);
    assert!(matches!(action, LocalStep::Wait(_)));
}

#[test]
fn the_holder_of_a_new_cluster_bootstraps_and_starts_over_when_interrupted() {
    let register = Register { system_id: None, ..register(1, "c-1") };
    for data in [DataView::Absent, DataView::Partial] {
        assert_eq!(decide(&register, &data, &PostgresView::Stopped), LocalStep::Bootstrap);
    }
}

#[test]
fn a_cluster_that_has_a_system_id_is_never_initialised_again() {
    let mut register = register(4, "c-1");
    assert!(matches!(decide(&register, &DataView::Absent, &PostgresView::Stopped), LocalStep::Release(_)));
    register.released = true;
    assert!(matches!(decide(&register, &DataView::Absent, &PostgresView::Stopped), LocalStep::Fail(_)));
}

#[test]
fn data_that_cannot_start_yields_only_to_the_same_database() {
    let step = |register: &Register, defect, system_id: Option<&str>| {
        let lineage = Lineage { system_id: system_id.map(str::to_owned), upgraded_from: None };
        decide(register, &DataView::Unusable { defect, lineage }, &PostgresView::Stopped)
    };
    let (new, serving) = (Register { system_id: None, ..register(1, "c-1") }, register(2, "c-0"));
    for defect in [Defect::WalNotMounted, Defect::WalLost, Defect::HalfRewound, Defect::Unrecognized] {
        assert!(matches!(step(&new, defect, Some("7")), LocalStep::Fail(_)), "{defect:?}");
        assert!(matches!(step(&serving, defect, Some("8")), LocalStep::Fail(_)), "{defect:?}");
        assert!(matches!(step(&serving, defect, Some("7")), LocalStep::BuildReplica { .. }), "{defect:?}");
    }
    assert!(matches!(step(&serving, Defect::WalLost, None), LocalStep::Fail(_)));
    assert!(matches!(step(&new, Defect::MovedAside, None), LocalStep::Fail(_)));
}

#[test]
fn others_wait_until_the_first_data_directory_is_there() {
    let register = Register { system_id: None, ..register(1, "c-0") };
    assert!(matches!(decide(&register, &DataView::Absent, &PostgresView::Stopped), LocalStep::Wait(_)));
}

#[test]
fn a_new_replica_is_built_and_a_half_built_one_again() {
    for data in [DataView::Absent, DataView::Partial] {
        let action = decide(&register(2, "c-0"), &data, &PostgresView::Stopped);
        assert_eq!(action, LocalStep::BuildReplica { upstream: "c-0".to_owned() });
    }
}

#[test]
fn a_standby_starts_follows_and_changes_whom_it_follows_without_a_restart() {
    let register = register(2, "c-0");
    let upstream = Some("c-0".to_owned());
    assert_eq!(
        decide(&register, &ready(2, 0), &PostgresView::Stopped),
        LocalStep::StartStandby { upstream: upstream.clone() }
    );
    assert_eq!(
        decide(&register, &ready(2, 0), &following("c-0")),
        LocalStep::KeepReplica { upstream: "c-0".to_owned() }
    );
    assert_eq!(
        decide(&register, &ready(1, 0), &following("c-2")),
        LocalStep::SetUpstream { upstream: upstream.clone() }
    );
    assert_eq!(decide(&register, &ready(1, 0), &STANDBY), LocalStep::SetUpstream { upstream });
}

#[test]
fn a_standby_whose_server_died_is_started_again() {
    let action = decide(&register(2, "c-0"), &ready(2, 0), &PostgresView::Died);
    assert_eq!(action, LocalStep::StartStandby { upstream: Some("c-0".to_owned()) });
}

#[test]
fn a_former_primary_stops_and_rejoins_under_a_higher_term() {
    let register = register(3, "c-0");
    assert!(is_stop(&decide(&register, &ready(2, 2), &PostgresView::Primary)));
    for postgres in [PostgresView::Stopped, PostgresView::Died, STANDBY] {
        assert_eq!(decide(&register, &ready(2, 2), &postgres), LocalStep::Rejoin { upstream: "c-0".to_owned() });
    }
}

#[test]
fn a_diverged_standby_rejoins() {
    let (register, data, postgres) = (register(3, "c-0"), ready(2, 0), following("c-0"));
    let input = LocalInput {
        pod: "c-1",
        pod_uid: "uid-c-1",
        register: &register,
        data: &data,
        postgres: &postgres,
        instances: 3,
        diverged: true,
        standby: None,
    };
    assert_eq!(decide_local(&input), LocalStep::Rejoin { upstream: "c-0".to_owned() });
}

#[test]
fn the_chosen_standby_is_promoted_once_it_answers() {
    let register = register(3, "c-1");
    assert_eq!(decide(&register, &ready(2, 0), &STANDBY), LocalStep::Promote);
    assert_eq!(decide(&register, &ready(2, 0), &following("c-0")), LocalStep::Promote);
    assert_eq!(decide(&register, &ready(2, 0), &PostgresView::Stopped), LocalStep::StartStandby { upstream: None });
    let starting = PostgresView::Standby { ready: false, upstream: None };
    assert!(matches!(decide(&register, &ready(2, 0), &starting), LocalStep::Wait(_)));
}

#[test]
fn a_promotion_that_was_interrupted_is_done_again_and_not_skipped() {
    let mut data = ready(3, 0);
    if let DataView::Ready { local, .. } = &mut data {
        local.was_primary = true;
    }
    assert_eq!(decide(&register(3, "c-1"), &data, &PostgresView::Stopped), LocalStep::StartStandby { upstream: None });
    assert_eq!(decide(&register(3, "c-1"), &data, &STANDBY), LocalStep::Promote);
}

#[test]
fn a_primary_resumes_its_own_term_without_a_new_timeline() {
    let register = register(3, "c-1");
    assert_eq!(decide(&register, &ready(3, 3), &PostgresView::Stopped), LocalStep::StartPrimary);
    assert_eq!(decide(&register, &ready(3, 3), &PostgresView::Primary), LocalStep::KeepPrimary);
}

#[test]
fn another_pod_of_the_same_name_waits_until_it_is_granted_the_role() {
    let mut register = register(3, "c-1");
    register.holder.as_mut().unwrap().pod_uid = "uid-of-the-former-pod".to_owned();
    assert_eq!(decide(&register, &ready(3, 3), &PostgresView::Stopped), LocalStep::StartStandby { upstream: None });
    assert!(matches!(decide(&register, &ready(3, 3), &STANDBY), LocalStep::Wait(_)));
    assert!(is_stop(&decide(&register, &ready(3, 3), &PostgresView::Primary)));
}

#[test]
fn a_former_primary_that_is_granted_the_next_term_goes_through_a_promotion() {
    let register = register(4, "c-1");
    assert_eq!(decide(&register, &ready(3, 3), &PostgresView::Stopped), LocalStep::StartStandby { upstream: None });
    assert_eq!(decide(&register, &ready(3, 3), &STANDBY), LocalStep::Promote);
    assert!(is_stop(&decide(&register, &ready(3, 3), &PostgresView::Primary)));
}

#[test]
fn when_postgres_dies_the_role_is_given_back_if_there_is_anybody_else() {
    let (register, data) = (register(3, "c-1"), ready(3, 3));
    assert!(matches!(decide(&register, &data, &PostgresView::Died), LocalStep::Release(_)));
    let alone = LocalInput {
        pod: "c-1",
        pod_uid: "uid-c-1",
        register: &register,
        data: &data,
        postgres: &PostgresView::Died,
        instances: 1,
        diverged: false,
        standby: None,
    };
    assert_eq!(decide_local(&alone), LocalStep::StartPrimary);
}

#[test]
fn a_released_holder_waits_as_a_standby_that_can_be_asked() {
    let register = Register { released: true, ..register(3, "c-1") };
    assert_eq!(decide(&register, &ready(3, 3), &PostgresView::Died), LocalStep::StartStandby { upstream: None });
    assert!(matches!(decide(&register, &ready(3, 3), &STANDBY), LocalStep::Wait(_)));
    assert!(is_stop(&decide(&register, &ready(3, 3), &PostgresView::Primary)));
}

#[test]
fn a_seal_stops_a_primary_and_cuts_a_standby_off() {
    let register = Register { seal_term: Term(4), ..register(3, "c-0") };
    assert!(is_stop(&decide(&register, &ready(3, 3), &PostgresView::Primary)));
    assert_eq!(decide(&register, &ready(3, 0), &following("c-0")), LocalStep::Seal);
    assert_eq!(
        decide(&register, &sealed(ready(3, 0), 4), &following("c-0")),
        LocalStep::SetUpstream { upstream: None }
    );
    assert!(matches!(decide(&register, &sealed(ready(3, 0), 4), &STANDBY), LocalStep::Wait(_)));
}

#[test]
fn a_sealed_member_that_was_restarted_follows_nobody_until_the_decision() {
    let register = Register { seal_term: Term(4), ..register(3, "c-0") };
    assert_eq!(
        decide(&register, &sealed(ready(3, 0), 4), &PostgresView::Stopped),
        LocalStep::StartStandby { upstream: None }
    );
}

#[test]
fn a_promise_outlasts_a_register_that_does_not_show_it() {
    let register = register(3, "c-0");
    assert_eq!(
        decide(&register, &sealed(ready(3, 0), 5), &following("c-0")),
        LocalStep::SetUpstream { upstream: None }
    );
    assert!(matches!(decide(&register, &sealed(ready(3, 0), 5), &STANDBY), LocalStep::Wait(_)));
}

#[test]
fn a_promise_is_fulfilled_when_its_term_has_a_holder() {
    let data = sealed(ready(3, 0), 4);
    assert_eq!(
        decide(&register(4, "c-0"), &data, &STANDBY),
        LocalStep::SetUpstream { upstream: Some("c-0".to_owned()) }
    );
    assert_eq!(decide(&register(4, "c-1"), &data, &STANDBY), LocalStep::Promote);
}

#[test]
fn data_of_another_database_system_is_not_touched() {
    let data = DataView::Ready { local: LocalState::new(MemberId("m".into())), system_id: "8".to_owned() };
    assert!(matches!(decide(&register(2, "c-0"), &data, &PostgresView::Stopped), LocalStep::Fail(_)));
    assert!(is_stop(&decide(&register(2, "c-0"), &data, &PostgresView::Primary)));
}

#[test]
fn a_register_that_went_back_is_not_obeyed() {
    assert!(matches!(decide(&register(2, "c-0"), &ready(5, 0), &PostgresView::Stopped), LocalStep::Fail(_)));
    assert!(is_stop(&decide(&register(2, "c-1"), &ready(5, 5), &PostgresView::Primary)));
}

#[test]
fn a_member_that_was_not_chosen_does_not_become_primary_in_its_place() {
    let mut register = register(3, "c-1");
    register.holder.as_mut().unwrap().member = Some(MemberId("another".to_owned()));
    assert!(matches!(decide(&register, &ready(2, 0), &STANDBY), LocalStep::Release(_)));
}

fn handing_over(register: Register) -> Register {
    Register { handover: Some(Handover { target: None, reason: "drained".to_owned(), demotion: None }), ..register }
}

#[test]
fn a_holder_that_is_asked_to_hands_over_and_one_that_is_down_by_then_releases() {
    let register = handing_over(register(3, "c-1"));
    assert_eq!(decide(&register, &ready(3, 3), &PostgresView::Primary), LocalStep::HandOver("drained".to_owned()));
    for postgres in [PostgresView::Stopped, PostgresView::Died] {
        assert_eq!(decide(&register, &ready(3, 3), &postgres), LocalStep::Release("drained".to_owned()));
    }
}

#[test]
fn a_handover_changes_nothing_for_others_while_sealing_or_once_it_is_released() {
    let asked = handing_over(register(3, "c-0"));
    assert_eq!(decide(&asked, &ready(3, 0), &following("c-0")), LocalStep::KeepReplica { upstream: "c-0".to_owned() });
    let sealing = Register { seal_term: Term(4), ..handing_over(register(3, "c-1")) };
    assert!(is_stop(&decide(&sealing, &ready(3, 3), &PostgresView::Primary)));
    let released = Register { released: true, ..handing_over(register(3, "c-1")) };
    assert_eq!(decide(&released, &ready(3, 3), &PostgresView::Stopped), LocalStep::StartStandby { upstream: None });
}

#[test]
fn the_only_instance_does_not_hand_over() {
    let (register, data) = (handing_over(register(3, "c-1")), ready(3, 3));
    let alone = LocalInput {
        pod: "c-1",
        pod_uid: "uid-c-1",
        register: &register,
        data: &data,
        postgres: &PostgresView::Primary,
        instances: 1,
        diverged: false,
        standby: None,
    };
    assert_eq!(decide_local(&alone), LocalStep::KeepPrimary);
}

#[test]
fn a_new_term_of_the_same_pod_is_entered_before_its_wal_counts() {
    let step = decide(&register(3, "c-0"), &ready(2, 0), &following("c-0"));
    assert_eq!(step, LocalStep::SetUpstream { upstream: Some("c-0".to_owned()) });
}

fn restoring(term: Option<u64>) -> Register {
    let checked = CheckedRestore {
        backup_id: "b".to_owned(),
        target: RecoveryTarget::Latest,
        timeline: TimelineId(1),
        term: term.map(Term),
    };
    Register {
        restore: Some(RestoreEntry { id: "r".to_owned(), checked: Some(checked), rollback: None }),
        ..register(3, "c-1")
    }
}

#[test]
fn the_holder_of_a_term_that_begins_with_a_restore_restores_whatever_it_holds_and_once() {
    let register = restoring(Some(3));
    for data in [ready(2, 2), ready(3, 2), DataView::Partial, DataView::Absent] {
        for postgres in [PostgresView::Stopped, PostgresView::Died, STANDBY] {
            let action = decide(&register, &data, &postgres);
            assert!(matches!(action, LocalStep::Restore(_)), "{data:?} {postgres:?}: {action:?}");
        }
        assert!(is_stop(&decide(&register, &data, &PostgresView::Primary)));
    }
    assert_eq!(decide(&register, &ready(3, 3), &PostgresView::Stopped), LocalStep::StartPrimary);
    let later = Register { term: Term(4), seal_term: Term(4), ..register };
    assert_eq!(decide(&later, &ready(3, 3), &STANDBY), LocalStep::Promote);
}

#[test]
fn a_restored_primary_that_has_lost_its_data_gives_up_the_role_and_does_not_restore_again() {
    let mut register = restoring(Some(3));
    register.holder.as_mut().unwrap().member = Some(MemberId("restored".to_owned()));
    for data in [ready(2, 2), DataView::Absent] {
        assert!(matches!(decide(&register, &data, &PostgresView::Stopped), LocalStep::Release(_)), "{data:?}");
    }
}

#[test]
fn a_primary_stops_for_a_restore_even_where_nobody_could_take_over() {
    let handover = Handover { target: Some("c-1".to_owned()), reason: "restore r".to_owned(), demotion: None };
    let register = Register { handover: Some(handover), ..restoring(None) };
    let alone = |register: &Register, postgres: &PostgresView| {
        decide_local(&LocalInput {
            pod: "c-1",
            pod_uid: "uid-c-1",
            register,
            data: &ready(3, 3),
            postgres,
            instances: 1,
            diverged: false,
            standby: None,
        })
    };
    assert!(matches!(alone(&register, &PostgresView::Primary), LocalStep::HandOver(_)));
    assert!(matches!(alone(&register, &PostgresView::Stopped), LocalStep::Release(_)));
    let plain = Register { restore: None, ..register };
    assert_eq!(alone(&plain, &PostgresView::Primary), LocalStep::KeepPrimary);
}

fn upgrading(term: u64, holder: &str, former: Option<&str>) -> Register {
    let mark = UpgradeEntry {
        version: 17,
        term: Some(Term(term)),
        former_system_id: former.map(str::to_owned),
        kept: None,
        goes_back: false,
    };
    Register { upgrade: Some(mark), ..register(term, holder) }
}

#[test]
fn the_holder_of_a_term_that_begins_with_an_upgrade_upgrades_what_is_stopped() {
    let (register, data) = (upgrading(3, "c-1", None), ready(2, 2));
    assert_eq!(decide(&register, &data, &PostgresView::Stopped), LocalStep::Upgrade(17));
    assert!(is_stop(&decide(&register, &data, &PostgresView::Primary)));
    let mut stopped = Register { released: true, ..register.clone() };
    stopped.upgrade.as_mut().unwrap().term = None;
    assert!(matches!(decide(&stopped, &data, &PostgresView::Stopped), LocalStep::Wait(_)), "no standby starts on it");
    let given_up = Register { upgrade: None, ..register };
    assert_eq!(decide(&given_up, &data, &PostgresView::Stopped), LocalStep::StartStandby { upstream: None });
}

#[test]
fn what_is_of_before_an_upgrade_is_replaced_once_the_image_is_the_next() {
    let register = Register { system_id: Some("8".to_owned()), ..upgrading(3, "c-0", Some("7")) };
    assert_eq!(decide(&register, &ready(2, 0), &STANDBY), LocalStep::Wait(FORMER.to_owned()));
    let follows = LocalStep::SetUpstream { upstream: None };
    assert_eq!(decide(&register, &ready(2, 0), &following("c-0")), follows, "nobody has what it could get");
    let of = |system_id: &str| DataView::OtherVersion { system_id: system_id.to_owned(), upgraded_from: None };
    let build = LocalStep::BuildReplica { upstream: "c-0".to_owned() };
    assert_eq!(decide(&register, &of("7"), &PostgresView::Stopped), build);
    let kept = Some(Voter { member: MemberId("m".to_owned()), pod: "c-1".to_owned() });
    let keeps =
        Register { upgrade: register.upgrade.clone().map(|mark| UpgradeEntry { kept, ..mark }), ..register.clone() };
    assert!(matches!(decide(&keeps, &of("7"), &PostgresView::Stopped), LocalStep::Wait(_)), "the rollback");
    let upgraded = Register { holder: self::register(3, "c-1").holder, ..register };
    assert!(
        matches!(decide(&upgraded, &of("8"), &PostgresView::Stopped), LocalStep::Wait(_)),
        "its pod has the image of before"
    );
    let wrong_image = decide(&self::register(3, "c-1"), &of("7"), &PostgresView::Stopped);
    assert!(matches!(wrong_image, LocalStep::Fail(_)));
    let given_up =
        |from: &str| DataView::OtherVersion { system_id: "8".to_owned(), upgraded_from: Some(from.to_owned()) };
    let goes_on = self::register(3, "c-0");
    assert_eq!(decide(&goes_on, &given_up("7"), &PostgresView::Stopped), build, "cut off while it upgraded");
    assert!(
        matches!(decide(&goes_on, &given_up("6"), &PostgresView::Stopped), LocalStep::Fail(_)),
        "another cluster's"
    );
}
