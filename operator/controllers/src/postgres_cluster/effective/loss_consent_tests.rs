//! Which objects consent to the loss of data by an upgrade or by its rollback, and which only look like it.

use kube::ResourceExt;
use pgherd_core::{
    agent_api::{UpgradeAnswer, UpgradeLosses, UpgradeQuestion},
    cluster::register::UpgradeEntry,
};
use pgherd_crds::PostgresCluster;
use serde_json::{from_value, json};

use super::{LossConsent, SpecFacts, decide_spec, fit_to_cluster};
use crate::postgres_cluster::{
    decide::{Action, Memory, changes::Answered, decide},
    observe::{
        Observed,
        testing::{SYSTEM, at, settled, voter},
    },
    test_support::{cluster, images},
    validate::{References, ValidatedCluster},
};

/// A cluster that was upgraded from PostgreSQL 16 to 17, and whose spec now has this version.
fn upgraded(version: u32) -> PostgresCluster {
    let mut object = cluster(&format!("{{instances: 3, storage: {{size: 10Gi}}, version: {version}}}"));
    let upgrade = json!({"version": 17, "from": 16, "phase": "Completed", "kept": "shop-2"});
    let status = object.status.insert(Default::default());
    (status.system_id, status.version) = (Some(SYSTEM.into()), Some("17.4".into()));
    status.effective.get_or_insert_default().image = "registry/pg:17".into();
    status.upgrade = from_value(upgrade).unwrap();
    object
}

/// What a reconcile sees while shop-2 keeps the data from before the upgrade.
fn with_kept_replica() -> Observed {
    let mut seen = settled(at(1), "1", 1);
    let (former_system_id, kept) = (Some("6".to_owned()), Some(voter(2)));
    seen.register.as_mut().unwrap().view.register.upgrade =
        Some(UpgradeEntry { version: 17, term: None, former_system_id, kept, goes_back: false });
    seen
}

fn fit(object: &PostgresCluster, seen: &Observed) -> ValidatedCluster {
    let (references, images) = (&References::default(), &images());
    let spec = decide_spec(&SpecFacts { object, unread: &[], missing: &[], references, images, last_valid: None });
    fit_to_cluster(&spec.unwrap().cluster, seen).into_owned()
}

fn rolls_back(object: &PostgresCluster) -> bool {
    let seen = with_kept_replica();
    let plan = decide(&fit(object, &seen), &seen, &mut Memory::default(), at(1));
    matches!(plan.action, Action::Change { register, .. } if register.awaits_upgrade())
}

#[test]
fn a_reverted_version_alone_changes_nothing() {
    let reverted = upgraded(16);
    assert!(!rolls_back(&reverted));
    let cluster = fit(&reverted, &with_kept_replica());
    assert_eq!((cluster.image.as_str(), cluster.is_last_valid_spec), ("registry/pg:17", false));
}

/// Gives the object the annotation of the command that ends this message.
fn obey(mut object: PostgresCluster, message: &str) -> PostgresCluster {
    let command = message.lines().last().unwrap();
    let annotation = command.strip_prefix("kubectl annotate pgc shop -n web --overwrite ").unwrap();
    let (key, value) = annotation.split_once('=').unwrap();
    object.annotations_mut().insert(key.to_owned(), value.to_owned());
    object
}

/// A reverted object with the consent that its status asks for.
fn requested() -> PostgresCluster {
    let reverted = upgraded(16);
    let cluster = fit(&reverted, &with_kept_replica());
    obey(reverted, &LossConsent { cluster: &cluster, version: cluster.refused_rollback.unwrap() }.explain_rollback())
}

#[test]
fn the_printed_command_rolls_back_also_after_another_edit() {
    let mut object = requested();
    assert!(rolls_back(&object));
    let status = object.status.as_mut().unwrap().upgrade.as_mut().unwrap();
    (status.requested_generation, object.metadata.generation) = (object.metadata.generation, Some(99));
    assert!(rolls_back(&object));
}

#[test]
fn a_consent_of_another_occasion_rolls_nothing_back() {
    let changes: [fn(&mut PostgresCluster); 3] = [
        |later_revert| later_revert.metadata.generation = Some(99),
        |later_upgrade| later_upgrade.status.as_mut().unwrap().system_id = Some("8".into()),
        |later_object| later_object.metadata.uid = Some("other".into()),
    ];
    for change in changes {
        let mut object = requested();
        change(&mut object);
        assert!(!rolls_back(&object));
    }
    let mut unreverted = requested();
    unreverted.spec.version = Some(17);
    assert!(!rolls_back(&unreverted));
    assert_eq!(fit(&unreverted, &with_kept_replica()).refused_rollback, None);
}

#[test]
fn a_rollback_that_has_begun_is_completed_without_the_consent() {
    let mut seen = with_kept_replica();
    let entry = seen.register.as_mut().unwrap().view.register.upgrade.as_mut().unwrap();
    (entry.version, entry.goes_back) = (16, true);
    let cluster = fit(&upgraded(16), &seen);
    assert_eq!((cluster.refused_rollback, cluster.upgrade.map(|pending| pending.version)), (None, Some(16)));
}

#[test]
fn an_upgrade_with_losses_prints_a_consent_that_reaches_the_primary_only_on_that_occasion() {
    let mut object = upgraded(17);
    let status = object.status.as_mut().unwrap();
    (status.version, status.upgrade) = (Some("16.4".into()), None);
    status.effective.get_or_insert_default().image = "registry/pg:16".into();
    object.spec.updates = from_value(json!({"majorVersion": "InPlace"})).unwrap();
    let mut seen = settled(at(1), "1", 1);
    let cluster = fit(&object, &seen);
    object.status.as_mut().unwrap().rollout = from_value(
        json!({"phase": "Completed", "generation": 1, "worked": cluster.rolled, "workedImage": cluster.image}),
    )
    .unwrap();
    seen.pods[0].helper_images = vec![cluster.upgrade.unwrap().image];

    let losses = UpgradeLosses { name: "subscriptions-1".into(), description: "it ends app.feed".into() };
    let question = (seen.pods[0].uid.clone(), UpgradeQuestion { version: 17, accepted_losses: None });
    let mut memory = Memory::default();
    memory.changes.upgrade = Some(Answered { question, answer: UpgradeAnswer::Loses(losses), at_ms: 1 });
    let plan = decide(&fit(&object, &seen), &seen, &mut memory, at(1));
    let refusal = plan.changes.upgrade.unwrap();
    assert_eq!((refusal.phase.as_str(), plan.action), ("Refused", Action::Nothing), "{refusal:?}");

    let mut object = obey(object, &refusal.message.unwrap());
    for (generation, expected) in [(object.metadata.generation, Some("subscriptions-1")), (Some(99), None)] {
        object.metadata.generation = generation;
        let cluster = fit(&object, &seen);
        assert_eq!(LossConsent { cluster: &cluster, version: 17 }.find_accepted(), expected);
    }
}
