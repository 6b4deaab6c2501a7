//! The roles that no spec declares: pgherd's own, and the application's. Drops no object but the role of a migration.

use pgherd_core::{
    agent_api::POOLER_ROLE,
    postgres::{
        quote::quote_identifier,
        roles::{Lack, MIGRATION_ROLE, RoleProblem, RolesRequest, WantedRole},
    },
};

use super::{Sessions, database::explain_other_owner, warn_of_password};
use crate::{
    postgres::{
        roles::{has_role, put_role, read_app_credentials, take_replaced},
        sql::{SUPERUSER, Session, SqlError},
    },
    state::agent::Agent,
};

const MEMBERS: &str = "SELECT DISTINCT pg_get_userbyid(roleid)::text, pg_get_userbyid(member)::text FROM pg_auth_members \
    WHERE pg_get_userbyid(roleid)::text = ANY ($1) ORDER BY 1, 2";
/// Databases in which a role has objects or rights. Those that belong to no database are reached from `postgres`.
const DATABASES_OF: &str = "SELECT datname::text FROM pg_database WHERE datname = 'postgres' OR oid IN \
    (SELECT dbid FROM pg_shdepend WHERE refclassid = 'pg_authid'::regclass AND pg_get_userbyid(refobjid) = $1)";
/// The owner of the database `$2`, unless the role `$1` is or can become that.
const OTHER_OWNER: &str = "SELECT pg_get_userbyid(datdba)::text FROM pg_database, pg_roles r \
    WHERE rolname = $1 AND datname = $2 AND NOT pg_has_role(r.oid, datdba, 'MEMBER')";
/// There are tables besides those of extensions, and the role can use none.
const IS_SHUT_OUT: &str = "SELECT FROM pg_class c WHERE oid >= 16384 AND relkind IN ('r', 'p', 'v', 'm') \
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e') \
    HAVING NOT bool_or(has_any_column_privilege($1::name, oid, 'SELECT, INSERT'))";

/// Ends memberships in pgherd's roles that `spec.roles` does not ask for: they lead to all password verifiers, or to a superuser. Says which.
pub(super) async fn revoke_members(session: &Session, request: &RolesRequest) -> Result<Vec<String>, SqlError> {
    let guarded = if request.is_whole_spec { vec![MIGRATION_ROLE, POOLER_ROLE] } else { vec![MIGRATION_ROLE] };
    let mut revoked = Vec::new();
    for row in session.query(MEMBERS, &[&guarded]).await? {
        let (own, member): (String, String) = (row.get(0), row.get(1));
        if request.roles.iter().any(|role| !role.ordinary && role.name == member && role.in_roles.contains(&own)) {
            continue;
        }
        session.execute(&format!("REVOKE {own} FROM {} CASCADE", quote_identifier(&member))).await?;
        revoked.push(format!("the role \"{member}\" is no longer a member of {own}, which is pgherd's own"));
    }
    Ok(revoked)
}

/// Sets the application's password as each new primary does, so that no other password works until a failover. Returns the role if its password
/// was replaced, now or at the start.
pub(super) async fn check_app_password(
    agent: &Agent,
    session: &Session,
    declared: &[WantedRole],
) -> Result<Option<String>, SqlError> {
    // The instance's status says what is wrong with the Secret.
    let Ok(Some(app)) = read_app_credentials(&agent.layout, &agent.config()) else { return Ok(None) };
    // The request is newer than the mounted Secret.
    let is_declared = declared.iter().any(|role| role.name == app.username);
    let is_replaced = !is_declared && has_role(session, &app.username).await? && put_role(session, &app.role()).await?;
    Ok((take_replaced(&agent.layout) || is_replaced).then_some(app.username))
}

/// What keeps the role of the application's Secret from its data, as when that was restored under another user name.
pub(super) async fn find_app_problems(
    session: &Session,
    sessions: &Sessions<'_>,
    declared: &[WantedRole],
) -> Result<Vec<RoleProblem>, SqlError> {
    let app = read_app_credentials(&sessions.agent.layout, &sessions.agent.config()).ok().flatten();
    let Some(app) = app.filter(|app| declared.iter().all(|role| role.name != app.username)) else {
        return Ok(Vec::new());
    };
    let (role, database) = (&app.username, &app.dbname);
    let mut problems = Vec::from_iter(warn_of_password(&app.role()));
    for owner in session.query(OTHER_OWNER, &[role, database]).await? {
        let shut_out = async { sessions.open(database).await?.query(IS_SHUT_OUT, &[role]).await };
        let message = match shut_out.await {
            Ok(rows) if rows.is_empty() => continue,
            Ok(_) => format!("it can read no table, because {}", explain_other_owner(database, owner.get(0), role)),
            Err(error) => error.to_string(),
        };
        problems.push(RoleProblem::new(role, Lack::Part, message));
    }
    Ok(problems)
}

/// What the role owns goes to the superuser: a cluster that was deleted in mid-migration can be applied again and go on.
pub(super) async fn drop_migration_role(session: &Session, sessions: &Sessions<'_>) -> Result<(), SqlError> {
    let role = MIGRATION_ROLE;
    if !has_role(session, role).await? {
        return Ok(());
    }
    // First, so that the login is closed even if the rest fails.
    session.execute(&format!("ALTER ROLE {role} NOLOGIN NOSUPERUSER NOREPLICATION PASSWORD NULL")).await?;
    session.query("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = $1", &[&role]).await?;
    for row in session.query(DATABASES_OF, &[&role]).await? {
        let inside = sessions.open(row.get(0)).await?;
        inside.execute(&format!("REASSIGN OWNED BY {role} TO {SUPERUSER}; DROP OWNED BY {role}")).await?;
    }
    session.execute(&format!("DROP ROLE IF EXISTS {role}")).await
}
