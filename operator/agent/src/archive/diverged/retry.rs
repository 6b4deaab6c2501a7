//! Looks after the tails that only this volume has. It uploads them once the object store works, carries out a user's dismissal, and
//! then lets their folders go. This runs beside the control loop, because an upload may hang for minutes.

use std::{path::PathBuf, sync::Arc, time::Duration};

use pgherd_core::{
    backup::lost::{BranchVerdict, find_dismissed},
    cluster::removal::commits::{Custody, Whereabouts},
};
use tokio::time::{sleep, timeout};

use super::{Book, save_in_store};
use crate::{
    base::{causes::describe_chain, layout::Layout},
    state::{agent::Agent, archive::tails::TailRecord},
    volume::{
        VolumeError,
        aside::{list_data_directories, observe_unsaved, release_unsaved},
        folders::exists,
        local_state::LocalState,
    },
};

const EVERY: Duration = Duration::from_secs(5);
/// After a failure, PostgreSQL's archiver pauses for a minute. So the history of the primary's timeline can reach a repaired store that late.
const HISTORY_TIMEOUT: Duration = Duration::from_secs(90);
/// The folders are left alone while a step of the control loop takes longer than this.
const STEP_TIMEOUT: Duration = Duration::from_millis(500);

/// Never ends.
pub async fn keep_saving(agent: Arc<Agent>) {
    loop {
        if let Err(error) = look_after_tails(&agent).await {
            tracing::warn!(error = describe_chain(&error), "failed to look after the WAL that only this instance has");
        }
        sleep(EVERY).await;
    }
}

async fn look_after_tails(agent: &Agent) -> Result<(), VolumeError> {
    let mut book = Book::open(agent).await?;
    let mut records = book.records().to_vec();
    let dismissal = agent.config().dismissal.clone();
    let dismissed = find_dismissed(records.iter().filter_map(|it| it.report.lost.as_ref()), dismissal.as_deref());
    for record in &mut records {
        let before = record.report.custody.clone();
        if let Some(lost) = record.report.lost.as_mut().filter(|lost| Some(lost.found_at) <= dismissed) {
            lost.fate = BranchVerdict::Dismissed;
        }
        if record.report.is_only_on_volume() && agent.config().store.is_some() {
            save_again(agent, record).await?;
        }
        // The copy of WAL that nobody needs stays until the next tail takes its place.
        if let Some(Custody::Copy { folder }) = before.filter(|_| record.report.lost.is_some())
            && book.remove_copy(record, &folder)
        {
            record.report.custody.take_if(|custody| *custody != Custody::Store);
        }
    }
    book.replace(records);
    if book.records().iter().any(|it| it.report.is_only_on_volume()) || !observe_unsaved(&agent.layout)?.is_empty() {
        // Steps rename the data directories, so only between two steps is a missing one really gone.
        if let Ok(_between_steps) = timeout(STEP_TIMEOUT, agent.acting.lock()).await {
            release_folders(agent, &mut book)?;
        }
    }
    Ok(())
}

async fn save_again(agent: &Agent, record: &mut TailRecord) -> Result<(), VolumeError> {
    let (Some(wal), Some(tail)) = (find_wal(&agent.layout, record)?, &record.source) else { return Ok(()) };
    match save_in_store(agent, &wal, tail, &mut record.report, HISTORY_TIMEOUT).await {
        Ok(()) => tracing::info!(timeline = %record.report.timeline, "the object store has the divergent WAL now"),
        Err(why) => tracing::debug!(why, "the object store still lacks the divergent WAL"),
    }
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
    if let Some(Custody::Copy { folder }) = &record.report.custody {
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
