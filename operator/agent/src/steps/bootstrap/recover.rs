//! Recovers a backup, and the WAL behind it, to a target. It continues where an interrupted attempt has ended.

use std::{fs, path::Path, time::Duration};

use pgherd_backup::{recovery_plan::ProvenRecovery, restore::BackupHold, store::ObjectStore};
use pgherd_core::{
    agent_api::{DataSource, Phase, RecoveryTarget, SourceReport, WalJudge},
    backup::{
        record::BackupLocation,
        unfinished::{Intent, RestoreStage, Sequel},
    },
    cluster::register::Register,
    postgres::timeline::TimelineId,
};
use tokio_util::sync::CancellationToken;

use super::{
    outcome::PlannedWal,
    plan::connect_source,
    replay::{Recovered, RecoveryKind, Replay},
};
use crate::{
    archive::{
        fetch::timeline_numbers::hold_known_numbers, store_access::decide_retry_budget,
        upload::last_wal::upload_before_recovery,
    },
    base::causes::describe_chain,
    lease::holding::LeaseError,
    observe::differences::{KEPT_SOURCE_FILES, SourceFiles},
    postgres::{
        config::{Role, apply_signal_file},
        error::PostgresError,
        process::StopMode,
    },
    state::{agent::Agent, archive::RecoverySource, error::StepError},
    steps::{
        download::{download, note_stage, take_up},
        in_place, origin,
        subscriptions::render_disabled,
    },
    volume::{folders::list_for_cleanup, validate_room},
};

/// Makes a copy of another cluster's data or, if the register asks for that, restores this cluster in place.
pub(super) async fn recover(
    agent: &Agent,
    register: &Register,
    from: &BackupLocation,
    target: RecoveryTarget,
    timeline: Option<TimelineId>,
    judge: WalJudge,
) -> Result<SourceReport, StepError> {
    let kind = if register.restore_of_term().is_some() { RecoveryKind::InPlace } else { RecoveryKind::Copy };
    let recovery = Recovery { agent, register, kind, from, target, timeline, judge, cancel: CancellationToken::new() };
    if kind == RecoveryKind::Copy {
        return recovery.run_until(std::future::pending()).await;
    }
    let withdrawal = async {
        in_place::await_withdrawal(agent, register.term).await;
        LeaseError::Lost(register.term).into()
    };
    let report = recovery.run_until(withdrawal).await?;
    validate_room(&agent.layout)?;
    in_place::commit(agent, register.term).await?;
    Ok(report)
}

pub(super) struct Recovery<'a> {
    pub(super) agent: &'a Agent,
    pub(super) register: &'a Register,
    pub(super) kind: RecoveryKind,
    pub(super) from: &'a BackupLocation,
    pub(super) target: RecoveryTarget,
    pub(super) timeline: Option<TimelineId>,
    pub(super) judge: WalJudge,
    pub(super) cancel: CancellationToken,
}

impl Recovery<'_> {
    /// Runs the recovery, unless `interruption` ends first.
    pub(super) async fn run_until(
        &self,
        interruption: impl Future<Output = StepError>,
    ) -> Result<SourceReport, StepError> {
        let _cancelled_when_dropped = self.cancel.clone().drop_guard();
        let mut running = Box::pin(self.run());
        let outcome = tokio::select! {
            biased;
            why = interruption => {
                // Other data may come to this very path, so nothing of the restore may write any more.
                self.cancel.cancel();
                let ended = running.await.err().map(|error| describe_chain(&error));
                tracing::warn!(ended, "the restore was given up");
                self.agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
                Err(why)
            }
            outcome = &mut running => outcome,
        };
        self.agent.archive.set_recovery_source(None);
        self.agent.server.set_role(None);
        outcome
    }

    async fn run(&self) -> Result<SourceReport, StepError> {
        let (agent, pgdata) = (self.agent, &self.agent.layout.pgdata);
        agent.board.set_phase(Phase::Restoring, "looking for the backup and the target");
        let store = connect_source(self.from).await?;
        if self.kind == RecoveryKind::InPlace && self.target == RecoveryTarget::Latest {
            // Any other target lies in WAL that was archived before the primary stopped.
            let failed = |why| StepError::Bootstrap { what: "the end of the WAL is not in the archive", why };
            self.unless_cancelled(async { upload_before_recovery(agent).await.map_err(failed) }).await?;
        }
        let named = self.unless_cancelled(Box::pin(self.hold_named_backup(&store))).await?;
        let plan = self.unless_cancelled(Box::pin(self.plan(&store))).await?;
        let (location, record) = (&plan.location, &plan.backup);
        agent.board.set_phase(Phase::Restoring, format!("restoring backup {}", record.id));
        let time_limit = decide_retry_budget(self.register);
        let store = store.with_retry_budget(time_limit, &self.cancel);
        // The WAL behind the backup is read after the backup: retention leaves both for as long as this is held.
        let hold = self.unless_cancelled(async { Ok(BackupHold::take(&store, location).await) }).await?;
        let failed = |why| StepError::Bootstrap { what: "failed to restore the backup", why };
        let hold = hold.map_err(|error| failed(describe_chain(&error)))?;
        drop(named);
        let (intent, damaged) = (self.describe_intent(&plan), &agent.archive.damaged_backups);
        let sequel = take_up(&agent.layout, &intent)?;
        let copy_bytes = match sequel {
            Sequel::Anew | Sequel::Download => {
                let outcome = download(agent, &store, location, &self.cancel).await?;
                outcome.map_err(|error| failed(damaged.note_failure(&record.id, &error)))?.bytes
            }
            Sequel::Start | Sequel::Replay => record.tar_bytes,
        };
        let Recovered { disabled, mut differences, last_transaction } =
            Box::pin(self.replay(&store, &plan, &intent, sequel)).await?;
        if self.kind == RecoveryKind::InPlace {
            self.unless_cancelled(Box::pin(origin::keep_origin(agent, &store, &location.cluster))).await?;
            origin::name_restore(agent, self.register).await?;
        }
        differences.extend(plan.warning.clone());
        differences.extend(damaged.describe(&record.id));
        hold.release().await;
        forget_partial(&pgdata.join("pg_wal"));
        let (cluster, target, timeline) = (&location.cluster.cluster, name_target(&self.target), plan.timeline.0);
        let reason = format!("recovery of {cluster} from backup {} to {target} on timeline {timeline}", record.id);
        let last_commit = plan.last_commit.map(|time| time.strftime("%F %T%.f+00").to_string());
        Ok(SourceReport {
            source: DataSource::Recovery,
            from: record.id.clone(),
            reason: reason + &render_disabled(&disabled),
            differences,
            copy_bytes: Some(copy_bytes),
            last_transaction: last_commit.or(last_transaction),
            ..SourceReport::default()
        })
    }

    /// Replays the WAL behind the restored backup.
    async fn replay(
        &self,
        store: &ObjectStore,
        plan: &ProvenRecovery,
        intent: &Intent,
        sequel: Sequel,
    ) -> Result<Recovered, StepError> {
        let (agent, pgdata) = (self.agent, &self.agent.layout.pgdata);
        // This is repeated for a replay that continues, because the archive may have got more timelines.
        let failed =
            |error| StepError::Bootstrap { what: "failed to prepare the recovery", why: describe_chain(&error) };
        plan.prepare(store, pgdata).await.map_err(failed)?;
        if self.kind == RecoveryKind::InPlace {
            // The archive may get the history of the former primary only later.
            hold_known_numbers(pgdata, self.register, plan.timeline)?;
        }
        if sequel != Sequel::Replay {
            // The first start replaces the source's configuration.
            SourceFiles::keep(pgdata)?;
            apply_signal_file(pgdata, Some("recovery.signal")).map_err(PostgresError::from)?;
            note_stage(&agent.layout, intent, RestoreStage::Replay)?;
        }
        let (location, history) = (plan.location.cluster.clone(), Some(plan.history.clone()));
        agent.archive.set_recovery_source(Some(RecoverySource {
            location,
            history,
            planned: Some(plan.planned.clone()),
        }));
        let replay = Replay {
            agent,
            role: Role::Recovery { target: plan.target.clone(), archived: true, timeline: Some(plan.timeline) },
            kind: self.kind,
            source: SourceFiles::read_kept(pgdata)?,
            wal: Some(PlannedWal { agent, store, plan }),
        };
        let recovered = self.unless_cancelled(replay.run()).await?;
        let path = pgdata.join(KEPT_SOURCE_FILES);
        fs::remove_file(&path).map_err(|source| StepError::Files { action: "remove", path, source })?;
        Ok(recovered)
    }

    /// For work that leaves no thread behind which writes into the data directory.
    async fn unless_cancelled<T>(&self, work: impl Future<Output = Result<T, StepError>>) -> Result<T, StepError> {
        self.cancel.run_until_cancelled(work).await.unwrap_or(Err(LeaseError::Lost(self.register.term).into()))
    }
}

fn name_target(target: &RecoveryTarget) -> String {
    match target {
        RecoveryTarget::Latest => "the end of the archive".to_owned(),
        RecoveryTarget::Immediate => "the end of the backup".to_owned(),
        RecoveryTarget::Time(time) => time.clone(),
        RecoveryTarget::Lsn(lsn) => lsn.to_string(),
        RecoveryTarget::Name(name) => format!("the restore point \"{name}\""),
    }
}

/// At its end a recovery keeps the last segment of the history that it leaves as `.partial`, to be archived. All of that
/// segment came from the archive, and an earlier promotion may have put another `.partial` of the same name there. In a copy,
/// it holds what the source wrote after the target, which does not belong into the copy's archive.
pub(super) fn forget_partial(pg_wal: &Path) {
    for folder in [pg_wal.join("archive_status"), pg_wal.to_owned()] {
        let partial = |file: &String| file.ends_with(".partial") || file.ends_with(".partial.ready");
        for file in list_for_cleanup(&folder).into_iter().filter(partial) {
            if let Err(error) = fs::remove_file(folder.join(&file)) {
                tracing::warn!(file, error = %error, "failed to remove a file that the recovery left");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_partial_segment_is_forgotten_and_nothing_else() {
        let root = tempfile::tempdir().unwrap();
        let status = root.path().join("archive_status");
        fs::create_dir(&status).unwrap();
        let keep = ["00000001000000000000000A", "00000002.history"];
        for file in keep.iter().chain(&["00000001000000000000000A.partial"]) {
            fs::write(root.path().join(file), "x").unwrap();
            fs::write(status.join(format!("{file}.ready")), "").unwrap();
        }
        forget_partial(root.path());
        let mut left = list_for_cleanup(&status);
        left.sort();
        assert_eq!(left, ["00000001000000000000000A.ready", "00000002.history.ready"]);
        assert!(!root.path().join("00000001000000000000000A.partial").exists());
        assert!(keep.iter().all(|file| root.path().join(file).exists()));
    }
}
