//! Every object that the spec can name is checked before a restart, or no pod of an instance depends on it.

use std::collections::BTreeSet;

use kube::CustomResourceExt;
use pgherd_crds::{
    PostgresClusterStatus,
    v1alpha1::postgres_cluster::{RolloutPhase, RolloutStatus},
};
use serde_json::{Value, json};

use super::*;
use crate::{
    pod::files::ObjectName,
    postgres_cluster::{
        build::{BuildInput, build_resources},
        observe::testing::at,
        test_support::{FULL, MINIMAL, cluster, images},
        validate::{InvalidSpec, References, rolled::find_rolled_fields, validate_cluster},
    },
};

/// Fields that hold a name, but not that of a Kubernetes object which a pod needs. A running instance gets its VolumeAttributesClass
/// without a restart.
const OTHER_NAMES: [&str; 11] = [
    "/bootstrap/recovery/target/name",
    "/env/0/name",
    "/files/0/name",
    "/postgresql/extensionImages/0/name",
    "/restore/target/name",
    "/roles/0/databases/0/extensions/0/name",
    "/roles/0/databases/0/name",
    "/roles/0/name",
    "/scripts/0/name",
    "/storage/volumeAttributesClassName",
    "/walStorage/volumeAttributesClassName",
];
/// Types of Kubernetes that name no object.
const FOREIGN_TYPES: [&str; 3] = ["affinity", "resources", "topologySpreadConstraints"];
const TYPO: &str = "mistyped";

/// The JSON pointers of all fields below `schema` that hold a name.
fn list_names(schema: &Value, pointer: &str) -> Vec<String> {
    if let Some(items) = schema.get("items") {
        return list_names(items, &format!("{pointer}/0"));
    }
    let Some(fields) = schema["properties"].as_object() else {
        let is_name = ["/name", "Name", "Ref", "Class", "Secret"].iter().any(|end| pointer.ends_with(end));
        return Vec::from_iter(is_name.then(|| pointer.to_owned()));
    };
    let own = fields.iter().filter(|(name, _)| !FOREIGN_TYPES.contains(&name.as_str()));
    own.flat_map(|(name, field)| list_names(field, &format!("{pointer}/{name}"))).collect()
}

/// The smallest value that has [`TYPO`] at this path, and the fields that the schema requires beside it.
fn build_value(schema: &Value, path: Option<&[&str]>) -> Value {
    match (schema["type"].as_str(), path) {
        (_, Some([])) => json!(TYPO),
        (Some("array"), _) => json!([build_value(&schema["items"], path.map(|path| &path[1..]))]),
        (Some("object"), _) => {
            let required = schema["required"].as_array().into_iter().flatten().filter_map(Value::as_str);
            let mut value: Value =
                required.map(|name| (name, build_value(&schema["properties"][name], None))).collect();
            if let Some([name, rest @ ..]) = path {
                value[*name] = build_value(&schema["properties"][*name], Some(rest));
            }
            value
        }
        (Some("integer"), _) => json!(1),
        _ => json!("1"),
    }
}

/// A cluster that serves with the spec `before`, and has just got the spec `after`.
fn changed(before: &str, after: &str) -> PostgresCluster {
    let worked = find_rolled_fields(&cluster(before));
    let rollout = Some(RolloutStatus { phase: RolloutPhase::Completed, worked, ..RolloutStatus::default() });
    let status = PostgresClusterStatus { system_id: Some("7".into()), rollout, ..PostgresClusterStatus::default() };
    PostgresCluster { status: Some(status), ..cluster(after) }
}

fn is_in_pods(cluster: &PostgresCluster) -> bool {
    // The made-up values of other fields may be invalid, which does not change where the name goes.
    let cluster = &match validate_cluster(cluster, &References::default(), &images()) {
        Ok(cluster) => cluster,
        Err(InvalidSpec { watchable, .. }) => *watchable.unwrap(),
    };
    let input = BuildInput {
        cluster,
        replicas: 1,
        protect_primary: false,
        restarted_at: None,
        pgherd_image: "pgherd",
        pooler_image: "pgbouncer",
        live_pod: None,
        live: Default::default(),
        operator_namespace: "pgherd",
    };
    json!(build_resources(&input).unwrap().stateful_set).to_string().contains(TYPO)
}

fn name(object: &Object) -> &str {
    match object {
        Object::Values(ObjectName::Secret(name) | ObjectName::ConfigMap(name), _)
        | Object::ServiceAccount(name)
        | Object::PriorityClass(name)
        | Object::StorageClass(name) => name,
    }
}

fn list_fields(cluster: &PostgresCluster) -> Vec<String> {
    list_needed(cluster).into_iter().map(|needed| needed.field).collect()
}

#[test]
fn every_reference_of_the_crd_that_reaches_the_pods_is_checked_and_named_by_its_field() {
    let definition = json!(PostgresCluster::crd());
    let schema = &definition["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"];
    let mut checked = BTreeSet::new();
    for pointer in list_names(schema, "").into_iter().filter(|pointer| !OTHER_NAMES.contains(&pointer.as_str())) {
        let path: Vec<&str> = pointer.split('/').skip(1).collect();
        let mut spec = build_value(schema, Some(&path));
        if let Some(name) = spec.pointer_mut("/env/0/name") {
            *name = json!("TOKEN");
        }
        let cluster = changed(MINIMAL, &spec.to_string());
        let found = list_needed(&cluster).into_iter().find(|needed| name(&needed.object) == TYPO);
        assert_eq!(found.is_some(), is_in_pods(&cluster), "{pointer}");
        if let Some(Needed { field, .. }) = found {
            assert!(format!("spec{}", pointer.replace("/0", "[0]").replace('/', ".")).starts_with(&field), "{field}");
            checked.insert(field);
        }
    }
    assert!(checked.len() >= 12, "{checked:?}");
}

#[test]
fn a_cluster_that_restarts_no_pod_goes_on_without_the_secrets_of_its_store() {
    assert_eq!(list_fields(&cluster(FULL)), [""; 0], "it is new");
    assert_eq!(list_fields(&changed(FULL, &FULL.replace("instances: 3", "instances: 4"))), [""; 0]);
}

#[test]
fn a_restart_needs_the_secrets_of_the_store_but_no_pull_secret_or_storage_class_that_is_in_use() {
    let expected = [
        "spec.backup.objectStore.credentialsSecretRef",
        "spec.backup.objectStore.caSecretRef",
        "spec.backup.encryption.identitySecretRef",
        "spec.priorityClassName",
    ];
    assert_eq!(list_fields(&changed(FULL, &FULL.replace("500m", "600m"))), expected);
    let mut asked = changed(FULL, FULL);
    asked.status.as_mut().unwrap().rollout.as_mut().unwrap().phase = RolloutPhase::Running;
    assert_eq!(list_fields(&asked), expected, "a restart was asked for by the annotation");
}

fn connect(config: kube::Config) -> ApiClient {
    ApiClient::new(kube::Client::try_from(config).unwrap(), Default::default(), Default::default())
}

#[tokio::test]
async fn no_pod_may_end_while_the_api_server_has_not_said_that_its_objects_exist() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let silent = kube::Config::new(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap());
    let (client, now) = (connect(silent), crate::clock::Clock::start().now());
    let presence = MissingMemory::default().observe(&client, Slowdown::NONE, &changed(MINIMAL, FULL), now).await;
    assert!(presence.problems.is_empty() && !presence.is_complete);
    assert!(
        MissingMemory::default().observe(&client, Slowdown::NONE, &changed(MINIMAL, MINIMAL), now).await.is_complete
    );
}

#[tokio::test]
async fn a_secret_of_the_pods_that_is_deleted_later_is_reported_without_a_change_of_the_spec() {
    let not_found = json!({"kind": "Status", "status": "Failure", "reason": "NotFound", "message": "", "code": 404});
    let empty = axum::Router::new().fallback((http::StatusCode::NOT_FOUND, not_found.to_string()));
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let config = kube::Config::new(format!("http://{}", listener.local_addr().unwrap()).parse().unwrap());
    tokio::spawn(axum::serve(listener, empty).into_future());
    let client = connect(config);

    let spec = "{instances: 1, storage: {size: 1Gi}, serviceAccount: {name: own}, env: [{name: TOKEN, secretKeyRef: {name: vault, key: token}}]}";
    let mut cluster = changed(spec, spec);
    let serves = json!([{"type": "PrimaryAvailable", "status": "True", "reason": "Serving", "message": "", "lastTransitionTime": ""}]);
    cluster.status.as_mut().unwrap().conditions = serde_json::from_value(serves).unwrap();
    let (generation, needed) = (cluster.metadata.generation, list_needed(&cluster));
    let mut memory = MissingMemory { generation, needed, ..MissingMemory::default() };
    assert!(
        memory.observe(&client, Slowdown::NONE, &cluster, at(30_000)).await.is_complete,
        "it does not ask in every reconcile"
    );
    let problems = memory.observe(&client, Slowdown::NONE, &cluster, at(60_000)).await.problems;
    assert!(matches!(&problems[..], [only] if only.message.contains("vault")), "{problems:?}");
}
