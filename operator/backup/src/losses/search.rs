//! Searches consecutive segments for losses. Pure: it is given one segment after the other, and keeps none.
//!
//! Each record must have a right checksum and point to the record before it, so that damaged WAL can't pass for WAL without losses.

use std::ops::Range;

use jiff::Timestamp;
use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};

use super::{FIRST_USER_OID, Loss, LossKind, catalog::Catalogs, commit::Ending, transactions::OpenTransactions};
use crate::wal::{Cursor, Event, Record, RecordHeader, RecordReader, WholeRecord};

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
    Other,
}

impl Operation {
    /// The numbers are those of `rmgrlist.h`, and of `pg_control.h`, `xact.h` and `heapam_xlog.h` for the three resource managers.
    fn of(header: &RecordHeader) -> Self {
        match (header.manager, header.info & 0xF0, header.info & 0x70) {
            (0, 0x00 | 0x10, _) => Self::Checkpoint,
            (0, 0x40, _) => Self::SwitchSegment,
            (1, _, 0x00 | 0x30) => Self::Commit,
            (1, _, 0x10) => Self::Prepare,
            (1, _, 0x20 | 0x40) => Self::Rollback,
            (10, _, 0x00) => Self::Row(RowOperation::Insert),
            (10, _, 0x10) => Self::Row(RowOperation::Delete),
            (10, _, 0x20 | 0x40) => Self::Row(RowOperation::Update),
            (10, _, 0x70) => Self::Row(RowOperation::UpdateInPlace),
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
    /// A transaction must delete or update at least so many rows of one table.
    pub min_rows: u64,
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
            Operation::Commit => self.note_commit(&Ending::parse(record, &self.layout)?, record.header.previous, time?),
            Operation::Rollback => _ = self.transactions.remove(&Ending::parse(record, &self.layout)?),
            Operation::Prepare => self.transactions.note_prepared(record.header.transaction, record.header.previous),
            Operation::Checkpoint => self.catalogs.note_checkpoint(Lsn(Cursor(record.main_data).u64()?)),
            Operation::SwitchSegment | Operation::Other => {}
        }
        Some(())
    }

    fn note_row(&mut self, record: &WholeRecord<'_>, operation: RowOperation) {
        let transaction = record.header.transaction;
        if let Some(change) = self.catalogs.note_change(record, operation) {
            return self.transactions.note_change(transaction, record.begin, change);
        }
        let kind = match operation {
            RowOperation::Delete => LossKind::Deleted,
            RowOperation::Update => LossKind::Updated,
            RowOperation::Insert | RowOperation::UpdateInPlace => return,
        };
        if let Some(block) = record.block(0).filter(|block| block.file.number >= FIRST_USER_OID) {
            self.transactions.count_row(transaction, block.file, kind);
        }
    }

    /// A recovery that stops at the record before the commit rolls the transaction back, and has all commits before it.
    fn note_commit(&mut self, commit: &Ending, previous: Lsn, time: Timestamp) {
        let Wanted { reachable_from, since, min_rows } = self.wanted;
        let work = self.transactions.remove(commit);
        if time < since {
            return;
        }
        // A prepared transaction would survive the recovery with its locks.
        let lsn = work.unprepared_until.filter(|lsn| *lsn >= reachable_from).unwrap_or(previous);
        let unnamed = |kind, database_oid| Loss {
            lsn,
            time,
            kind,
            database_oid,
            database: None,
            schema_oid: None,
            schema: None,
            table: None,
            file: None,
            rows: None,
        };
        let databases = commit.dropped_databases.iter().map(|&database| Loss {
            lsn: self.catalogs.find_intact_until(database).unwrap_or(lsn),
            ..unnamed(LossKind::DatabaseDropped, database)
        });
        let tables = work.decide_lost_tables(commit).into_iter().map(|lost| Loss {
            schema_oid: lost.table.map(|table| table.schema),
            table: lost.table.map(|table| table.name.clone()),
            rows: lost.table.and_then(|table| table.rows),
            ..unnamed(lost.kind, lost.database)
        });
        let rows = work.rows.iter().filter(|(_, count)| **count >= min_rows).map(|(&(file, kind), &count)| Loss {
            file: Some(file.number),
            rows: Some(count),
            ..unnamed(kind, file.database)
        });
        self.findings.losses.extend(databases.chain(tables).chain(rows).filter(|loss| loss.lsn >= reachable_from));
    }
}

#[cfg(test)]
mod tests;
