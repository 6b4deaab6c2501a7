//! Reads from a WAL record where in a table's file it has changed rows. The layouts are those of `heapam_xlog.h`. Pure.

use serde::Serialize;

use super::search::RowOperation;
use crate::{
    headers::heap::{
        DELETED_ITEM_AT, INIT_PAGE, INSERTED_COUNT_AT, KEYS_UPDATED, NEW_ITEM_AT, OLD_BITS_AT, OLD_ITEM_AT,
    },
    wal::{Cursor, WholeRecord},
};

/// The `ctid` of a version of a row: its page, and its item on that page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize)]
pub struct Ctid(pub u32, pub u16);

#[derive(Debug)]
pub(super) enum RowChange {
    Insert(Vec<Ctid>),
    Delete(Ctid),
    Update { old: Ctid, new: Ctid, changes_key: bool },
}

impl RowChange {
    /// None for an update in place, and for a record that is too short.
    pub(super) fn read(record: &WholeRecord<'_>, operation: RowOperation) -> Option<Self> {
        let (page, item_at) = (record.block(0)?.number, |offset| Cursor::at(record.main_data, offset).u16());
        match operation {
            RowOperation::Insert => Some(Self::Insert(vec![Ctid(page, item_at(0)?)])),
            RowOperation::Delete => Some(Self::Delete(Ctid(page, item_at(DELETED_ITEM_AT)?))),
            RowOperation::Update => Some(Self::Update {
                // Block 1 is the page of the old row, if that is another page.
                old: Ctid(record.block(1).map_or(page, |block| block.number), item_at(OLD_ITEM_AT)?),
                new: Ctid(page, item_at(NEW_ITEM_AT)?),
                changes_key: record.main_data.get(OLD_BITS_AT)? & KEYS_UPDATED != 0,
            }),
            RowOperation::UpdateInPlace => None,
        }
    }

    /// Reads an `xl_heap_multi_insert`.
    pub(super) fn read_inserts(record: &WholeRecord<'_>) -> Option<Self> {
        let (page, mut cursor) = (record.block(0)?.number, Cursor::at(record.main_data, INSERTED_COUNT_AT));
        let (rows, is_new_page) = (cursor.u16()?, record.header.info & INIT_PAGE != 0);
        let places = (1..=rows).map(|number| Some(Ctid(page, if is_new_page { number } else { cursor.u16()? })));
        places.collect::<Option<_>>().map(Self::Insert)
    }
}
