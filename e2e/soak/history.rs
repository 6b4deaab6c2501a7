//! What happens during a soak. It is recorded as it happens, because Kubernetes and retention delete the evidence.

use std::{collections::BTreeMap, convert::Infallible, ops::Range, time::Duration};

use jiff::Timestamp;
use kube::{Api, api::ListParams};
use pgherd_crds::{Backup, BackupSchedule, v1alpha1::backup::BackupPhase};
use pgherd_e2e::{
    Result,
    jobs::{self, JobRun},
};

use crate::scene::{SCHEDULE, Scene};

const RECORD_EVERY: Duration = Duration::from_secs(2);

/// A dump that was completed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Dump {
    pub(crate) id: String,
    /// The Backup that it was made from.
    pub(crate) backup: String,
}

/// Each list has its oldest entry first.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// When the schedule was created.
    pub(crate) begun: Timestamp,
    pub(crate) jobs: Vec<JobRun>,
    /// The names of the completed Backups, by their ids. An id begins with the backup's time.
    pub(crate) backups: BTreeMap<String, String>,
    pub(crate) dumps: Vec<Dump>,
    /// The Jobs whose pods were evicted.
    pub(crate) evicted: Vec<String>,
    /// The drains and the outages of the store.
    pub(crate) disruptions: Vec<Range<Timestamp>>,
    /// When `spec.dump.databases` was changed.
    pub(crate) dump_edits: Vec<Timestamp>,
}

impl History {
    pub(crate) fn new(begun: Timestamp) -> Self {
        Self { begun, ..Self::default() }
    }

    /// A dump that is known already stays as it is. An id ends with the dump's time.
    pub(crate) fn add_dump(&mut self, dump: Dump) {
        if let Err(place) = self.dumps.binary_search_by(|known| known.id.cmp(&dump.id)) {
            self.dumps.insert(place, dump);
        }
    }

    /// Returns whether that is news. A Job that is created again under its name counts again.
    fn add_job(&mut self, run: &JobRun) -> bool {
        match self.jobs.iter_mut().find(|known| known.name == run.name && known.created == run.created) {
            Some(known) => std::mem::replace(known, run.clone()) != *run,
            None => {
                self.jobs.push(run.clone());
                true
            }
        }
    }
}

impl Scene {
    pub(crate) async fn keep_history(&self) -> Infallible {
        let mut ticks = tokio::time::interval(RECORD_EVERY);
        ticks.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            ticks.tick().await;
            // Jobs and Backups stay for minutes, so the next look makes up for this one.
            if let Err(error) = self.record().await {
                self.note(&format!("failed to record the history: {error}"));
            }
        }
    }

    pub(crate) async fn record(&self) -> Result<()> {
        let (client, namespace) = (&self.backed.client, &self.backed.namespace);
        let runs = jobs::observe(client, namespace).await?;
        let backups = Api::<Backup>::namespaced(client.clone(), namespace).list(&ListParams::default()).await?;
        let schedule = Api::<BackupSchedule>::namespaced(client.clone(), namespace).get(SCHEDULE).await?;

        let mut history = self.history.borrow_mut();
        for run in &runs {
            if history.add_job(run) && run.ended().is_some() {
                let end = if run.has_failed() { "failed" } else { "succeeded" };
                self.note(&format!("  the {:?} Job {} {end}", run.kind, run.name));
            }
        }
        let statuses = backups.into_iter().filter_map(|backup| backup.status.zip(backup.metadata.name));
        let completed = statuses.filter(|(status, _)| status.phase == Some(BackupPhase::Completed));
        history.backups.extend(completed.filter_map(|(status, name)| Some((status.id?, name))));
        // After a failure, `backup` is that of the failed run, but the id is known by then.
        if let Some((id, backup)) = schedule.status.and_then(|status| status.dump).and_then(|it| it.id.zip(it.backup)) {
            history.add_dump(Dump { id, backup });
        }
        Ok(())
    }
}
