//! Brings a backup into PGDATA, and keeps what an interrupted attempt has done. PGDATA must be marked as incomplete, and no server may run.
//! [`pgherd_core::backup::unfinished`] decides what can be kept.

use pgherd_backup::{
    memory::observe_memory_limit,
    restore::{RestoreError, RestoreOutcome, RestoreProgress, RestoreSettings, is_restored, restore_backup_with},
    store::ObjectStore,
};
use pgherd_core::{
    agent_api::CopyProgress,
    backup::{
        record::{BackupLocation, BackupRecord},
        unfinished::{Course, Intent, Remains, RestoreStage, Sequel, UnfinishedRestore, decide_sequel},
    },
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    base::{layout::Layout, status_board::Board},
    observe::differences::KEPT_SOURCE_FILES,
    postgres::{binaries::Binaries, error::PostgresError},
    state::{agent::Agent, error::StepError},
    volume::{VolumeError, folders::exists, marker, pgdata, removal::remove_scratch},
};

/// A download beside a running server counts on this part of the memory.
const PART_BESIDE_SERVER: u64 = 8;

/// What an earlier attempt of this cluster has begun on the volume.
pub(super) fn observe_begun(agent: &Agent) -> Option<Intent> {
    let intent = marker::observe_restore(&agent.layout)?.intent;
    (intent.cluster_uid == agent.config().uid).then_some(intent)
}

pub(super) fn describe_intent(agent: &Agent, backup: &BackupRecord, recovery: Option<Course>) -> Intent {
    let (backup_id, manifest_sha256) = (backup.id.clone(), backup.manifest_sha256.clone());
    Intent { cluster_uid: agent.config().uid.clone(), backup_id, manifest_sha256, recovery }
}

/// Finds out where this attempt begins, and deletes what it can't use.
pub(super) fn take_up(layout: &Layout, intent: &Intent) -> Result<Sequel, VolumeError> {
    let has = |name: &str| exists(&layout.pgdata.join(name));
    let is_recovering = has("recovery.signal")? && has("pg_wal")? && has(KEPT_SOURCE_FILES)?;
    let remains = Remains { is_restored: is_restored(&layout.pgdata), is_recovering };
    let sequel = decide_sequel(marker::observe_restore(layout).as_ref(), intent, remains);
    tracing::info!(backup = intent.backup_id, ?sequel, "taking up the restore");
    match sequel {
        Sequel::Anew => {
            pgdata::clear(layout)?;
            note_stage(layout, intent, RestoreStage::Download)?;
        }
        Sequel::Download => {}
        Sequel::Start | Sequel::Replay => remove_scratch(&layout.pgdata)?,
    }
    Ok(sequel)
}

pub(super) fn note_stage(layout: &Layout, intent: &Intent, stage: RestoreStage) -> Result<(), VolumeError> {
    marker::note_restore(layout, Some(&UnfinishedRestore { intent: intent.clone(), stage }))
}

/// Deletes the unfinished restore. The data goes first, because a volume that it has filled takes no new marker.
pub(super) fn discard(layout: &Layout) -> Result<(), VolumeError> {
    pgdata::clear(layout)?;
    marker::note_restore(layout, None)
}

/// Fetches what PGDATA lacks of the backup. After the inner error, PGDATA stays only if the next attempt can continue with it.
pub(super) async fn download(
    agent: &Agent,
    store: &ObjectStore,
    location: &BackupLocation,
    cancel: &CancellationToken,
) -> Result<Result<RestoreOutcome, RestoreError>, StepError> {
    let (layout, settings) = (&agent.layout, RestoreSettings { continues: true, ..build_restore_settings(agent)? });
    let restore = || {
        let progress = watch_progress(&agent.board);
        Box::pin(restore_backup_with(store, location, &layout.pgdata, &settings, progress, cancel.clone()))
    };
    let mut outcome = restore().await;
    if let Err(
        error @ (RestoreError::TargetNotEmpty { .. }
        | RestoreError::OtherRestore { .. }
        | RestoreError::OtherChain { .. }),
    ) = &outcome
    {
        tracing::warn!(%error, "the earlier download can't be continued, so it begins anew");
        pgdata::clear(layout)?;
        outcome = restore().await;
    }
    if outcome.as_ref().is_err_and(RestoreError::spoils_target) {
        discard(layout)?;
    }
    Ok(outcome)
}

/// How an instance restores: as widely as its memory allows, and a chain of incremental backups by the program of its own image.
///
/// # Errors
/// When the image has no PostgreSQL.
pub(super) fn build_restore_settings(agent: &Agent) -> Result<RestoreSettings, PostgresError> {
    let combine = Some(Binaries::observe()?.program("pg_combinebackup"));
    let mut transfer_budget = agent.config().transfer_budget(observe_memory_limit());
    if agent.server.role().is_some() {
        transfer_budget.memory = transfer_budget.memory.map(|memory| memory / PART_BESIDE_SERVER);
    }
    let accepted_losses = agent.config().accepted_losses.clone();
    Ok(RestoreSettings { combine, transfer_budget, accepted_losses, ..RestoreSettings::default() })
}

/// Shows a copy's progress for as long as the sender lives.
pub(super) fn watch_progress(board: &Board) -> watch::Sender<RestoreProgress> {
    let (sender, mut receiver) = watch::channel(RestoreProgress::default());
    let board = board.clone();
    drop(tokio::spawn(async move {
        while receiver.changed().await.is_ok() {
            let progress = receiver.borrow_and_update().clone();
            board.update(|status| {
                status.progress =
                    Some(CopyProgress { bytes_done: progress.bytes_done, bytes_total: progress.bytes_total });
            });
        }
        board.update(|status| status.progress = None);
    }));
    sender
}
