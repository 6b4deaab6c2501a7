//! Whole objects of a backup: the Job of one attempt, and the account that a cluster's backup Jobs run as. Pure.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::{
        batch::v1::Job,
        core::v1::{PodSpec, ServiceAccount},
        rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject},
    },
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference},
};
use kube::ResourceExt;
use pgherd_core::{
    agent_api::{AGENT_PORT, REPLICATION_ROLE, paths},
    backup::{maker::Maker, record::ClusterLocation},
};
use pgherd_crds::{
    PostgresCluster,
    names::{self, keys},
    v1alpha1::postgres_cluster::PostgresClusterSpec,
};

use crate::{
    job::{
        BACKUP,
        build::{NewJob, begin_files, build_job, build_pod},
        create::JobError,
    },
    job_api::backup::config::{BackupJobConfig, CompressionConfig, IncrementalConfig, LocalConfig, SourceConfig},
    kubernetes::short_hash::hex8,
    pod::{
        extras::{PodExtras, inherit_labels},
        files::{Files, OWN_STORE, SecretFiles, StoreSecrets},
    },
    postgres_cluster::{build::rbac::bind_accounts, validate::ValidatedStore},
};

/// Longest value of a label, and Kubernetes labels a Job's pods with its name.
const MAX_NAME: usize = 63;
/// Long enough to abort the open uploads.
const GRACE_SECONDS: i64 = 60;
const POSTGRES_PORT: u16 = 5432;

/// What one attempt's Job is made from.
#[derive(Clone, Debug)]
pub struct AttemptJob<'a> {
    /// The Backup as owner.
    pub owner: OwnerReference,
    /// Who made the Backup.
    pub made_by: Maker,
    /// `walRetention: All` was asked for.
    pub keeps_all_wal: bool,
    pub attempt: u32,
    pub source_pod: &'a str,
    /// The primary's pod.
    pub primary: Option<&'a str>,
    pub cluster: &'a PostgresCluster,
    /// Where the backup goes.
    pub store: &'a ValidatedStore,
    /// The bounds of the level of compression.
    pub compression: Option<CompressionConfig>,
    /// Kilobytes per second that are read at most.
    pub max_rate: Option<u32>,
    pub incremental: Option<IncrementalConfig>,
    /// The agent beside the instance is to read its files.
    pub local: bool,
    /// Why no instance can be restored from what it makes, as far as that is known before.
    pub by_hand_reason: Option<String>,
    /// The image with the `pgherd` binary.
    pub image: &'a str,
}

/// Name of an attempt's Job: the Backup's, from the second attempt on with its number; shortened where it is too long.
#[must_use]
pub fn render_job_name(backup: &str, attempt: u32) -> String {
    let suffix = if attempt <= 1 { String::new() } else { format!("-{attempt}") };
    if backup.len() + suffix.len() <= MAX_NAME {
        return format!("{backup}{suffix}");
    }
    let hash = hex8(backup);
    let keep = backup.get(..MAX_NAME - suffix.len() - hash.len() - 1).unwrap_or_default();
    format!("{}-{hash}{suffix}", keep.trim_end_matches(['-', '.']))
}

/// The Job of one attempt. The next one may need another source.
pub fn build_attempt_job(input: &AttemptJob<'_>) -> Result<Job, JobError> {
    let (cluster, namespace) = (input.cluster.name_any(), input.cluster.namespace().unwrap_or_default());
    let backup = &input.owner.name;
    let primary = input.primary.filter(|primary| *primary != input.source_pod);
    let config = BackupJobConfig {
        backup: backup.clone(),
        backup_uid: input.owner.uid.clone(),
        attempt: input.attempt,
        source: SourceConfig {
            pod: input.source_pod.to_owned(),
            host: names::pod_host(&cluster, &namespace, input.source_pod),
            port: POSTGRES_PORT,
            user: REPLICATION_ROLE.to_owned(),
            tls_dir: paths::TLS.to_owned(),
        },
        primary_host: primary.map(|pod| names::pod_host(&cluster, &namespace, pod)),
        namespace,
        location: build_location(input),
        compression: input.compression,
        max_rate: input.max_rate,
        parallelism: input.cluster.spec.backup.as_ref().and_then(|backup| backup.parallelism),
        incremental: input.incremental.clone(),
        by_hand_reason: input.by_hand_reason.clone(),
        local: input.local.then_some(LocalConfig { agent_port: AGENT_PORT }),
        made_by: input.made_by.clone(),
        keeps_all_wal: input.keeps_all_wal,
    };
    let of_schedule = input.made_by.schedule().map(|name| (keys::SCHEDULE, name));
    let job = NewJob {
        kind: BACKUP,
        name: render_job_name(backup, input.attempt),
        owner: input.owner.clone(),
        labels: [(keys::BACKUP, backup.as_str())].into_iter().chain(of_schedule).collect(),
        cluster: input.cluster,
        config: &config,
        image: input.image,
    };
    let users_account = PodExtras::of(&input.cluster.spec).account;
    let pod = PodSpec {
        service_account_name: Some(users_account.unwrap_or_else(|| names::backup_account(&cluster))),
        termination_grace_period_seconds: Some(GRACE_SECONDS),
        ..build_pod(&job, list_files(input, &cluster))?
    };
    build_job(&job, pod)
}

fn list_files(input: &AttemptJob<'_>, cluster: &str) -> Files {
    let mut files = begin_files(BACKUP);
    files.add_api_token();
    let keys = [paths::SERVER_CA, "replication.crt", "replication.key"];
    files.add_secret("tls", SecretFiles::optional(&names::tls_secret(cluster), &keys), paths::TLS);
    files.add_store(OWN_STORE, StoreSecrets { identity: find_identity(input), ..input.store.secrets() });
    files
}

/// A full backup only writes: its Job is told the recipients, and neither has the identity nor knows where one would be. An
/// incremental one has to read its parent's manifest.
fn build_location(input: &AttemptJob<'_>) -> ClusterLocation {
    let mut store = input.store.config.clone();
    if let Some(encryption) = &mut store.encryption
        && find_identity(input).is_none()
    {
        encryption.identity_file = None;
    }
    let system_id = input.cluster.status.as_ref().and_then(|status| status.system_id.clone()).unwrap_or_default();
    ClusterLocation { store, cluster: input.cluster.name_any(), system_id }
}

fn find_identity<'a>(input: &AttemptJob<'a>) -> Option<&'a str> {
    input.store.identity_secret.as_deref().filter(|_| input.incremental.is_some())
}

/// The account of a cluster's backup Jobs: it can read Backups and write their status, and nothing else.
#[derive(Clone, Debug, PartialEq)]
pub struct Account {
    pub account: ServiceAccount,
    pub role: Role,
    /// What gives them to it.
    pub binding: RoleBinding,
}

impl Account {
    /// With what `spec.serviceAccount` asks for: annotations by which a cloud lets the Jobs into the store, or the same rights for the user's
    /// account.
    #[must_use]
    pub fn fitted_to(mut self, cluster: &PostgresClusterSpec) -> Self {
        let extras = PodExtras::of(cluster);
        for metadata in [&mut self.account.metadata, &mut self.role.metadata, &mut self.binding.metadata] {
            inherit_labels(metadata, &extras);
        }
        let PodExtras { account, account_annotations: annotations, .. } = extras;
        self.account.metadata.annotations = (!annotations.is_empty()).then_some(annotations);
        bind_accounts(&mut self.binding, account.iter());
        self
    }
}

/// Builds the account, owned by the PostgresCluster.
#[must_use]
pub fn build_account(cluster: &str, namespace: &str, owner: &OwnerReference) -> Account {
    let name = names::backup_account(cluster);
    let metadata = ObjectMeta {
        name: Some(name.clone()),
        namespace: Some(namespace.to_owned()),
        labels: Some(BTreeMap::from([
            (keys::MANAGED_BY.to_owned(), names::MANAGER.to_owned()),
            (keys::NAME.to_owned(), BACKUP.app.to_owned()),
            (keys::CLUSTER.to_owned(), cluster.to_owned()),
        ])),
        owner_references: Some(vec![owner.clone()]),
        ..ObjectMeta::default()
    };
    let rule = |resource: &str, verbs: &[&str]| PolicyRule {
        api_groups: Some(vec!["pgherd.dev".to_owned()]),
        resources: Some(vec![resource.to_owned()]),
        verbs: verbs.iter().map(|verb| (*verb).to_owned()).collect(),
        ..PolicyRule::default()
    };
    Account {
        account: ServiceAccount {
            metadata: metadata.clone(),
            automount_service_account_token: Some(false),
            ..ServiceAccount::default()
        },
        role: Role {
            metadata: metadata.clone(),
            rules: Some(vec![rule("backups", &["get"]), rule("backups/status", &["get", "patch", "update"])]),
        },
        binding: RoleBinding {
            metadata,
            role_ref: RoleRef {
                api_group: "rbac.authorization.k8s.io".to_owned(),
                kind: "Role".to_owned(),
                name: name.clone(),
            },
            subjects: Some(vec![Subject {
                kind: "ServiceAccount".to_owned(),
                name,
                namespace: Some(namespace.to_owned()),
                ..Subject::default()
            }]),
        },
    }
}

#[cfg(test)]
mod tests;
