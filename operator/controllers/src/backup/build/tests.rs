use serde_json::json;

use super::*;

fn spec(more: &serde_json::Value) -> PostgresClusterSpec {
    let mut spec = json!({"instances": 1, "storage": {"size": "1Gi"}});
    spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    serde_json::from_value(spec).unwrap()
}

fn owner() -> OwnerReference {
    OwnerReference { name: "nightly".to_owned(), ..OwnerReference::default() }
}

/// The Job for a store with this Secret; none is an empty name.
fn build(credentials_secret: &str, spec: PostgresClusterSpec) -> Job {
    let store = json!({"endpoint": "https://s3", "bucket": "b", "pathStyle": true, "credentialsDir": ""});
    let input = AttemptJob {
        owner: owner(),
        made_by: Maker::User,
        keeps_all_wal: false,
        attempt: 1,
        source_pod: "shop-0",
        primary: None,
        cluster: &PostgresCluster::new("shop", spec),
        store: &ValidatedStore {
            config: serde_json::from_value(store).unwrap(),
            credentials_secret: credentials_secret.to_owned(),
            ca_secret: None,
            identity_secret: None,
        },
        compression: None,
        max_rate: None,
        incremental: None,
        local: false,
        by_hand_reason: None,
        image: "registry/pgherd:dev",
    };
    build_attempt_job(&input).unwrap()
}

#[test]
fn a_job_without_a_secret_has_its_account_alone() {
    let volumes = |secret: &str| {
        let pod = build(secret, spec(&json!({}))).spec.unwrap().template.spec.unwrap();
        assert_eq!(pod.service_account_name.as_deref(), Some("shop-backup"));
        let mounts = pod.containers[0].volume_mounts.clone().unwrap().into_iter().map(|mount| mount.name);
        let volumes: Vec<String> = pod.volumes.unwrap().into_iter().map(|volume| volume.name).collect();
        assert_eq!(mounts.collect::<Vec<_>>(), volumes);
        volumes
    };
    assert_eq!(volumes("minio"), ["config", "api-token", "tls", "object-store"]);
    assert_eq!(volumes(""), ["config", "api-token", "tls"]);
}

#[test]
fn a_job_is_labelled_as_the_cluster_says() {
    let job = build("minio", spec(&json!({"inheritedMetadata": {"labels": {"team": "shop"}}})));
    assert_eq!(job.metadata.labels.unwrap()["team"], "shop");
    assert_eq!(job.spec.unwrap().template.metadata.unwrap().labels.unwrap()["team"], "shop");
}

#[test]
fn the_account_has_the_annotations_of_the_cluster() {
    let role = json!({"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/pg"});
    let annotations = |more: &serde_json::Value| {
        let account = build_account("shop", "prod", &owner()).fitted_to(&spec(more)).account;
        account.metadata.annotations
    };
    let found = annotations(&json!({"serviceAccount": {"annotations": role}}));
    assert_eq!(serde_json::to_value(found).unwrap(), role);
    assert_eq!(annotations(&json!({})), None);
}
