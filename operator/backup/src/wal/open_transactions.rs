//! Tells a client's commit from that of an `ANALYZE`, which autovacuum runs on an idle database too. The WAL does not say who has
//! committed, but it shows what each transaction has changed.

use std::collections::BTreeMap;

use super::{
    Cursor,
    blocks::{RecordHeader, find_first_file},
    event::{find_main_data, is_commit},
    records::Record,
};
use crate::headers::{
    STATISTICS, heap,
    manager::{BTREE, HEAP, HEAP2, STANDBY, TRANSACTION, XLOG},
    record::{OPERATION, RECORD_BYTES},
    transaction, xlog,
};

/// The flags of a commit that has subtransactions, or that deletes files.
const HAS_MORE: u32 = transaction::SUBTRANSACTIONS | transaction::FILES;
const COMMIT_WITH_FLAGS: u8 = transaction::COMMIT | transaction::HAS_FLAGS;
const ABORT_WITH_FLAGS: u8 = transaction::ABORT | transaction::HAS_FLAGS;
/// Subtransactions never end by a record of their own, so the list needs a limit.
const MOST_TRANSACTIONS: usize = 1_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Changes {
    Statistics,
    Other,
}

/// What each open transaction has changed. That is unknown until a record has shown that no transaction was open.
#[derive(Clone, Debug, Default)]
pub(crate) struct OpenTransactions(Option<BTreeMap<u32, Changes>>);

impl OpenTransactions {
    /// Takes the next record, and says whether it is a commit or a step of a two-phase commit on which a client may rely.
    pub(crate) fn is_clients_commit(&mut self, record: Record<'_>) -> bool {
        let Some(header) = RecordHeader::parse(record) else { return false };
        let mut data = Cursor(record.head.get(RECORD_BYTES..).and_then(find_main_data).unwrap_or_default());
        let mut end = || self.0.as_mut().and_then(|open| open.remove(&header.transaction));
        match (header.manager, header.info & OPERATION) {
            // A commit without flags, and one with flags behind its time.
            (TRANSACTION, transaction::COMMIT) => return end() != Some(Changes::Statistics),
            (TRANSACTION, COMMIT_WITH_FLAGS) => {
                let has_more = data.u64().and_then(|_| data.u32()).is_none_or(|flags| flags & HAS_MORE != 0);
                return end() != Some(Changes::Statistics) || has_more;
            }
            (TRANSACTION, transaction::ABORT | ABORT_WITH_FLAGS) => _ = end(),
            (XLOG, xlog::SHUTDOWN_CHECKPOINT | xlog::END_OF_RECOVERY) => self.0 = Some(BTreeMap::new()),
            // The list of running transactions begins with their number.
            (STANDBY, xlog::RUNNING_TRANSACTIONS) if data.u32() == Some(0) => self.0 = Some(BTreeMap::new()),
            _ if header.transaction == 0 || changes_no_row(header) => {}
            _ => self.note(header, record),
        }
        is_commit(record)
    }

    fn note(&mut self, header: RecordHeader, record: Record<'_>) {
        let Some(open) = &mut self.0 else { return };
        // `VACUUM FULL` gives these files other numbers, and an `ANALYZE` then counts as a client's commit.
        let is_of_statistics = matches!(header.manager, HEAP | HEAP2 | BTREE)
            && find_first_file(record).is_some_and(|file| STATISTICS.contains(&file.number));
        let changes = if is_of_statistics { Changes::Statistics } else { Changes::Other };
        open.entry(header.transaction).and_modify(|known| *known = changes.max(*known)).or_insert(changes);
        if open.len() > MOST_TRANSACTIONS {
            self.0 = None;
        }
    }
}

/// These are hint bits, the next OID, invalidations, the cleanup of a page, command IDs, and the counts of rows in `pg_class`.
fn changes_no_row(header: RecordHeader) -> bool {
    matches!((header.manager, header.info & OPERATION), (XLOG, xlog::HINT_IMAGE | xlog::NEXT_OID))
        || (header.manager, header.info & transaction::OPERATION) == (TRANSACTION, transaction::INVALIDATE)
        || matches!(
            (header.manager, header.info & heap::OPERATION),
            (HEAP2, heap::FIRST_CLEANUP..=heap::LAST_CLEANUP | heap::NEW_COMMAND) | (HEAP, heap::IN_PLACE)
        )
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::lsn::Lsn;

    use super::*;
    use crate::wal::blocks::tests::build_record;

    fn insert(file: u32) -> Vec<u8> {
        build_record(0, HEAP, 0, &[0, 1663, 5, file, 0].map(u32::to_le_bytes).concat())
    }

    fn commit(flags: u8) -> Vec<u8> {
        build_record(0, TRANSACTION, 0x80, &[255, 12, 0, 0, 0, 0, 0, 0, 0, 0, flags, 0, 0, 0])
    }

    fn running(count: u8) -> Vec<u8> {
        build_record(0, STANDBY, 0x10, &[255, 4, count, 0, 0, 0])
    }

    #[test]
    fn a_commit_counts_unless_it_is_known_to_have_changed_only_statistics() {
        let (analyze, row) = (|| insert(2619), || insert(16_384));
        for (case, records, counts) in [
            ("statistics", vec![running(0), analyze(), commit(0b1001)], false),
            ("a row too", vec![running(0), row(), running(1), analyze(), commit(0)], true),
            ("a subtransaction", vec![running(0), analyze(), commit(0b10)], true),
            ("no change", vec![running(0), commit(0)], true),
            ("an unknown beginning", vec![running(1), analyze(), commit(0)], true),
            ("prepared", vec![running(0), analyze(), build_record(0, TRANSACTION, 0x10, &[])], true),
        ] {
            let mut open = OpenTransactions::default();
            let found = records.iter().filter(|head| open.is_clients_commit(Record { begin: Lsn::ZERO, head }));
            assert_eq!(found.count(), usize::from(counts), "{case}");
        }
    }
}
