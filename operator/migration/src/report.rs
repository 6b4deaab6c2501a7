//! Turns what one step has found into its report.

use std::time::Duration;

use pgherd_core::{
    agent_api::{MigrationOutlook, MigrationPhase, MigrationReport, MigrationTables, MigrationWatch},
    moving::{
        findings::{Findings, Severity},
        hosted::round_wal_bytes,
    },
};
use pgherd_sessions::sql::SqlError;

use crate::{
    cutover::{failback, force::describe_missing},
    follow::{failures::count_copied, follower_writes},
    hosted::slots,
    memory::{AttemptVerdict, MigrationMemory},
    preflight,
    proof::Standing,
    servers::{journal::Journal, pair::Pair},
};

/// What one step has found. All texts are for people.
#[derive(Default)]
pub(super) struct Situation {
    /// What passes by itself, and blocks the cutover until then.
    pub(super) progress: Vec<String>,
    /// What the user should know, but keeps nothing from happening.
    pub(super) notes: Vec<String>,
    /// What keeps failing until the user acts, with or without a request for a cutover.
    pub(super) failure: Option<String>,
    /// The same for a cutover that has failed, or a stream that is lost. Removing the cause does not end it.
    pub(super) error: Option<String>,
    pub(super) blockers: Findings,
    pub(super) standing: Standing,
    pub(super) extra_pause: Option<Duration>,
    /// The data that is not replicated would lengthen the pause by more than the user accepts.
    pub(super) is_too_slow: bool,
    /// A cutover is requested.
    pub(super) is_requested: bool,
    /// It is about to happen in spite of all blockers.
    pub(super) is_forced: bool,
}

impl Situation {
    /// All that stands against a cutover.
    pub(super) fn list_doubts(&self) -> Vec<String> {
        let failures = self.error.iter().chain(&self.failure).cloned();
        failures.chain(self.blockers.list(Severity::Blocker)).chain(self.progress.iter().cloned()).collect()
    }

    pub(super) async fn report(
        self,
        pair: Pair<'_>,
        phase: MigrationPhase,
        journal: &Journal,
        memory: &mut MigrationMemory,
    ) -> MigrationReport {
        let mut failures = Vec::from_iter(self.error.iter().chain(&self.failure).cloned());
        failures.extend(self.blockers.describe_blockers().filter(|_| self.is_requested));
        let is_failing = !failures.is_empty() && !self.is_forced;
        let missing = journal.forced.as_ref().map(|forced| forced.missing.clone());
        let sentences = [
            self.progress.clone(),
            Vec::from_iter(pair.plan.migrator.background.borrow().clone()),
            self.notes.clone(),
            failures,
            Vec::from_iter(missing.as_deref().map(describe_missing)),
        ];
        let message = Some(sentences.concat().join("; ")).filter(|text| !text.is_empty());
        let mut findings = preflight::inspect(pair, memory).await;
        let known = findings.list(Severity::Blocker);
        let fresh = self.blockers.list_blockers().into_iter().filter(|blocker| !known.contains(&blocker.message));
        findings.extend(Findings::of(Severity::Blocker, fresh));
        // If one of these fails, the status keeps what it has, and the report still says which server takes the writes.
        let warn = |error: &SqlError| tracing::warn!(%error, "failed to watch the other server");
        let watch = observe_watch(pair).await.inspect_err(warn).ok();
        let outlook = self.observe_outlook(pair, &findings, journal, memory).await.inspect_err(warn).ok();
        let (blockers, differences) =
            (outlook.is_some().then(|| findings.list_blockers()), Some(findings.into_sentences()));
        MigrationReport {
            is_failing,
            differences,
            watch,
            outlook,
            missing,
            blockers,
            ..MigrationReport::brief(phase, message)
        }
    }

    async fn observe_outlook(
        &self,
        pair: Pair<'_>,
        findings: &Findings,
        journal: &Journal,
        memory: &MigrationMemory,
    ) -> Result<MigrationOutlook, SqlError> {
        let (copied, total) = count_copied(pair.follower()).await?;
        // A table that is left out needs no comparison.
        let open = self.standing.baseline.tables.len() - self.standing.compared;
        let compared = if self.standing.baseline.tables.is_empty() { 0 } else { total.saturating_sub(open) };
        let [total, copied, compared] = [total, copied, compared].map(|count| u32::try_from(count).unwrap_or(u32::MAX));
        let has_failback = match pair.we_lead {
            true => pair.theirs.follows().await?,
            false => {
                failback::is_wanted(pair.plan)
                    && memory.failback.as_ref().is_none_or(|known| known.answer == AttemptVerdict::Works)
            }
        };
        Ok(MigrationOutlook {
            blockers: findings.list(Severity::Blocker),
            error: self.error.clone(),
            lag_bytes: pair.leader().observe_lag().await?.map(round_lag),
            tables: Some(MigrationTables { total, copied, compared }),
            extra_pause_seconds: self.extra_pause.map(|pause| u32::try_from(pause.as_secs()).unwrap_or(u32::MAX)),
            has_failback: Some(has_failback && journal.lost.is_none()),
        })
    }
}

/// A lag that the cutover would not wait for counts as none, so that the status rests.
fn round_lag(bytes: i64) -> i64 {
    if bytes <= super::NEAR_BYTES { 0 } else { round_wal_bytes(bytes).max(1 << bytes.ilog2()) }
}

async fn observe_watch(pair: Pair<'_>) -> Result<MigrationWatch, SqlError> {
    let follower_writes = follower_writes::describe_writes(pair.follower(), pair.we_lead).await?;
    let is_kept = pair.theirs.kind.has_vendor() && !pair.we_lead;
    let source_wal_bytes = if is_kept { Some(slots::observe_kept_wal(pair.theirs, pair.ours).await?) } else { None };
    Ok(MigrationWatch { follower_writes, source_wal_bytes })
}
