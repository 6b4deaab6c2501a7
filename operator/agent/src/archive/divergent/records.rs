//! The records of this volume's divergent tails, in `pgherd.divergent.json` and in the status. The newest tail has a record, and so has
//! each earlier one that is still reported or still on the volume.

use std::time::Duration;

use pgherd_core::cluster::{
    register::{MemberId, Term},
    removal::commits::{SafeToDelete, TailStorage, prove_safe_to_delete},
};
use serde::{Deserialize, Serialize};
use tokio::{sync::MutexGuard, time::timeout};

use crate::{
    base::{causes::describe_chain, clock::wall_time, file_work::remove_stale, layout::Layout},
    state::{
        agent::Agent,
        archive::tails::{Tail, TailRecord},
        error::StepError,
    },
    volume::{
        VolumeError,
        folders::{Kind, may_exist},
        removal::{Proof, remove},
        stored::{Stored, write_record},
    },
};

/// A step waits this long for an upload to let go of the records. It holds up a seal meanwhile.
const OPEN_TIMEOUT: Duration = Duration::from_secs(1);

/// The file.
#[derive(Serialize, Deserialize)]
struct RecordFile {
    #[serde(flatten)]
    newest: TailRecord,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    earlier: Vec<TailRecord>,
}

/// The records, oldest first. Whoever uploads from a stopped data directory or rewinds it holds the book, so that never happens at once.
pub struct Book<'a> {
    agent: &'a Agent,
    records: MutexGuard<'a, Option<Vec<TailRecord>>>,
}

impl<'a> Book<'a> {
    /// Waits for the book. Its first use reads the file, and shows the records in the status.
    pub async fn open(agent: &'a Agent) -> Result<Self, VolumeError> {
        let mut book = Self { agent, records: agent.archive.tails.lock().await };
        if book.records.is_none() {
            *book.records = Some(read(&agent.layout)?);
            book.show();
        }
        Ok(book)
    }

    /// The same for a step of the control loop.
    ///
    /// # Errors
    /// [`StepError::NotYet`] while WAL is being uploaded.
    pub async fn open_for_step(agent: &'a Agent) -> Result<Self, StepError> {
        let busy = |_| StepError::NotYet("the WAL on its volume is being uploaded".to_owned());
        Ok(timeout(OPEN_TIMEOUT, Self::open(agent)).await.map_err(busy)??)
    }

    pub(super) fn records(&self) -> &[TailRecord] {
        self.records.as_deref().unwrap_or_default()
    }

    /// The tail of this member, unless the member has followed or led another term since.
    pub(super) fn find(&self, member: &MemberId, term: Term) -> Option<(&TailRecord, &Tail)> {
        let mut known = self.records().iter().rev().filter_map(|record| Some((record, record.source.as_ref()?)));
        known.find(|(_, tail)| (&tail.member, tail.term) == (member, term))
    }

    /// A member that has left the history commits nothing more. So only the fork counts, although a crash recovery moves the end.
    pub(super) fn find_covering(&self, tail: &Tail) -> Option<&TailRecord> {
        self.find(&tail.member, tail.term).filter(|(_, known)| known.fork <= tail.fork).map(|(record, _)| record)
    }

    pub(super) fn add(&mut self, record: TailRecord) {
        let is_needed = |earlier: &TailRecord| match &earlier.report.stored_in {
            Some(TailStorage::Copy { .. }) => true,
            // The new record begins at an earlier fork of the same WAL.
            Some(TailStorage::DataDirectory) if earlier.member == record.member => false,
            _ if earlier.report.is_only_on_volume() => true,
            _ => earlier.report.lost.as_ref().is_some_and(|lost| lost.is_kept(wall_time())),
        };
        let mut records: Vec<TailRecord> = self.records().iter().filter(|it| is_needed(it)).cloned().collect();
        records.push(record);
        self.replace(records);
    }

    /// Deletes the copies whose commits are in the store, were given up, or were never needed.
    pub(super) fn remove_needless_copies(&mut self) {
        let mut records = self.records().to_vec();
        for record in &mut records {
            let Some(TailStorage::Copy { folder }) = record.report.stored_in.clone() else { continue };
            if self.remove_copy(record, &folder) {
                record.report.stored_in = None;
            }
        }
        self.replace(records);
    }

    /// Deletes the copy of this record's tail if the guard agrees, and returns whether the copy is gone.
    pub(super) fn remove_copy(&self, record: &TailRecord, folder: &str) -> bool {
        let proof = prove_safe_to_delete(record.report.locate_commits()).ok();
        let Some(proof) = proof.filter(|proof| SafeToDelete::holds_without_volume(*proof)) else { return false };
        let removed = remove(&self.agent.layout.volume.join(folder), Proof::Saved(proof));
        removed
            .inspect_err(|error| tracing::warn!(error = describe_chain(error), "a copy of divergent WAL stays"))
            .is_ok()
    }

    /// A full volume may refuse the file. The records then last as long as this agent, and the next one examines the WAL again.
    pub(super) fn replace(&mut self, mut records: Vec<TailRecord>) {
        if records == self.records() {
            return;
        }
        *self.records = Some(records.clone());
        self.show();
        let path = self.agent.layout.divergent_record();
        let written = match records.pop() {
            Some(newest) => {
                write_record(&path, &RecordFile { newest, earlier: records }).map_err(|it| describe_chain(&it))
            }
            None => remove_stale(&path).map_err(|error| error.to_string()),
        };
        if let Err(error) = written {
            tracing::warn!(error, "failed to write the report of WAL that only this instance had");
        }
    }

    fn show(&self) {
        let mut tails: Vec<_> = self.records().iter().map(|record| record.report.clone()).collect();
        self.agent.board.update(|status| (status.divergent, status.earlier_divergent) = (tails.pop(), tails));
    }
}

/// Nothing is deleted for lack of a record, so a damaged file counts as an empty one.
fn read(layout: &Layout) -> Result<Vec<TailRecord>, VolumeError> {
    let RecordFile { mut newest, mut earlier } = match Stored::read(&layout.divergent_record()) {
        Stored::Found(file) => file,
        Stored::Absent => return Ok(Vec::new()),
        Stored::Damaged(error) => {
            tracing::warn!(error = describe_chain(&error), "the report of WAL that only this instance had is damaged");
            return Ok(Vec::new());
        }
        Stored::Unreadable(error) => return Err(error),
    };
    // A stored record without these fields means that a tail which the store did not get is in this folder.
    let is_older = newest.source.is_none() && newest.report.stored_in.is_none() && newest.report.kept_at.is_none();
    if is_older && newest.report.lost.is_some() && may_exist(&Kind::DivergentWal.within(&layout.volume)) {
        newest.report.stored_in = Some(TailStorage::Copy { folder: Kind::DivergentWal.name().to_owned() });
    }
    earlier.push(newest);
    Ok(earlier)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// As 0.7.0 writes it.
    const RECORD: &str = r#"{"member":"m","tail":{"timeline":1,"fromLsn":"0/3000100","toLsn":"0/3000200",
        "error":"no object store is configured","lost":{"timeline":1,"fromLsn":"0/3000100","toLsn":"0/4000000",
        "foundAt":"2026-12-01T10:00:00Z","fate":"lost"}}}"#;

    #[test]
    fn the_copy_that_an_older_agent_has_made_is_still_protected() {
        let root = tempfile::tempdir().unwrap();
        let layout = Layout { volume: root.path().to_owned(), ..Layout::pod() };
        fs::write(layout.divergent_record(), RECORD).unwrap();
        assert!(!read(&layout).unwrap()[0].report.is_only_on_volume(), "there is no copy");
        fs::create_dir(root.path().join("divergent-wal")).unwrap();
        assert!(read(&layout).unwrap()[0].report.is_only_on_volume());
    }
}
