//! Recovers a backup, and the WAL behind it, to a target.

use std::{fs, path::Path};

use jiff::Timestamp;
use pgherd_backup::{
    recovery_plan::{ProofError, ProvenRecovery, RecoveryQuestion, plan_recovery, prove_recovery},
    restore::{BackupHold, restore_backup_with},
    store::{LONG_PATIENCE, ObjectStore},
};
use pgherd_core::{
    agent_api::{Phase, RecoveryTarget, SourceReport},
    backup::record::BackupLocation,
    postgres::timeline::TimelineId,
};
use tokio_util::sync::CancellationToken;

use super::replay::{Recovered, run_recovery};
use crate::{
    agent::Agent,
    archive::state::RecoverySource,
    causes::describe_chain,
    error::StepError,
    postgres::{config::Role, error::PostgresError, wal_dir::list},
    steps::{
        build_replica::{build_restore_settings, watch_progress},
        origin,
        subscriptions::render_disabled,
    },
};

pub(super) async fn recover(
    agent: &Agent,
    from: &BackupLocation,
    target: RecoveryTarget,
    timeline: Option<TimelineId>,
) -> Result<SourceReport, StepError> {
    agent.board.set_phase(Phase::Restoring, "looking for the backup and the target");
    let unplanned = |what| move |why: String| StepError::Plan { what, why };
    let failed = |what| move |why: String| StepError::Bootstrap { what, why };
    let store = ObjectStore::connect(&from.cluster.store)
        .await
        .map_err(|error| unplanned("failed to reach the object store")(describe_chain(&error)))?;
    let plan = Box::pin(plan(&store, from, &target, timeline)).await.map_err(refuse)?;
    let (location, record) = (&plan.location, &plan.backup);
    if timeline.is_none() {
        Box::pin(origin::refuse_used_archive(agent, &location.cluster.system_id)).await?;
    }
    agent.board.set_phase(Phase::Restoring, format!("restoring backup {}", record.id));
    let cancel = CancellationToken::new();
    let _cancelled_when_dropped = cancel.clone().drop_guard();
    let store = store.with_long_patience(LONG_PATIENCE, &cancel);
    let (settings, progress) = (build_restore_settings().map_err(PostgresError::from)?, watch_progress(&agent.board));
    // The WAL behind the backup is read after the backup: retention leaves both for as long as this is held.
    let hold = BackupHold::take(&store, location).await;
    let hold = hold.map_err(|error| failed("failed to restore the backup")(describe_chain(&error)))?;
    let outcome = restore_backup_with(&store, location, &agent.layout.pgdata, &settings, progress, cancel).await;
    let outcome = outcome.map_err(|error| failed("failed to restore the backup")(describe_chain(&error)))?;
    let prepared = Box::pin(plan.prepare(&store, &agent.layout.pgdata)).await;
    prepared.map_err(|error| failed("failed to prepare the recovery")(describe_chain(&error)))?;
    let history = Some(plan.history.clone());
    agent.archive.set_recovery_source(Some(RecoverySource { location: location.cluster.clone(), history }));
    let reason =
        format!("recovery of {} from backup {} to {}", location.cluster.cluster, record.id, name_target(&target));
    let role = Role::Recovery { target: plan.target.clone(), archived: true, timeline: Some(plan.timeline) };
    let Recovered { disabled, mut differences } = run_recovery(agent, role, timeline.is_none()).await?;
    differences.extend(plan.warning.clone());
    hold.release().await;
    if timeline.is_some() {
        forget_partial(&agent.layout.pgdata.join("pg_wal"));
    }
    let last_commit = plan.last_commit.map(|time| time.strftime("%F %T%.f+00").to_string());
    Ok(SourceReport {
        source: "recovery".to_owned(),
        from: record.id.clone(),
        reason: reason + &render_disabled(&disabled),
        differences,
        copy_bytes: Some(outcome.bytes),
        last_transaction: last_commit.or_else(|| agent.server.postgres.log().last_transaction()),
        ..SourceReport::default()
    })
}

/// A restore in place is told its backup and its timeline.
async fn plan(
    store: &ObjectStore,
    from: &BackupLocation,
    target: &RecoveryTarget,
    timeline: Option<TimelineId>,
) -> Result<ProvenRecovery, ProofError> {
    let now = Timestamp::now();
    if timeline.is_none() {
        return plan_recovery(store, from, target, false, now).await;
    }
    let (backup_id, target) = (Some(from.backup_id.clone()), target.clone());
    let question = RecoveryQuestion { backup_id, target, timeline, written: None, tablespaces: false, room: None, now };
    prove_recovery(store, &from.cluster, &question).await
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
/// segment came from the archive, and an earlier promotion may have put another `.partial` of the same name there.
fn forget_partial(pg_wal: &Path) {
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
