//! Finds the rights that the migration's login lacks on a hosted source. Attempts decide whether it lacks one, and the catalog says which
//! statement would grant it. It changes nothing.

mod advice;
mod attempts;

use std::collections::BTreeSet;

use pgherd_core::{agent_api::MigrationBlocker, message::name_some};
use pgherd_sessions::sql::{Session, SqlError};

use self::attempts::{attempt, may_replicate, may_subscribe, try_publishing};
use super::grants::CLOSE;
use crate::servers::{statements::IS_LEFT_OUT, version::observe_major};

/// The roles that the login needs to close the databases $1. Without `pg_monitor`, the kind of other sessions is hidden, so none would be
/// found and ended.
const GROUPS: &str = "WITH moving AS (SELECT * FROM pg_database WHERE datname::text = ANY ($1)) \
    SELECT rolname::text FROM pg_roles WHERE NOT rolsuper AND NOT pg_has_role(oid, 'USAGE') \
      AND (rolname IN ('pg_monitor', 'pg_signal_backend') OR oid IN (SELECT datdba FROM moving \
        UNION SELECT grantor FROM moving, aclexplode(datacl) WHERE privilege_type = 'CONNECT'))";
/// The other statements for the whole server. A member of the login would inherit its right to connect.
const OF_SERVER: &str = "WITH moving AS (SELECT * FROM pg_database WHERE datname::text = ANY ($1)), login AS (SELECT * FROM pg_roles WHERE rolname = session_user) \
    SELECT format('ALTER ROLE %I INHERIT', rolname) FROM login WHERE NOT rolinherit \
    UNION SELECT format('GRANT %s ON DATABASE %I TO %I', privilege, datname, session_user) FROM moving, unnest(ARRAY['CONNECT', 'CREATE']) privilege \
      WHERE NOT has_database_privilege(moving.oid, privilege) AND NOT has_database_privilege(datdba, moving.oid, privilege) \
    UNION SELECT format('REVOKE %I FROM %s', session_user, member::regrole) FROM pg_auth_members JOIN login ON login.oid = roleid \
      WHERE EXISTS (SELECT FROM pg_roles r WHERE r.rolcanlogin AND NOT r.rolsuper \
        AND pg_has_role(r.oid, member, 'USAGE') AND pg_has_role(r.oid, login.oid, 'USAGE'))";
const FOR_REPLICATION: &str = "SELECT format(CASE WHEN to_regrole('rds_replication') IS NULL OR pg_has_role(to_regrole('rds_replication'), 'USAGE') \
    THEN 'ALTER ROLE %I REPLICATION' ELSE 'GRANT rds_replication TO %I' END, session_user)";

const OF_SUPERUSER: &str = "SELECT quote_ident(rolname) FROM pg_database JOIN pg_roles r ON r.oid = datdba \
    WHERE datname = current_database() AND rolsuper AND NOT pg_has_role(datdba, 'USAGE')";

/// The tables and sequences that are copied.
const NEEDED: &str = "WITH needed AS (SELECT c.oid, relowner, relnamespace, relkind, relpersistence, relpages, relforcerowsecurity, rolname, rolsuper \
      FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_roles r ON r.oid = relowner \
      WHERE relkind IN ('r', 'p', 'S') AND nspname !~ '^(pg_|information_schema$)' AND NOT :is_left_out nspname::text \
        AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e'))";
/// One row for each owner. Its smallest table stands for all in an attempt, because a VACUUM seldom holds that one. Forced row security is an
/// blocker of its own.
const OWNERS: &str = "SELECT rolname::text AS name, rolsuper, pg_has_role(relowner, 'USAGE') AS is_joined, \
      (array_agg(oid::regclass::text ORDER BY relpages, oid) FILTER (WHERE relkind = 'r' AND relpersistence = 'p'))[1] AS sample, \
      bool_and(has_table_privilege(oid, 'SELECT') AND has_schema_privilege(relnamespace, 'USAGE')) AS is_readable, \
      bool_or(NOT relforcerowsecurity AND row_security_active(oid)) AS hides_rows, \
      array_agg(DISTINCT relnamespace::regnamespace::text) AS schemas \
    FROM needed GROUP BY relowner, rolname, rolsuper ORDER BY 1";
/// What even a member of the owner lacks.
const OF_DATABASE: &str = "SELECT format('GRANT USAGE ON SCHEMA %s TO %I', relnamespace::regnamespace, session_user) FROM needed \
      WHERE NOT has_schema_privilege(relnamespace, 'USAGE') AND NOT has_schema_privilege(relowner, relnamespace, 'USAGE') \
    UNION SELECT format('GRANT SELECT ON %s TO %I', oid::regclass, session_user) FROM needed \
      WHERE NOT has_table_privilege(oid, 'SELECT') AND NOT has_table_privilege(relowner, oid, 'SELECT') ORDER BY 1";

/// The missing rights.
#[derive(Default)]
pub(crate) struct Rights {
    /// The roles that the login has to join for their tables.
    owners: BTreeSet<String>,
    /// Those that it has to join for other reasons.
    groups: BTreeSet<String>,
    of_server: BTreeSet<String>,
    of_databases: Vec<MigrationBlocker>,
    /// What no statement can grant.
    blockers: Vec<String>,
    /// An attempt that has failed. It is told only if no missing right explains it.
    refusal: Option<String>,
}

impl Rights {
    pub(crate) async fn observe(admin: &Session, databases: &[&str]) -> Result<Self, SqlError> {
        let mut rights = Self::default();
        rights.groups.extend(admin.query(GROUPS, &[&databases]).await?.iter().map(|row| row.get(0)));
        rights.of_server.extend(admin.query(OF_SERVER, &[&databases]).await?.iter().map(|row| row.get(0)));
        if !may_replicate(admin).await? {
            rights.of_server.extend(admin.list(FOR_REPLICATION).await?);
        }
        Ok(rights)
    }

    pub(crate) async fn add_database(&mut self, session: &Session, name: &str) -> Result<(), SqlError> {
        let owners = session.query(&render_query(OWNERS), &[]).await?;
        let (joined, others): (Vec<_>, Vec<_>) = owners.iter().partition(|owner| owner.get("is_joined"));
        let mut of_superusers = BTreeSet::new();
        for owner in others {
            // PostgreSQL lets only an owner publish a table, but Supabase lets its administrator publish all.
            let sample = Vec::from_iter(owner.get::<_, Option<&str>>("sample"));
            if owner.get("is_readable") && try_publishing(session, &sample).await?.is_none() {
                if owner.get("hides_rows") {
                    self.of_server
                        .extend(session.list("SELECT format('ALTER ROLE %I BYPASSRLS', session_user)").await?);
                }
            } else if owner.get("rolsuper") {
                of_superusers.extend(owner.get::<_, Vec<&str>>("schemas"));
            } else {
                self.owners.insert(owner.get("name"));
            }
        }
        self.blockers.extend((!of_superusers.is_empty()).then(|| {
            format!(
                "in the database {name}, schemas have tables or sequences of a superuser, which the migration's login can't copy: {}. \
                 List these schemas in spec.migration.leaveOut.schemas, or give their tables another owner",
                name_some(&Vec::from_iter(of_superusers))
            )
        }));
        self.blockers.extend(session.list(OF_SUPERUSER).await?.iter().map(|owner| {
            format!(
                "in the database {name}, a superuser owns the database, so the migration's login can't close it: {owner}. Give it another \
                 owner, or leave it out of spec.migration.databases"
            )
        }));
        let commands = session.list(&render_query(OF_DATABASE)).await?;
        self.of_databases.extend((!commands.is_empty()).then(|| MigrationBlocker {
            message: format!("in the database {name}, the migration's login can't read all tables and sequences: let their owners grant that"),
            commands: commands.iter().map(|statement| format!("{statement};")).collect(),
        }));
        let samples: Vec<&str> = joined.iter().filter_map(|owner| owner.get("sample")).collect();
        let refusal = match try_publishing(session, &samples).await? {
            Some(why) => Some(format!("the source refuses to publish the tables of the database {name} ({why})")),
            None => attempt(session, &session.list(CLOSE).await?.concat())
                .await?
                .map(|why| format!("the source refuses to close the database {name} to applications ({why})")),
        };
        self.refusal = self.refusal.take().or(refusal);
        Ok(())
    }

    /// Adds the right to subscribe. False if the source has no way to grant it.
    pub(crate) async fn add_failback(&mut self, admin: &Session) -> Result<bool, SqlError> {
        if may_subscribe(admin).await? {
            return Ok(true);
        }
        let can_be_granted = observe_major(admin).await? >= 16;
        let lacking = "SELECT rolname::text FROM pg_roles WHERE rolname = 'pg_create_subscription' AND NOT pg_has_role(oid, 'USAGE')";
        self.groups.extend(admin.list(lacking).await?);
        Ok(can_be_granted)
    }

    /// Whether the login has to join the owners of tables.
    pub(crate) fn lacks_owners(&self) -> bool {
        !self.owners.is_empty()
    }
}

/// A blocker if the database has tables that the login can publish at most. A subscription on the source would write as their owners.
pub(crate) async fn find_foreign_owners(session: &Session, database: &str) -> Result<Option<String>, SqlError> {
    let query = "SELECT DISTINCT quote_ident(rolname) FROM needed WHERE NOT pg_has_role(relowner, 'USAGE') ORDER BY 1";
    let owners = name_some(&session.list(&render_query(query)).await?);
    Ok((!owners.is_empty()).then(|| {
        format!(
            "there would be no failback, because the login is no member of {owners}, and can't write to their tables in the database \
             {database}: remove spec.migration.wayBack"
        )
    }))
}

fn render_query(query: &str) -> String {
    format!("{} {query}", NEEDED.replace(":is_left_out", IS_LEFT_OUT))
}
