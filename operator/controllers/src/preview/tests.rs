//! The preview has every kind of pod, so it also shows what all pods must have in common.

use std::collections::BTreeSet;

use super::*;
use crate::postgres_cluster::test_support::{cluster, images};

const EVERYTHING: &str = "{instances: 3, storage: {size: 1Gi}, walStorage: {size: 1Gi}, pooler: {}, replicaPooler: {}, \
    inheritedMetadata: {labels: {team: shop}}, runAs: {user: 20000, group: 30000}, \
    backup: {objectStore: {endpoint: 'https://s3', bucket: first}, mirror: {objectStore: {endpoint: 'https://s3', bucket: second}}}}";

fn preview(spec: &str, more: Value, namespaces: &[&str]) -> Preview {
    let schedule = json!({"metadata": {"name": "nightly"}, "spec": {"clusterRef": {"name": "shop"}, "schedule": "@daily",
        "retention": {"keepFor": "30d"}, "verify": {"every": "7d"}}});
    let mut question = more;
    (question["cluster"], question["schedules"]) = (json!(cluster(spec)), json!([schedule]));
    let settings = Settings {
        namespaces: namespaces.iter().map(ToString::to_string).collect(),
        image: "pgherd:1".into(),
        postgres_images: images(),
        pooler_image: "pgbouncer:1".into(),
        listen: None,
        leader_lease: "pgherd".into(),
        rounds_at_once: crate::settings::ROUNDS_AT_ONCE,
        assigned_ids: true,
        cluster_domain: "cluster.local".into(),
        pod_name: "pgherd-0".into(),
        pod_namespace: "pgherd".into(),
    };
    build_preview(&serde_json::from_value(question).unwrap(), &settings)
}

#[test]
fn every_pod_has_probes_with_a_timeout_no_default_token_and_the_user_of_the_spec() {
    let Preview { problems, objects, .. } = preview(EVERYTHING, json!({}), &[]);
    assert_eq!(problems, [""; 0]);
    let pods: Vec<&Value> = objects.iter().filter(|object| object["kind"] == "Pod").collect();
    let kinds: BTreeSet<&str> = pods.iter().filter_map(|pod| pod["metadata"]["labels"][keys::NAME].as_str()).collect();
    assert_eq!(kinds.len(), 8, "an instance, two poolers and five Jobs: {kinds:?}");
    for pod in pods {
        let (name, spec) = (&pod["metadata"]["name"], &pod["spec"]);
        assert_eq!(spec["automountServiceAccountToken"], false, "{name}");
        assert_eq!(["runAsUser", "fsGroup"].map(|id| &spec["securityContext"][id]), [20_000, 30_000], "{name}");
        for probe in ["livenessProbe", "readinessProbe"] {
            assert!(spec["containers"][0][probe]["timeoutSeconds"].as_i64() >= Some(5), "{name} {probe}");
        }
    }
}

#[test]
fn every_object_has_the_inherited_labels() {
    for object in preview(EVERYTHING, json!({}), &[]).objects {
        assert_eq!(object["metadata"]["labels"]["team"], "shop", "{} {}", object["kind"], object["metadata"]["name"]);
    }
}

#[test]
fn what_the_operator_would_refuse_is_named() {
    let problems = preview("{instances: 1, storage: {size: lots}}", json!({}), &["other"]).problems;
    assert!(problems[0].contains("watch.namespaces") && problems[1].starts_with("spec.storage.size"), "{problems:?}");
}

#[test]
fn the_changes_of_a_failover_are_listed_only_for_running_instances() {
    assert_eq!(preview(EVERYTHING, json!({}), &[]).changes, [Value::Null; 0]);
    let pod = |name: &str| json!({"metadata": {"name": name, "uid": name, "labels": {keys::ROLE: "primary"}}});
    let changes = preview(EVERYTHING, json!({"pods": [pod("shop-0"), pod("shop-pooler-x")]}), &[]).changes;
    assert_eq!(changes.iter().map(|change| &change["name"]).collect::<Vec<_>>(), ["shop-0", "shop-rw", "shop"]);
    assert_eq!(changes[0]["patch"], build_role_patch("shop-0", Some(ROLE_REPLICA)));
}
