//! Reads the schemas and grants of a database on both servers, in a form that can be compared. It only reads.

use pgherd_core::{
    agent_api::MigrationOptions,
    moving::definitions::Definitions,
    postgres::{
        roles::OWN_ROLES,
        session_settings::{PORTABLE_VALUES, render_statements},
    },
};
use pgherd_sessions::sql::{SUPERUSER, Session, SqlError};

use crate::servers::version::observe_major;

/// The keywords differ between versions, so all names are quoted. The server must give up before the session does.
const BEGIN: &str = "BEGIN READ ONLY; SET LOCAL quote_all_identifiers = on; SET LOCAL TimeZone = UTC; SET LOCAL jit = off; \
    SET LOCAL lock_timeout = '3s'";
const ROLES: &str = "SELECT rolname::text FROM pg_roles";

/// How much of each object counts.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Depth {
    /// Its name, owner, columns and grants. Reading these locks no table.
    Outline,
    /// Also the expressions of its defaults, checks, indexes and views.
    Full,
}

/// What makes the definitions of two servers comparable.
pub(crate) struct Reader<'a> {
    options: &'a MigrationOptions,
    /// What the source's role `postgres` is called here.
    postgres_role: &'a str,
    is_same_major: bool,
    /// pgherd's own roles, and those that exist only here.
    ignored_roles: Vec<String>,
}

impl<'a> Reader<'a> {
    /// The sessions may be in any database.
    pub(crate) async fn new(
        [theirs, ours]: [&Session; 2],
        options: &'a MigrationOptions,
        former_role: Option<&'a str>,
    ) -> Result<Self, SqlError> {
        let (there, postgres_role) = (theirs.list(ROLES).await?, former_role.unwrap_or(SUPERUSER));
        let mut ignored_roles = ours.list(ROLES).await?;
        ignored_roles
            .retain(|name| OWN_ROLES.contains(&name.as_str()) || !(there.contains(name) || name == postgres_role));
        let is_same_major = observe_major(theirs).await? == observe_major(ours).await?;
        Ok(Self { options, postgres_role, is_same_major, ignored_roles })
    }

    /// The grants of these roles don't count.
    pub(crate) fn ignoring(mut self, roles: impl IntoIterator<Item = String>) -> Self {
        self.ignored_roles.extend(roles);
        self
    }

    pub(crate) async fn read_source(&self, theirs: &Session, depth: Depth) -> Result<Definitions, SqlError> {
        self.read(theirs, depth, self.postgres_role).await
    }

    pub(crate) async fn read_both(
        &self,
        [theirs, ours]: [&Session; 2],
        depth: Depth,
    ) -> Result<[Definitions; 2], SqlError> {
        let (source, here) = tokio::join!(self.read_source(theirs, depth), self.read(ours, depth, SUPERUSER));
        Ok([source?, here?])
    }

    async fn read(&self, session: &Session, depth: Depth, postgres_role: &str) -> Result<Definitions, SqlError> {
        session.execute(&format!("{}{BEGIN}", render_statements(&PORTABLE_VALUES))).await?;
        let (schemas, extensions) = (&self.options.left_out_schemas, &self.options.left_out_extensions);
        let is_full = depth == Depth::Full;
        let values: [&(dyn tokio_postgres::types::ToSql + Sync); 6] =
            [&is_full, &self.is_same_major, &postgres_role, &self.ignored_roles, schemas, extensions];
        let rows = session.query(include_str!("definitions.sql"), &values).await;
        session.execute("ROLLBACK").await?;
        Ok(rows?.iter().map(|row| (row.get(0), row.get(1))).collect())
    }
}
