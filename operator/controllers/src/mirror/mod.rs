//! Runs the Job that copies backups and WAL into `spec.backup.mirror`. It is apart from the clusters' own controller and from the
//! instances, so a mirror that fails delays nothing else. It reads the stores alone, and sends no request between two runs.

mod decide;
mod job;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use jiff::Timestamp;
use kube::{Resource, ResourceExt};
use pgherd_crds::{PostgresCluster, names::keys, v1alpha1::postgres_cluster::MirrorStatus};

pub use self::job::preview_job;
use self::{
    decide::{Settings, begin_status, conclude, is_due, note_running, refuse},
    job::{build_config, build_mirror_job},
};
use super::job::{
    MIRROR,
    create::{JobError, create_job},
    last_run::{RunState, observe_last_run},
    outdated::delete_outdated_jobs,
};
use crate::{context::Context, telemetry::error_chain};

const RECONCILE_INTERVAL: Duration = Duration::from_secs(2);
/// A Job that runs, or that could not be created, is looked at again after this many milliseconds. Each look costs a request.
const WATCH_RUN_MS: u64 = 10_000;

pub async fn run(context: Arc<Context>, shutdown: impl Future<Output = ()>) {
    // By the cluster's UID, the time before which it is left alone.
    let mut pauses: BTreeMap<String, u64> = BTreeMap::new();
    let reconciles = async {
        loop {
            let clusters = context.stores.clusters.all();
            let now_ms = context.clock.now().monotonic_ms;
            pauses.retain(|_, until_ms| *until_ms > now_ms);
            for cluster in &clusters {
                let uid = cluster.uid().unwrap_or_default();
                if context.leadership.holds()
                    && !pauses.contains_key(&uid)
                    && reconcile(&context, cluster).await == Pace::Watch
                {
                    pauses.insert(uid, now_ms + WATCH_RUN_MS);
                }
            }
            tokio::time::sleep(RECONCILE_INTERVAL).await;
        }
    };
    tokio::select! {
        () = shutdown => {}
        () = reconciles => {}
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Pace {
    /// It is looked at again in the next reconcile, which costs no request.
    Idle,
    /// It is looked at again after [`WATCH_RUN_MS`].
    Watch,
}

async fn reconcile(context: &Context, cluster: &PostgresCluster) -> Pace {
    let (uid, now) = (cluster.uid().unwrap_or_default(), context.clock.now().wall);
    let known = context.mirrors.status(&uid, cluster.status.as_ref());
    let (status, pace) = match Settings::of(cluster) {
        Ok(None) => (None, Pace::Idle),
        Err(problem) => (Some(refuse(known.clone(), problem, now)), Pace::Idle),
        Ok(Some(settings)) => {
            let status = begin_status(known.clone(), &settings, now);
            let advanced = advance(context, cluster, &settings, status.clone(), now).await;
            let (status, pace) =
                advanced.unwrap_or_else(|error| (refuse(Some(status), error_chain(&error), now), Pace::Watch));
            (Some(status), pace)
        }
    };
    if status != known {
        context.mirrors.note(&uid, status);
        context.stores.changes.tell(cluster.namespace().unwrap_or_default(), cluster.name_any());
    }
    pace
}

/// Starts a run, or takes in how the last one ended.
async fn advance(
    context: &Context,
    cluster: &PostgresCluster,
    settings: &Settings,
    status: MirrorStatus,
    now: Timestamp,
) -> Result<(MirrorStatus, Pace), JobError> {
    let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
    let Some(owner) = cluster.controller_owner_ref(&()) else { return Ok((status, Pace::Idle)) };
    let run = observe_last_run(
        context,
        MIRROR,
        (&namespace, &name),
        &owner.uid,
        (keys::CLUSTER, &name),
        status.job.as_deref(),
    )
    .await?;
    if let Some(run) = &run {
        return Ok(match &run.state {
            RunState::Active(None) => (note_running(status), Pace::Watch),
            RunState::Active(Some(trouble)) => {
                delete_outdated_jobs(context, &namespace, &name).await;
                (refuse(Some(status), trouble.clone(), now), Pace::Watch)
            }
            RunState::Ended { at, outcome } => (conclude(status, settings, run, *at, outcome), Pace::Idle),
        });
    }
    if !is_due(cluster, settings, &status, now) {
        return Ok((status, Pace::Idle));
    }
    let config = build_config(cluster, settings, &context.stores.backups.of_cluster(&namespace, &name));
    create_job(context, &build_mirror_job(cluster, owner, settings, &status, &config, &context.settings.image)?)
        .await?;
    Ok((status, Pace::Watch))
}
