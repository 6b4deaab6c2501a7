//! The Job of one run. It is the only pod that gets the mirror's credentials, and it gets no encryption identity. Pure.

use std::sync::Arc;

use k8s_openapi::{api::batch::v1::Job, apimachinery::pkg::apis::meta::v1::OwnerReference};
use kube::ResourceExt;
use pgherd_core::{backup::mirror::KnownTime, postgres::timeline::TimelineId};
use pgherd_crds::{Backup, PostgresCluster, v1alpha1::postgres_cluster::MirrorStatus};

use super::decide::Settings;
use crate::{
    job::{
        MIRROR,
        build::{NewJob, begin_files},
        create::JobError,
        store_job::{build_expiring_job, build_store_pod, render_job_name},
    },
    job_api::mirror::MirrorJobConfig,
    pod::files::{MIRROR_STORE, OWN_STORE, StoreSecrets},
    postgres_cluster::status::window::is_condemned,
    telemetry::error_chain,
};

pub(super) fn build_config(cluster: &PostgresCluster, settings: &Settings, backups: &[Arc<Backup>]) -> MirrorJobConfig {
    let mut location = settings.location.clone();
    location.store.encryption = None;
    let condemned = backups.iter().filter_map(|backup| backup.status.as_ref()).filter(|status| is_condemned(status));
    MirrorJobConfig {
        location,
        origin: cluster.status.as_ref().and_then(|status| status.origin.clone()),
        mirror: settings.second.config.clone(),
        policy: settings.policy.map(Into::into),
        damaged: condemned.filter_map(|status| status.id.clone()).collect(),
        known_time: find_known_time(cluster),
        ran_for: settings.hash(),
    }
}

/// The Job of a first run, for `kubectl pgherd check`. None without a mirror. An error is a message for the user.
pub fn preview_job(cluster: &PostgresCluster, owner: OwnerReference, image: &str) -> Result<Option<Job>, String> {
    let Some(settings) = Settings::of(cluster)? else { return Ok(None) };
    let config = build_config(cluster, &settings, &[]);
    let job = build_mirror_job(cluster, owner, &settings, &MirrorStatus::default(), &config, image);
    job.map(Some).map_err(|error| error_chain(&error))
}

/// The end of the first store's window, as the primary has read it.
fn find_known_time(cluster: &PostgresCluster) -> Option<KnownTime> {
    let status = cluster.status.as_ref()?;
    let window = status.backup.as_ref()?;
    let (time, lsn) = (window.latest_time.as_ref()?.parse().ok()?, window.latest_lsn.as_ref()?.parse().ok()?);
    Some(KnownTime { time, timeline: TimelineId(status.timeline?), lsn })
}

/// Its name follows from the last run alone. So a second Job can't start before the first one has been seen, even with other settings.
pub(super) fn build_mirror_job(
    cluster: &PostgresCluster,
    owner: OwnerReference,
    settings: &Settings,
    status: &MirrorStatus,
    config: &MirrorJobConfig,
    image: &str,
) -> Result<Job, JobError> {
    let run = format!("{} {:?} {:?}", owner.uid, status.job, status.last_run_time);
    let name = render_job_name(&cluster.name_any(), 'm', &run);
    let input = NewJob { kind: MIRROR, name, owner, labels: Vec::new(), cluster, config, image };
    let mut files = begin_files(MIRROR);
    files.add_store(OWN_STORE, StoreSecrets { identity: None, ..settings.first.secrets() });
    files.add_store(MIRROR_STORE, settings.second.secrets());
    // The pod needs the instances' ServiceAccount if either store has no Secret.
    let by_identity = if settings.first.credentials_secret.is_empty() { &settings.first } else { &settings.second };
    build_expiring_job(&input, build_store_pod(&input, by_identity, files)?)
}
