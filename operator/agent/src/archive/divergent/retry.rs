//! Looks after the tails that only this volume has. It uploads them once the object store works, carries out a user's dismissal, and
//! then lets their folders go.

use std::{path::PathBuf, time::Duration};

use pgherd_core::{
    backup::lost::{BranchVerdict, find_dismissed},
    cluster::removal::commits::{TailStorage, Whereabouts},
};
use tokio::time::timeout;

use super::{Book, save_in_store};
use crate::{
    base::{causes::describe_chain, clock::wall_time, layout::Layout},
    state::{agent::Agent, archive::tails::TailRecord},
    volume::{
        VolumeError,
        aside::{list_data_directories, observe_unsaved, release_unsaved},
        folders::exists,
        local_state::LocalState,
    },
};

/// The folders are left alone while a step of the control loop takes longer than this.
const STEP_TIMEOUT: Duration = Duration::from_millis(500);

/// One iteration. It must run beside the control loop, because an upload may hang for minutes.
///
/// # Errors
/// Why the object store still lacks a tail, or what has failed on the volume.
pub async fn look_after_tails(agent: &Agent) -> Result<(), String> {
    let failed = |error: VolumeError| describe_chain(&error);
    let (mut book, mut saved) = (Book::open(agent).await.map_err(failed)?, Ok(()));
    let has_store = agent.config().store.is_some();
    let mut records = book.records().to_vec();
    let dismissal = agent.config().dismissal.clone();
    let dismissed = find_dismissed(records.iter().filter_map(|it| it.report.lost.as_ref()), dismissal.as_deref());
    for record in &mut records {
        let before = record.report.stored_in.clone();
        let has_expired = !has_store && record.report.has_expired(wall_time());
        if let Some(lost) = record.report.lost.as_mut().filter(|lost| has_expired || Some(lost.found_at) <= dismissed) {
            lost.classification = BranchVerdict::Dismissed;
        }
        if record.report.is_only_on_volume() && has_store {
            saved = save_again(agent, record).await.and(saved);
        }
        // The copy of WAL that nobody needs stays until the next tail takes its place.
        if let Some(TailStorage::Copy { folder }) = before.filter(|_| record.report.lost.is_some())
            && book.remove_copy(record, &folder)
        {
            record.report.stored_in.take_if(|stored_in| *stored_in != TailStorage::Store);
        }
    }
    book.replace(records);
    let has_own = book.records().iter().any(|it| it.report.is_only_on_volume());
    // A step takes these two locks in the order that follows.
    drop(book);
    if has_own || !observe_unsaved(&agent.layout).map_err(failed)?.is_empty() {
        // Steps rename the data directories, so only between two steps is a missing one really gone.
        if let Ok(_between_steps) = timeout(STEP_TIMEOUT, agent.acting.lock()).await {
            release_folders(agent, &mut Book::open(agent).await.map_err(failed)?).map_err(failed)?;
        }
    }
    saved
}

async fn save_again(agent: &Agent, record: &mut TailRecord) -> Result<(), String> {
    let wal = find_wal(&agent.layout, record).map_err(|error| describe_chain(&error))?;
    let (Some(wal), Some(tail)) = (wal, record.source.as_ref().filter(|tail| tail.can_be_saved())) else {
        return Ok(());
    };
    save_in_store(agent, &wal, tail, &mut record.report, Duration::ZERO).await?;
    tracing::info!(timeline = %record.report.timeline, "the object store has the divergent WAL now");
    Ok(())
}

/// Forgets the tails whose folder a user has deleted, or whose member has become the primary again. A data directory that no record
/// holds goes back to the guard, which examines it anew.
fn release_folders(agent: &Agent, book: &mut Book<'_>) -> Result<(), VolumeError> {
    let (mut records, mut held) = (Vec::new(), Vec::new());
    for record in book.records() {
        let wal = find_wal(&agent.layout, record)?;
        if wal.is_some() || !record.report.is_only_on_volume() {
            records.push(record.clone());
        }
        held.extend(wal.filter(|_| record.report.locate_commits() == Whereabouts::Nowhere));
    }
    book.replace(records);
    for directory in observe_unsaved(&agent.layout)? {
        if !held.contains(&directory.join("pg_wal")) {
            release_unsaved(&directory)?;
            agent.wake.notify_one();
        }
    }
    Ok(())
}

/// The folder on the volume that has the record's tail.
fn find_wal(layout: &Layout, record: &TailRecord) -> Result<Option<PathBuf>, VolumeError> {
    if let Some(TailStorage::Copy { folder }) = &record.report.stored_in {
        let folder = layout.volume.join(folder);
        return Ok(exists(&folder)?.then_some(folder));
    }
    let Some(tail) = &record.source else { return Ok(None) };
    for directory in list_data_directories(layout)? {
        if LocalState::read(&directory)?.is_some_and(|local| (&local.member, local.term) == (&tail.member, tail.term)) {
            return Ok(Some(directory.join("pg_wal")));
        }
    }
    Ok(None)
}
