//! Makes followed data from the source's newest backup. What the volume holds stays as it is, and may serve reads, until the copy is complete.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use pgherd_backup::{
    recovery_plan::{ProvenRecovery, RecoveryQuestion},
    restore::{BackupHold, restore_backup_with},
    store::ObjectStore,
};
use pgherd_core::{
    agent_api::{
        DataSource, FollowerStage, InstanceConfig, Phase, PromotionTarget, Reached, RecoveryTarget, SourceReport,
        StandbyConfig,
    },
    backup::record::BackupLocation,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{follow::stop_server, locate_source, record::Followed, source_server};
use crate::{
    base::causes::describe_chain,
    observe::{differences::SourceFiles, health::checksums},
    state::{agent::Agent, error::StepError},
    steps::{
        bootstrap::{connect_source, plan_copy},
        download::{build_restore_settings, watch_progress},
    },
    volume::{
        followed::{finish_move, locate_incoming, move_incoming_in, remove_incoming},
        observe_room,
        wal_dir::observe_history,
    },
};

/// A download waits so long for an unreachable object store. The old data can't be promoted meanwhile.
const STORE_TIMEOUT: Duration = Duration::from_secs(120);

/// Makes the first data of this follower.
pub async fn copy_source(agent: &Agent) -> Result<(), StepError> {
    // The last agent may have ended between two renames, and the source's store may be gone by now.
    if finish_move(&agent.layout)? {
        return Ok(());
    }
    if agent.config().source_server().is_some() {
        return Box::pin(source_server::copy::copy(agent)).await;
    }
    agent.board.set_phase(Phase::Restoring, "looking for the source's newest backup");
    let (store, plan) = plan(agent, &locate_source(agent, None)?, None).await?;
    agent.board.set_phase(Phase::Restoring, format!("restoring backup {}", plan.backup.id));
    copy(agent, &store, &plan, "a standby begins with the source's newest backup", None).await
}

/// Replaces data of the database `system_id` that can't follow the source, for the reason `why`. If that data may still be promoted,
/// `reached` is its time: a promotion target that it meets ends the download.
pub(super) async fn copy_anew(
    agent: &Agent,
    system_id: &str,
    why: &str,
    reached: Option<Timestamp>,
) -> Result<(), StepError> {
    remove_incoming(&agent.layout)?;
    let room = observe_room(&agent.layout.volume).map(|room| room.free);
    let (store, plan) = plan(agent, &locate_source(agent, Some(system_id))?, room).await?;
    tracing::warn!(
        why,
        backup = plan.backup.id,
        "this instance can't follow the source with its data; making a new copy"
    );
    copy(agent, &store, &plan, why, reached).await
}

/// Proves all that can be known before the download, also that the standby's own archive is free. A disaster is too late to find that out.
pub(super) async fn plan(
    agent: &Agent,
    from: &BackupLocation,
    room: Option<u64>,
) -> Result<(ObjectStore, ProvenRecovery), StepError> {
    let store = connect_source(from).await?;
    let accepted_losses = agent.config().accepted_losses.clone();
    let question =
        RecoveryQuestion { room, accepted_losses, ..RecoveryQuestion::new(RecoveryTarget::Latest, Timestamp::now()) };
    let plan = Box::pin(plan_copy(agent, &store.with_short_timeouts(), from, question)).await?;
    Ok((store, plan))
}

async fn copy(
    agent: &Agent,
    store: &ObjectStore,
    plan: &ProvenRecovery,
    why: &str,
    reached: Option<Timestamp>,
) -> Result<(), StepError> {
    let (started, cancel) = (Instant::now(), CancellationToken::new());
    let _cancelled_when_dropped = cancel.clone().drop_guard();
    remove_incoming(&agent.layout)?;
    let store = store.with_retry_budget(STORE_TIMEOUT, &cancel);
    let mut download = Box::pin(download(agent, &store, plan, &cancel));
    let outcome = tokio::select! {
        biased;
        outcome = &mut download => outcome,
        () = await_promotion(agent, reached) => {
            cancel.cancel();
            download.await
        }
    };
    let (bytes, hold) = match outcome {
        Ok(done) => done,
        Err(error) => {
            remove_incoming(&agent.layout)?;
            return Err(if cancel.is_cancelled() {
                StepError::NotYet("the promotion has begun".to_owned())
            } else {
                error
            });
        }
    };
    stop_server(agent).await;
    move_incoming_in(&agent.layout)?;
    checksums::forget(agent)?;
    // Retention leaves the WAL behind the backup until the replay has caught up.
    agent.archive.hold_backup(Some(hold));
    let report = SourceReport {
        source: DataSource::Backup,
        from: plan.backup.id.clone(),
        reason: why.to_owned(),
        differences: plan
            .warning
            .iter()
            .cloned()
            .chain(agent.archive.damaged_backups.describe(&plan.backup.id))
            .collect(),
        copy_bytes: Some(bytes),
        took_ms: u64::try_from(started.elapsed().as_millis()).ok(),
        ..SourceReport::default()
    };
    agent.board.update(|status| status.source = Some(report));
    agent.wake.notify_one();
    Ok(())
}

/// Fills the folder for the new copy, and gives its size in bytes.
async fn download(
    agent: &Agent,
    store: &ObjectStore,
    plan: &ProvenRecovery,
    cancel: &CancellationToken,
) -> Result<(u64, BackupHold), StepError> {
    let failed_with = |why| StepError::Bootstrap { what: "failed to restore the backup", why };
    let failed = |error: &(dyn std::error::Error + 'static)| failed_with(describe_chain(error));
    let (folder, backup) = (locate_incoming(&agent.layout), &plan.backup);
    let settings = build_restore_settings(agent)?;
    let hold = BackupHold::take(store, &plan.location).await.map_err(|error| failed(&error))?;
    let restored =
        restore_backup_with(store, &plan.location, &folder, &settings, watch_progress(&agent.board), cancel.clone());
    let damaged = &agent.archive.damaged_backups;
    let bytes = restored.await.map_err(|error| failed_with(damaged.note_failure(&backup.id, &error)))?.bytes;
    plan.cut_own_wal(&folder.join("pg_wal")).await.map_err(|error| failed(&error))?;
    SourceFiles::keep(&folder)?;
    // Commits from the last moments of a backup may lie behind its WAL, so only its start is certain.
    let time = backup.started_at.parse().map_err(|error| failed(&error))?;
    let followed = Followed {
        system_id: plan.location.cluster.system_id.clone(),
        backup: Some(backup.id.clone()),
        stage: FollowerStage::Following,
        history: observe_history(&folder, backup.timeline),
        reached: Reached { timeline: backup.timeline, lsn: backup.stop_lsn, time },
        demotion_token: None,
        shutdown: None,
        discarded_after: None,
    };
    followed.write(&folder)?;
    Ok((bytes, hold))
}

/// Returns once another instance is promoted, which is then copied instead, or once data that has `reached` that time could be promoted.
pub(super) async fn await_promotion(agent: &Agent, reached: Option<Timestamp>) {
    let (mut register, mut config) = (agent.lease.register.subscribe(), agent.config_changes());
    let is_met = |config: &Arc<InstanceConfig>| matches!(config.standby, Some(StandbyConfig { promote: Some(PromotionTarget::Reached(time)), .. }) if Some(time) <= reached);
    tokio::select! {
        _ = register.wait_for(|seen| seen.as_ref().is_some_and(|seen| seen.lease.register.holder.is_some())) => {}
        true = async { config.wait_for(is_met).await.is_ok() } => {}
    }
}
