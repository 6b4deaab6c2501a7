//! Finds the unlogged tables that have lost rows in an accident. The WAL has none of their rows, so the catalogs must tell. Pure.

use std::collections::BTreeSet;

use crate::{
    accident::{Accident, loss::Kind},
    logical_restore::{catalog::Catalog, tables::Table},
};

/// A sentence for each such table that still exists.
pub(super) fn describe_losses(past: &Catalog, present: &Catalog, accident: &Accident) -> Vec<String> {
    let truncated: BTreeSet<i64> = accident.list_of_kind(Kind::Truncated).filter_map(|loss| loss.table_oid).collect();
    let has_deleted_from = |oid: &i64| {
        let file = past.find_table(*oid).map(|parent| parent.file);
        file.is_some() && accident.list_of_kind(Kind::Deleted).any(|loss| loss.file == file)
    };
    let describe = |table: &Table| {
        let now = present.find_table(table.oid)?;
        if truncated.contains(&table.oid) {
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
