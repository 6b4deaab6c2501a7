//! `undo --take-back`: reverses the last undo of an id in one transaction, from the journal and the rows that the undo has saved.
//!
//! It needs no temporary copy. It leaves each row alone that was written since the undo, and it never drops an object.

use serde_json::{Value, json};

use super::{
    PREFIX,
    announce::announce,
    record::{Record, RecordedUndo},
    report::describe_tables,
    rows::{FOR_CLUSTER, put_back, require_foreign_keys},
    verdict::Counts,
};
use crate::{
    cli::Look,
    entry_id::EntrySpan,
    error::{DONE, Error, PARTLY_UNDONE, Result},
    exec::{EXEC, Instance, Server},
    json::Fields,
    objects::Cluster,
    session::Session,
    verbs::look::{
        confirm, count_rows, join_names,
        logical_restore::{LogicalRestore, list_databases, transaction::Transaction},
    },
    wait,
};

pub(crate) struct TakeBack {
    database: String,
    schema: String,
    undo: RecordedUndo,
    /// An earlier undo of the same id stays in force.
    has_earlier: bool,
    /// No other undo of the id was ever recorded, so nothing is undone once all rows of this one are back.
    is_only: bool,
}

pub(crate) async fn run(session: &Session, call: &Look, cluster: &Cluster, id: EntrySpan) -> Result<i32> {
    let no_primary = || Error::Refused(format!("{} has no primary.", call.name));
    let primary = Instance { session, pod: cluster.primary().ok_or_else(no_primary)? };
    session.api.require("create", EXEC, primary.pod).await?;
    let plan = wait::limit(session, TakeBack::prepare(&primary, id)).await?;
    let (id, database) = (plan.undo.id, &plan.database);
    let names: Vec<String> = plan.undo.sources.iter().map(|source| source.text("name").to_owned()).collect();
    session.say(&format!(
        "The rows that the undo of {id} has written go back to how they were before it. Writes to these tables wait meanwhile: {}.",
        join_names(&names)
    ))?;
    confirm(call, &format!("This changes the running cluster {}.", call.name)).await?;
    session.note_unfinished("An undo is taken back either completely or not at all.".to_owned());
    let tables = wait::limit(session, plan.apply(&primary)).await?;
    let staying: i64 = tables.iter().map(|(_, counts)| counts.changed_since).sum();
    let (code, result, extent) = match staying == 0 && !plan.undo.has_drops {
        true => (DONE, "TakenBack", "taken back"),
        false => (PARTLY_UNDONE, "PartlyTakenBack", "partly taken back"),
    };
    let what = format!("the undo of {id} was {extent} in the database {database}");
    announce(session, cluster, "UndoTakenBack", &what, &tables).await;
    if session.wants_json {
        let tables: Value = tables.iter().map(|(table, counts)| counts.summarize(table)).collect();
        let summary =
            json!({"id": id, "result": result, "database": database, "tables": tables, "savedIn": plan.schema});
        return session.print_object(&summary).map(|_| code);
    }
    let mut lines = describe_tables(format!("The undo of {id} is {extent} in the database {database}."), &tables);
    if staying > 0 {
        let rows = count_rows(staying);
        lines.push(format!("It has skipped {rows} that somebody has written since, or on which other rows depend."));
    }
    lines.extend(plan.undo.has_drops.then(|| "The dropped tables and other objects that came back stay.".to_owned()));
    lines.extend(
        plan.has_earlier.then(|| "To take back the earlier undo of this id too, repeat the command.".to_owned()),
    );
    lines.iter().try_for_each(|line| session.say(line)).map(|()| code)
}

impl TakeBack {
    /// Changes nothing.
    pub(crate) async fn prepare(server: &impl Server, id: EntrySpan) -> Result<Self> {
        let mut schema = String::new();
        for database in list_databases(server).await?.into_values() {
            let record = Record::observe(server, &database, id).await?;
            let (has_earlier, is_only) = (record.list_in_force().count() > 1, record.undos.len() == 1);
            schema = record.schema;
            if let Some(undo) = record.undos.into_iter().rfind(|undo| !undo.is_taken_back) {
                return Ok(Self { database, schema, undo, has_earlier, is_only });
            }
        }
        Err(Error::NotFound(format!(
            "No database has an undo of {id} in the schema {schema}. The undo is taken back already, or it has repaired no rows, or the schema was dropped."
        )))
    }

    /// Returns what it has done to each table.
    pub(crate) async fn apply(&self, server: &impl Server) -> Result<Vec<(String, Counts)>> {
        let restore = LogicalRestore::new(PREFIX, server, server, &|_| Ok(()));
        let _watchdog = restore.start_watchdog()?;
        let mut into = Transaction::begin(server, &restore.name_connection(&self.database)).await?;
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
            put_back(&mut into, source.text("name"), source).await?;
            into.perform("record_taken_rows", source).await?;
            tables.push((source.text("name").to_owned(), counts));
        }
        for source in &sources {
            require_foreign_keys(&mut into, source).await?;
        }
        into.perform("record_take_back", &self.undo).await?;
        let is_whole =
            self.is_only && !self.undo.has_drops && tables.iter().all(|(_, counts)| counts.changed_since == 0);
        let extent = if is_whole { "taken back" } else { "partly" };
        let marks = self.undo.positions.iter().map(|position| format!("{position} {extent}"));
        into.mark_undone(&marks.collect::<Vec<_>>()).await?;
        into.commit().await.map(|()| tables)
    }
}
