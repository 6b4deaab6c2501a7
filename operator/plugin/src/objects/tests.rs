//! Objects of a newer operator, and damaged ones, lose only what can't be read.

use pgherd_crds::{PostgresCluster, v1alpha1::postgres_cluster::FormerServerState};
use serde_json::json;

use super::*;
use crate::screens::tests::{cluster, with};

/// Tests write objects as JSON. The result is never freed, so that a test needs no variable for it.
pub(crate) fn typed<Spec: DeserializeOwned, Status: DeserializeOwned>(json: &Value) -> &'static Object<Spec, Status> {
    Box::leak(Box::new(Object::read(json.clone()).unwrap()))
}

#[test]
fn a_valid_object_is_read_as_the_operator_reads_it() {
    let mut json = cluster();
    json["metadata"]["creationTimestamp"] = json!("2026-12-18T01:43:49Z");
    json["spec"]["roles"] = json!([{"name": "app", "databases": [{"name": "app", "access": "ReadOnly"}]}]);
    json["spec"]["resources"] = json!({"limits": {"memory": "1Gi"}});
    json["spec"]["pooler"] = json!({"parameters": {"default_pool_size": 5}});
    let (ours, theirs) = (Cluster::read(json.clone()).unwrap(), PostgresCluster::deserialize(&json).unwrap());
    assert_eq!((ours.metadata, ours.spec, Some(ours.status)), (theirs.metadata, theirs.spec, theirs.status));
}

#[test]
fn an_unknown_word_costs_nothing_beside_it() {
    let mut json = cluster();
    json["status"]["effective"]["synchronousMode"] = json!("Quorum");
    json["spec"]["roles"] = json!([{"name": "app", "databases": [{"name": "app", "access": "Append"}]}]);
    let newer = Cluster::read(json).unwrap();
    assert_eq!((newer.store_prefix(), newer.words.effective.synchronous_mode.as_str()), (Some("released"), "Quorum"));
    assert_eq!(newer.spec.roles.unwrap()[0].definition.databases.as_ref().unwrap()[0].name, "app");
}

#[test]
fn an_unreadable_field_is_missing_and_not_zero() {
    let standby = json!({"formerServer": {"state": 7}});
    let mut json = with(cluster(), json!({"term": "two", "timeline": -1, "backup": [], "standby": standby}));
    json["status"]["members"][0]["lagSeconds"] = json!(0.5);
    let odd = Cluster::read(json).unwrap();
    assert_eq!((odd.status.term, odd.status.timeline, &odd.status.backup), (None, None, &None));
    assert_eq!(odd.member("old-0").map(|it| (it.lag_seconds, it.node.text())), Some((None, "kn3")));
    assert_eq!(odd.standby().former_server.as_ref().unwrap().state, FormerServerState::Unknown);
}

#[test]
fn no_value_in_any_field_makes_the_reading_fail() {
    fn list_pointers(value: &Value, at: &str) -> Vec<String> {
        let fields = value.as_object().into_iter().flatten().map(|(key, field)| (key.clone(), field));
        let first = value.get(0).map(|item| ("0".to_owned(), item));
        let below = fields.chain(first).flat_map(|(key, child)| list_pointers(child, &format!("{at}/{key}")));
        below.chain([at.to_owned()]).collect()
    }
    let whole = cluster();
    for pointer in list_pointers(&whole, "") {
        for odd in [json!(null), json!("Novel"), json!(-1.5), json!([[]]), json!({"novel": 1})] {
            let mut json = whole.clone();
            *json.pointer_mut(&pointer).unwrap() = odd;
            assert!(Backup::read(json.clone()).is_ok() && Schedule::read(json.clone()).is_ok(), "{pointer}");
            let has_members = Cluster::read(json).unwrap().status.members.len() == 2;
            assert_eq!(has_members, !["", "/status", "/status/members"].contains(&pointer.as_str()), "{pointer}");
        }
    }
}
