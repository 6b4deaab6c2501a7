//! Copies one table from a restored copy into a new schema of the running cluster. Nothing that exists there changes.

mod objects;
mod plan;

use serde::{Deserialize, Serialize};
use serde_json::json;

use self::{
    objects::Taken,
    plan::{Destination, Found},
};
use crate::{
    error::Result,
    logical_restore::{
        LogicalRestore, catalog::Catalog, restore::Restoration, selection::Comparison, transaction::PlannedDatabase,
    },
    server::{Server, ask, list_databases},
};

/// The names of a take's sessions begin with this.
pub(crate) const PREFIX: &str = "pgherd_take_";

/// What the user is told.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TakePlan {
    pub database: String,
    /// The new schema.
    pub schema: String,
    /// The table's name in the copy, and its name in the new schema.
    pub name: String,
    pub taken_name: String,
    pub bytes: i64,
    /// The running cluster has a table with the same name.
    pub has_namesake: bool,
    /// With these the user finishes the repair.
    pub statements: Vec<String>,
    /// What depended on the table, and is not in the statements.
    pub missing: Vec<String>,
}

pub(crate) struct Take {
    pub plan: TakePlan,
    target: PlannedDatabase,
    restoration: Restoration,
}

impl Take {
    /// Changes nothing.
    pub(crate) async fn prepare(
        restore: &LogicalRestore<'_>,
        wanted: &str,
        database: Option<&str>,
        app_database: &str,
    ) -> Result<Self> {
        let (database, table) = find_table(restore.from, wanted, database, app_database).await?;
        let target = PlannedDatabase::observe(restore.into, &database).await?;
        let script = include_str!("inspect.sql");
        let destination: Destination =
            ask(restore.into, &database, script, &[("table", &json!(table).to_string())]).await?;
        plan::validate_take(&table, &destination)?;
        let (past, present) =
            tokio::try_join!(restore.observe_past(&database), Catalog::observe(restore.into, &database))?;
        let (comparison, schema) = (Comparison::new(&past, &present), plan::name_schema(&destination));
        let taken = Taken::select(&comparison, &table, &schema)?;
        let has_namesake = destination.has_table;
        let (statements, missing) = if has_namesake {
            (vec![format!("DROP SCHEMA {schema} CASCADE;")], Vec::new())
        } else {
            taken.list_next_steps()
        };
        let restoration = taken.build_restoration(&table.owner);
        let (taken_name, bytes) = (format!("{schema}.{}", table.table), restoration.count_bytes());
        let plan =
            TakePlan { database, schema, name: table.name, taken_name, bytes, has_namesake, statements, missing };
        Ok(Self { plan, target, restoration })
    }

    /// Returns the number of rows.
    pub(crate) async fn apply(&mut self, restore: &LogicalRestore<'_>) -> Result<i64> {
        let mut transfer = restore.begin(&self.target.name, &self.target).await?;
        self.restoration.stage(&mut transfer).await?;
        transfer.end_staging().await?;
        let counts = self.restoration.create_tables(&mut transfer).await?;
        self.restoration.link_tables(&mut transfer).await?;
        transfer.into.commit(restore.run).await?;
        Ok(counts.iter().map(|(_, rows)| rows).sum())
    }
}

/// Looks in the named database. Without one it looks in the application's database, and then in all others.
async fn find_table(
    from: &Server<'_>,
    wanted: &str,
    named: Option<&str>,
    app_database: &str,
) -> Result<(String, Found)> {
    let all = list_databases(from).await?;
    let mut databases: Vec<&str> = match named {
        Some(named) => vec![named],
        None => all.values().map(String::as_str).collect(),
    };
    databases.sort_by_key(|database| *database != app_database);
    let (variables, mut found) = ([("wanted", wanted)], Vec::new());
    for database in databases {
        let tables: Vec<Found> = ask(from, database, include_str!("find.sql"), &variables).await?;
        found.extend(tables.into_iter().map(|table| (database.to_owned(), table)));
        if database == app_database && !found.is_empty() {
            break;
        }
    }
    plan::choose_table(found, from.name, wanted)
}
