//! Advice for the tools that apply migrations. Each keeps its own record of them, which an undo may leave as it is. Pure.

use crate::{
    accident::{Accident, loss::Kind},
    logical_restore::catalog::Catalog,
};

const DELETE_ROW: &str = "delete its row there";
/// The table of each tool, and how the tool forgets a migration without running it backwards.
const TOOLS: [(&str, &str); 8] = [
    ("django_migrations", "run manage.py migrate --fake APP PREVIOUS_MIGRATION"),
    ("alembic_version", "run alembic stamp PREVIOUS_REVISION"),
    ("schema_migrations", "delete its row there, or set the previous version if the table has only one row"),
    ("flyway_schema_history", DELETE_ROW),
    ("databasechangelog", DELETE_ROW),
    ("_prisma_migrations", DELETE_ROW),
    ("knex_migrations", DELETE_ROW),
    ("\"__EFMigrationsHistory\"", DELETE_ROW),
];

/// A sentence, if the accident has changed definitions in a database that such a tool manages.
pub(super) fn advise(present: &Catalog, accident: &Accident) -> Option<String> {
    accident
        .losses
        .iter()
        .find(|loss| matches!(loss.kind, Kind::Dropped | Kind::ObjectDropped | Kind::ObjectCreated))?;
    present.database.tables.iter().find_map(|table| {
        let (_, advice) = TOOLS.iter().find(|(name, _)| table.name.rsplit('.').next() == Some(name))?;
        Some(format!("If the accident was a migration, and {} still counts it as applied, {advice}.", table.name))
    })
}
