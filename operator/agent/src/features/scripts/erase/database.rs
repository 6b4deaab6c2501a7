//! The statements that erase old values in one database.

use std::{collections::BTreeSet, time::Duration};

use crate::{
    base::layout::Layout,
    features::scripts::login::connect_admin,
    postgres::{
        sql::{Session, SqlError},
        views::fill_views,
    },
};

const FILLED_VIEWS: &str =
    "SELECT oid::regclass::text FROM pg_class WHERE relkind = 'm' AND relispopulated ORDER BY oid";
/// Analyzing the parent of a foreign table would fetch rows from the other server, which may be production.
const ANALYZE: &str = "SELECT 'ANALYZE ' || CASE WHEN EXISTS (SELECT FROM pg_inherits JOIN pg_foreign_table ON ftrelid = inhrelid) \
    THEN string_agg(oid::regclass::text, ', ') ELSE '' END \
    FROM pg_class WHERE relkind IN ('r', 'm') AND NOT relhassubclass AND relpersistence <> 't'";
const SAVED_SCHEMAS: &str = "SELECT quote_ident(nspname) FROM pg_namespace WHERE starts_with(nspname, 'pgherd_saved_')";
const FOLDER: &str = "SELECT 'base/' || oid FROM pg_database WHERE datname = current_database()";
const FILES: &str = "SELECT path FROM pg_class, pg_relation_filepath(oid) path WHERE path IS NOT NULL";

/// Two sessions of the superuser in one database.
pub(super) struct Database {
    /// It has only `pg_catalog` in its search path, so its queries call no function of a user.
    pub(super) admin: Session,
    /// It runs maintenance commands, for which PostgreSQL becomes each table's owner. Before PostgreSQL 17, the functions in indexes and
    /// views may rely on the schema `public` in the search path.
    maintenance: Session,
}

impl Database {
    pub(super) async fn open(layout: &Layout, name: &str) -> Result<Self, SqlError> {
        let (admin, maintenance) = (connect_admin(layout, name).await?, connect_admin(layout, name).await?);
        maintenance.execute("SET search_path = pg_catalog, public").await?;
        Ok(Self { admin, maintenance })
    }

    /// Runs a maintenance command, for as long as it takes.
    pub(super) async fn run(&self, command: &str) -> Result<(), SqlError> {
        self.maintenance.execute_within(command, Duration::MAX).await
    }

    /// The first column of a query.
    pub(super) async fn list(&self, query: &str) -> Result<Vec<String>, SqlError> {
        Ok(self.admin.query(query, &[]).await?.iter().map(|row| row.get(0)).collect())
    }

    /// Drops the rows that undos have saved. A script can't mask them, because each undo has a schema with another name.
    pub(super) async fn drop_saved_rows(&self) -> Result<(), SqlError> {
        for schema in self.list(SAVED_SCHEMAS).await? {
            // With this setting, an event trigger that forbids drops does not fire.
            let statement = format!("SET LOCAL session_replication_role = replica; DROP SCHEMA {schema} CASCADE");
            self.admin.execute_within(&statement, Duration::MAX).await?;
        }
        Ok(())
    }

    /// Fills the materialized views from the masked tables. Returns those that stay empty.
    ///
    /// All are emptied first. A view then can't be filled before the views that it reads, even if it reads them through a function.
    pub(super) async fn refresh_views(&self) -> Result<Vec<String>, SqlError> {
        let empty = self.list(FILLED_VIEWS).await?;
        for view in &empty {
            self.run(&format!("REFRESH MATERIALIZED VIEW {view} WITH NO DATA")).await?;
        }
        Ok(fill_views(&self.maintenance, empty).await?.into_iter().map(|(view, _)| view).collect())
    }

    /// `ANALYZE` would keep the statistics of an empty table.
    pub(super) async fn delete_statistics(&self) -> Result<(), SqlError> {
        self.run("DELETE FROM pg_catalog.pg_statistic; DELETE FROM pg_catalog.pg_statistic_ext_data").await
    }

    pub(super) async fn analyze(&self) -> Result<(), SqlError> {
        self.run(&self.list(ANALYZE).await?.concat()).await
    }

    /// The database's folder and the first file of each relation, as paths in the data directory.
    pub(super) async fn list_files(&self) -> Result<(String, BTreeSet<String>), SqlError> {
        Ok((self.list(FOLDER).await?.concat(), self.list(FILES).await?.into_iter().collect()))
    }
}
