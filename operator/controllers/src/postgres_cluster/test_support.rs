//! Clusters for tests, made from YAML by the real validation, and the context that they are reconciled in.

use kube::{Client, api::ObjectMeta};
use pgherd_crds::{PostgresCluster, PostgresClusterSpec};

use super::validate::{InvalidSpec, References, ValidatedCluster, validate_cluster};
use crate::{
    clock::Clock,
    context::{ArchiveScanTimes, Context},
    kubernetes::{agent_client::AgentClients, cache::Stores, client::ApiClient, events::Recorder, scope::Scope},
    leader::Leadership,
    settings::{ImageMap, Settings},
    telemetry::metrics::Metrics,
};

/// A PostgresCluster `shop` in the namespace `web` with this spec.
pub(crate) fn cluster(spec: &str) -> PostgresCluster {
    let spec: PostgresClusterSpec = yaml_serde::from_str(spec).unwrap();
    PostgresCluster {
        metadata: ObjectMeta {
            name: Some("shop".into()),
            namespace: Some("web".into()),
            uid: Some("11111111-2222-3333-4444-555555555555".into()),
            generation: Some(3),
            ..ObjectMeta::default()
        },
        spec,
        status: None,
    }
}

/// Images of PostgreSQL 16 and 17.
pub(crate) fn images() -> ImageMap {
    [(16, "registry/pg:16".to_owned()), (17, "registry/pg:17".to_owned())].into()
}

/// Validates it with nothing that it could refer to.
pub(crate) fn validate(spec: &str) -> Result<ValidatedCluster, InvalidSpec> {
    validate_cluster(&cluster(spec), &References::default(), &images())
}

/// The valid cluster of this spec.
pub(crate) fn validated(spec: &str) -> ValidatedCluster {
    validate(spec).unwrap()
}

/// Three instances and nothing else.
pub(crate) const MINIMAL: &str = "{instances: 3, storage: {size: 10Gi}}";
/// The same, and commits wait for no replica.
pub(crate) const OFF: &str = "{instances: 3, storage: {size: 10Gi}, synchronous: {mode: 'Off'}}";

/// A standby of two instances, with this value of `target.standby`.
pub(crate) fn standby(value: &str) -> String {
    let store = |bucket: &str| format!("objectStore: {{endpoint: 'https://s3.example.org', bucket: {bucket}}}");
    let recovery = format!("{{from: {{cluster: shop, {}}}, target: {{standby: {value}}}}}", store("south"));
    format!(
        "{{instances: 2, storage: {{size: 10Gi}}, backup: {{{}}}, bootstrap: {{recovery: {recovery}}}}}",
        store("north")
    )
}

/// Everything that a user can say.
pub(crate) const FULL: &str = r#"
version: 16
instances: 3
storage: {size: 10Gi, storageClassName: fast}
resources: {requests: {cpu: 500m, memory: 1Gi}, limits: {memory: 1Gi}}
synchronous: {mode: Required, replicas: 2}
failover: {delay: 30s, maxLag: 16Mi}
postgresql:
  parameters: {work_mem: 16MB}
  pgHba: [{database: app, user: app, address: 10.0.0.0/8, method: scram-sha-256}]
backup:
  objectStore:
    endpoint: https://minio.minio.svc:9000/
    bucket: backups
    credentialsSecretRef: {name: minio}
    caSecretRef: {name: minio-ca}
  encryption:
    recipients: [age1zvkyg2lqzraa2lnjvqej32nkuu0ues2s82hzrye869xeexvn73equnujwj]
    identitySecretRef: {name: shop-age}
replicaSource: Backup
bootstrap:
  recovery:
    from:
      objectStore: {endpoint: "https://s3.example.org", bucket: old, prefix: a/b, pathStyle: false, credentialsSecretRef: {name: old}}
      encryption: {identitySecretRef: {name: old-age}}
      cluster: shop-old
    target: {time: "2026-11-22T02:00:00Z"}
restore: {id: may-23, backupId: 20260523T020304Z-00000001-0-3000028, timeline: 1}
nodeSelector: {disk: ssd}
tolerations: [{key: db, operator: Exists}]
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: topology.kubernetes.io/zone, whenUnsatisfiable: ScheduleAnyway}
priorityClassName: high
imagePullSecrets: [{name: pull}]
"#;

/// An operator of the namespace `web` that talks to this API server.
pub(crate) fn context(client: &Client) -> Context {
    let scope = Scope::Namespace("web".to_owned());
    // Nobody answers these watches: what is observed is made by hand.
    let (stores, _watches) = Stores::start(client, &scope);
    let client = ApiClient::new(client.clone(), Leadership::default(), Default::default());
    Context {
        client: client.clone(),
        scope,
        settings: Settings {
            namespaces: Vec::new(),
            image: "pgherd".into(),
            postgres_images: [].into(),
            pooler_image: String::new(),
            listen: None,
            assigned_ids: false,
            cluster_domain: "cluster.local".into(),
            leader_lease: "pgherd".into(),
            rounds_at_once: crate::settings::ROUNDS_AT_ONCE,
            pod_name: "pgherd-0".into(),
            pod_namespace: "pgherd".into(),
        },
        recorder: Recorder::new(client, "test", Clock::start()),
        stores,
        agents: AgentClients::default(),
        leadership: Leadership::default(),
        metrics: Metrics::default(),
        clock: Clock::start(),
        archive_scan_times: ArchiveScanTimes::default(),
        refusals: Default::default(),
        roles: Default::default(),
        all: Default::default(),
        scripts: Default::default(),
        migrations: Default::default(),
        mirrors: Default::default(),
        sources: Default::default(),
    }
}

/// A spec with `restoreOnCreate`, and with `more` fields.
pub(crate) fn restoring_itself(instances: u32, more: &str) -> String {
    let backup = "{objectStore: {endpoint: 'https://s3', bucket: backups}, restoreOnCreate: IfFound}";
    format!("{{instances: {instances}, storage: {{size: 10Gi}}, backup: {backup}, {more}}}")
}
