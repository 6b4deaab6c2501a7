//! What a search in the WAL tells whoever waits for it, and what it leaves for the next search. Losing it only costs time.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};

/// Clones share their content.
#[derive(Clone, Debug, Default)]
pub struct SearchLog(Arc<Mutex<Entries>>);

#[derive(Debug, Default)]
struct Entries {
    /// Bytes done, and all bytes, while a search runs.
    progress: Option<(u64, u64)>,
    /// The last restore point that was not found, and up to where the WAL was read.
    absent: Option<(NameSearch, Lsn)>,
}

/// A search for a restore point. Two equal ones read the same WAL.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NameSearch {
    pub(super) place: String,
    pub(super) backup_id: String,
    pub(super) timeline: TimelineId,
    pub(super) name: String,
}

/// The progress of one search, which is shown until this is dropped.
pub(super) struct Progress<'a>(&'a SearchLog);

impl SearchLog {
    fn lock(&self) -> MutexGuard<'_, Entries> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The bytes of WAL that were read, and those that may have to be. None while no search runs.
    #[must_use]
    pub fn progress(&self) -> Option<(u64, u64)> {
        self.lock().progress
    }

    pub(super) fn begin(&self, total_bytes: u64) -> Progress<'_> {
        self.lock().progress = Some((0, total_bytes));
        Progress(self)
    }

    pub(super) fn absent_until(&self, search: &NameSearch) -> Option<Lsn> {
        self.lock().absent.as_ref().filter(|(known, _)| known == search).map(|(_, end)| *end)
    }

    pub(super) fn note_absent(&self, search: NameSearch, end: Lsn) {
        self.lock().absent = Some((search, end));
    }
}

impl Progress<'_> {
    pub(super) fn advance(&self, bytes: u64) {
        if let Some((done, total)) = &mut self.0.lock().progress {
            *done = done.saturating_add(bytes).min(*total);
        }
    }
}

impl Drop for Progress<'_> {
    fn drop(&mut self) {
        self.0.lock().progress = None;
    }
}
