//! `spec.backup.restoreOnCreate`, with all that the agents have to know for it.

use kube::ResourceExt;
use pgherd_core::agent_api::{LIVENESS_PROBE_INTERVAL_MS, Presence, ResumeConfig};
use pgherd_crds::{
    PostgresCluster, Reason,
    consent::Consent,
    v1alpha1::{conditions::RESTORED_ON_CREATE, postgres_cluster::RestoreOnCreate},
};

use super::{ValidatedCluster, problems::Problems};

pub(super) fn validate_resume(cluster: &PostgresCluster, problems: &mut Problems) -> Option<ResumeConfig> {
    let spec = &cluster.spec;
    let policy = spec.backup.as_ref()?.restore_on_create.filter(|policy| *policy != RestoreOnCreate::Never)?;
    if spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.recovery.is_some()) {
        problems
            .add("spec.backup.restoreOnCreate", "cannot be combined with spec.bootstrap.recovery: remove one of them");
    }
    let published = cluster.status.as_ref().and_then(|status| status.condition(RESTORED_ON_CREATE));
    let presence = match spec.instances {
        _ if published.is_some_and(|known| known.reason == Reason::AgentsOutdated) => Presence::Withheld,
        0 => Presence::CleanShutdown,
        _ => Presence::Serving,
    };
    let answer = Consent::RestoreAnyway.find_given(cluster.annotations());
    Some(ResumeConfig {
        may_start_empty: policy == RestoreOnCreate::IfFound,
        restores_anyway: answer.is_some_and(|uid| Some(uid) == cluster.metadata.uid.as_deref()),
        is_migrating: spec.migration.is_some(),
        presence,
        interval_ms: LIVENESS_PROBE_INTERVAL_MS,
    })
}

impl ValidatedCluster {
    /// How to get the database back when all volumes are gone. That does not happen by itself, because the volumes may return.
    #[must_use]
    pub fn advise_after_loss(&self) -> &'static str {
        match self.resume {
            Some(_) => "delete this PostgresCluster and create it again, so that it restores itself from its backup",
            None => "make a new PostgresCluster with bootstrap.recovery from its backup",
        }
    }

    /// Whether the last instance may end. A cluster without instances answers no liveness probe, so it must first
    /// write its clean-shutdown marker.
    #[must_use]
    pub fn may_shut_down(&self) -> bool {
        let owes_note = self.status.system_id.is_some()
            && self.resume.as_ref().is_some_and(|resume| resume.presence == Presence::CleanShutdown);
        // With the last two, the record is not this cluster's to write.
        let outcomes = [Reason::RestNoted, Reason::RestNotNoted, Reason::ArchiveRefused, Reason::NotRestoredOnCreate];
        !owes_note
            || self
                .status
                .condition(RESTORED_ON_CREATE)
                .is_some_and(|known| outcomes.iter().any(|it| known.reason == *it))
    }
}
