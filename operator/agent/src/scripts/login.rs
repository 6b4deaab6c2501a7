//! Opens the session of a script. It is a real login as the script's role: after `SET ROLE`, a function of the database's owner could
//! become the superuser again.

use std::time::Duration;

use pgherd_backup::replication::settings::{Setting, render_options};
use pgherd_core::{agent_api::ScriptPlan, postgres::quote::quote_identifier};
use tokio::time::{Instant, sleep};
use tokio_postgres::NoTls;

use super::run::ScriptError;
use crate::{
    causes::describe_chain,
    layout::Layout,
    postgres::{
        config::admit_local_role,
        sql::{Session, SqlError},
    },
};

/// This timeout applies to a login, and to each of pgherd's own statements.
const TIMEOUT: Duration = Duration::from_secs(30);
/// PostgreSQL has reloaded pg_ident.conf within this time.
const RELOADED_WITHIN: Duration = Duration::from_secs(5);
/// A script's session differs only in these settings from any other session of the role.
const SETTINGS: [Setting; 3] = [
    ("role", "none"),
    // The script was split into statements by this rule.
    ("standard_conforming_strings", "on"),
    // A script that is given up does not run on, and holds no locks.
    ("client_connection_check_interval", "1s"),
];

const OWNER: &str = "SELECT pg_get_userbyid(datdba)::text FROM pg_database WHERE datname = current_database()";
/// Whoever owns the table could add a trigger, which would run with the rights of the script's role.
const FOREIGN_OWNER: &str = "SELECT r.rolname::text FROM pg_namespace n LEFT JOIN pg_class c ON c.relnamespace = n.oid \
    JOIN pg_roles r ON r.oid IN (n.nspowner, c.relowner) WHERE n.nspname = 'pgherd_scripts' AND NOT r.rolsuper AND r.rolname <> $1";
const HAS_TABLE: &str = "SELECT FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace \
    WHERE n.nspname = 'pgherd_scripts' AND c.relname = 'runs' AND has_schema_privilege($1::name, n.oid, 'USAGE') \
    AND has_table_privilege($1::name, c.oid, 'UPDATE')";

/// A session as the script's role, which may write to the table of the scripts that have run.
pub(super) async fn log_in(layout: &Layout, plan: &ScriptPlan) -> Result<Session, ScriptError> {
    let refused = |fix: &'static str| move |error: SqlError| ScriptError::of_own_statement(&error, fix);
    let superuser = Session::connect_own(layout, &plan.database, TIMEOUT).await;
    let superuser =
        superuser.map_err(refused("declare the database in spec.roles, or correct the script's database"))?;
    let fix_role = refused("set the script's role to a role that can log in to this database");
    let role = match &plan.role {
        Some(role) => role.clone(),
        None => superuser.query(OWNER, &[]).await.map_err(fix_role)?.iter().map(|row| row.get::<_, &str>(0)).collect(),
    };
    let session = connect(layout, &superuser, &plan.database, &role).await?.map_err(fix_role)?;
    let fix_table = refused("the schema pgherd_scripts belongs to pgherd: rename your own schema of that name");
    if let Some(row) = superuser.query(FOREIGN_OWNER, &[&role]).await.map_err(fix_table)?.first() {
        return Err(ScriptError::Failed(format!(
            "the schema pgherd_scripts or its table belongs to the role \"{}\", which could use that to act as \"{role}\": \
             make postgres the owner of both",
            row.get::<_, &str>(0)
        )));
    }
    if superuser.query(HAS_TABLE, &[&role]).await.map_err(fix_table)?.is_empty() {
        superuser.execute(&render_table(&role)).await.map_err(fix_table)?;
    }
    Ok(session)
}

/// The outer error means that the login could not be prepared. The inner result is that of the login itself.
async fn connect(
    layout: &Layout,
    superuser: &Session,
    database: &str,
    role: &str,
) -> Result<Result<Session, SqlError>, ScriptError> {
    let mut config = tokio_postgres::Config::new();
    config.host_path(&layout.socket_dir).port(layout.postgres_port).user(role).dbname(database);
    config.application_name("pgherd-script").options(render_options(&SETTINGS));
    let deadline = Instant::now() + RELOADED_WITHIN;
    loop {
        let admitted = admit_local_role(layout, role);
        let needs_reload = admitted.map_err(|error| ScriptError::Interrupted(describe_chain(&error)))?;
        if needs_reload {
            let reloaded = superuser.execute("SELECT pg_reload_conf()").await;
            reloaded.map_err(|error| ScriptError::Interrupted(error.to_string()))?;
        }
        // PostgreSQL does not say when it has reloaded, so the login is tried until it works.
        match Session::open(&config, NoTls, TIMEOUT).await {
            Err(_) if needs_reload && Instant::now() < deadline => sleep(Duration::from_millis(200)).await,
            session => return Ok(session),
        }
    }
}

/// The owner of the database may read the table, so that its `pg_dump` works. The statements wait for no replica, because the commit of the
/// script does that.
fn render_table(role: &str) -> String {
    let role = quote_identifier(role);
    format!(
        "SET LOCAL synchronous_commit = local; \
         CREATE SCHEMA IF NOT EXISTS pgherd_scripts; \
         CREATE TABLE IF NOT EXISTS pgherd_scripts.runs (name text PRIMARY KEY, sha256 text NOT NULL, ran_at timestamptz NOT NULL); \
         GRANT USAGE ON SCHEMA pgherd_scripts TO pg_database_owner, {role}; \
         GRANT SELECT ON pgherd_scripts.runs TO pg_database_owner; \
         GRANT SELECT, INSERT, UPDATE ON pgherd_scripts.runs TO {role}"
    )
}
