//! The record that ends a transaction. The layout is that of `xl_xact_commit` and `xl_xact_abort` in `xact.h`.

use std::{collections::BTreeSet, slice::ChunksExact};

use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};

use crate::{
    headers::transaction::{
        DATABASE, DATABASE_BYTES, DROPPED_STATISTICS, FILE_BYTES, FILES, HAS_FLAGS, INVALIDATION_BYTES, INVALIDATIONS,
        OF_DATABASE, OF_RELATION, PREPARED, SUBTRANSACTIONS,
    },
    wal::{Cursor, RelationFile, WholeRecord},
};

/// A commit or a rollback.
#[derive(Debug, Default)]
pub(crate) struct Ending {
    /// Where this record begins, and where the record before it begins.
    pub(super) begin: Lsn,
    pub(super) previous: Lsn,
    /// The transaction that ends. `COMMIT PREPARED` names another one than its own.
    pub(crate) transaction: u32,
    /// Its subtransactions, without those that were rolled back before.
    pub(super) subtransactions: Vec<u32>,
    pub(super) deleted_files: BTreeSet<RelationFile>,
    /// The OIDs of the database and of the relation. Indexes, views and temporary tables are relations too.
    pub(super) dropped_relations: BTreeSet<(u32, u32)>,
    pub(super) dropped_databases: Vec<u32>,
}

impl Ending {
    pub(crate) fn parse(record: &WholeRecord<'_>, layout: &VersionLayout) -> Option<Self> {
        let mut cursor = Cursor(record.main_data);
        let _time = cursor.u64()?;
        let flags = if record.header.info & HAS_FLAGS == 0 { 0 } else { cursor.u32()? };
        if flags & DATABASE != 0 {
            cursor.take(DATABASE_BYTES)?;
        }
        let (begin, previous) = (record.begin, record.header.previous);
        let mut ending = Self { begin, previous, transaction: record.header.transaction, ..Self::default() };
        for item in read_list(&mut cursor, flags & SUBTRANSACTIONS, 4)? {
            ending.subtransactions.push(Cursor(item).u32()?);
        }
        for item in read_list(&mut cursor, flags & FILES, FILE_BYTES)? {
            ending.deleted_files.insert(RelationFile::read(&mut Cursor(item))?);
        }
        // PostgreSQL drops the statistics of everything that is dropped, whether or not it has collected any.
        for mut item in read_list(&mut cursor, flags & DROPPED_STATISTICS, layout.dropped_statistics_bytes)?.map(Cursor)
        {
            match (item.u32()?, item.u32()?, item.u32()?) {
                (OF_DATABASE, database, _) => ending.dropped_databases.push(database),
                (OF_RELATION, database, oid) => _ = ending.dropped_relations.insert((database, oid)),
                _ => {}
            }
        }
        let _invalidations = read_list(&mut cursor, flags & INVALIDATIONS, INVALIDATION_BYTES)?;
        if flags & PREPARED != 0 {
            ending.transaction = cursor.u32()?;
        }
        Some(ending)
    }
}

/// Reads a count and that many items. The list is empty if its flag is 0.
fn read_list<'a>(cursor: &mut Cursor<'a>, flag: u32, item_bytes: usize) -> Option<ChunksExact<'a, u8>> {
    let count = if flag == 0 { 0 } else { usize::try_from(cursor.u32()?).ok()? };
    Some(cursor.take(count.checked_mul(item_bytes)?)?.chunks_exact(item_bytes))
}
