//! Reads the rows of a page (`bufpage.h`, `htup_details.h`), and the columns of the three catalogs that hold names. These columns have
//! fixed sizes and are never null, so each has a fixed offset. Bytes that don't fit the layout give None.

use pgherd_core::postgres::version::VersionLayout;

use super::FIRST_USER_OID;
use crate::{
    headers::{
        catalog::{
            BEFORE_IDENTITY_BYTES, CONNECTION_LIMIT_AT, DEPENDENCY_COLUMNS, DEPENDENCY_KIND_AT, FILE_AT,
            FIRST_CATALOG_OID, INVALID_DATABASE, NAME_BYTES, REFERENCED_CATALOG_AT, ROW_ESTIMATE_AT, SCHEMA_AT,
            TABLESPACE_AT,
        },
        heap::LOGGED_OFFSET_AT,
        page::{
            COLUMN_COUNT, COLUMN_COUNT_AT, END_IS_INVALID, ENDED_BY_AT, IN_USE, ITEMS_END_AT, PAGE_HEADER_BYTES,
            ROW_HEADER_BYTES,
        },
    },
    wal::{Cursor, PAGE_BYTES},
};

/// A version of a row in the image of a page.
#[derive(Clone, Copy, Debug)]
pub(super) struct StoredRow<'a> {
    /// Its place on the page, from 1 on.
    pub(super) item: u16,
    pub(super) column_count: u16,
    /// No transaction has deleted or replaced it.
    pub(super) is_current: bool,
    pub(super) columns: &'a [u8],
}

/// The rows of a table's page. None for a page of an index, which keeps data of its own at its end.
pub(super) fn list_rows(page: &[u8]) -> Option<Vec<StoredRow<'_>>> {
    let mut header = Cursor::at(page, ITEMS_END_AT);
    let (items_end, _, special_at) = (header.u16()?, header.u16()?, header.u16()?);
    if usize::from(special_at) != PAGE_BYTES {
        return None;
    }
    let (pointers, _) = page.get(PAGE_HEADER_BYTES..items_end.into())?.as_chunks();
    let rows = (1..).zip(pointers).filter_map(|(item, pointer)| read_row(page, item, u32::from_le_bytes(*pointer)));
    Some(rows.collect())
}

fn read_row(page: &[u8], item: u16, pointer: u32) -> Option<StoredRow<'_>> {
    let (at, state, bytes) = (pointer & 0x7FFF, (pointer >> 15) & 3, pointer >> 17);
    if state != IN_USE {
        return None;
    }
    let row = Cursor::at(page, usize::try_from(at).ok()?).take(usize::try_from(bytes).ok()?)?;
    let (ended_by, mut header) = (Cursor::at(row, ENDED_BY_AT).u32()?, Cursor::at(row, COLUMN_COUNT_AT));
    let (column_count, flags, columns_at) = (header.u16()? & COLUMN_COUNT, header.u16()?, header.u8()?);
    let is_current = ended_by == 0 || flags & END_IS_INVALID != 0;
    Some(StoredRow { item, column_count, is_current, columns: row.get(columns_at.into()..)? })
}

/// The columns of a row as the record of an insert or an update has it: behind an `xl_heap_header` and the bitmap of nulls.
pub(super) fn read_logged_columns(mut logged: Cursor<'_>) -> Option<&[u8]> {
    logged.take(LOGGED_OFFSET_AT)?;
    let columns_at = usize::from(logged.u8()?);
    logged.take(columns_at.checked_sub(ROW_HEADER_BYTES)?)?;
    Some(logged.0)
}

/// The OID and the name with which a row of each of the three catalogs begins.
pub(super) fn read_name(columns: &[u8]) -> Option<(u32, String)> {
    let mut cursor = Cursor(columns);
    let (oid, padded) = (cursor.u32()?, cursor.take(NAME_BYTES)?);
    let (name, padding) = padded.split_at(padded.iter().position(|byte| *byte == 0)?);
    let is_name = !name.is_empty() && padding.iter().all(|byte| *byte == 0);
    is_name.then(|| (oid, String::from_utf8_lossy(name).into_owned()))
}

/// Whether this is a row of `pg_depend`: two addresses that each begin with the OID of a catalog, and a letter.
pub(super) fn is_dependency(row: &StoredRow<'_>) -> bool {
    let is_catalog =
        |at| Cursor::at(row.columns, at).u32().is_some_and(|oid| (FIRST_CATALOG_OID..FIRST_USER_OID).contains(&oid));
    let ends_with_letter =
        matches!(row.columns.get(DEPENDENCY_KIND_AT..), Some([letter]) if b"naiePSx".contains(letter));
    row.column_count == DEPENDENCY_COLUMNS && ends_with_letter && is_catalog(0) && is_catalog(REFERENCED_CATALOG_AT)
}

/// Whether this may be a row of `pg_attribute`, which begins with the OID of its table and its own name.
pub(super) fn may_be_column(row: &StoredRow<'_>) -> bool {
    (20..30).contains(&row.column_count) && read_name(row.columns).is_some()
}

/// Whether these bytes of a row of `pg_attribute` have the name that `DROP COLUMN` gives to a column.
pub(super) fn has_dropped_name(bytes: &[u8]) -> bool {
    const NAME: &[u8] = b"........pg.dropped.";
    bytes.windows(NAME.len()).any(|window| window == NAME)
}

/// Whether `DROP DATABASE` has marked this row of `pg_database`.
pub(super) fn is_invalid_database(columns: &[u8]) -> bool {
    Cursor::at(columns, CONNECTION_LIMIT_AT).u32().map(u32::cast_signed) == Some(INVALID_DATABASE)
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RelationKind {
    /// A user's table whose rows are in the WAL.
    Table,
    /// It has rows, but users don't lose them: a catalog, the TOAST table of long values, or a materialized view.
    Internal,
    /// The helper into which `VACUUM FULL` or `ALTER TABLE` copies a table. The two swap their files, and the helper is dropped.
    Rewrite,
    /// A relation of any kind that ends with its session.
    Temporary,
    /// A user's table whose rows are not in the WAL.
    Unlogged,
    /// An index, a view, or a sequence.
    Other,
}

/// A row of `pg_class`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Relation {
    pub(super) oid: u32,
    pub(super) name: String,
    pub(super) schema: u32,
    pub(super) file: u32,
    pub(super) tablespace: u32,
    /// The estimate of the last `ANALYZE` or `VACUUM`. None if that found no rows, because the table may have been filled since.
    pub(super) rows: Option<u64>,
    pub(super) kind: RelationKind,
    pub(super) is_partition: bool,
}

impl Relation {
    pub(super) fn parse(columns: &[u8], layout: &VersionLayout) -> Option<Self> {
        let (oid, name) = read_name(columns)?;
        let number = |at| Cursor::at(columns, at).u32();
        let mut later = Cursor::at(columns, layout.relation_persistence_at);
        let (persistence, kind) = (later.u8()?, later.u8()?);
        later.take(BEFORE_IDENTITY_BYTES)?;
        let (replica_identity, is_partition, rewritten_table) = (later.u8()?, later.u8()? != 0, later.u32()?);
        if !b"put".contains(&persistence) || !kind.is_ascii_alphabetic() || !b"dnfi".contains(&replica_identity) {
            return None;
        }
        let kind = match (persistence, kind) {
            _ if rewritten_table != 0 => RelationKind::Rewrite,
            (b'p', b'r' | b'p') if oid >= FIRST_USER_OID => RelationKind::Table,
            (b'p', b'r' | b't' | b'm') => RelationKind::Internal,
            (b'u', b'r') => RelationKind::Unlogged,
            (b't', _) => RelationKind::Temporary,
            _ => RelationKind::Other,
        };
        let estimate = f32::from_bits(number(ROW_ESTIMATE_AT)?);
        let rows = (estimate >= 1.0).then_some(estimate as u64);
        Some(Self {
            oid,
            name,
            schema: number(SCHEMA_AT)?,
            file: number(FILE_AT)?,
            tablespace: number(TABLESPACE_AT)?,
            rows,
            kind,
            is_partition,
        })
    }
}
