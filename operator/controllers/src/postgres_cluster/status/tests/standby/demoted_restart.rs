//! A demoted cluster is deleted, and its old manifest is applied over its volumes.

use kube::ResourceExt;
use pgherd_core::{
    agent_api::{InstanceStatus, TokenState},
    postgres::demotion_token::{DemotionToken, MAX_TOKEN_BYTES},
};
use pgherd_crds::{demotion::DemotionNote, names::keys, v1alpha1::postgres_cluster::StandbyStatus};

use super::*;
use crate::postgres_cluster::{
    decide::{Action, decide},
    housekeeping::demoted_claims::{NoteChange, decide_note},
    test_support::images,
    validate::{References, validate_cluster},
};

const NORTH: &str = "north/shop";

/// The token has the id 1-1000028.
fn note(used_by: Option<&str>) -> DemotionNote {
    let mut head = [0; MAX_TOKEN_BYTES];
    (head[4], head[11], head[40]) = (1, 1, 114);
    DemotionNote {
        token: DemotionToken::of_segment(&head).unwrap().to_string(),
        given_to: None,
        used_by: used_by.map(str::to_owned),
    }
}

fn on_claims(text: String) -> References {
    References { demotion_notes: [("data-shop-0".to_owned(), text)].into(), ..References::default() }
}

fn applied_again(used_by: Option<&str>, annotation: &str) -> ValidatedCluster {
    let mut object = cluster(MINIMAL);
    object.annotations_mut().insert(keys::RETIREMENT.to_owned(), annotation.to_owned());
    validate_cluster(&object, &on_claims(note(used_by).to_string()), &images()).unwrap()
}

#[test]
fn demoted_volumes_get_no_primary_if_their_token_is_used_or_cannot_be_checked() {
    let (used, taken_over) = (Some(TokenState::UsedBy(NORTH.into())), Some(Reason::TakenOver));
    let unknown = Some(TokenState::Unknown("the store is down".into()));
    for (used_by, state, annotation, starts, stall) in [
        (None, None, "", false, None),
        (None, used.clone(), "", false, taken_over),
        (Some(NORTH), Some(TokenState::Withdrawn), "", false, taken_over),
        (None, used.clone(), "dismiss-1-1000028", false, taken_over),
        (None, used.clone(), "override-1-28", false, taken_over),
        (None, used, "override-1-1000028", true, None),
        (None, Some(TokenState::Withdrawn), "", true, None),
        (None, unknown.clone(), "", false, Some(Reason::TokenUnchecked)),
        (None, unknown, "dismiss-1-1000028", true, None),
    ] {
        let pods = (0..3)
            .map(|ordinal| pod(ordinal, None, Some(InstanceStatus { token_state: state.clone(), ..replica(ordinal) })));
        let seen = observed(at(1), &Register::default(), "v", pods.collect());
        let plan = decide(&applied_again(used_by, annotation), &seen, &mut Memory::default(), at(1));
        let found = (plan.action != Action::Nothing, plan.stalled.map(|stall| stall.reason));
        assert_eq!(found, (starts, stall), "{used_by:?} {state:?} {annotation}");
    }
}

#[test]
fn a_cluster_that_serves_again_warns_and_keeps_its_note_until_the_user_dismisses_that() {
    let mut setup = StatusSetup::new(MINIMAL, settled(at(1), "1", 1));
    setup.cluster = applied_again(None, "dismiss");
    let status = setup.next();
    assert_eq!((value(&status, "Ready").0, status.attention.as_deref()), ("True", Some("RetirementUndone")));
    assert!(condition(&status, "SoleWriter").message.ends_with("pgherd.dev/retirement=dismiss-1-1000028"));
    assert_eq!(decide_note(&setup.cluster, &setup.observed, &[]), NoteChange::Write(note(None)));

    setup.cluster = applied_again(None, "dismiss-1-1000028");
    assert_eq!(setup.next().attention, None);
    assert_eq!(decide_note(&setup.cluster, &setup.observed, &[]), NoteChange::Remove);
}

#[test]
fn the_claims_remember_a_token_and_its_user_until_they_are_promoted_as_a_standby() {
    let (mut cluster, seen) = (validated(MINIMAL), Observed::default());
    assert_eq!(decide_note(&cluster, &seen, &[]), NoteChange::Leave);
    cluster.status.handover = Some(note(None).token);
    let of_earlier_move = DemotionNote { token: "earlier".into(), ..note(Some(NORTH)) };
    assert_eq!(decide_note(&cluster, &seen, &[of_earlier_move]), NoteChange::Write(note(None)));
    assert_eq!(decide_note(&cluster, &seen, &[note(None), note(Some(NORTH))]), NoteChange::Write(note(Some(NORTH))));

    let standby = Some(StandbyStatus { reached_time: Some("2026-12-26T14:00:00Z".into()), ..StandbyStatus::default() });
    cluster.status = PostgresClusterStatus { standby, system_id: Some("7".into()), ..PostgresClusterStatus::default() };
    assert_eq!(decide_note(&cluster, &seen, &[]), NoteChange::Remove);
}

#[test]
fn a_damaged_note_is_not_taken_for_no_demotion() {
    let refused = validate_cluster(&cluster(MINIMAL), &on_claims("{".into()), &images()).unwrap_err();
    assert!(refused.to_string().contains("is damaged on the PersistentVolumeClaim data-shop-0"), "{refused}");
}
