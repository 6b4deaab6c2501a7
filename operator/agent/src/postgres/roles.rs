//! The roles and the database that every cluster has: replication, and the application's own from its Secret. Works on
//! the primary over the agent's session, and waits for no standby: a new cluster has none yet.

use std::{fs, io, path::PathBuf};

use pgherd_core::{
    agent_api::{InstanceConfig, POOLER_ROLE, REPLICATION_ROLE},
    postgres::{
        roles::{
            RoleAttributes, WantedDatabase, WantedRole, databases::Declarer, is_reserved_database, is_superuser,
            render_role, why_reserved,
        },
        session_settings::settings_of_role,
    },
    text_file::{UnusablePassword, decode_password},
};
use tokio_postgres::Row;

use super::{
    declared_databases::{change_record, ensure_database},
    requirement::{Requirement, meet_all},
    sql::{SUPERUSER, Session, SqlError},
    verifier::choose_verifier,
};
use crate::base::layout::Layout;

/// In the folder `run`: the application's password was replaced, and the operator was not told yet.
const REPLACED: &str = "app-password-replaced";

const STORED_ROLE: &str = "SELECT rolpassword, rolcanlogin, rolsuper, rolcreatedb, rolcreaterole, rolreplication, rolbypassrls, \
    rolconnlimit FROM pg_authid WHERE rolname = $1";

/// The application's credentials. No `Debug`: it holds a password.
#[derive(Clone, PartialEq, Eq)]
pub struct AppCredentials {
    pub(crate) username: String,
    password: String,
    pub(crate) dbname: String,
    /// Something else rotates the password.
    is_external: bool,
}

impl AppCredentials {
    /// The role with its password.
    pub(crate) fn role(&self) -> WantedRole {
        let role = WantedRole {
            name: self.username.clone(),
            has_external_password: self.is_external,
            ..WantedRole::default()
        };
        role.with_password(self.password.clone())
    }
}

/// Why the roles are not as they should be.
#[derive(Debug, thiserror::Error)]
pub enum RolesError {
    /// A file of the Secret can't be read.
    #[error("failed to read {path}")]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error("the key {key} of the application's Secret {fault}")]
    Unusable { key: &'static str, fault: UnusablePassword },
    /// A role without a password could not log in.
    #[error("the application's Secret has a username and no password: add the key password")]
    NoPassword,
    /// The Secret names a role or database that is not the application's to own.
    #[error("the username \"{0}\" in the application's Secret is reserved: choose another one")]
    Reserved(String),
    /// A statement failed.
    #[error(transparent)]
    Sql(#[from] SqlError),
}

/// Reads the Secret's files; none where there is no such Secret. Without the key `dbname` the database is called like the role.
pub fn read_app_credentials(layout: &Layout, config: &InstanceConfig) -> Result<Option<AppCredentials>, RolesError> {
    let read = |name: &'static str| {
        let path = layout.app.join(name);
        match fs::read(&path) {
            Ok(bytes) => match decode_password(&bytes) {
                Ok(text) => Ok(Some(text.to_owned())),
                Err(fault) => Err(RolesError::Unusable { key: name, fault }),
            },
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(source) => Err(RolesError::Read { path, source }),
        }
    };
    let Some(username) = read("username")? else { return Ok(None) };
    let password = read("password")?.ok_or(RolesError::NoPassword)?;
    let dbname = read("dbname")?.unwrap_or_else(|| username.clone());
    if is_superuser(&username) || why_reserved(&username).is_some() {
        return Err(RolesError::Reserved(username));
    }
    if is_reserved_database(&dbname) {
        return Err(RolesError::Reserved(dbname));
    }
    let is_external = config.external_passwords.contains(&username);
    Ok(Some(AppCredentials { username, password, dbname, is_external }))
}

/// What primaries make besides the superuser.
#[derive(Clone, PartialEq, Eq)]
pub struct WantedRoles {
    pub app: Option<AppCredentials>,
    /// Poolers ask for clients' verifiers.
    pub pooler: bool,
    /// Cache warming needs its function.
    pub warming: bool,
}

impl WantedRoles {
    /// What the configuration and the application's Secret ask for.
    pub fn read(layout: &Layout, config: &InstanceConfig) -> Result<Self, RolesError> {
        Ok(Self {
            app: read_app_credentials(layout, config)?,
            pooler: config.has_pooler,
            warming: !config.skips_warming,
        })
    }
}

/// In the database `postgres`: what a client's password is checked against, for poolers. Superusers come to the server itself.
pub const FIND_VERIFIER: &str = "pgherd_pooler.find_verifier";

/// What pg_rewind calls on its source, all in `pg_catalog`.
pub const REWIND_FUNCTIONS: [&str; 4] = [
    "pg_ls_dir(text, boolean, boolean)",
    "pg_stat_file(text, boolean)",
    "pg_read_binary_file(text)",
    "pg_read_binary_file(text, bigint, bigint, boolean)",
];

/// Makes the poolers' role and its function anew, whatever somebody has done to their owner, definition or settings.
pub async fn replace_pooler(session: &Session) -> Result<(), RolesError> {
    let role = POOLER_ROLE;
    session.execute(&format!("SET synchronous_commit = local; DROP FUNCTION IF EXISTS {FIND_VERIFIER}(name)")).await?;
    ensure_pooler(session).await?;
    let statements = format!(
        "ALTER SCHEMA {role} OWNER TO {SUPERUSER}; ALTER ROLE {role} RESET ALL; ALTER ROLE {role} IN DATABASE postgres RESET ALL"
    );
    Ok(session.execute(&statements).await?)
}

/// Makes the poolers' role and its function.
pub async fn ensure_pooler(session: &Session) -> Result<(), RolesError> {
    let (role, function) = (POOLER_ROLE, format!("{FIND_VERIFIER}(name)"));
    // The spaces at both ends are in the stored functions too, which must count as the same.
    let body = " SELECT rolname, rolpassword FROM pg_authid WHERE rolname = $1 AND rolcanlogin AND NOT rolsuper AND NOT rolreplication \
        AND rolpassword IS NOT NULL AND (rolvaliduntil IS NULL OR rolvaliduntil > now()) ";
    let requirements = [
        Requirement::role(role),
        Requirement::connect("postgres", role),
        Requirement {
            proof: format!(
                "SELECT FROM pg_namespace, aclexplode(nspacl) WHERE nspname = '{role}' AND pg_get_userbyid(grantee) = '{role}' \
                AND privilege_type = 'USAGE' AND nspowner IN (SELECT oid FROM pg_roles WHERE rolsuper)"
            ),
            remedy: format!(
                "CREATE SCHEMA IF NOT EXISTS {role}; ALTER SCHEMA {role} OWNER TO CURRENT_USER; GRANT USAGE ON SCHEMA {role} TO {role}"
            ),
        },
        Requirement {
            proof: format!(
                "SELECT FROM pg_proc WHERE oid = to_regprocedure('{function}') AND prosrc = $${body}$$ AND prosecdef \
                 AND proconfig = '{{search_path=pg_catalog}}' AND NOT has_function_privilege('public', oid, 'EXECUTE')"
            ),
            remedy: format!(
                "CREATE OR REPLACE FUNCTION {function} RETURNS TABLE (name name, verifier text) \
                 LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog AS $${body}$$; \
                 REVOKE ALL ON FUNCTION {function} FROM PUBLIC"
            ),
        },
        Requirement::execute(&function, role),
    ];
    Ok(meet_all(session, &requirements).await?)
}

/// Makes the replication role, if it is not there, with what pg_rewind needs besides:
/// <https://www.postgresql.org/docs/current/app-pgrewind.html>. Nothing of it rests on what PUBLIC may do: that is often revoked.
pub async fn ensure_replication_role(session: &Session) -> Result<(), RolesError> {
    let role = REPLICATION_ROLE;
    let mut requirements = vec![
        Requirement::role(role),
        Requirement::attributes(
            role,
            "LOGIN REPLICATION NOSUPERUSER",
            "rolcanlogin AND rolreplication AND NOT rolsuper",
        ),
        Requirement::connect("postgres", role),
    ];
    requirements.extend(REWIND_FUNCTIONS.map(|function| Requirement::execute(function, role)));
    // So that a rewind can have the new timeline written into the source's control file first; and, from PostgreSQL 16 on, so that it
    // still finds a connection where clients have taken the others.
    for helper in ["pg_checkpoint", "pg_use_reserved_connections"] {
        if has_role(session, helper).await? {
            requirements.push(Requirement::membership(role, helper));
        }
    }
    let rows = session.query("SELECT current_setting('server_version_num')::int4 / 10000", &[]).await?;
    let major = rows.first().and_then(|row| u32::try_from(row.get::<_, i32>(0)).ok()).unwrap_or_default();
    // No setting of the role, the database or the server wins over one of a role in a database.
    requirements
        .extend(settings_of_role(major).iter().map(|setting| Requirement::setting(role, Some("postgres"), *setting)));
    Ok(meet_all(session, &requirements).await?)
}

/// Makes the application's role if it is not there, and its database if that is new. It sets the password by a verifier that is computed
/// here, so that no log, statistic or trace of the server ever holds the password.
pub async fn ensure_app(session: &Session, layout: &Layout, app: &AppCredentials) -> Result<(), RolesError> {
    let attributes = RoleAttributes { login: Some(true), ..RoleAttributes::default() };
    session.execute("SET synchronous_commit = local").await?;
    if put_role(session, &WantedRole { attributes, ..app.role() }).await?
        && let Err(error) = fs::write(layout.run.join(REPLACED), "")
    {
        tracing::warn!(%error, "failed to note for an Event that the application's password was replaced");
    }
    change_record(session, |record| record.keep_declared(&Declarer::Secret, &[&app.dbname])).await?;
    // The health check reports a database that stays gone.
    let database = WantedDatabase { name: app.dbname.clone(), ..WantedDatabase::default() };
    Ok(ensure_database(session, Declarer::Secret, &app.username, &database).await.map(drop)?)
}

/// Whether [`ensure_app`] has replaced a password since this was asked last.
pub(crate) fn take_replaced(layout: &Layout) -> bool {
    fs::remove_file(layout.run.join(REPLACED)).is_ok()
}

/// Creates the role, or sets the attributes and the password that differ. True where it had another password.
pub(crate) async fn put_role(session: &Session, role: &WantedRole) -> Result<bool, SqlError> {
    let stored = session.query(STORED_ROLE, &[&role.name]).await?;
    let known: Option<String> = stored.first().and_then(|row| row.get(0));
    let password = role.password.as_deref().or(role.first_password.as_deref().filter(|_| known.is_none()));
    let verifier = password.and_then(|password| choose_verifier(known.as_deref(), password));
    let changes = match stored.first() {
        Some(stored) => find_changes(session, role, stored).await?,
        None => role.attributes.clone(),
    };
    if let Some(statement) = render_role(&role.name, !stored.is_empty(), &changes, verifier.as_deref()) {
        if verifier.is_some() {
            session.execute_hidden(&statement).await?;
            tracing::info!(role = role.name, "set the password of a role");
        } else {
            session.execute(&statement).await?;
        }
    }
    Ok(known.is_some() && verifier.is_some())
}

/// The wanted attributes that the row of [`STORED_ROLE`] lacks.
async fn find_changes(session: &Session, role: &WantedRole, stored: &Row) -> Result<RoleAttributes, SqlError> {
    let (wanted, differs) = (&role.attributes, |wanted: Option<bool>, column: &str| {
        wanted.filter(|on| *on != stored.get::<_, bool>(column))
    });
    let same_end = "SELECT FROM pg_roles WHERE rolname = $1 AND rolvaliduntil = $2::text::timestamptz";
    let valid_until = match &wanted.valid_until {
        Some(until) if session.query(same_end, &[&role.name, until]).await?.is_empty() => Some(until.clone()),
        _ => None,
    };
    Ok(RoleAttributes {
        login: differs(wanted.login, "rolcanlogin"),
        superuser: differs(wanted.superuser, "rolsuper"),
        createdb: differs(wanted.createdb, "rolcreatedb"),
        createrole: differs(wanted.createrole, "rolcreaterole"),
        replication: differs(wanted.replication, "rolreplication"),
        bypassrls: differs(wanted.bypassrls, "rolbypassrls"),
        connection_limit: wanted.connection_limit.filter(|limit| *limit != stored.get::<_, i32>("rolconnlimit")),
        valid_until,
    })
}

/// Whether there is a role of this name.
pub(crate) async fn has_role(session: &Session, name: &str) -> Result<bool, SqlError> {
    Ok(!session.query("SELECT 1 FROM pg_roles WHERE rolname = $1", &[&name]).await?.is_empty())
}
