//! Reverses the last undo of an id in one transaction, from the journal and the rows that the undo has saved.
//!
//! It needs no temporary copy. It leaves each row alone that was written since the undo, and it never drops an object.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{
    record::{Record, RecordedUndo},
    rows::{FOR_CLUSTER, put_back, require_foreign_keys},
    verdict::Counts,
};
use crate::{
    entry_id::EntrySpan,
    error::{Error, Result},
    logical_restore::transaction::PlannedDatabase,
    runner::run::Run,
    server::{Server, list_databases},
};

/// What the user is told.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TakeBackPlan {
    /// The id that the undo was given.
    pub id: EntrySpan,
    pub database: String,
    /// It has the saved rows.
    pub schema: String,
    pub tables: Vec<String>,
    /// The undo has brought back dropped objects, which stay.
    pub has_drops: bool,
    /// An earlier undo of the same id stays in force.
    pub has_earlier: bool,
}

pub(crate) struct TakeBack {
    pub plan: TakeBackPlan,
    database: PlannedDatabase,
    record: Record,
    undo: RecordedUndo,
}

fn name_table(source: &Value) -> &str {
    source["name"].as_str().unwrap_or_default()
}

impl TakeBack {
    /// Changes nothing.
    pub(crate) async fn prepare(server: &Server<'_>, id: EntrySpan) -> Result<Self> {
        let mut schema = String::new();
        for name in list_databases(server).await?.into_values() {
            let database = PlannedDatabase::observe(server, &name).await?;
            let record = Record::observe(server, &name, id).await?;
            schema.clone_from(&record.schema);
            let Some(undo) = record.list_in_force().next_back().cloned() else { continue };
            let plan = TakeBackPlan {
                id: undo.id,
                database: name,
                schema,
                tables: undo.sources.iter().map(|source| name_table(source).to_owned()).collect(),
                has_drops: undo.has_drops,
                has_earlier: record.list_in_force().count() > 1,
            };
            return Ok(Self { plan, database, record, undo });
        }
        Err(Error::NotFound(format!(
            "No database has an undo of {id} in the schema {schema}. The undo is taken back already, or it has repaired no rows, or the schema was dropped."
        )))
    }

    /// Returns what it has done to each table.
    pub(crate) async fn apply(&self, run: &Run<'_>) -> Result<Vec<(String, Counts)>> {
        let mut into = self.database.begin(run).await?;
        self.record.require_unchanged(&run.primary, &self.database.name).await?;
        into.execute(FOR_CLUSTER).await?;
        into.execute(include_str!("sql/take_back.sql")).await?;
        into.limit_idle_time().await?;
        let mut sources: Vec<Value> = Vec::new();
        for source in &self.undo.sources {
            let source = into.call("find_source", source).await?;
            into.perform("lock", &source).await?;
            into.perform("plan_take_back", &source).await?;
            sources.push(source);
        }
        // A row that stays can keep further rows from going back.
        while into.call::<i64>("find_blockers", &sources).await? > 0 {}
        let mut tables = Vec::new();
        for source in &mut sources {
            let counts: Counts = into.call("count_take_back", source).await?;
            source["counts"] = json!(counts);
            put_back(&mut into, name_table(source), source).await?;
            into.perform("record_taken_rows", source).await?;
            tables.push((name_table(source).to_owned(), counts));
        }
        for source in &sources {
            require_foreign_keys(&mut into, source).await?;
        }
        into.perform("record_take_back", &self.undo).await?;
        // Nothing is undone any more only if no other undo of the id was ever recorded.
        let is_whole = self.record.undos.len() == 1
            && !self.undo.has_drops
            && tables.iter().all(|(_, counts)| counts.changed_since == 0);
        let extent = if is_whole { "taken back" } else { "partly" };
        let marks = self.undo.positions.iter().map(|position| format!("{position} {extent}"));
        into.mark_undone(&marks.collect::<Vec<_>>()).await?;
        into.commit(run).await.map(|()| tables)
    }
}
