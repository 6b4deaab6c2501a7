//! Adds the names that the WAL lacks, and removes the entries that then turn out not to belong in the list.

use std::collections::{BTreeSet, HashMap};

use serde_json::{Value, json};

use crate::{
    error::Result,
    exec::{Instance, Server},
    json::Fields,
    verbs::look::DATABASES,
};

/// The WAL has only the names on pages that have changed. The running cluster knows those of everything that still exists.
pub(super) async fn add_names(instance: Instance<'_>, losses: &mut Vec<Value>) -> Result<()> {
    let concerned: BTreeSet<i64> = losses.iter().filter_map(|loss| loss.number("databaseOid")).collect();
    if concerned.is_empty() {
        return Ok(());
    }
    let databases = instance.query("postgres", DATABASES, &[]).await?;
    for oid in concerned {
        let Some(database) = databases[oid.to_string()].as_str() else { continue };
        let list = |field: &str| {
            let own = losses.iter().filter(|loss| loss["databaseOid"] == oid);
            json!(own.filter_map(|loss| loss.number(field)).collect::<BTreeSet<_>>()).to_string()
        };
        let (schemas, files) = (list("schemaOid"), list("file"));
        let names =
            instance.query(database, include_str!("names.sql"), &[("schemas", &schemas), ("files", &files)]).await?;
        losses.retain_mut(|loss| loss["databaseOid"] != oid || apply_names(loss, database, &names));
    }
    Ok(())
}

/// False if the rows are not those of a user's table.
fn apply_names(loss: &mut Value, database: &str, names: &Value) -> bool {
    let (schema, table) = (&names["schemas"][loss["schemaOid"].to_string()], &names["files"][loss["file"].to_string()]);
    loss["database"] = json!(database);
    if schema.is_string() {
        loss["schema"] = schema.clone();
    }
    if table.is_object() {
        (loss["schema"], loss["table"]) = (table["schema"].clone(), table["table"].clone());
    }
    table["isUsers"] != false
}

/// The search may have counted rows that [`add_names`] has removed since, such as the pieces of long values.
pub(super) fn apply_limit(losses: &mut Vec<Value>, min_rows: u64) {
    let mut sums = HashMap::<String, u64>::new();
    for loss in losses.iter() {
        let rows = if loss["file"].is_null() { min_rows } else { loss["rows"].as_u64().unwrap_or_default() };
        let sum = sums.entry(loss.text("id").to_owned()).or_default();
        *sum = sum.saturating_add(rows);
    }
    losses.retain(|loss| sums[loss.text("id")] >= min_rows);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_running_cluster_names_files_and_hides_those_that_are_no_users_tables() {
        let files = json!({"7": {"schema": "public", "table": "items", "isUsers": true}, "8": {"isUsers": false}});
        let names = json!({"schemas": {"9": "billing"}, "files": files});
        let apply =
            |mut loss: Value| apply_names(&mut loss, "app", &names).then(|| json!([loss["schema"], loss["table"]]));
        assert_eq!(apply(json!({"file": 7})), Some(json!(["public", "items"])));
        assert_eq!(apply(json!({"file": 8})), None);
        assert_eq!(apply(json!({"file": 6})), Some(json!([null, null])));
        assert_eq!(apply(json!({"schemaOid": 9, "table": "gone"})), Some(json!(["billing", "gone"])));
    }

    #[test]
    fn the_limit_counts_the_rows_of_a_whole_transaction() {
        let deleted = |id: &str, rows: u32| json!({"id": id, "file": 7, "rows": rows});
        let listed = [deleted("a", 6), deleted("a", 4), json!({"id": "b", "kind": "Dropped"}), deleted("b", 1)];
        let mut losses = [&listed[..], &[deleted("c", 9)]].concat();
        apply_limit(&mut losses, 10);
        assert_eq!(losses, listed);
    }
}
