//! Notes what the open transactions have done. Rows are counted and never kept.

use std::collections::{BTreeMap, HashMap};

use pgherd_core::postgres::lsn::Lsn;

use super::{
    commit::Ending,
    work::{Action, RowCounts, Work},
};
use crate::wal::RelationFile;

/// The first part of each key is the transaction. A subtransaction has its own number, because it can be rolled back alone.
#[derive(Debug, Default)]
pub(super) struct OpenTransactions {
    rows: BTreeMap<(u32, RelationFile), RowCounts>,
    actions: BTreeMap<(u32, Lsn), Action>,
    /// The last record before `PREPARE TRANSACTION`.
    unprepared_until: HashMap<u32, Lsn>,
}

impl OpenTransactions {
    pub(super) fn find_counts(&mut self, transaction: u32, file: RelationFile) -> &mut RowCounts {
        self.rows.entry((transaction, file)).or_default()
    }

    /// Records outside of any transaction, such as those of `VACUUM`, have the number 0. No commit would ever remove them.
    pub(super) fn note_action(&mut self, transaction: u32, at: Lsn, action: Action) {
        if transaction != 0 {
            self.actions.insert((transaction, at), action);
        }
    }

    pub(super) fn note_prepared(&mut self, transaction: u32, previous: Lsn) {
        self.unprepared_until.insert(transaction, previous);
    }

    /// Forgets a transaction that has ended, and returns its work.
    pub(super) fn remove(&mut self, ending: &Ending) -> Work {
        let mut work = Work { unprepared_until: self.unprepared_until.remove(&ending.transaction), ..Work::default() };
        for &id in ending.subtransactions.iter().chain([&ending.transaction]) {
            let [first, last] = [0, u32::MAX].map(|bound| RelationFile { database: bound, number: bound });
            for ((_, file), counts) in self.rows.extract_if((id, first)..=(id, last), |_, _| true) {
                work.rows.entry(file).or_default().push((id, counts));
            }
            for ((_, at), action) in self.actions.extract_if((id, Lsn::ZERO)..=(id, Lsn(u64::MAX)), |_, _| true) {
                if matches!(action, Action::DropObject { .. }) {
                    work.dropping_transactions.insert(id);
                }
                work.defining_transactions.insert(id);
                work.actions.insert(at, action);
            }
        }
        work
    }
}
