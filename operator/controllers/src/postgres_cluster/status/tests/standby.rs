//! The status of a standby.

mod demoted_restart;
mod moving_in;

use pgherd_core::{
    agent_api::{Readiness, ReplicaLag, StreamReport, Trouble, TroubleKind},
    postgres::lsn::Lsn,
};
use pgherd_crds::v1alpha1::{
    conditions::{BACKUP_HEALTHY, READY, READY_TO_TAKE_OVER, STANDBY},
    postgres_cluster::{StandbyPhase, StandbyWay},
};

use super::*;
use crate::postgres_cluster::{
    observe::testing::{follower, held_by_0},
    test_support::standby,
};

fn following(value: &str, register: &Register) -> StatusSetup {
    let pods = vec![pod(0, Some("replica"), Some(follower(0, 5))), pod(1, Some("replica"), Some(follower(1, 9)))];
    StatusSetup::new(&standby(value), observed(at(1), register, "v", pods))
}

fn word(status: &PostgresClusterStatus, type_: &str) -> (String, String) {
    status.condition(type_).map(|it| (it.status.clone(), it.reason.clone())).unwrap()
}

#[test]
fn a_standby_that_follows_is_ready_shows_its_time_and_raises_no_alarm() {
    let setup = following("{}", &Register::default());
    let status = setup.status();
    assert_eq!((word(&status, READY), &status.attention), (("True".into(), "Standby".into()), &None));
    assert_eq!((status.ready_instances.as_deref(), status.version.as_deref()), (Some("2/2"), Some("17.11")));
    assert_eq!(status.standby.clone().unwrap().reached_time, Some(at(9).wall.to_string()));
    let sample = sample::build_sample(setup.input(&setup.observed), &status);
    assert_eq!(
        (sample.primary_available, sample.without_backup_since, sample.standby_following),
        (None, None, Some(true))
    );
}

#[test]
fn a_standby_with_both_ways_shows_its_best_instance_and_only_kept_commits_need_the_user() {
    let mut setup = following("{}", &Register::default());
    assert_eq!(setup.status().standby.unwrap().via, None);
    let mut show = |pod: usize, blocker: Option<&str>, seconds_at_risk, kept: Option<&str>| {
        let own = setup.observed.pods[pod].answer.as_mut().unwrap().follower.as_mut().unwrap();
        own.stream = Some(StreamReport { blocker: blocker.map(str::to_owned), seconds_at_risk });
        own.kept_commits = kept.map(str::to_owned);
        let status = setup.status();
        let sample = sample::build_sample(setup.input(&setup.observed), &status);
        let figures = (sample.standby_streams, sample.standby_seconds_at_risk, sample.standby_following);
        (status.standby.clone().unwrap().via.unwrap(), figures, status)
    };
    let (via, figures, status) = show(0, Some("the link is cut"), 41, None);
    assert_eq!((via, figures, &status.attention), (StandbyWay::Archive, (Some(false), Some(41), Some(true)), &None));
    assert!(status.condition(STANDBY).unwrap().message.contains("the link is cut"));
    let (via, figures, status) = show(1, None, 0, Some("pgdata.former-1 has commits"));
    assert_eq!((via, figures), (StandbyWay::Stream, (Some(true), Some(0), Some(true))));
    assert_eq!(status.attention.as_deref(), Some("DiscardedCommitsKept"));
}

#[test]
fn each_trouble_has_its_word_and_raises_the_alarm_while_reads_go_on() {
    for (kind, reason) in [
        (TroubleKind::ArchiveUnreadable, Reason::SourceUnreadable),
        (TroubleKind::CopyFailing, Reason::CopyFailing),
        (TroubleKind::WalMissing, Reason::SourceWalMissing),
        (TroubleKind::SourceReplaced, Reason::SourceReplaced),
        (TroubleKind::ReplayStalled, Reason::ReplayStalled),
        (TroubleKind::CopyingAnew, Reason::CopyingAnew),
    ] {
        let mut setup = following("{}", &Register::default());
        let trouble = Some(Trouble { kind, message: "why".to_owned() });
        setup.observed.pods[1].answer.as_mut().unwrap().follower.as_mut().unwrap().trouble = trouble;
        let status = setup.status();
        assert_eq!((status.attention.as_deref(), status.is_true(READY)), (Some(reason.as_str()), true));
        assert_eq!(status.condition(STANDBY).unwrap().message, "shop-1: why");
        assert_eq!(sample::build_sample(setup.input(&setup.observed), &status).standby_following, Some(false));
    }
}

#[test]
fn the_lease_of_an_earlier_cluster_does_not_make_a_standby_look_promoted() {
    for value in ["{}", "{promote: {reached: '2026-12-26T14:03:10Z'}}"] {
        let status = following(value, &held_by_0(VoterSet::default())).status();
        assert_eq!((&status.system_id, &status.primary, status.term), (&None, &None, None));
        assert_eq!(status.standby.unwrap().phase, StandbyPhase::Following);
    }
}

#[test]
fn a_standby_with_promote_is_not_ready_before_it_takes_writes() {
    let status = following("{promote: {reached: '2026-12-26T14:03:10Z'}}", &Register::default()).status();
    assert_eq!(word(&status, READY), ("False".into(), "PromotionPending".into()));
}

#[test]
fn a_standby_that_hibernates_is_not_asked_for_a_backup() {
    let spec = standby("{}").replace("instances: 2", "instances: 0");
    let status = StatusSetup::new(&spec, observed(at(1), &Register::default(), "v", Vec::new())).status();
    assert_eq!((word(&status, READY), &status.attention), (("True".into(), "Hibernated".into()), &None));
    assert_eq!(word(&status, BACKUP_HEALTHY), ("Unknown".into(), "Standby".into()));
}

#[test]
fn an_instance_that_has_replayed_all_that_it_has_fetched_claims_no_lag() {
    for (ms, shown) in [(0, None), (60_000, Some(60))] {
        let mut setup = following("{}", &Register::default());
        setup.observed.pods[0].answer.as_mut().unwrap().health.lag = Some(ReplicaLag { ms, ..ReplicaLag::default() });
        assert_eq!(setup.status().members[0].lag_seconds, shown);
    }
}

#[test]
fn a_standby_of_a_server_is_ready_to_take_over_only_when_it_is_checked_close_and_without_blockers() {
    let spec = "{instances: 1, storage: {size: 1Gi}, bootstrap: {recovery: {from: {connectionSecretRef: {name: old}}, target: {standby: {}}}}}";
    let with = |blockers: Vec<String>| Some(Readiness { blockers, ..Readiness::default() });
    for (readiness, source_lsn, expected) in [
        (with(Vec::new()), 5, "ReadyToTakeOver"),
        (with(Vec::new()), 1 << 30, "Waiting"),
        (None, 5, "Waiting"),
        (with(vec!["the sort order differs".into()]), 5, "TakeOverBlocked"),
    ] {
        let mut instance = follower(0, 5);
        let own = instance.follower.as_mut().unwrap();
        (own.readiness, own.source_lsn) = (readiness, Some(Lsn(source_lsn)));
        let mut setup = StatusSetup::new(
            spec,
            observed(at(1), &Register::default(), "v", vec![pod(0, Some("replica"), Some(instance))]),
        );
        setup.source.lockouts = Some(Vec::new());
        assert_eq!(word(&setup.status(), READY_TO_TAKE_OVER).1, expected);
    }
    assert!(following("{}", &Register::default()).status().condition(READY_TO_TAKE_OVER).is_none());
}
