//! Finds the unlogged tables that have lost rows in an accident. The WAL has none of their rows, so the catalogs must tell. Pure.

use std::collections::BTreeSet;

use crate::verbs::look::{
    accident::Accident,
    loss::Kind,
    rescue::{catalog::Catalog, tables::Table},
};

/// A sentence for each such table that still exists.
pub(super) fn describe_losses(past: &Catalog, present: &Catalog, accident: &Accident) -> Vec<String> {
    let truncated: BTreeSet<i64> = accident.list_of_kind(Kind::Truncated).filter_map(|loss| loss.table_oid).collect();
    // The list of an instance of 0.7.0 lacks the unlogged tables, but one transaction has given all truncated tables their new files.
    let find_writers = |catalog: &Catalog, writer: fn(&Table) -> u32| -> BTreeSet<u32> {
        truncated.iter().filter_map(|oid| catalog.find_table(*oid)).map(writer).filter(|id| *id != 0).collect()
    };
    let (about_to_write, have_written) =
        (find_writers(past, |table| table.replaced_by), find_writers(present, |table| table.written_by));
    let has_deleted_from = |oid: &i64| {
        let file = past.find_table(*oid).map(|parent| parent.file);
        file.is_some() && accident.list_of_kind(Kind::Deleted).any(|loss| loss.file == file)
    };
    let describe = |table: &Table| {
        let now = present.find_table(table.oid)?;
        let is_truncated = truncated.contains(&table.oid)
            || now.file != table.file
                && (about_to_write.contains(&table.replaced_by) || have_written.contains(&now.written_by));
        if is_truncated {
            Some(format!("{} was truncated too. Its rows don't come back, because it is unlogged.", now.name))
        } else {
            table.cascades_from.iter().any(has_deleted_from).then(|| {
                format!(
                    "The delete may have cascaded to {}. Its rows don't come back, because it is unlogged.",
                    now.name
                )
            })
        }
    };
    past.database.tables.iter().filter(|table| table.is_unlogged).filter_map(describe).collect()
}
