//! Adds up small transactions that delete rows of one table in quick succession, as a loop in a script does. Pure.

use std::collections::{BTreeMap, btree_map::Entry};

use jiff::SignedDuration;
use pgherd_core::postgres::lsn::Lsn;

use super::{Loss, Run};

/// A longer pause ends a run.
const LONGEST_PAUSE: SignedDuration = SignedDuration::from_secs(2);

#[derive(Debug)]
pub(super) struct Runs {
    min_rows: u64,
    /// By the OID of the database, and the table's file.
    open: BTreeMap<(u32, Option<u32>), Loss>,
    ended: Vec<Loss>,
}

impl Runs {
    pub(super) fn new(min_rows: u64) -> Self {
        Self { min_rows, open: BTreeMap::new(), ended: Vec::new() }
    }

    pub(super) fn note_delete(&mut self, delete: &Loss, commit_lsn: Lsn) {
        let key = (delete.database_oid, delete.file);
        if let Entry::Occupied(sum) = self.open.entry(key)
            && delete.time.duration_since(sum.get().time) > LONGEST_PAUSE
        {
            let sum = sum.remove();
            self.keep(sum);
        }
        // A busy table can have a run without an end, so the transactions' numbers are not kept.
        let sum = self.open.entry(key).or_insert_with(|| Loss {
            rows: None,
            transactions: Vec::new(),
            places: None,
            ..delete.clone()
        });
        sum.rows = Some(sum.rows.unwrap_or_default() + delete.rows.unwrap_or_default());
        sum.run = Some(Run { last_lsn: delete.lsn, commits: sum.run.map_or(0, |run| run.commits) + 1 });
        (sum.time, sum.commit_lsn) = (delete.time, commit_lsn);
    }

    pub(super) fn end(&mut self, database: u32) {
        let ended: Vec<_> = self.open.extract_if(.., |(of, _), _| *of == database).collect();
        ended.into_iter().for_each(|(_, sum)| self.keep(sum));
    }

    /// The runs that have deleted enough rows.
    pub(super) fn finish(mut self) -> Vec<Loss> {
        std::mem::take(&mut self.open).into_values().for_each(|sum| self.keep(sum));
        self.ended
    }

    fn keep(&mut self, sum: Loss) {
        if sum.rows >= Some(self.min_rows) {
            self.ended.push(sum);
        }
    }
}

#[cfg(test)]
mod tests {
    use jiff::Timestamp;

    use super::*;
    use crate::losses::LossKind;

    #[test]
    fn a_pause_ends_a_run_and_a_short_run_is_left_out() {
        let mut runs = Runs::new(3);
        for second in [1u32, 3, 5, 8, 9] {
            let (lsn, time) = (Lsn(second.into()), Timestamp::from_second(second.into()).unwrap());
            runs.note_delete(&Loss { file: Some(7), rows: Some(1), ..Loss::new(lsn, time, LossKind::Deleted, 5) }, lsn);
        }
        let found: Vec<_> = runs.finish().iter().map(|sum| (sum.lsn, sum.rows, sum.run)).collect();
        assert_eq!(found, [(Lsn(1), Some(3), Some(Run { last_lsn: Lsn(5), commits: 3 }))]);
    }
}
