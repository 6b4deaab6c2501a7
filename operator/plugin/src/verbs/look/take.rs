//! `look --take`: copies one table from a restored copy into a new schema of the running cluster. Nothing that exists there changes.

mod objects;
mod plan;

use serde_json::json;

use self::{
    objects::Taken,
    plan::{Destination, Found},
};
use super::{
    confirm, count_rows,
    logical_restore::{
        LogicalRestore, ask, catalog::Catalog, checks::require_room, find_instances, host::Host, list_databases,
        restore::Restoration, selection::Comparison, transfer::Transfer,
    },
    open::{self, Moment},
    print_statements,
};
use crate::{
    api::CLUSTERS,
    cli::Look,
    error::{DONE, Error, Result},
    exec::Server,
    objects::Cluster,
    screens::layout::size,
    session::Session,
    verbs::psql::find_database,
    wait,
};

/// `look` is the copy if this call has just opened it.
pub(super) async fn run(
    session: &Session,
    call: &Look,
    cluster: &Cluster,
    look: Option<Cluster>,
    wanted: &str,
    database: Option<&str>,
) -> Result<i32> {
    let copy = match look {
        Some(look) => look,
        None => find_copy(session, call).await?,
    };
    let (from, into) = find_instances(session, &copy, cluster).await?;
    let progress = |step: &str| session.say_step(step);
    let restore = LogicalRestore::new("pgherd_take_", &from, &into, &progress);
    let mut take = wait::limit(session, Take::prepare(&restore, &copy, wanted, database)).await?;
    let bytes = take.restoration.count_bytes();
    require_room(cluster, bytes)?;
    let Take { table, schema, database, .. } = &take;
    let (name, size) = (&table.name, size(bytes));
    confirm(
        call,
        &format!("{name} ({size}) goes into the new schema {schema} of the database {database} in {}.", cluster.name()),
    )
    .await?;
    open::require_unchanged(session, &copy).await?;
    let rows = wait::limit(session, take.apply(&restore)).await.map_err(|error| match error {
        Error::Failed(why) => Error::Failed(format!("The take has changed nothing. {why}")),
        error => error,
    })?;
    report(session, &take, rows)
}

pub(super) struct Take {
    database: String,
    schema: String,
    table: Found,
    /// The running cluster has a table with the same name.
    has_namesake: bool,
    restoration: Restoration,
    /// With these the user finishes the repair.
    pub statements: Vec<String>,
    /// What depended on the table, and is not in the statements.
    pub missing: Vec<String>,
}

impl Take {
    /// Changes nothing.
    pub(super) async fn prepare(
        restore: &LogicalRestore<'_, impl Server>,
        copy: &Cluster,
        wanted: &str,
        database: Option<&str>,
    ) -> Result<Self> {
        let (database, table) = find_table(restore.from, copy, wanted, database).await?;
        let script = include_str!("take/inspect.sql");
        let target: Destination = ask(restore.into, &database, script, &[("table", &json!(table).to_string())]).await?;
        plan::validate_take(&table, &target)?;
        let (past, present) =
            tokio::try_join!(restore.observe_past(&database), Catalog::observe(restore.into, &database))?;
        let (comparison, schema) = (Comparison::new(&past, &present), plan::name_schema(&target));
        let taken = Taken::select(&comparison, &table, &schema)?;
        let has_namesake = target.has_table;
        let (statements, missing) = if has_namesake {
            (vec![format!("DROP SCHEMA {schema} CASCADE;")], Vec::new())
        } else {
            taken.list_next_steps()
        };
        let restoration = taken.build_restoration(&table.owner);
        Ok(Self { database, schema, table, has_namesake, restoration, statements, missing })
    }

    /// Returns the number of rows.
    pub(super) async fn apply(&mut self, restore: &LogicalRestore<'_, impl Host>) -> Result<i64> {
        let _watchdog = restore.start_watchdog()?;
        let mut transfer = Transfer::begin(restore, &self.database, &self.database).await?;
        self.restoration.stage(&mut transfer).await?;
        transfer.end_staging().await?;
        let counts = self.restoration.create_tables(&mut transfer).await?;
        self.restoration.link_tables(&mut transfer).await?;
        transfer.into.commit().await?;
        Ok(counts.iter().map(|(_, rows)| rows).sum())
    }
}

async fn find_copy(session: &Session, call: &Look) -> Result<Cluster> {
    if let Some(name) = &call.from {
        return session.api.get(CLUSTERS, name).await;
    }
    let advice = "Add --before or --at, or name a restored copy with --from.";
    let none = || {
        Error::Refused(format!("there is no {} to take the table from. {advice}", Moment::Before.name_copy(&call.name)))
    };
    open::find(session, &call.name, Moment::Before).await?.ok_or_else(none)
}

/// Looks in the named database. Without one it looks in the application's database, and then in all others.
async fn find_table(from: &impl Server, copy: &Cluster, wanted: &str, named: Option<&str>) -> Result<(String, Found)> {
    let all = list_databases(from).await?;
    let mut databases: Vec<&str> = match named {
        Some(named) => vec![named],
        None => all.values().map(String::as_str).collect(),
    };
    databases.sort_by_key(|database| *database != find_database(copy));
    let (variables, mut found) = ([("wanted", wanted)], Vec::new());
    for database in databases {
        let tables: Vec<Found> = ask(from, database, include_str!("take/find.sql"), &variables).await?;
        found.extend(tables.into_iter().map(|table| (database.to_owned(), table)));
        if database == find_database(copy) && !found.is_empty() {
            break;
        }
    }
    plan::choose_table(found, copy.name(), wanted)
}

fn report(session: &Session, take: &Take, rows: i64) -> Result<i32> {
    let Take { database, schema, table, statements, missing, .. } = take;
    let (name, taken) = (&table.name, format!("{schema}.{}", table.table));
    if session.wants_json {
        return session.print_object(&json!({
            "database": database, "schema": schema, "table": taken, "rows": rows, "statements": statements, "missing": missing,
        }));
    }
    session.say(&format!("{taken} is in the database {database}, with {}.", count_rows(rows)))?;
    if take.has_namesake {
        session.say(&format!("{name} exists too, and is unchanged. A key may belong to another row there by now, so compare the rows before you copy any. Then drop the new schema:"))?;
        print_statements(statements)?;
    } else {
        session.say(&format!("These statements put it back as {name}:"))?;
        print_statements(&[&["BEGIN;".to_owned()], &statements[..], &["COMMIT;".to_owned()]].concat())?;
    }
    if !missing.is_empty() {
        session.say(&format!("These objects stay missing: {}.", missing.join(", ")))?;
    }
    Ok(DONE)
}
