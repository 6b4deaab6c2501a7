//! Compares a replay with its plan: how far it is, whether it has reached its end, and why not (I24).

use pgherd_backup::{
    recovery_plan::{EarlyEnd, EndCause, ProvenRecovery},
    store::ObjectStore,
};
use pgherd_core::{agent_api::CopyProgress, postgres::segment::Segment};

use crate::{
    base::causes::describe_chain,
    postgres::probe::Sample,
    state::{
        agent::Agent,
        error::{StepError, last_words},
        status::observe_history,
    },
};

/// The WAL that a recovery reads from an archive.
#[derive(Clone, Copy)]
pub(super) struct PlannedWal<'a> {
    pub(super) agent: &'a Agent,
    pub(super) store: &'a ObjectStore,
    pub(super) plan: &'a ProvenRecovery,
}

impl PlannedWal<'_> {
    /// The segment that the server has got last.
    pub(super) fn observe_delivered(self) -> Option<Segment> {
        self.plan.planned.parse_segment(&self.agent.archive.deliveries.observe().segment?)
    }

    pub(super) fn observe_progress(self) -> Option<CopyProgress> {
        let (start, at) = (self.plan.backup.start_lsn, self.observe_delivered()?.begin());
        Some(CopyProgress { bytes_done: at.bytes_since(start), bytes_total: Some(self.plan.end.bytes_since(start)) })
    }

    /// Fails unless the server of this sample has begun its timeline at the planned end or later.
    pub(super) async fn confirm_end(self, promoted: &Sample) -> Result<(), StepError> {
        let unknown = |why| StepError::Bootstrap { what: "failed to check that the recovery is complete", why };
        let end = observe_history(&self.agent.layout, promoted).and_then(|it| Some(it.ancestors.last()?.switch_lsn));
        let end = end.ok_or_else(|| unknown("the history of the new timeline can't be read".to_owned()))?;
        match self.plan.planned.compare(self.store, &self.plan.location.cluster, end..end).await {
            Ok(None) => Ok(()),
            Ok(Some(early)) => Err(self.refuse(early).await),
            Err(error) => Err(unknown(describe_chain(&error))),
        }
    }

    /// Adds the position, and the way to accept it, to the `error` with which the server has ended. That needs a cause in the WAL.
    pub(super) async fn explain(self, error: StepError) -> StepError {
        let (log, backup) = (self.agent.server.postgres.log(), &self.plan.backup);
        let failed_record = log.recovery().failed_record;
        let last = self.observe_delivered().map_or(backup.stop_lsn..backup.stop_lsn, |it| it.begin()..it.end());
        let ended = failed_record.map_or(last, |begin| begin..begin);
        match self.plan.planned.explain(self.store, &self.plan.location.cluster, ended).await {
            Ok(Some(early)) if early.cause != EndCause::Server => self.refuse(early).await,
            Ok(Some(mut early)) if failed_record.is_some() => {
                early.at.why = match log.missing_tablespace() {
                    Some(folder) => format!(
                        "the next record creates a tablespace in {}, which is on no volume of this instance. `pgherd restore` can restore \
                         it on a machine that has this folder",
                        folder.display()
                    ),
                    None => format!("PostgreSQL fails on the next record ({})", last_words(log)),
                };
                self.refuse(early).await
            }
            Ok(_) => error,
            Err(unread) => {
                tracing::warn!(
                    error = describe_chain(&unread),
                    "failed to read the WAL at which the recovery has ended"
                );
                error
            }
        }
    }

    async fn refuse(self, early: EarlyEnd) -> StepError {
        self.agent.archive.early_ends.note(&early);
        early.report(self.store, &self.plan.location.cluster).await;
        StepError::Bootstrap { what: "the recovery stopped before its planned end", why: early.to_string() }
    }
}
