//! Creates objects of the copy in the running cluster, and fills the new tables. It never drops or replaces an object.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::{
    archive::Entry, catalog::Catalog, selection::Ids, tables::Table, transaction::Transaction, transfer::Transfer,
};
use crate::{
    error::{Error, Result},
    schema::{CreationStage, Definition, Plan, Reset, group_definitions},
};

/// The objects to create, in the order of the fields. A name in a pair is that in the copy.
#[derive(Default)]
pub(crate) struct Restoration {
    before_rows: Vec<Definition>,
    tables: Vec<(String, Table)>,
    sequences: Vec<(String, Sequence)>,
    indexes: Vec<Definition>,
    /// Foreign keys, triggers, policies, and whatever else may lock tables that are in use. The grants follow them.
    links: Vec<Definition>,
    /// The name of each materialized view, with its refresh.
    materialized_views: Vec<(String, Definition)>,
}

/// The answer of `read_sequence` in `restore.sql`.
#[derive(Default, Deserialize, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Sequence {
    name: String,
    /// The column that it fills, if that was asked for.
    column: Option<String>,
    value: i64,
    is_called: bool,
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
        let (attachments, mut entries): (Vec<&Entry>, Vec<&Entry>) = entries.iter().partition(|entry| {
            entry.is(&["TABLE ATTACH", "INDEX ATTACH"]) && entry.dependencies.iter().any(|id| other_tables.contains(id))
        });
        entries.sort_by_key(|entry| entry.stage);
        let (before_rows, after_rows) =
            entries.split_at(entries.partition_point(|entry| entry.stage == CreationStage::BeforeRows));
        let plan = Plan::new(past.entries.iter().map(|entry| &entry.object), &past.facts);
        let last_index = after_rows.iter().rposition(|entry| entry.is(&["CONSTRAINT", "INDEX", "INDEX ATTACH"]));
        let (indexes, links) = after_rows.split_at(last_index.map_or(0, |last| last + 1));
        let build = |entries: &[&Entry]| -> Vec<Definition> {
            entries.iter().map(|entry| build_definition(&plan, entry, &rename)).collect()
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
                "SEQUENCE" => restoration.sequences.push((origin, Sequence { name, ..Sequence::default() })),
                "MATERIALIZED VIEW" => {
                    restoration.materialized_views.extend(plan.build_refresh(entry).map(|it| (name, it)))
                }
                "TABLE" => {
                    if let Some(table) = past.find_table(entry.oid).filter(|table| !table.is_partitioned) {
                        let mut table = Table { name, ..table.clone() };
                        for column in &mut table.columns {
                            column.type_ = rename(&column.type_);
                        }
                        restoration.tables.push((origin, table));
                    }
                }
                _ => {}
            }
        }
        restoration
    }

    /// The new tables that get rows.
    pub(crate) fn list_tables(&self) -> impl Iterator<Item = &Table> {
        self.tables.iter().map(|(_, table)| table)
    }

    /// The size of the new tables with their indexes.
    pub(crate) fn count_bytes(&self) -> i64 {
        self.list_tables().map(|table| table.bytes).sum()
    }

    /// Fetches all that is needed from the copy.
    pub(crate) async fn stage(&mut self, transfer: &mut Transfer<'_>) -> Result<()> {
        for (origin, table) in &self.tables {
            require_unpublished(&mut transfer.into, &table.name).await?;
            transfer.stage(origin, table).await?;
        }
        for (origin, sequence) in &mut self.sequences {
            let state = transfer.from.call("read_sequence", &json!({"name": origin})).await?;
            *sequence = Sequence { name: sequence.name.clone(), ..state };
        }
        Ok(())
    }

    /// Returns the name of each new table with the number of its rows.
    pub(crate) async fn create_tables(&self, transfer: &mut Transfer<'_>) -> Result<Vec<(String, i64)>> {
        transfer.into.perform("define", &group_definitions(&self.before_rows)).await?;
        let mut counts = Vec::new();
        for table in self.list_tables() {
            transfer.run.report(&format!("filling {}", table.name))?;
            counts.push((table.name.clone(), transfer.into.call("fill_and_analyze", table).await?));
        }
        for (_, sequence) in &self.sequences {
            transfer.into.perform("set_sequence", sequence).await?;
        }
        if !self.indexes.is_empty() {
            transfer.run.report("building indexes")?;
            transfer.into.perform("define", &group_definitions(&self.indexes)).await?;
        }
        Ok(counts)
    }

    /// Returns what [`Self::create_tables`] would, and creates nothing.
    pub(crate) async fn count_staged(&self, transfer: &mut Transfer<'_>) -> Result<Vec<(String, i64)>> {
        let mut counts = Vec::new();
        for table in self.list_tables() {
            counts.push((table.name.clone(), transfer.into.call("count_staged", table).await?));
        }
        Ok(counts)
    }

    /// Returns a sentence for each materialized view that stays empty.
    pub(crate) async fn link_tables(&self, transfer: &mut Transfer<'_>) -> Result<Vec<String>> {
        if !self.links.is_empty() {
            transfer.run.report("adding foreign keys, triggers and policies")?;
            if let Some(error) =
                transfer.into.call::<Option<String>>("define_links", &group_definitions(&self.links)).await?
            {
                return Err(Error::Refused(format!(
                    "a foreign key can't come back, because rows were changed since: {error}"
                )));
            }
        }
        let mut notes = Vec::new();
        for (view, refresh) in &self.materialized_views {
            transfer.run.report(&format!("refreshing {view}"))?;
            if let Some(error) = transfer.into.call::<Option<String>>("refresh", &[[refresh]]).await? {
                notes.push(format!("The materialized view {view} is empty, because its refresh has failed: {error}"));
            }
        }
        Ok(notes)
    }
}

/// A subscriber still has the rows of a dropped table, and it lacks a table that is new.
pub(crate) async fn require_unpublished(into: &mut Transaction, table: &str) -> Result<()> {
    match into.call::<Option<String>>("find_publication", &table).await? {
        Some(publication) => Err(Error::Refused(format!(
            "the publication {publication} would send all rows of {table}, which can stop its subscribers. \
             Replace it with a publication that names its tables."
        ))),
        None => Ok(()),
    }
}

fn build_definition(plan: &Plan<'_>, entry: &Entry, rename: &impl Fn(&str) -> String) -> Definition {
    let mut definition = plan.build_definition(entry);
    definition.sql = rename(&definition.sql);
    for loan in &mut definition.loans {
        loan.name = rename(&loan.name);
    }
    definition.reset =
        entry.find_grant_kind().map(|kind| Reset { kind: kind.to_owned(), name: rename(entry.identity()) });
    definition
}
