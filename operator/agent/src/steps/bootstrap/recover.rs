//! Recovers a backup, and the WAL behind it, to a target.

use std::{fs, path::Path, time::Duration};

use jiff::Timestamp;
use pgherd_backup::{
    recovery_plan::{ProofError, ProvenRecovery, RecoveryQuestion, plan_recovery, prove_recovery},
    restore::{BackupHold, restore_backup_with},
    store::{LONG_PATIENCE, ObjectStore},
};
use pgherd_core::{
    agent_api::{Phase, RecoveryTarget, SourceReport},
    backup::record::{BackupLocation, BackupRecord},
    cluster::register::Register,
    postgres::timeline::TimelineId,
};
use tokio_util::sync::CancellationToken;

use super::replay::{Recovered, RecoveryKind, run_recovery};
use crate::{
    base::causes::describe_chain,
    lease::holding::LeaseError,
    postgres::{binaries::Binaries, config::Role, error::PostgresError, process::StopMode},
    state::{agent::Agent, archive::RecoverySource, error::StepError},
    steps::{
        build_replica::{build_restore_settings, watch_progress},
        in_place, origin,
        subscriptions::render_disabled,
    },
    volume::{validate_room, wal_dir::list},
};

/// While the former data of the cluster could serve instead, an attempt waits only this long for an unreachable object store.
const IN_PLACE_PATIENCE: Duration = Duration::from_secs(180);

/// Makes a copy of another cluster's data or, if the register orders that, restores this cluster in place.
pub(super) async fn recover(
    agent: &Agent,
    register: &Register,
    from: &BackupLocation,
    target: RecoveryTarget,
    timeline: Option<TimelineId>,
) -> Result<SourceReport, StepError> {
    let kind = if register.restore_of_term().is_some() { RecoveryKind::InPlace } else { RecoveryKind::Copy };
    let recovery = Recovery { agent, register, kind, from, target, timeline, cancel: CancellationToken::new() };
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
        let failed = |what| move |why: String| StepError::Bootstrap { what, why };
        let (store, plan) = self.unless_cancelled(Box::pin(self.plan())).await?;
        let (location, record) = (&plan.location, &plan.backup);
        agent.board.set_phase(Phase::Restoring, format!("restoring backup {}", record.id));
        let patience = if self.register.rollback().is_some() { IN_PLACE_PATIENCE } else { LONG_PATIENCE };
        let store = store.with_long_patience(patience, &self.cancel);
        let (settings, progress) =
            (build_restore_settings().map_err(PostgresError::from)?, watch_progress(&agent.board));
        // The WAL behind the backup is read after the backup: retention leaves both for as long as this is held.
        let hold = self.unless_cancelled(async { Ok(BackupHold::take(&store, location).await) }).await?;
        let hold = hold.map_err(|error| failed("failed to restore the backup")(describe_chain(&error)))?;
        let outcome = restore_backup_with(&store, location, pgdata, &settings, progress, self.cancel.clone()).await;
        let damaged = &agent.archive.damaged_backups;
        let outcome = outcome
            .map_err(|error| failed("failed to restore the backup")(damaged.note_failure(&record.id, &error)))?;
        let prepared = Box::pin(plan.prepare(&store, pgdata)).await;
        prepared.map_err(|error| failed("failed to prepare the recovery")(describe_chain(&error)))?;
        let history = Some(plan.history.clone());
        agent.archive.set_recovery_source(Some(RecoverySource { location: location.cluster.clone(), history }));
        let role = Role::Recovery { target: plan.target.clone(), archived: true, timeline: Some(plan.timeline) };
        let Recovered { disabled, mut differences, last_transaction } =
            self.unless_cancelled(run_recovery(agent, role, self.kind)).await?;
        if self.kind == RecoveryKind::InPlace {
            self.unless_cancelled(Box::pin(origin::keep_origin(agent, &store, &location.cluster))).await?;
        }
        differences.extend(plan.warning.clone());
        differences.extend(damaged.describe(&record.id));
        hold.release().await;
        forget_partial(&pgdata.join("pg_wal"));
        let (cluster, target, timeline) = (&location.cluster.cluster, name_target(&self.target), plan.timeline.0);
        let reason = format!("recovery of {cluster} from backup {} to {target} on timeline {timeline}", record.id);
        let last_commit = plan.last_commit.map(|time| time.strftime("%F %T%.f+00").to_string());
        Ok(SourceReport {
            source: "recovery".to_owned(),
            from: record.id.clone(),
            reason: reason + &render_disabled(&disabled),
            differences,
            copy_bytes: Some(outcome.bytes),
            last_transaction: last_commit.or(last_transaction),
            ..SourceReport::default()
        })
    }

    /// For work that leaves no thread behind which writes into the data directory.
    async fn unless_cancelled<T>(&self, work: impl Future<Output = Result<T, StepError>>) -> Result<T, StepError> {
        self.cancel.run_until_cancelled(work).await.unwrap_or(Err(LeaseError::Lost(self.register.term).into()))
    }

    /// Finds out all that can be known before the download.
    async fn plan(&self) -> Result<(ObjectStore, ProvenRecovery), StepError> {
        let Self { agent, from, timeline, .. } = *self;
        let store = connect_source(from).await?;
        let question = RecoveryQuestion { timeline, ..RecoveryQuestion::new(self.target.clone(), Timestamp::now()) };
        if self.kind != RecoveryKind::Copy {
            let question = RecoveryQuestion { backup_id: Some(from.backup_id.clone()), ..question };
            let plan = prove_recovery(&store, &from.cluster, &question).await.map_err(refuse)?;
            return Ok((store, plan));
        }
        let question = RecoveryQuestion { search: agent.archive.search.clone(), ..question };
        let plan = plan_copy(agent, &store, from, question).await?;
        Ok((store, plan))
    }
}

pub(crate) async fn connect_source(from: &BackupLocation) -> Result<ObjectStore, StepError> {
    let failed = |error| StepError::Plan { what: "failed to reach the object store", why: describe_chain(&error) };
    ObjectStore::connect(&from.cluster.store).await.map_err(failed)
}

/// Proves that another cluster's data can be recovered, opened by this image, and archived where the spec says.
pub(crate) async fn plan_copy(
    agent: &Agent,
    store: &ObjectStore,
    from: &BackupLocation,
    question: RecoveryQuestion,
) -> Result<ProvenRecovery, StepError> {
    let question = RecoveryQuestion { failed: agent.archive.damaged_backups.list(), ..question };
    let plan = plan_recovery(store, from, question).await.map_err(refuse)?;
    validate_major(&plan.backup).await?;
    Box::pin(origin::refuse_used_archive(agent, &plan.location.cluster.system_id, Some(&plan.backup))).await?;
    Ok(plan)
}

/// PostgreSQL opens only data of its own major version.
pub(super) async fn validate_major(backup: &BackupRecord) -> Result<(), StepError> {
    let image = async { Binaries::observe()?.observe_major().await }.await.map_err(PostgresError::from)?;
    let major = backup.server_version / 10_000;
    let Some(image) = image.filter(|image| *image != major) else { return Ok(()) };
    let why = format!(
        "the backup {} is of PostgreSQL {major}, but the image runs {image}; set spec.version: {major}, or spec.image to such an image",
        backup.id
    );
    Err(StepError::Plan { what: "this recovery is not possible", why })
}

fn refuse(error: ProofError) -> StepError {
    let (what, why) = ("this recovery is not possible", describe_chain(&error));
    match error {
        // All the WAL was read to find that out, so it gets the longer pauses.
        ProofError::NoRestorePoint { .. } => StepError::Bootstrap { what, why },
        _ => StepError::Plan { what, why },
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
        for file in list(&folder).into_iter().filter(partial) {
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
        let mut left = list(&status);
        left.sort();
        assert_eq!(left, ["00000001000000000000000A.ready", "00000002.history.ready"]);
        assert!(!root.path().join("00000001000000000000000A.partial").exists());
        assert!(keep.iter().all(|file| root.path().join(file).exists()));
    }
}
