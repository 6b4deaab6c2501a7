//! What one call of the operator is about: the source, the databases that move, and what the user has chosen.

use pgherd_core::{
    agent_api::{MigrationOptions, MigrationRequest},
    moving::databases::{Moving, SourceDatabase, choose_databases},
};
use pgherd_sessions::sql::{OwnServer, Session, SqlError};

use super::{access::Access, kind::ServerKind, side::Side, statements::DATABASES};
use crate::{
    Instance, MigrationError, Migrator, TIMEOUT, connect_here,
    copy::properties::{Declared, Translation},
    hosted::former_role,
    preflight::definitions::Reader,
};

pub(crate) struct Plan<'a> {
    pub(crate) migrator: &'a Migrator,
    pub(crate) instance: &'a Instance,
    pub(crate) server: &'a OwnServer,
    pub(crate) request: &'a MigrationRequest,
    pub(crate) source: Access,
    pub(crate) databases: Vec<Moving>,
    pub(crate) declared: Declared,
    /// The name here for the role `postgres` of a hosted source.
    pub(crate) former_role: Option<String>,
}

impl<'a> Plan<'a> {
    /// `admins` are sessions with the source and with this cluster.
    pub(crate) async fn observe(
        migrator: &'a Migrator,
        instance: &'a Instance,
        request: &'a MigrationRequest,
        source: Access,
        admins: [&Session; 2],
    ) -> Result<Self, MigrationError> {
        let [theirs, _] = admins;
        let rows = theirs.query(DATABASES, &[]).await?;
        let found: Vec<_> =
            rows.iter().map(|row| SourceDatabase { name: row.get(0), is_out_of_reach: row.get(1) }).collect();
        let new_name = request.options.postgres_database.as_deref();
        let databases = choose_databases(&found, &request.databases, new_name, source.kind().has_vendor())?;
        let former_role = former_role::find(&source, admins).await?;
        Ok(Self {
            migrator,
            instance,
            server: &instance.server,
            request,
            source,
            databases,
            declared: Declared::new(instance, request),
            former_role,
        })
    }

    pub(crate) fn options(&self) -> &MigrationOptions {
        &self.request.options
    }

    /// What a remembered answer depends on.
    pub(crate) fn name_question(&self) -> String {
        format!("{:?} {:?}", self.databases, self.options())
    }

    pub(crate) fn translation(&self) -> Translation<'_> {
        Translation {
            kind: self.source.kind(),
            postgres_database: self.options().postgres_database.as_deref(),
            postgres_role: self.former_role.as_deref(),
            marks_role: self.options().postgres_role.is_none(),
        }
    }

    pub(crate) async fn reader(&self, sessions: [&Session; 2]) -> Result<Reader<'_>, SqlError> {
        Reader::new(sessions, self.options(), self.former_role.as_deref()).await
    }

    /// The source, and this cluster.
    pub(crate) async fn connect(&self, [their_admin, own_admin]: [Session; 2]) -> Result<[Side; 2], SqlError> {
        let mut ours = Side { admin: own_admin, databases: Vec::new(), kind: ServerKind::SelfManaged };
        for Moving { here, .. } in &self.databases {
            ours.databases.push((here.clone(), connect_here(self.server, here, TIMEOUT).await?));
        }
        let names = self.databases.iter().map(|database| database.there.clone()).collect();
        Ok([Side::of_source(&self.source, their_admin, names).await?, ours])
    }
}
