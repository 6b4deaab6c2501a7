//! Where the last recovery of this agent has ended early. The next attempt reads the WAL there before it downloads anything. A new agent
//! learns of it from the note in the store, or from one more attempt.

use std::sync::Mutex;

use pgherd_backup::{breaks::WalBreak, recovery_plan::EarlyEnd};

use super::lock;

/// The last early end, and whether the attempt before it has ended there too.
#[derive(Debug, Default)]
pub struct EarlyEnds(Mutex<Option<(EarlyEnd, bool)>>);

impl EarlyEnds {
    pub fn note(&self, end: &EarlyEnd) {
        let mut last = lock(&self.0);
        let is_repeated = last.as_ref().is_some_and(|(last, _)| last.at.lsn == end.at.lsn);
        *last = Some((end.clone(), is_repeated));
    }

    #[must_use]
    pub fn last(&self) -> Option<WalBreak> {
        lock(&self.0).as_ref().map(|(end, _)| end.at.clone())
    }

    /// An end that two attempts in a row have met. It counts even if the WAL there is valid.
    #[must_use]
    pub fn repeated(&self) -> Option<EarlyEnd> {
        lock(&self.0).clone().filter(|(_, is_repeated)| *is_repeated).map(|(end, _)| end)
    }
}
