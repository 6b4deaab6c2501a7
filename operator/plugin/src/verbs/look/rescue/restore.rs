//! Creates objects of the copy in the running cluster, and fills the new tables. It never drops or replaces an object.

use serde_json::{Value, json};

use super::{archive::Entry, catalog::Catalog, selection::Ids, sql::quote_name, transfer::Transfer};
use crate::{
    error::{Error, Result},
    json::Fields,
};

/// These definitions can't run users' code, and an owner may lack the rights for them. All others run as the object's owner.
const RUN_BY_SUPERUSER: [&str; 7] =
    ["SCHEMA", "ACL", "DEFAULT ACL", "COMMENT", "SECURITY LABEL", "PUBLICATION TABLE", "PUBLICATION TABLES IN SCHEMA"];

/// The objects to create, in the order of the fields. A name in a pair is that in the copy.
#[derive(Default)]
pub(crate) struct Restoration {
    before_rows: Vec<Value>,
    tables: Vec<(String, Value)>,
    sequences: Vec<(String, Value)>,
    indexes: Vec<Value>,
    /// Foreign keys, triggers, policies, and whatever else may lock tables that are in use.
    links: Vec<Value>,
    materialized_views: Vec<String>,
}

impl Restoration {
    /// `entries` are in the order of the dump. `rename` changes the names in a piece of SQL.
    pub(crate) fn new(past: &Catalog, entries: &[&Entry], rename: impl Fn(&str) -> String) -> Self {
        let ids: Ids = entries.iter().map(|entry| entry.id).collect();
        let other_tables: Ids = past
            .entries
            .iter()
            .filter(|entry| entry.kind == "TABLE" && !ids.contains(&entry.id))
            .map(|entry| entry.id)
            .collect();
        // A partition needs its own indexes before it joins a table that exists, or PostgreSQL would make others for it.
        let (attachments, entries): (Vec<&Entry>, Vec<&Entry>) = entries.iter().partition(|entry| {
            entry.is(&["TABLE ATTACH", "INDEX ATTACH"]) && entry.dependencies.iter().any(|id| other_tables.contains(id))
        });
        let (before_rows, after_rows) =
            entries.split_at(entries.iter().take_while(|entry| !entry.comes_after_rows).count());
        let last_index = after_rows.iter().rposition(|entry| entry.is(&["CONSTRAINT", "INDEX", "INDEX ATTACH"]));
        let (indexes, links) = after_rows.split_at(last_index.map_or(0, |last| last + 1));
        let build = |entries: &[&Entry]| -> Vec<Value> {
            entries.iter().map(|entry| build_definition(entry, &rename)).collect()
        };
        let mut restoration = Self {
            before_rows: build(before_rows),
            indexes: [build(indexes), build(&attachments)].concat(),
            links: build(links),
            ..Self::default()
        };
        for entry in &entries {
            let (origin, name) = (entry.identity().to_owned(), rename(entry.identity()));
            match entry.kind.as_str() {
                "SEQUENCE" => restoration.sequences.push((origin, json!({"name": name}))),
                "MATERIALIZED VIEW" if entry.facts["isEmptyView"] != true => restoration.materialized_views.push(name),
                "TABLE" => {
                    let table =
                        past.find_table("oid", &json!(entry.oid)).filter(|table| table["isPartitioned"] != true);
                    if let Some(mut table) = table.cloned() {
                        table["name"] = json!(name);
                        for column in table["columns"].as_array_mut().into_iter().flatten() {
                            column["type"] = json!(rename(column.text("type")));
                        }
                        restoration.tables.push((origin, table));
                    }
                }
                _ => {}
            }
        }
        restoration
    }

    /// The size of the new tables with their indexes.
    pub(crate) fn count_bytes(&self) -> i64 {
        self.tables.iter().filter_map(|(_, table)| table.number("bytes")).sum()
    }

    /// Fetches all that is needed from the copy.
    pub(crate) async fn stage(&mut self, transfer: &mut Transfer<'_>) -> Result<()> {
        for (origin, table) in &self.tables {
            transfer.stage(origin, table).await?;
        }
        for (origin, sequence) in &mut self.sequences {
            let mut state = transfer.from.call("read_sequence", &json!({"name": origin})).await?;
            state["name"] = sequence["name"].take();
            *sequence = state;
        }
        Ok(())
    }

    /// Returns the name of each new table with the number of its rows.
    pub(crate) async fn create_tables(&self, transfer: &mut Transfer<'_>) -> Result<Vec<(String, i64)>> {
        transfer.into.call("define", &json!(self.before_rows)).await?;
        let mut counts = Vec::new();
        for (_, table) in &self.tables {
            let name = table.text("name");
            (transfer.progress)(&format!("filling {name}"))?;
            let filled = transfer.into.call("fill", table).await?;
            if let Some(publication) = filled.given("publication") {
                return Err(Error::Refused(format!(
                    "the publication {publication} would send all rows of {name} again, which can stop its subscribers. \
                     Replace it with a publication that names its tables."
                )));
            }
            counts.push((name.to_owned(), filled.number("rows").unwrap_or_default()));
        }
        for (_, sequence) in &self.sequences {
            transfer.into.call("set_sequence", sequence).await?;
        }
        define(transfer, "building indexes", &self.indexes).await?;
        Ok(counts)
    }

    /// Returns a sentence for each materialized view that stays empty.
    pub(crate) async fn link_tables(&self, transfer: &mut Transfer<'_>) -> Result<Vec<String>> {
        define(transfer, "adding foreign keys, triggers and policies", &self.links).await?;
        let mut notes = Vec::new();
        for view in &self.materialized_views {
            (transfer.progress)(&format!("refreshing {view}"))?;
            if let Some(error) = transfer.into.call("refresh", &json!({"name": view})).await?.as_str() {
                notes.push(format!("The materialized view {view} is empty, because its refresh has failed: {error}"));
            }
        }
        Ok(notes)
    }
}

async fn define(transfer: &mut Transfer<'_>, step: &str, definitions: &[Value]) -> Result<()> {
    if !definitions.is_empty() {
        (transfer.progress)(step)?;
        transfer.into.call("define", &json!(definitions)).await?;
    }
    Ok(())
}

/// The argument of `define` in `restore.sql`.
fn build_definition(entry: &Entry, rename: &impl Fn(&str) -> String) -> Value {
    let mut sql = rename(&entry.definition);
    if entry.kind == "SCHEMA" {
        sql += &format!("ALTER SCHEMA {} OWNER TO {};", entry.identity(), quote_name(&entry.owner));
    }
    let is_for_superuser =
        entry.is(&RUN_BY_SUPERUSER) || entry.facts["isUnconditionalTrigger"] == true || entry.owner.is_empty();
    let joined: Vec<String> = entry.facts.items("joinedTables").iter().filter_map(Value::as_str).map(rename).collect();
    json!({
        "kind": entry.kind,
        "sql": sql,
        "role": (!is_for_superuser).then_some(&entry.owner),
        "schema": Some(&entry.schema).filter(|schema| !schema.is_empty()),
        "tablespace": entry.tablespace,
        "accessMethod": entry.access_method,
        "joinedTables": joined,
        "grantKind": entry.find_grant_kind(),
        "identity": rename(entry.identity()),
    })
}
