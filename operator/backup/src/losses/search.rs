//! Searches consecutive segments for losses. Pure: it is given one segment after the other, and keeps none.
//!
//! Each record must have a right checksum and point to the record before it, so that damaged WAL can't pass for WAL without losses.

use std::ops::Range;

use jiff::Timestamp;
use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};

use super::{
    FIRST_USER_OID, Loss, Surroundings, catalog::Catalogs, commit::Ending, ledger::Ledger, marks::read_undo_mark,
    places::RowChange, transactions::OpenTransactions, work::Action,
};
use crate::{
    headers::{
        heap::{self, IS_PARTITION_MOVE, IS_TAKEN_BACK},
        manager::{HEAP, HEAP2, MESSAGE, STORAGE, TRANSACTION, XLOG},
        record::OPERATION,
        transaction, xlog,
    },
    wal::{Cursor, Damage, Event, Record, RecordHeader, RecordReader, RelationFile, WholeRecord},
};

/// Only the beginning of a larger record is read.
const RECORD_LIMIT_BYTES: usize = 16 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RowOperation {
    Insert,
    Delete,
    Update,
    UpdateInPlace,
}

/// What a record does, as far as the search cares.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Operation {
    Checkpoint,
    SwitchSegment,
    Commit,
    Prepare,
    Rollback,
    Row(RowOperation),
    InsertRows,
    TruncateFile,
    Message,
    Other,
}

impl Operation {
    fn of(header: &RecordHeader) -> Self {
        let mask = match header.manager {
            TRANSACTION => transaction::OPERATION,
            HEAP | HEAP2 => heap::OPERATION,
            _ => OPERATION,
        };
        match (header.manager, header.info & mask) {
            (XLOG, xlog::SHUTDOWN_CHECKPOINT | xlog::ONLINE_CHECKPOINT) => Self::Checkpoint,
            (XLOG, xlog::SWITCH) => Self::SwitchSegment,
            (TRANSACTION, transaction::COMMIT | transaction::COMMIT_PREPARED) => Self::Commit,
            (TRANSACTION, transaction::PREPARE) => Self::Prepare,
            (TRANSACTION, transaction::ABORT | transaction::ABORT_PREPARED) => Self::Rollback,
            (STORAGE, xlog::TRUNCATE_FILE) => Self::TruncateFile,
            (HEAP2, heap::INSERT_ROWS) => Self::InsertRows,
            (HEAP, heap::INSERT) => Self::Row(RowOperation::Insert),
            (HEAP, heap::DELETE) => Self::Row(RowOperation::Delete),
            (HEAP, heap::UPDATE | heap::HOT_UPDATE) => Self::Row(RowOperation::Update),
            (HEAP, heap::IN_PLACE) => Self::Row(RowOperation::UpdateInPlace),
            (MESSAGE, xlog::LOGICAL_MESSAGE) => Self::Message,
            _ => Self::Other,
        }
    }
}

/// Which losses are reported.
#[derive(Clone, Copy, Debug)]
pub struct Wanted {
    /// The first position at which a recovery can stop, which is the end of a backup.
    pub reachable_from: Lsn,
    pub since: Timestamp,
    /// A transaction must delete or update at least so many rows, in all of its tables together.
    pub min_rows: u64,
    /// The transaction with this position is reported even if it has fewer rows.
    pub include: Option<Lsn>,
    /// So is each transaction that deletes rows, from `include` up to this position.
    pub include_until: Option<Lsn>,
    /// Also report runs of small deletes, all that a reported transaction or a burst did, and the small deletes during a burst.
    pub with_spans: bool,
    /// Also report the small transactions around `include` and `include_until`, and the [`Surroundings`].
    pub with_neighbours: bool,
}

/// Why the search could not go on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Flaw {
    #[error("the WAL record at {0} is damaged")]
    Damaged(Lsn),
    #[error("the WAL breaks off after {0}")]
    BreaksOff(Lsn),
    #[error("the commit at {0} is larger than the {limit} MiB that pgherd reads of one record", limit = RECORD_LIMIT_BYTES >> 20)]
    TooLarge(Lsn),
}

/// The result of a search.
#[derive(Debug)]
pub struct Findings {
    /// In the order of their commits.
    pub losses: Vec<Loss>,
    /// The latest time in the WAL that was read.
    pub last_time: Option<Timestamp>,
    pub flaw: Option<Flaw>,
    /// None unless they are wanted, and the WAL has reached the included transaction.
    pub surroundings: Option<Surroundings>,
}

/// A search under way.
#[derive(Debug)]
pub struct LossSearch {
    layout: VersionLayout,
    reader: RecordReader,
    catalogs: Catalogs,
    transactions: OpenTransactions,
    ledger: Ledger,
    last_record: Option<Lsn>,
    /// The last record has ended its segment early.
    has_switched: bool,
    last_time: Option<Timestamp>,
    flaw: Option<Flaw>,
}

impl LossSearch {
    /// Names are found if the first segment holds the start of a checkpoint, as the first segment of a backup does.
    #[must_use]
    pub fn new(layout: VersionLayout, wanted: Wanted) -> Self {
        Self {
            layout,
            reader: RecordReader::keeping(RECORD_LIMIT_BYTES),
            catalogs: Catalogs::new(layout),
            transactions: OpenTransactions::default(),
            ledger: Ledger::new(wanted),
            last_record: None,
            has_switched: false,
            last_time: None,
            flaw: None,
        }
    }

    /// Reads the next segment. `span` begins with it, and ends with the part of it that counts.
    #[must_use]
    pub fn read(mut self, segment: &[u8], span: Range<Lsn>) -> Self {
        let mut reader = std::mem::take(&mut self.reader);
        self.has_switched = false;
        reader.search(segment, span.start, |record| match record {
            _ if self.flaw.is_some() => {}
            Ok(record) => self.flaw = self.note(record).err(),
            Err(Damage::Checksum(at)) => (self.last_record, self.flaw) = (Some(at), Some(Flaw::Damaged(at))),
            Err(Damage::GapAfter(last)) => self.flaw = Some(Flaw::BreaksOff(last)),
        });
        if self.flaw().is_none() && !self.has_switched && reader.pages_end() < span.end {
            self.flaw = Some(Flaw::BreaksOff(self.last_record.unwrap_or(span.start)));
        }
        Self { reader, ..self }
    }

    /// After a flaw the search reads no further.
    #[must_use]
    pub fn flaw(&self) -> Option<Flaw> {
        self.flaw
    }

    /// Where the last record begins that the search has come to.
    #[must_use]
    pub fn last_record(&self) -> Option<Lsn> {
        self.last_record
    }

    /// Names are added only now, because the WAL may show a name long after the loss.
    #[must_use]
    pub fn finish(self) -> Findings {
        let (losses, surroundings) = self.ledger.finish();
        let losses = losses.into_iter().filter_map(|loss| self.catalogs.name(loss)).collect();
        Findings { losses, last_time: self.last_time, flaw: self.flaw, surroundings }
    }

    fn note(&mut self, record: Record<'_>) -> Result<(), Flaw> {
        let damaged = Flaw::Damaged(record.begin);
        let header = RecordHeader::parse(record).ok_or(damaged)?;
        let operation = Operation::of(&header);
        (self.last_record, self.has_switched) = (Some(record.begin), operation == Operation::SwitchSegment);
        let whole = match (header.bytes > RECORD_LIMIT_BYTES, operation) {
            (false, _) => WholeRecord::parse(record).ok_or(damaged)?,
            (true, Operation::Commit) => return Err(Flaw::TooLarge(record.begin)),
            (true, _) => return Ok(()),
        };
        let time = Event::parse(record).map(|event| event.time);
        self.last_time = self.last_time.max(time);
        self.follow(&whole, operation, time).ok_or(damaged)
    }

    /// None if the record lacks what its operation needs.
    fn follow(&mut self, record: &WholeRecord<'_>, operation: Operation, time: Option<Timestamp>) -> Option<()> {
        for block in record.blocks.iter().filter(|block| block.has_image() && block.is_main_fork) {
            self.catalogs.note_image(record, block);
        }
        match operation {
            Operation::Row(operation) => self.note_row(record, operation),
            Operation::InsertRows => {
                self.count_rows(
                    record,
                    RowOperation::Insert,
                    Cursor::at(record.main_data, heap::INSERTED_COUNT_AT).u16()?,
                );
                self.follow_places(record, || RowChange::read_inserts(record));
            }
            Operation::TruncateFile => {
                let mut cursor = Cursor(record.main_data);
                if let (0, file) = (cursor.u32()?, RelationFile::read(&mut cursor)?) {
                    self.note_action(record, Action::EmptyFile(file));
                }
            }
            Operation::Message => {
                if let Some(mark) = read_undo_mark(record.main_data) {
                    self.note_action(record, Action::Undo(mark));
                }
            }
            Operation::Commit => {
                let commit = Ending::parse(record, &self.layout)?;
                self.ledger.note_commit(&commit, self.transactions.remove(&commit), time?, &self.catalogs);
            }
            Operation::Rollback => _ = self.transactions.remove(&Ending::parse(record, &self.layout)?),
            Operation::Prepare => self.transactions.note_prepared(record.header.transaction, record.header.previous),
            Operation::Checkpoint => self.catalogs.note_checkpoint(Lsn(Cursor(record.main_data).u64()?)),
            Operation::SwitchSegment | Operation::Other => {}
        }
        Some(())
    }

    fn note_action(&mut self, record: &WholeRecord<'_>, action: Action) {
        self.transactions.note_action(record.header.transaction, record.begin, action);
    }

    fn note_row(&mut self, record: &WholeRecord<'_>, operation: RowOperation) {
        match self.catalogs.note_change(record, operation) {
            Some(change) => self.note_action(record, Action::ChangeRelation(Box::new(change))),
            None if operation == RowOperation::Update && self.catalogs.is_column_drop(record) => {
                if let Some(block) = record.block(0) {
                    let (database, previous) = (block.file.database, record.header.previous);
                    self.note_action(record, Action::DropColumn { database, previous });
                }
            }
            None => {
                self.count_rows(record, operation, 1);
                if operation != RowOperation::Delete || !has_flag(record, IS_TAKEN_BACK) {
                    self.follow_places(record, || RowChange::read(record, operation));
                }
            }
        }
    }

    /// Only the search for an undo reads where the rows are.
    fn follow_places(&mut self, record: &WholeRecord<'_>, read: impl FnOnce() -> Option<RowChange>) {
        let Some(observer) = &mut self.ledger.observer else { return };
        let is_of_user = |file: &RelationFile| file.number >= FIRST_USER_OID && file.database != 0;
        let Some(file) = record.block(0).map(|block| block.file).filter(is_of_user) else { return };
        let Some(change) = read().filter(|_| !self.catalogs.has_dependencies(file)) else { return };
        let counts = self.transactions.find_counts(record.header.transaction, file);
        counts.note_place(&change);
        counts.ends_new_row |= observer.follow_row(record.header.transaction, file, &change);
    }

    fn count_rows(&mut self, record: &WholeRecord<'_>, operation: RowOperation, inserted: u16) {
        let Some(file) = record.block(0).map(|block| block.file) else { return };
        if self.catalogs.has_dependencies(file) {
            let (database, previous) = (file.database, record.header.previous);
            match operation {
                RowOperation::Insert => self.note_action(record, Action::CreateObject { database }),
                RowOperation::Delete => self.note_action(record, Action::DropObject { database, previous }),
                RowOperation::Update | RowOperation::UpdateInPlace => {}
            }
        } else if file.number >= FIRST_USER_OID && file.database != 0 {
            let counts = self.transactions.find_counts(record.header.transaction, file);
            match operation {
                RowOperation::Insert => counts.inserted += u64::from(inserted),
                // These lose no row: an update moves it to another partition, or `ON CONFLICT` takes back its own insert.
                RowOperation::Delete if has_flag(record, IS_PARTITION_MOVE) => counts.moved += 1,
                RowOperation::Delete if has_flag(record, IS_TAKEN_BACK) => {
                    counts.inserted = counts.inserted.saturating_sub(1)
                }
                RowOperation::Delete => counts.deleted += 1,
                RowOperation::Update => counts.updated += 1,
                RowOperation::UpdateInPlace => {}
            }
        }
    }
}

/// Whether the `xl_heap_delete` of the record has this flag.
fn has_flag(record: &WholeRecord<'_>, flag: u8) -> bool {
    record.main_data.get(heap::DELETE_FLAGS_AT).is_some_and(|flags| flags & flag != 0)
}

#[cfg(test)]
mod tests;
