//! Opens the sessions for a script. The script's own is a real login as its role: after `SET ROLE`, a function of the database's owner
//! could become the superuser again.

use std::time::Duration;

use pgherd_core::{
    agent_api::{ScriptPlan, ScriptRepeat},
    postgres::session_settings::{NO_TRIGGERS, Setting, render_options},
};
use tokio::time::{Instant, sleep};
use tokio_postgres::NoTls;

use super::error::ScriptError;
use crate::{
    base::{causes::describe_chain, layout::Layout},
    postgres::{
        config::admit_local_role,
        sql::{Session, SqlError},
    },
};

/// This timeout applies to a login, and to each of pgherd's own statements.
const TIMEOUT: Duration = Duration::from_secs(30);
/// PostgreSQL has reloaded pg_ident.conf within this time.
const RELOAD_TIMEOUT: Duration = Duration::from_secs(5);
/// A script's session differs only in these settings from any other session of the role.
const SETTINGS: [Setting; 3] = [
    ("role", "none"),
    // The script was split into statements by this rule.
    ("standard_conforming_strings", "on"),
    // A script that is given up does not run on, and holds no locks.
    ("client_connection_check_interval", "1s"),
];
/// With this setting, a statement fails if a policy would hide rows from it. Those rows would silently stay unmasked.
const IN_A_COPY: Setting = ("row_security", "off");

/// A connection limit of -2 marks a database that was half dropped.
const DATABASES: &str = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY oid";

/// A session of the superuser in which the users' event triggers don't fire.
pub(super) async fn connect_admin(layout: &Layout, database: &str) -> Result<Session, SqlError> {
    Session::connect_own_with(layout, database, &[NO_TRIGGERS], TIMEOUT).await
}

/// The databases in which a script could run.
pub(super) async fn list_databases(layout: &Layout) -> Result<Vec<String>, SqlError> {
    let rows = connect_admin(layout, "postgres").await?.query(DATABASES, &[]).await?;
    Ok(rows.iter().map(|row| row.get(0)).collect())
}

/// The session in which the script runs.
pub(super) async fn log_in(
    layout: &Layout,
    admin: &Session,
    plan: &ScriptPlan,
    role: &str,
) -> Result<Session, ScriptError> {
    let mut settings = SETTINGS.to_vec();
    if plan.repeat == ScriptRepeat::InEachCopy {
        settings.push(IN_A_COPY);
    }
    let mut config = tokio_postgres::Config::new();
    config.host_path(&layout.socket_dir).port(layout.postgres_port).user(role).dbname(&plan.database);
    config.application_name("pgherd-script").options(render_options(&settings));
    let deadline = Instant::now() + RELOAD_TIMEOUT;
    loop {
        let admitted = admit_local_role(layout, role);
        let needs_reload = admitted.map_err(|error| ScriptError::Interrupted(describe_chain(&error)))?;
        if needs_reload {
            let reloaded = admin.execute("SELECT pg_reload_conf()").await;
            reloaded.map_err(|error| ScriptError::Interrupted(error.to_string()))?;
        }
        // PostgreSQL does not say when it has reloaded, so the login is tried until it works.
        match Session::open(&config, NoTls, TIMEOUT).await {
            Err(_) if needs_reload && Instant::now() < deadline => sleep(Duration::from_millis(200)).await,
            session => {
                let fix = "set the script's role to a role that can log in to this database";
                return session.map_err(|error| ScriptError::of_own_statement(&error, fix));
            }
        }
    }
}
