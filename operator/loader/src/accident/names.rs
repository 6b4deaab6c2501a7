//! Adds the names that the WAL lacks, and removes the entries that then turn out not to belong in the list.

use std::collections::{BTreeMap, BTreeSet};

use serde::Deserialize;
use serde_json::json;

use super::loss::{Family, Loss};
use crate::{
    error::Result,
    server::{Query, ask, list_databases},
};

/// The answer of `names.sql`.
#[derive(Deserialize)]
struct Names {
    schemas: BTreeMap<i64, String>,
    files: BTreeMap<i64, FileName>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct FileName {
    schema: String,
    table: String,
    is_users: bool,
    family: Family,
}

/// The WAL has only the names on pages that have changed. The running cluster knows those of everything that still exists.
pub async fn add_names(server: &impl Query, losses: &mut Vec<Loss>) -> Result<()> {
    let concerned: BTreeSet<i64> = losses.iter().map(|loss| loss.database_oid).collect();
    if concerned.is_empty() {
        return Ok(());
    }
    let databases = list_databases(server).await?;
    for oid in concerned {
        let Some(database) = databases.get(&oid) else { continue };
        let list = |field: fn(&Loss) -> Option<i64>| {
            let own = losses.iter().filter(|loss| loss.database_oid == oid);
            json!(own.filter_map(field).collect::<BTreeSet<_>>()).to_string()
        };
        let (schemas, files) = (list(|loss| loss.schema_oid), list(|loss| loss.file));
        let names =
            ask(server, database, include_str!("names.sql"), &[("schemas", &schemas), ("files", &files)]).await?;
        losses.retain_mut(|loss| loss.database_oid != oid || apply_names(loss, database, &names));
    }
    Ok(())
}

/// False if the rows are not those of a user's table.
fn apply_names(loss: &mut Loss, database: &str, names: &Names) -> bool {
    loss.database = Some(database.to_owned());
    if let Some(schema) = loss.schema_oid.and_then(|oid| names.schemas.get(&oid)) {
        loss.schema = Some(schema.clone());
    }
    let Some(name) = loss.file.and_then(|file| names.files.get(&file)) else { return true };
    (loss.schema, loss.table) = (Some(name.schema.clone()), Some(name.table.clone()));
    loss.family = name.family.clone();
    name.is_users
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::accident::loss::tests::loss;

    #[test]
    fn the_running_cluster_names_files_and_hides_those_that_are_no_users_tables() {
        let family = json!({"root": 7, "parents": [], "nullingParents": []});
        let file =
            |is_users: bool| json!({"schema": "public", "table": "items", "isUsers": is_users, "family": family});
        let names = json!({"schemas": {"9": "billing"}, "files": {"7": file(true), "8": file(false)}});
        let names = serde_json::from_value(names).unwrap();
        let apply = |fields| {
            let mut loss = loss("1:0/8", "Deleted", fields);
            apply_names(&mut loss, "app", &names).then(|| loss.name_table())
        };
        assert_eq!(apply(json!({"file": 7})).unwrap(), "public.items");
        assert_eq!(apply(json!({"file": 8})), None);
        assert_eq!(apply(json!({"file": 6})).unwrap(), "a table with an unknown name");
        assert_eq!(apply(json!({"schemaOid": 9, "table": "gone"})).unwrap(), "billing.gone");
    }
}
