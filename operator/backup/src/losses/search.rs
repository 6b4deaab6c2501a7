//! Searches consecutive segments for losses. Pure: it is given one segment after the other, and keeps none.
//!
//! Each record must have a right checksum and point to the record before it, so that damaged WAL can't pass for WAL without losses.

use std::ops::Range;

use jiff::Timestamp;
use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};

use super::{
    FIRST_USER_OID, Loss, LossKind, bursts::Bursts, catalog::Catalogs, commit::Ending, transactions::OpenTransactions,
    work::Action,
};
use crate::wal::{Cursor, Event, Record, RecordHeader, RecordReader, RelationFile, WholeRecord};

/// Only the beginning of a larger record is read.
const RECORD_LIMIT_BYTES: usize = 16 << 20;
/// The prefix of the logical message with which the plugin marks the transaction of an undo. The message is the undone position.
const UNDO_PREFIX: &[u8] = b"pgherd.undo\0";

// The flags of a delete that loses no row: `ON CONFLICT` takes back its own insert, or an update moves the row to another partition.
const IS_TAKEN_BACK: u8 = 0x08;
const IS_PARTITION_MOVE: u8 = 0x10;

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
    /// The numbers are those of `rmgrlist.h`, and of `pg_control.h`, `xact.h`, `storage_xlog.h`, `heapam_xlog.h` and `message.h`.
    fn of(header: &RecordHeader) -> Self {
        match (header.manager, header.info & 0xF0, header.info & 0x70) {
            (0, 0x00 | 0x10, _) => Self::Checkpoint,
            (0, 0x40, _) => Self::SwitchSegment,
            (1, _, 0x00 | 0x30) => Self::Commit,
            (1, _, 0x10) => Self::Prepare,
            (1, _, 0x20 | 0x40) => Self::Rollback,
            (2, 0x20, _) => Self::TruncateFile,
            (9, _, 0x50) => Self::InsertRows,
            (10, _, 0x00) => Self::Row(RowOperation::Insert),
            (10, _, 0x10) => Self::Row(RowOperation::Delete),
            (10, _, 0x20 | 0x40) => Self::Row(RowOperation::Update),
            (10, _, 0x70) => Self::Row(RowOperation::UpdateInPlace),
            (21, 0x00, _) => Self::Message,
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
}

/// A search under way.
#[derive(Debug)]
pub struct LossSearch {
    layout: VersionLayout,
    wanted: Wanted,
    reader: RecordReader,
    catalogs: Catalogs,
    transactions: OpenTransactions,
    bursts: Bursts,
    last_record: Option<Lsn>,
    /// The last record has ended its segment early.
    has_switched: bool,
    findings: Findings,
}

impl LossSearch {
    /// Names are found if the first segment holds the start of a checkpoint, as the first segment of a backup does.
    #[must_use]
    pub fn new(layout: VersionLayout, wanted: Wanted) -> Self {
        Self {
            layout,
            wanted,
            reader: RecordReader::keeping(RECORD_LIMIT_BYTES),
            catalogs: Catalogs::new(layout),
            transactions: OpenTransactions::default(),
            bursts: Bursts::default(),
            last_record: None,
            has_switched: false,
            findings: Findings { losses: Vec::new(), last_time: None, flaw: None },
        }
    }

    /// Reads the next segment. `span` begins with it, and ends with the part of it that counts.
    #[must_use]
    pub fn read(mut self, segment: &[u8], span: Range<Lsn>) -> Self {
        let mut reader = std::mem::take(&mut self.reader);
        self.has_switched = false;
        reader.read(segment, span.start, |record| {
            if self.flaw().is_none() {
                self.findings.flaw = self.note(record).err();
            }
        });
        if self.flaw().is_none() && !self.has_switched && reader.pages_end() < span.end {
            self.findings.flaw = Some(Flaw::BreaksOff(self.last_record.unwrap_or(span.start)));
        }
        Self { reader, ..self }
    }

    /// After a flaw the search reads no further.
    #[must_use]
    pub fn flaw(&self) -> Option<Flaw> {
        self.findings.flaw
    }

    /// Where the last record begins that the search has come to.
    #[must_use]
    pub fn last_record(&self) -> Option<Lsn> {
        self.last_record
    }

    /// Names are added only now, because the WAL may show a name long after the loss.
    #[must_use]
    pub fn finish(self) -> Findings {
        let losses = self.findings.losses.into_iter().filter_map(|loss| self.catalogs.name(loss)).collect();
        Findings { losses, ..self.findings }
    }

    fn note(&mut self, record: Record<'_>) -> Result<(), Flaw> {
        let damaged = Flaw::Damaged(record.begin);
        let header = RecordHeader::parse(record).ok_or(damaged)?;
        if let Some(last) = self.last_record.filter(|last| *last != header.previous) {
            return Err(Flaw::BreaksOff(last));
        }
        let operation = Operation::of(&header);
        (self.last_record, self.has_switched) = (Some(record.begin), operation == Operation::SwitchSegment);
        let whole = match (header.bytes > RECORD_LIMIT_BYTES, operation) {
            (false, _) => WholeRecord::parse(record).ok_or(damaged)?,
            (true, Operation::Commit) => return Err(Flaw::TooLarge(record.begin)),
            (true, _) => return Ok(()),
        };
        let time = Event::parse(record).map(|event| event.time);
        self.findings.last_time = self.findings.last_time.max(time);
        self.follow(&whole, operation, time).ok_or(damaged)
    }

    /// None if the record lacks what its operation needs.
    fn follow(&mut self, record: &WholeRecord<'_>, operation: Operation, time: Option<Timestamp>) -> Option<()> {
        for block in record.blocks.iter().filter(|block| block.has_image() && block.is_main_fork) {
            self.catalogs.note_image(record, block);
        }
        match operation {
            Operation::Row(operation) => self.note_row(record, operation),
            Operation::InsertRows => self.count_row(record, RowOperation::Insert),
            Operation::TruncateFile => {
                let mut cursor = Cursor(record.main_data);
                if let (0, file) = (cursor.u32()?, RelationFile::read(&mut cursor)?) {
                    self.note_action(record, Action::EmptyFile(file));
                }
            }
            Operation::Message => {
                if let Some(lsn) = read_undone(record.main_data) {
                    self.note_action(record, Action::Undo(lsn));
                }
            }
            Operation::Commit => self.note_commit(&Ending::parse(record, &self.layout)?, record.header.previous, time?),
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
            None => self.count_row(record, operation),
        }
    }

    fn count_row(&mut self, record: &WholeRecord<'_>, operation: RowOperation) {
        let Some(file) = record.block(0).map(|block| block.file) else { return };
        if self.catalogs.has_dependencies(file) {
            let (database, previous) = (file.database, record.header.previous);
            match operation {
                RowOperation::Insert => self.note_action(record, Action::CreateObject),
                RowOperation::Delete => self.note_action(record, Action::DropObject { database, previous }),
                RowOperation::Update | RowOperation::UpdateInPlace => {}
            }
        } else if file.number >= FIRST_USER_OID && file.database != 0 {
            let counts = self.transactions.find_counts(record.header.transaction, file);
            let has_flag = |flag: u8| record.main_data.get(7).is_some_and(|flags| flags & flag != 0);
            match operation {
                RowOperation::Insert => counts.has_inserted = true,
                RowOperation::Delete if has_flag(IS_PARTITION_MOVE) => counts.moved += 1,
                RowOperation::Delete if !has_flag(IS_TAKEN_BACK) => counts.deleted += 1,
                RowOperation::Update => counts.updated += 1,
                RowOperation::Delete | RowOperation::UpdateInPlace => {}
            }
        }
    }

    /// A recovery that stops at the record before the commit rolls the transaction back, and has all commits before it.
    fn note_commit(&mut self, commit: &Ending, previous: Lsn, time: Timestamp) {
        let Wanted { reachable_from, since, min_rows, include } = self.wanted;
        let mut work = self.transactions.remove(commit);
        if time < since {
            return;
        }
        let losses = &mut self.findings.losses;
        if let Some(undone) = work.find_undone() {
            for loss in losses.iter_mut().filter(|loss| loss.lsn == undone || loss.burst_lsn == Some(undone)) {
                loss.is_undone = true;
            }
            // The updates of an undo are no new accident.
            work.rows.values_mut().flatten().for_each(|(_, counts)| counts.updated = 0);
        }
        work.rows.retain(|file, _| self.catalogs.may_be_table(*file));
        // A prepared transaction would survive the recovery with its locks.
        let lsn = work.unprepared_until.filter(|lsn| *lsn >= reachable_from).unwrap_or(previous);
        let databases = commit.dropped_databases.iter().map(|&database| {
            Loss::new(
                self.catalogs.find_intact_until(database).unwrap_or(lsn),
                time,
                LossKind::DatabaseDropped,
                database,
            )
        });
        let mut lost = work.decide_lost_tables(commit, lsn, time);
        let rows = work.decide_lost_rows(&lost, lsn, time);
        if !lost.is_empty() || include == Some(lsn) || rows.iter().filter_map(|loss| loss.rows).sum::<u64>() >= min_rows
        {
            lost.extend(rows);
        }
        let first_new = losses.len();
        losses.extend(databases.chain(lost).filter(|loss| loss.lsn >= reachable_from));
        if work.find_pure_drop().is_none_or(|(_, start)| start >= reachable_from) {
            self.bursts.note_commit(&work, time, losses, first_new);
        }
    }
}

/// The position in an `xl_logical_message`, if an undo has written it.
fn read_undone(message: &[u8]) -> Option<Lsn> {
    str::from_utf8(message.get(24..)?.strip_prefix(UNDO_PREFIX)?).ok()?.parse().ok()
}

#[cfg(test)]
mod tests;
