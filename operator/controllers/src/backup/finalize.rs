//! Carries out what [`super::deletion`] decides, and keeps the finalizer as `deletionPolicy` says.

use jiff::{SignedDuration, Timestamp};
use kube::{
    ResourceExt,
    runtime::{controller::Action, events::EventType},
};
use pgherd_core::backup::record::ClusterLocation;
use pgherd_crds::{Backup, Reason, names::keys, v1alpha1::backup::DeletionPolicy};

use super::{
    decide::{AttemptState, Wait},
    deletion::{DeletionFacts, DeletionStep, FINALIZER, decide_deletion, decide_end},
    error::BackupError,
    observe::{Observed, find_completed_at, observe},
    reconcile_state::{BackupReconcile, WATCH_JOB, positive},
    status::{Report, is_good},
};
use crate::{
    finalizer::{has_finalizer, set_finalizer},
    job::{
        DELETION,
        build::NewJob,
        create::create_job,
        last_run::{Run, RunState, observe_last_run},
        outdated::delete_outdated_jobs,
        store_job::{build_store_job, render_job_name},
    },
    job_api::prune::{config::PruneJobConfig, outcome::PruneJobOutcome},
    kubernetes::owner::controller_reference,
    lifecycle::{ControllerTask, permit},
};

/// The data is to go with the object.
pub(super) fn wants_deletion(backup: &Backup) -> bool {
    backup.spec.deletion_policy == Some(DeletionPolicy::Delete)
}

impl BackupReconcile<'_> {
    /// Adds or removes the finalizer; the patch comes back as a change.
    pub(super) async fn set_finalizer(&self, wanted: bool) -> Result<Action, BackupError> {
        let set = set_finalizer(self.context, self.backup, FINALIZER, wanted).await;
        set.map(|()| Action::await_change()).map_err(BackupError::PatchStatus)
    }

    /// One reconcile of a Backup that is being deleted, and has the finalizer or is still under way.
    pub(super) async fn finalize(&self) -> Result<Action, BackupError> {
        let observed = observe(self.context, self.backup, &self.namespace, &self.uid).await?;
        let last = observed.facts.attempts.last().map(|attempt| &attempt.state);
        if let Some(end) = decide_end(observed.facts.phase, last) {
            let report = end.as_ref().map_or_else(Report::Failed, Report::Completed);
            self.publish(&report).await?;
            // The patch comes back as a change.
            return Ok(Action::requeue(WATCH_JOB));
        }
        if !has_finalizer(self.backup, FINALIZER) {
            return Ok(Action::requeue(WATCH_JOB));
        }
        let location = self.locate_data(&observed);
        let id = match last {
            Some(AttemptState::Succeeded(summary)) => Some(summary.id.clone()),
            _ => self.backup.status.as_ref().and_then(|status| status.id.clone()),
        };
        let facts = DeletionFacts {
            wanted: wants_deletion(self.backup),
            being_made: matches!(last, Some(AttemptState::Active { .. })),
            id,
            out_of_reach: location.as_ref().err().cloned(),
            is_paused: observed
                .cluster
                .as_ref()
                .is_some_and(|cluster| permit(ControllerTask::BackupDeletion, cluster).is_err()),
            run: if location.is_ok() { self.observe_deletion(&observed).await? } else { None },
            newest_complete: self.find_newest_complete(),
        };
        match decide_deletion(&facts, self.now.wall) {
            DeletionStep::Release(why) => self.release(why.as_deref()).await,
            DeletionStep::Wait(wait) => self.wait_for_data(&wait).await,
            DeletionStep::Start(number) => match (location, facts.id) {
                (Ok(location), Some(id)) => self.start_deletion(&observed, location, id, number).await,
                _ => self.release(None).await,
            },
        }
    }

    /// When the newest restorable backup of the cluster, another one than this, was complete.
    fn find_newest_complete(&self) -> Option<Timestamp> {
        let cluster = &self.backup.spec.cluster_ref.name;
        let backups = self.context.stores.backups.of_cluster(&self.namespace, cluster);
        let others = backups.iter().filter(|other| other.uid().as_deref() != Some(&self.uid));
        let complete = others.filter_map(|other| {
            let status = other.status.as_ref().filter(|status| is_good(status))?;
            find_completed_at(status)
        });
        complete.max()
    }

    async fn release(&self, why_data_stays: Option<&str>) -> Result<Action, BackupError> {
        if let Some(why) = why_data_stays {
            let place = self.backup.status.as_ref().and_then(|status| status.destination.clone()).unwrap_or_default();
            let note = format!("its data stays in the store at {place}: {why}");
            self.event(EventType::Warning, "DataLeft", &note).await;
        }
        self.set_finalizer(false).await
    }

    async fn wait_for_data(&self, wait: &Wait) -> Result<Action, BackupError> {
        if wait.reason == Reason::JobNotStarting {
            delete_outdated_jobs(self.context, &self.namespace, &self.backup.spec.cluster_ref.name).await;
        }
        let known = self.backup.status.as_ref().is_some_and(|status| {
            status
                .conditions
                .iter()
                .any(|condition| condition.reason == wait.reason && condition.message == wait.message)
        });
        let written = self.publish(&Report::Deleting(wait)).await?;
        if written && !known && wait.reason != Reason::DeletingData {
            self.event(EventType::Warning, wait.reason.as_str(), &wait.message).await;
        }
        Ok(Action::requeue(positive(wait.again)))
    }

    /// Where the data is; else why nobody can delete it.
    fn locate_data(&self, observed: &Observed) -> Result<ClusterLocation, String> {
        let name = &self.backup.spec.cluster_ref.name;
        if observed.cluster.as_ref().is_none_or(|cluster| cluster.metadata.deletion_timestamp.is_some()) {
            return Err(format!("the PostgresCluster {name} is gone, so its object store is not known"));
        }
        let store =
            observed.store.as_ref().ok_or_else(|| format!("the PostgresCluster {name} has no usable object store"))?;
        let status = self.backup.status.as_ref();
        let system_id = status.and_then(|status| status.system_id.clone()).unwrap_or_default();
        let location = ClusterLocation { store: store.config.clone(), cluster: name.clone(), system_id };
        let id = status.and_then(|status| status.id.as_deref()).unwrap_or_default();
        if status
            .and_then(|status| status.destination.as_ref())
            .is_some_and(|found| !location.is_destination(id, found))
        {
            return Err(format!("the PostgresCluster {name} has another object store now"));
        }
        Ok(location)
    }

    /// The last run of the Job that deletes the data.
    async fn observe_deletion(
        &self,
        observed: &Observed,
    ) -> Result<Option<Run<PruneJobConfig, PruneJobOutcome>>, BackupError> {
        let name = self.backup.name_any();
        let Some(owner_uid) = observed.cluster.as_ref().and_then(|cluster| cluster.uid()) else { return Ok(None) };
        let label = (keys::BACKUP, name.as_str());
        let cluster = (self.namespace.as_str(), self.backup.spec.cluster_ref.name.as_str());
        let run: Option<Run<PruneJobConfig, _>> =
            observe_last_run(self.context, DELETION, cluster, &owner_uid, label, None).await?;
        // An earlier Backup may have had the same name.
        let Some(mut run) = run.filter(|run| run.config.ran_for == self.uid) else { return Ok(None) };
        // A pod whose Secret is missing waits without a word.
        let missing = observed.facts.cluster.as_ref().and_then(|cluster| cluster.missing_secret.as_ref());
        if let (RunState::Active(trouble @ None), Some(secret)) = (&mut run.state, missing) {
            *trouble = Some(format!("the Job cannot start: there is no Secret {secret} with the store's credentials"));
        }
        Ok(Some(run))
    }

    /// The Job belongs to the cluster: what belongs to an object that is being deleted may be deleted with it.
    async fn start_deletion(
        &self,
        observed: &Observed,
        location: ClusterLocation,
        id: String,
        number: usize,
    ) -> Result<Action, BackupError> {
        let (Some(cluster), Some(store)) = (&observed.cluster, &observed.store) else {
            return self.release(None).await;
        };
        let name = self.backup.name_any();
        let config = PruneJobConfig {
            location,
            origin: cluster.status.as_ref().and_then(|status| status.origin.clone()),
            policy: None,
            pinned: Vec::new(),
            doomed: vec![id],
            damaged: Vec::new(),
            known: Vec::new(),
            schedule: None,
            ran_for: self.uid.clone(),
        };
        let run = format!("{} {number} {}", self.uid, self.now.wall.as_second() / 60);
        let job = NewJob {
            kind: DELETION,
            name: render_job_name(&name, 'd', &run),
            owner: controller_reference(&**cluster).ok_or(BackupError::Incomplete("cluster"))?,
            labels: vec![(keys::BACKUP, name.as_str())],
            cluster,
            config: &config,
            image: &self.context.settings.image,
        };
        match create_job(self.context, &build_store_job(&job, store)?).await {
            Ok(_) => {
                let message = "its data is being deleted".to_owned();
                let again = SignedDuration::from_secs(2);
                self.wait_for_data(&Wait { reason: Reason::DeletingData, message, stalled: false, again }).await
            }
            Err(error) if error.is_namespace_terminating() => {
                self.release(Some("the namespace is being deleted")).await
            }
            Err(error) => Err(error.into()),
        }
    }
}
