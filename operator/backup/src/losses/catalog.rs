//! Follows the rows of `pg_class`, `pg_namespace` and `pg_database` through the WAL, to learn names. The first change of a page after a
//! checkpoint comes with an image of that page, and the records of later changes are applied to the rows from that image.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};

use super::{
    FIRST_USER_OID, Loss,
    rows::{
        Relation, RelationKind, StoredRow, has_dropped_name, is_dependency, is_invalid_database, list_rows,
        may_be_column, read_logged_columns, read_name,
    },
    search::RowOperation,
};
use crate::{
    headers::{
        catalog::{
            COLUMNS, DATABASES, DEPENDENCIES, LOCALE_PROVIDER_AT, PUBLIC_SCHEMA, RELATIONS, SCHEMA_COLUMNS, SCHEMAS,
        },
        heap::{DELETED_ITEM_AT, NEW_ITEM_AT, OLD_ITEM_AT, PREFIX_FROM_OLD, SUFFIX_FROM_OLD, UPDATE_FLAGS_AT},
    },
    wal::{Block, Cursor, RelationFile, WholeRecord},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Catalog {
    Relations,
    Schemas,
    Databases,
}

impl Catalog {
    /// The catalog that `initdb` gave this file.
    fn of_first_file(file: RelationFile) -> Option<Self> {
        match file.number {
            RELATIONS => Some(Self::Relations),
            DATABASES => Some(Self::Databases),
            SCHEMAS => Some(Self::Schemas),
            _ => None,
        }
    }

    /// `VACUUM FULL` moves a catalog to a file with any number, perhaps long before the WAL that is read. Its rows give it away.
    fn recognize(file: RelationFile, row: &StoredRow<'_>, layout: &VersionLayout) -> Option<Self> {
        read_name(row.columns)?;
        let has_locale_provider = row.columns.get(LOCALE_PROVIDER_AT).is_some_and(|provider| b"bci".contains(provider));
        match (file.database, row.column_count) {
            (0, 15..) if has_locale_provider => Some(Self::Databases),
            (1.., SCHEMA_COLUMNS) => Some(Self::Schemas),
            (1.., 33..) => Relation::parse(row.columns, layout).map(|_| Self::Relations),
            _ => None,
        }
    }
}

/// A change of a row of `pg_class`.
#[derive(Clone, Debug)]
pub(super) struct RelationChange {
    pub(super) database: u32,
    /// None if the relation is created.
    pub(super) before: Option<Relation>,
    /// None if it is dropped.
    pub(super) after: Option<Relation>,
}

#[derive(Debug, Default)]
struct Page {
    changed_at: Lsn,
    /// The columns of each row, by its place on the page.
    rows: BTreeMap<u16, Vec<u8>>,
}

/// What the WAL has shown of the catalogs so far.
#[derive(Debug)]
pub(super) struct Catalogs {
    layout: VersionLayout,
    moved_catalogs: BTreeMap<RelationFile, Catalog>,
    /// The files to which `VACUUM FULL` has moved `pg_depend`.
    moved_dependencies: BTreeSet<RelationFile>,
    /// Those to which it may have moved `pg_attribute`.
    moved_columns: BTreeSet<RelationFile>,
    /// The images of these files need not be unpacked again.
    other_files: HashSet<RelationFile>,
    pages: HashMap<(RelationFile, u32), Page>,
    tables: HashMap<RelationFile, Relation>,
    /// By the OIDs of the database and of the schema.
    schemas: HashMap<(u32, u32), String>,
    databases: HashMap<u32, String>,
    /// For each database that is being dropped, the last record at which it is intact.
    intact_until: HashMap<u32, Lsn>,
}

impl Catalogs {
    pub(super) fn new(layout: VersionLayout) -> Self {
        Self {
            layout,
            moved_catalogs: BTreeMap::new(),
            moved_dependencies: BTreeSet::new(),
            moved_columns: BTreeSet::new(),
            other_files: HashSet::new(),
            pages: HashMap::new(),
            tables: HashMap::new(),
            schemas: HashMap::new(),
            databases: HashMap::new(),
            intact_until: HashMap::new(),
        }
    }

    /// Takes the rows from a block's image, if the block belongs to one of the catalogs.
    pub(super) fn note_image(&mut self, record: &WholeRecord<'_>, block: &Block) {
        let (file, known) = (block.file, self.find_catalog(block.file));
        if known.is_none() && (file.number < FIRST_USER_OID || self.other_files.contains(&file)) {
            return;
        }
        // Rows of an earlier image must not outlive an image that can't be read.
        self.pages.remove(&(file, block.number));
        let page = record.unpack_page(block).unwrap_or_default();
        let Some(rows) = list_rows(&page) else { return };
        let Some(first) = rows.first() else { return };
        let Some(catalog) = known.or_else(|| Catalog::recognize(file, first, &self.layout)) else {
            if rows.iter().all(is_dependency) {
                self.moved_dependencies.insert(file);
            } else if rows.iter().all(may_be_column) {
                self.moved_columns.insert(file);
            }
            self.other_files.insert(file);
            return;
        };
        if known.is_none() {
            self.moved_catalogs.insert(file, catalog);
        }
        for row in &rows {
            self.note_name(catalog, file.database, row.columns, row.is_current);
        }
        let rows = rows.iter().map(|row| (row.item, row.columns.to_vec())).collect();
        self.pages.insert((file, block.number), Page { changed_at: record.begin, rows });
    }

    /// Applies the change of a row, after the record's images. Returns the change if it is one of `pg_class` whose rows are known.
    pub(super) fn note_change(&mut self, record: &WholeRecord<'_>, operation: RowOperation) -> Option<RelationChange> {
        let block = record.block(0)?;
        let (catalog, database) = (self.find_catalog(block.file)?, block.file.database);
        let (before, after) = self.apply(record, block, operation)?;
        if let Some(columns) = &after {
            self.note_name(catalog, database, columns, true);
        }
        if catalog == Catalog::Databases && after.as_deref().is_none_or(is_invalid_database) {
            let (oid, _) = read_name(after.as_ref().or(before.as_ref())?)?;
            self.intact_until.entry(oid).or_insert(record.header.previous);
        }
        // An update in place only changes statistics, and belongs to no transaction.
        if catalog != Catalog::Relations || operation == RowOperation::UpdateInPlace {
            return None;
        }
        let parse = |row: Option<Vec<u8>>| row.map_or(Some(None), |row| Relation::parse(&row, &self.layout).map(Some));
        Some(RelationChange { database, before: parse(before)?, after: parse(after)? })
    }

    /// Forgets the pages that have not changed since a checkpoint began at `redo`. Their next change will come with an image.
    pub(super) fn note_checkpoint(&mut self, redo: Lsn) {
        self.pages.retain(|_, page| page.changed_at >= redo);
        self.other_files.clear();
    }

    /// `DROP DATABASE` makes the database unusable and deletes its files before it commits, and a rollback does not undo that.
    pub(super) fn find_intact_until(&self, database: u32) -> Option<Lsn> {
        self.intact_until.get(&database).copied()
    }

    /// Whether the file is that of `pg_depend`.
    pub(super) fn has_dependencies(&self, file: RelationFile) -> bool {
        file.number == DEPENDENCIES || self.moved_dependencies.contains(&file)
    }

    /// Whether this record of an update marks a column as dropped. A record with an image has the new row only there.
    pub(super) fn is_column_drop(&self, record: &WholeRecord<'_>) -> bool {
        let is_of_columns = |block: &&Block| block.file.number == COLUMNS || self.moved_columns.contains(&block.file);
        let Some(block) = record.block(0).filter(is_of_columns) else { return false };
        if !block.has_image() {
            return has_dropped_name(record.data(block));
        }
        let (page, item) =
            (record.unpack_page(block).unwrap_or_default(), Cursor::at(record.main_data, NEW_ITEM_AT).u16());
        list_rows(&page).unwrap_or_default().iter().any(|row| Some(row.item) == item && has_dropped_name(row.columns))
    }

    /// False if the WAL has shown that the file belongs to something else than a user's table.
    pub(super) fn may_be_table(&self, file: RelationFile) -> bool {
        self.tables.get(&file).is_none_or(|table| table.kind == RelationKind::Table)
    }

    /// Adds the names that are known. None if the rows turn out not to be those of a user's table.
    pub(super) fn name(&self, mut loss: Loss) -> Option<Loss> {
        let database = loss.database_oid;
        if let Some(table) = loss.file.and_then(|number| self.tables.get(&RelationFile { database, number })) {
            if table.kind != RelationKind::Table {
                return None;
            }
            (loss.schema_oid, loss.table_oid, loss.table) =
                (Some(table.schema), Some(table.oid), Some(table.name.clone()));
        }
        loss.database = self.databases.get(&database).cloned();
        loss.schema = loss.schema_oid.and_then(|oid| {
            self.schemas.get(&(database, oid)).cloned().or_else(|| (oid == PUBLIC_SCHEMA).then(|| "public".to_owned()))
        });
        Some(loss)
    }

    fn find_catalog(&self, file: RelationFile) -> Option<Catalog> {
        Catalog::of_first_file(file).or_else(|| self.moved_catalogs.get(&file).copied())
    }

    /// Returns the row before and after the change. The main data is an `xl_heap_insert`, `_delete`, `_update` or `_inplace`.
    fn apply(&mut self, record: &WholeRecord<'_>, block: &Block, operation: RowOperation) -> Option<Versions> {
        let item_at = |offset| Cursor::at(record.main_data, offset).u16();
        let (before, item) = match operation {
            RowOperation::Delete => return Some((Some(self.find_row(block, item_at(DELETED_ITEM_AT)?)?), None)),
            RowOperation::Insert | RowOperation::UpdateInPlace => (None, item_at(0)?),
            // Block 1 is the page of the old row, if that is another page.
            RowOperation::Update => {
                (Some(self.find_row(record.block(1).unwrap_or(block), item_at(OLD_ITEM_AT)?)?), item_at(NEW_ITEM_AT)?)
            }
        };
        let logged = record.data(block);
        let after = match &before {
            _ if block.has_image() => self.find_row(block, item)?,
            Some(old) => rebuild_updated(old, logged, *record.main_data.get(UPDATE_FLAGS_AT)?)?,
            None if operation == RowOperation::Insert => read_logged_columns(Cursor(logged))?.to_vec(),
            None => logged.to_vec(),
        };
        let page = self.pages.entry((block.file, block.number)).or_default();
        page.changed_at = record.begin;
        page.rows.insert(item, after.clone());
        Some((before, Some(after)))
    }

    fn find_row(&self, block: &Block, item: u16) -> Option<Vec<u8>> {
        self.pages.get(&(block.file, block.number))?.rows.get(&item).cloned()
    }

    /// A page also holds old versions of its rows. Their names count only where no other name is known.
    fn note_name(&mut self, catalog: Catalog, database: u32, columns: &[u8], is_current: bool) {
        fn keep<K: Eq + std::hash::Hash, V>(names: &mut HashMap<K, V>, key: K, value: V, is_current: bool) {
            if is_current || !names.contains_key(&key) {
                names.insert(key, value);
            }
        }
        let Some((oid, name)) = read_name(columns) else { return };
        match catalog {
            Catalog::Databases => keep(&mut self.databases, oid, name, is_current),
            Catalog::Schemas => keep(&mut self.schemas, (database, oid), name, is_current),
            Catalog::Relations => {
                let has_rows =
                    |relation: &Relation| matches!(relation.kind, RelationKind::Table | RelationKind::Internal);
                if let Some(table) = Relation::parse(columns, &self.layout).filter(has_rows) {
                    keep(&mut self.tables, RelationFile { database, number: table.file }, table, is_current);
                }
            }
        }
    }
}

/// The columns of a row before and after a change.
type Versions = (Option<Vec<u8>>, Option<Vec<u8>>);

/// The new row of an update, whose record may hold only the bytes between a prefix and a suffix of the old row.
fn rebuild_updated(old: &[u8], logged: &[u8], flags: u8) -> Option<Vec<u8>> {
    let mut logged = Cursor(logged);
    let mut read_length = |flag: u8| if flags & flag == 0 { Some(0) } else { logged.u16().map(usize::from) };
    let (prefix, suffix) = (read_length(PREFIX_FROM_OLD)?, read_length(SUFFIX_FROM_OLD)?);
    Some([old.get(..prefix)?, read_logged_columns(logged)?, old.get(old.len().checked_sub(suffix)?..)?].concat())
}
