//! A new replica's data directory: from a backup where its WAL reaches the primary's slot without a hole, else from the
//! primary. The slot comes first, so that nothing is removed while the copy runs. The choice and its numbers are shown.

use std::time::Duration;

use pgherd_backup::{
    catalog::list_readable,
    restore::BackupHold,
    store::ObjectStore,
    wal::{missing_segments, validate_owner},
};
use pgherd_core::{
    agent_api::{DataSource, Phase, ReplicaSourcePolicy, SourceReport},
    backup::{
        chain::resolve_chain,
        record::{BackupLocation, BackupRecord, ClusterLocation},
        replica_source::{CostLimits, Source, SourceQuestion, choose_backup, confirm_archive},
        unfinished::{Intent, Sequel},
    },
    cluster::register::Register,
    postgres::lsn::Lsn,
};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::{
    data_dir,
    download::{describe_intent, discard, download, observe_begun, take_up, watch_progress},
    relink::relink,
    replace::{protect_aside, remove_aside, remove_orphans},
    upstream::{locate, meet},
};
use crate::{
    base::{causes::describe_chain, layout::slot_name},
    postgres::upstream::{Upstream, UpstreamState},
    state::{agent::Agent, error::StepError},
    volume::{
        aside::observe_unsaved,
        folders::{Kind, name_of},
        local_state::LocalState,
        marker::{self, Purpose},
        pgdata,
        removal::{Proof, remove},
    },
};

/// A restore waits for so long for a store that is away: then an instance is copied.
const STORE_TIMEOUT: Duration = Duration::from_secs(120);

/// Fills the data directory to follow `pod`.
///
/// # Errors
/// [`StepError`]; the next try continues the download of a backup, and throws away the copy of an instance.
pub async fn build(agent: &Agent, register: &Register, pod: &str) -> Result<(), StepError> {
    agent.board.set_phase(Phase::Cloning, format!("asking {pod} for a copy"));
    let upstream = locate(agent, pod);
    let (session, theirs) = meet(agent, register, &upstream).await?;
    let slot_lsn = session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
    let (mut again, started) = (marker::observe_reason(&agent.layout), Instant::now());
    if !agent.server.postgres.reads_data().await? {
        match relink(agent, session.as_ref(), slot_lsn).await? {
            Ok(report) => return finish(agent, &theirs, report, started).await,
            Err(why) => again = Some(format!("the data of another version that was here is of no use: {why}")),
        }
    }
    // A copy may take hours, and the primary has few connections for replicas.
    drop(session);
    let chosen = match choose_begun(agent, &theirs, slot_lsn).await {
        Some(chosen) => Ok(chosen),
        None => {
            make_room(agent, register, pod, &theirs, again.clone()).await?;
            choose_source(agent, &theirs, slot_lsn, None).await
        }
    };
    let mut report = match chosen {
        Ok(chosen) => restore_or_fall_back(agent, &upstream, chosen).await?,
        Err(reason) => copy_instance(agent, &upstream, reason).await?,
    };
    if let Some(again) = again {
        report.reason = format!("{again}; {}", report.reason);
    }
    finish(agent, &theirs, report, started).await
}

/// Leaves an empty PGDATA that is marked as a copy, which is made `again` for this reason.
async fn make_room(
    agent: &Agent,
    register: &Register,
    pod: &str,
    theirs: &UpstreamState,
    again: Option<String>,
) -> Result<(), StepError> {
    remove(&Kind::NextVersion.within(&agent.layout.volume), Proof::Unused)?;
    pgdata::clear(&agent.layout)?;
    remove_orphans(agent, pod).await?;
    // Old data stays until the new copy streams, unless it takes the room that the copy needs.
    if (agent.has_room)(&agent.layout) {
        protect_aside(agent, register, theirs).await?;
    } else {
        remove_aside(agent, pod).await?;
    }
    if let Some(directory) = observe_unsaved(&agent.layout)?.first().filter(|_| !(agent.has_room)(&agent.layout)) {
        return Err(StepError::Unsaved { folder: name_of(directory), has_store: agent.config().store.is_some() });
    }
    Ok(marker::mark_because(&agent.layout, Purpose::Copy, again)?)
}

/// The data directory is complete: it may be started.
async fn finish(
    agent: &Agent,
    theirs: &UpstreamState,
    mut report: SourceReport,
    started: Instant,
) -> Result<(), StepError> {
    report.took_ms = u64::try_from(started.elapsed().as_millis()).ok();
    tracing::info!(source = %report.source, from = %report.from, reason = %report.reason, "the data directory was made");
    data_dir::complete(agent, &LocalState::new((agent.name_member)()), &theirs.system_id).await?;
    agent.server.set_diverged(false);
    agent.server.streaming.note_streaming();
    agent.board.update(|status| {
        status.source = Some(report);
        status.progress = None;
    });
    Ok(())
}

/// A backup that was chosen.
struct Chosen {
    store: ObjectStore,
    location: BackupLocation,
    intent: Intent,
    report: SourceReport,
}

/// The backup whose download an earlier attempt has begun, if it still leads to the primary.
async fn choose_begun(agent: &Agent, theirs: &UpstreamState, slot_lsn: Lsn) -> Option<Chosen> {
    let begun = observe_begun(agent).filter(|intent| intent.recovery.is_none())?;
    match Box::pin(choose_source(agent, theirs, slot_lsn, Some(&begun.backup_id))).await {
        Ok(mut chosen) if chosen.intent == begun => {
            chosen.report.reason = format!("an interrupted download of backup {} is continued", begun.backup_id);
            Some(chosen)
        }
        other => {
            tracing::warn!(
                backup = begun.backup_id,
                why = other.err(),
                "the interrupted download is of no use any more"
            );
            None
        }
    }
}

/// A usable backup, or the sentence that says why an instance is copied. A backup whose download has `begun` has no rival.
async fn choose_source(
    agent: &Agent,
    theirs: &UpstreamState,
    slot_lsn: Lsn,
    begun: Option<&str>,
) -> Result<Chosen, String> {
    let config = agent.config();
    let Some(store_config) = &config.store else { return Err("no object store is configured".to_owned()) };
    if config.replica_source == ReplicaSourcePolicy::Instance {
        return Err("replicaSource is Instance".to_owned());
    }
    let location = ClusterLocation {
        store: store_config.clone(),
        cluster: config.cluster.clone(),
        system_id: theirs.system_id.clone(),
    };
    let store = ObjectStore::connect(store_config).await.map_err(|error| describe_chain(&error))?;
    let asked = match begun {
        // An instance can be copied as well: nobody waits for a store that is away.
        None => store.with_short_timeouts(),
        Some(_) => store.with_retry_budget(STORE_TIMEOUT, &CancellationToken::new()),
    };
    let own = Box::pin(validate_owner(&asked, &location, theirs.origin.as_deref())).await;
    own.map_err(|error| describe_chain(&error))?;
    let found = list_readable(&asked, &location).await.map_err(|error| describe_chain(&error))?;
    found.skip_unreadable().map_err(|error| describe_chain(&error))?;
    let (backups, policy) = match begun {
        None => (found.backups, config.replica_source),
        Some(id) => {
            let chain = resolve_chain(&found.backups, id).map_err(|error| describe_chain(&error))?;
            (chain.into_iter().cloned().collect(), ReplicaSourcePolicy::Backup)
        }
    };
    let question = SourceQuestion {
        backups: &backups,
        system_id: &theirs.system_id,
        server_version: theirs.server_version,
        history: &theirs.history,
        primary_lsn: theirs.lsn,
        policy,
        limits: CostLimits::default(),
    };
    let chosen = confirm(&asked, &location, &question, slot_lsn).await?;
    match chosen {
        Source::Instance { reason } => Err(reason),
        Source::Backup { id, reason, wal_bytes, copy_bytes } => {
            let report = SourceReport {
                source: DataSource::Backup,
                from: id.clone(),
                reason,
                wal_bytes: Some(wal_bytes),
                copy_bytes: Some(copy_bytes),
                ..SourceReport::default()
            };
            let intent = describe_intent(agent, find_record(&backups, &id)?, None);
            Ok(Chosen { store, location: BackupLocation { cluster: location, backup_id: id }, intent, report })
        }
    }
}

fn find_record<'a>(backups: &'a [BackupRecord], id: &str) -> Result<&'a BackupRecord, String> {
    backups.iter().find(|record| record.id == id).ok_or_else(|| format!("backup {id} is gone"))
}

/// Proves that the archive reaches from the backup's start to the slot.
async fn confirm(
    store: &ObjectStore,
    location: &ClusterLocation,
    question: &SourceQuestion<'_>,
    slot_lsn: Lsn,
) -> Result<Source, String> {
    let chosen = choose_backup(question);
    let Source::Backup { id, .. } = &chosen else { return Ok(chosen) };
    let record = find_record(question.backups, id)?;
    // The upstream keeps the slot's whole segment, so that one is streamed; the archive need not have it yet.
    let kept_from = Lsn(slot_lsn.0 - slot_lsn.0.checked_rem(record.wal_segment_bytes).unwrap_or_default());
    let missing =
        missing_segments(store, location, question.history, record.start_lsn, kept_from, record.wal_segment_bytes)
            .await;
    Ok(confirm_archive(chosen, &missing.map_err(|error| describe_chain(&error))?))
}

async fn restore_or_fall_back(agent: &Agent, upstream: &Upstream, chosen: Chosen) -> Result<SourceReport, StepError> {
    let Chosen { store, location, intent, report } = chosen;
    let is_restored = take_up(&agent.layout, &intent)? == Sequel::Start;
    agent.board.set_phase(Phase::Restoring, format!("restoring backup {}: {}", report.from, report.reason));
    let cancel = CancellationToken::new();
    let _cancelled_when_dropped = cancel.clone().drop_guard();
    let store = store.with_retry_budget(STORE_TIMEOUT, &cancel);
    // Retention leaves it, and the WAL between it and the slot, until this replica streams. Without it that may be gone before it is
    // replayed; it need not be.
    let hold = BackupHold::take(&store, &location).await;
    let hold = hold
        .inspect_err(|error| {
            tracing::warn!(error = %describe_chain(error), "failed to protect the backup from retention while it is restored");
        })
        .ok();
    if !is_restored && let Err(error) = download(agent, &store, &location, &cancel).await? {
        let why = describe_chain(&error);
        tracing::warn!(why, backup = %report.from, "the backup could not be restored; copying an instance instead");
        discard(&agent.layout)?;
        return copy_instance(agent, upstream, format!("backup {} could not be restored: {why}", report.from)).await;
    }
    agent.archive.hold_backup(hold);
    Ok(report)
}

async fn copy_instance(agent: &Agent, upstream: &Upstream, reason: String) -> Result<SourceReport, StepError> {
    agent.board.set_phase(Phase::Cloning, format!("copying {}: {reason}", upstream.pod));
    let bytes = agent.server.postgres.copy(upstream, watch_progress(&agent.board)).await?;
    Ok(SourceReport {
        source: DataSource::Instance,
        from: upstream.pod.clone(),
        reason,
        copy_bytes: Some(bytes),
        ..SourceReport::default()
    })
}
