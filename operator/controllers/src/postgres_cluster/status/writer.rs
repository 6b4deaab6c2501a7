//! Writes the status, and remembers it: each status builds on the one before, and the watch may not have shown that yet.
//!
//! A failover does not wait for a write. The write goes on then, and no other one begins before it has ended, so that it can't
//! replace a newer status.
//!
//! A status costs the API server more than all other requests of a failover. So it waits while many clusters fail over at once.

use std::borrow::Cow;

use futures::FutureExt;
use kube::{Resource, ResourceExt, api::ObjectMeta};
use pgherd_crds::{
    PostgresCluster, PostgresClusterStatus, names, operations::Transition, v1alpha1::postgres_cluster::OperatorStatus,
};
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use crate::{
    clock::Now,
    condition::{Draft, stamp},
    context::Context,
    kubernetes::client::StatusGuard,
    postgres_cluster::{
        events::{decide_events, log_pause},
        yielding::{Work, is_crowded, yield_to_failover},
    },
    telemetry::error_chain,
};

/// After so many milliseconds the watch is believed whatever its version: versions go back when etcd is restored.
const REMEMBERED_MS: u64 = 60_000;
/// A status waits for the failovers of many clusters for at most so many milliseconds.
const POSTPONED_MS: u64 = 20_000;

/// A status patch that failed.
#[derive(Debug, thiserror::Error)]
pub enum StatusError {
    /// The patch failed.
    #[error("failed to patch the status")]
    Patch(#[source] kube::Error),
    /// Its task has panicked.
    #[error("the task that writes the status has failed")]
    Task(#[from] JoinError),
}

/// The writer of one cluster's status.
#[derive(Debug, Default)]
pub struct StatusWriter {
    written: Option<Written>,
    running: Option<AbortOnDropHandle<Result<Written, StatusError>>>,
    /// Since when a changed status has not been written because of other clusters' failovers.
    postponed_at_ms: Option<u64>,
}

#[derive(Debug)]
struct Written {
    status: PostgresClusterStatus,
    version: Option<u128>,
    at_ms: u64,
}

impl StatusWriter {
    /// The cluster with the status that was written last, if the watch is behind that. A reconcile begins with this.
    pub fn catch_up<'a>(&mut self, watched: &'a PostgresCluster, now: Now) -> Cow<'a, PostgresCluster> {
        if let Some(outcome) = self.running.as_mut().and_then(FutureExt::now_or_never)
            && let Err(error) = self.finish(outcome)
        {
            tracing::warn!(error = error_chain(&error), "failed to write the status during a failover");
        }
        self.written.take_if(|written| {
            parse_version(&watched.metadata) >= written.version
                || now.monotonic_ms.saturating_sub(written.at_ms) >= REMEMBERED_MS
        });
        match &self.written {
            Some(written) => Cow::Owned(PostgresCluster { status: Some(written.status.clone()), ..watched.clone() }),
            None => Cow::Borrowed(watched),
        }
    }

    /// Writes the status unless it is unchanged. Transitions are published as Events. False if a later reconcile must write it.
    ///
    /// # Errors
    /// If the patch failed.
    pub async fn apply(
        &mut self,
        context: &Context,
        cluster: &PostgresCluster,
        mut status: PostgresClusterStatus,
    ) -> Result<bool, StatusError> {
        if self.running.is_some() {
            // This status was not built on the one that is being written.
            return self.wait(context, cluster).await.map(|_| false);
        }
        let (now, settings) = (context.clock.now(), &context.settings);
        let written = self.written.as_ref().map(|written| &written.status);
        let published = written.or(cluster.status.as_ref()).cloned().unwrap_or_default();
        // The reconcile may have written a status since the one that this was built on.
        let drafts = status.conditions.iter().map(Draft::kept);
        status.conditions = stamp(&published.conditions, drafts, status.observed_generation, now.wall);
        let (name, spec) = (&cluster.name_any(), &cluster.spec);
        status.operations =
            Transition { name, spec, before: &published, after: &status, now: now.wall }.record(&status.operations);
        status.operator = Some(OperatorStatus {
            version: env!("CARGO_PKG_VERSION").to_owned(),
            lease: Some(format!("{}/{}", settings.pod_namespace, settings.leader_lease)),
        });
        let must_wait = status != published && is_crowded(context);
        if self.postpone(must_wait, now) {
            return Ok(false);
        }
        if status == published {
            return Ok(true);
        }
        let (client, recorder, object) = (context.client.clone(), context.recorder.clone(), cluster.clone());
        let write = async move {
            // A new spec must not keep a failover from being published. `catch_up` makes sure that the status is the newest.
            let stored = client.write_status(&object, &status, names::CLUSTER_FIELD_MANAGER, StatusGuard::SameObject);
            let version = parse_version(&stored.await.map_err(StatusError::Patch)?);
            for event in decide_events(&published, &status) {
                recorder.publish(&object.object_ref(&()), event.type_, event.reason, event.action, &event.note);
            }
            log_pause(&published, &status);
            Ok(Written { status, version, at_ms: now.monotonic_ms })
        };
        self.running = Some(AbortOnDropHandle::new(tokio::spawn(write.in_current_span())));
        self.wait(context, cluster).await
    }

    /// True if a later reconcile is to write the status.
    fn postpone(&mut self, must_wait: bool, now: Now) -> bool {
        let since_ms = self.postponed_at_ms.unwrap_or(now.monotonic_ms);
        self.postponed_at_ms =
            (must_wait && now.monotonic_ms.saturating_sub(since_ms) < POSTPONED_MS).then_some(since_ms);
        self.postponed_at_ms.is_some()
    }

    /// False if the write goes on.
    async fn wait(&mut self, context: &Context, cluster: &PostgresCluster) -> Result<bool, StatusError> {
        let Some(running) = &mut self.running else { return Ok(true) };
        let ended = yield_to_failover(context, &cluster.object_ref(&()), Work::Background, running).await;
        ended.map_or(Ok(false), |outcome| self.finish(outcome).map(|()| true))
    }

    fn finish(&mut self, outcome: Result<Result<Written, StatusError>, JoinError>) -> Result<(), StatusError> {
        self.running = None;
        self.written = Some(outcome??);
        Ok(())
    }
}

/// None where versions are no numbers; the watch is believed at once then.
fn parse_version(metadata: &ObjectMeta) -> Option<u128> {
    metadata.resource_version.as_ref()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::{
        observe::testing::at,
        test_support::{MINIMAL, cluster},
    };

    #[test]
    fn a_status_waits_for_the_failovers_of_other_clusters_but_not_for_ever() {
        let mut writer = StatusWriter::default();
        for (must_wait, now_ms, is_postponed) in [
            (false, 0, false),
            (true, 1_000, true),
            (false, 2_000, false),
            (true, 3_000, true),
            (true, 2_999 + POSTPONED_MS, true),
            (true, 3_000 + POSTPONED_MS, false),
            (true, 4_000 + POSTPONED_MS, true),
        ] {
            assert_eq!(writer.postpone(must_wait, at(now_ms)), is_postponed, "at {now_ms} ms");
        }
    }

    #[test]
    fn a_watch_that_is_behind_does_not_bring_an_older_status_back() {
        let of_term = |term| PostgresClusterStatus { term: Some(term), ..PostgresClusterStatus::default() };
        for (version, now_ms, term) in [("99", 5, 2), ("100", 5, 1), ("101", 5, 1), ("99", REMEMBERED_MS, 1)] {
            let written = Some(Written { status: of_term(2), version: Some(100), at_ms: 0 });
            let mut watched = cluster(MINIMAL);
            (watched.metadata.resource_version, watched.status) = (Some(version.to_owned()), Some(of_term(1)));
            assert_eq!(
                StatusWriter { written, ..StatusWriter::default() }.catch_up(&watched, at(now_ms)).status,
                Some(of_term(term)),
                "{version}"
            );
        }
    }
}
