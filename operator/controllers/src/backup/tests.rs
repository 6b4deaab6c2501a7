//! The objects of a Backup.

use std::sync::LazyLock;

use k8s_openapi::apimachinery::pkg::apis::meta::v1::OwnerReference;
use pgherd_core::{
    agent_api::paths,
    backup::{
        maker::Maker,
        record::{ClusterLocation, EncryptionConfig, StoreConfig},
    },
};
use pgherd_crds::{BackupSpec, PostgresCluster};
use serde_json::json;

use super::{
    build::{AttemptJob, build_account, build_attempt_job, render_job_name},
    start::decide_local,
};
use crate::{
    job::{BACKUP, parse_config},
    job_api::backup::config::{BackupJobConfig, CompressionConfig, IncrementalConfig},
    postgres_cluster::validate::ValidatedStore,
};

#[test]
fn job_names_stay_within_a_label() {
    assert_eq!(render_job_name("shop-nightly-29920500", 1), "shop-nightly-29920500");
    assert_eq!(render_job_name("shop-nightly-29920500", 2), "shop-nightly-29920500-2");
    let long = "a".repeat(63);
    assert_eq!(render_job_name(&long, 1), long);
    let (second, other) = (render_job_name(&long, 2), render_job_name(&format!("{}b", "a".repeat(62)), 2));
    assert!(second.len() <= 63 && second.ends_with("-2"), "{second}");
    assert_ne!(second, other);
}

pub(crate) fn location() -> ClusterLocation {
    ClusterLocation {
        store: StoreConfig {
            endpoint: "https://minio.minio.svc:9000".to_owned(),
            bucket: "backups".to_owned(),
            prefix: "prod".to_owned(),
            region: None,
            path_style: true,
            cloud: None,
            credentials_dir: paths::STORE.to_owned(),
            credential_keys: None,
            credentials_origin: None,
            ca_file: Some(format!("{}/ca.crt", paths::STORE_CA)),
            encryption: None,
        },
        cluster: "shop".to_owned(),
        system_id: "7300000000000000001".to_owned(),
    }
}

fn encrypted(mut location: ClusterLocation) -> ClusterLocation {
    location.store.encryption = Some(EncryptionConfig {
        recipients: vec!["age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj".to_owned()],
        identity_file: Some(format!("{}/{}", paths::ENCRYPTION, paths::AGE_IDENTITY)),
    });
    location
}

/// Instances on nodes that nothing else may use, from a registry that wants to know who asks.
static CLUSTER: LazyLock<PostgresCluster> = LazyLock::new(|| {
    serde_json::from_value(json!({
        "apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": "shop", "namespace": "prod"},
        "status": {"systemId": location().system_id}, "spec": {
            "instances": 3, "storage": {"size": "1Gi"}, "imagePullSecrets": [{"name": "registry"}],
            "nodeSelector": {"pool": "db"}, "tolerations": [{"key": "db", "operator": "Exists"}],
            "priorityClassName": "databases", "resources": {"limits": {"cpu": "1500m", "memory": "4Gi"}}, "affinity": {
                "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [{"matchExpressions": [
                    {"key": "kubernetes.io/arch", "operator": "In", "values": ["amd64"]}]}]}},
                "podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [{"topologyKey": "kubernetes.io/hostname"}]}}},
    }))
    .unwrap()
});

static STORE: LazyLock<ValidatedStore> = LazyLock::new(|| ValidatedStore {
    config: encrypted(location()).store,
    credentials_secret: "minio".to_owned(),
    ca_secret: Some("minio-ca".to_owned()),
    identity_secret: Some("age".to_owned()),
});

fn input<'a>() -> AttemptJob<'a> {
    AttemptJob {
        owner: owner("Backup", "shop-nightly-29920500"),
        made_by: Maker::Schedule { name: "shop-nightly".to_owned() },
        keeps_all_wal: false,
        attempt: 2,
        source_pod: "shop-2",
        primary: Some("shop-0"),
        cluster: &CLUSTER,
        store: &STORE,
        compression: Some(CompressionConfig { min_level: Some(-3), max_level: None }),
        max_rate: Some(102_400),
        incremental: None,
        local: false,
        by_hand_reason: None,
        image: "registry.example/pgherd:0.1.0",
    }
}

/// What a Job is told.
fn config_of(input: &AttemptJob<'_>) -> BackupJobConfig {
    parse_config(BACKUP, &build_attempt_job(input).unwrap()).unwrap()
}

fn owner(kind: &str, name: &str) -> OwnerReference {
    OwnerReference {
        api_version: "pgherd.dev/v1alpha1".to_owned(),
        block_owner_deletion: Some(true),
        controller: Some(true),
        kind: kind.to_owned(),
        name: name.to_owned(),
        uid: "11111111-2222-3333-4444-555555555555".to_owned(),
    }
}

#[test]
fn the_job_of_an_attempt() {
    insta::assert_yaml_snapshot!(build_attempt_job(&input()).unwrap());
}

#[test]
fn the_job_reads_back_its_configuration() {
    let config = config_of(&input());
    assert_eq!((config.attempt, config.source.host.as_str()), (2, "shop-2.shop-pods.prod.svc"));
    assert_eq!(config_of(&AttemptJob { source_pod: "shop-0", ..input() }).primary_host, None);
    let mut location = encrypted(location());
    let identity = location.store.encryption.as_mut().unwrap().identity_file.take();
    assert!(identity.is_some(), "the instances have one");
    assert_eq!(config.location, location, "a Job is told the recipients and of no identity");
}

#[test]
fn only_the_job_of_an_incremental_backup_has_the_identity() {
    let wanted = IncrementalConfig { max_chain: 7, damaged: vec!["bad".to_owned()] };
    let mounts = |input: &AttemptJob<'_>| {
        let pod = build_attempt_job(input).unwrap().spec.unwrap().template.spec.unwrap();
        (config_of(input), pod.volumes.unwrap().iter().any(|volume| volume.name == "encryption"))
    };
    let (config, mounted) = mounts(&AttemptJob { incremental: Some(wanted.clone()), ..input() });
    assert_eq!((config.location, config.incremental, mounted), (encrypted(location()), Some(wanted.clone()), true));
    assert!(!mounts(&input()).1, "a full backup reads nothing");
    let store = ValidatedStore { identity_secret: None, ..STORE.clone() };
    let (config, mounted) = mounts(&AttemptJob { incremental: Some(wanted), store: &store, ..input() });
    assert_eq!((config.location.store.encryption.unwrap().identity_file, mounted), (None, false));
}

#[test]
fn the_first_attempt_at_a_full_backup_reads_local_files_where_that_is_wanted() {
    let cluster = |method: &str| -> PostgresCluster {
        serde_json::from_value(json!({
            "apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": "shop"},
            "spec": {"instances": 1, "storage": {"size": "1Gi"}, "backup": {"method": method, "objectStore": {
                "endpoint": "https://minio:9000", "bucket": "b", "credentialsSecretRef": {"name": "minio"}}}}
        }))
        .unwrap()
    };
    let backup = |more: serde_json::Value| -> BackupSpec {
        let mut spec = json!({"clusterRef": {"name": "shop"}});
        spec.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        serde_json::from_value(spec).unwrap()
    };
    let (local, stream, plain) = (cluster("Local"), cluster("Stream"), backup(json!({})));
    assert!(decide_local(&local, &plain, 0) && !decide_local(&stream, &plain, 0));
    assert!(!decide_local(&local, &plain, 1), "what failed this way goes the other way");
    assert!(!decide_local(&local, &backup(json!({"method": "Stream"})), 0));
    assert!(decide_local(&stream, &backup(json!({"method": "Local"})), 0));
    assert!(!decide_local(&local, &backup(json!({"incremental": {}})), 0), "only the server knows what changed");
    assert!(config_of(&AttemptJob { local: true, ..input() }).local.is_some());
}

#[test]
fn the_account_of_the_jobs() {
    let account = build_account("shop", "prod", &owner("PostgresCluster", "shop"));
    insta::assert_yaml_snapshot!((account.account, account.role, account.binding));
}
