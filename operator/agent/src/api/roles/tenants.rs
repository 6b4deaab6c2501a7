//! Keeps the namespaces that share a cluster apart. [`pgherd_core::postgres::roles::tenants`] says how their roles are marked.

use pgherd_core::postgres::{
    quote::{quote_identifier, quote_literal},
    roles::{
        RolesRequest, WantedRole, render_role,
        tenants::{Belonging, COMMENT_PREFIX, LOCAL_GROUP, is_reserved, render_comment},
    },
};

use super::Refusal;
use crate::postgres::sql::{Session, SqlError};

const COMMENT: &str = "SELECT shobj_description(oid, 'pg_authid') FROM pg_roles WHERE rolname = $1";
/// PostgreSQL fails one of two transactions that change the rights of the same database.
static CLOSING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

pub(super) async fn observe_belonging(
    session: &Session,
    request: &RolesRequest,
    role: &str,
) -> Result<Belonging, SqlError> {
    let rows = session.query(COMMENT, &[&role]).await?;
    Ok(rows.first().map_or(Belonging::Absent, |row| Belonging::of(row.get(0), request.tenant.as_deref())))
}

/// Makes sure that the role exists and belongs to the namespace that asks, and that it joins no role of another namespace. If two
/// namespaces create a role at the same time, PostgreSQL refuses the second one.
pub(super) async fn claim_role(session: &Session, request: &RolesRequest, role: &WantedRole) -> Result<(), Refusal> {
    let (name, tenant) = (&role.name, request.tenant.as_deref());
    if tenant.is_some() && is_reserved(name) {
        return Err(Refusal::Rule("names that begin with pgherd_ are reserved: choose another name".to_owned()));
    }
    for group in &role.in_roles {
        refuse_foreign_group(session, request, role, group).await?;
    }
    match observe_belonging(session, request, name).await? {
        Belonging::Own => Ok(()),
        Belonging::Absent if !request.claimed.roles.contains(name) => {
            let create = render_role(name, false, &role.attributes, None);
            let statements: Vec<String> =
                create.into_iter().chain(tenant.map(|tenant| render_comment(name, tenant))).collect();
            Ok(session.execute(&statements.join("; ")).await?)
        }
        Belonging::Absent | Belonging::Foreign => {
            Err(Refusal::Rule(format!("the role \"{name}\" belongs to another namespace: choose another name")))
        }
    }
}

/// Returns the group's state. Only `spec.roles` may join a role of another namespace.
pub(super) async fn refuse_foreign_group(
    session: &Session,
    request: &RolesRequest,
    role: &WantedRole,
    group: &str,
) -> Result<Belonging, Refusal> {
    match observe_belonging(session, request, group).await? {
        Belonging::Foreign if role.ordinary => {
            Err(Refusal::Rule(format!("the role \"{group}\" belongs to another namespace: remove it from inRoles")))
        }
        belonging => Ok(belonging),
    }
}

/// `owner` is None if the database does not exist. Only `spec.roles` may be given access to a database of another namespace.
pub(super) async fn refuse_foreign_database(
    session: &Session,
    request: &RolesRequest,
    role: &WantedRole,
    (database, owner): (&str, Option<&str>),
) -> Result<(), Refusal> {
    let is_foreign = match owner {
        Some(owner) => observe_belonging(session, request, owner).await? != Belonging::Own,
        None => request.claimed.databases.contains(database),
    };
    if is_foreign && role.ordinary {
        return Err(Refusal::Rule(format!(
            "the database \"{database}\" belongs to another namespace: choose another name"
        )));
    }
    Ok(())
}

/// Once there is a tenant, takes the right to connect from `PUBLIC`, so that a tenant's roles reach only their own databases.
pub(super) async fn close_databases(session: &Session, request: &RolesRequest) -> Result<(), SqlError> {
    let has_tenants = "SELECT FROM pg_roles WHERE starts_with(shobj_description(oid, 'pg_authid'), $1) LIMIT 1";
    if request.tenant.is_none() && session.query(has_tenants, &[&COMMENT_PREFIX]).await?.is_empty() {
        return Ok(());
    }
    let script = include_str!("close_databases.sql")
        .replace(":prefix", &quote_literal(COMMENT_PREFIX))
        .replace(":group_name", &quote_literal(LOCAL_GROUP))
        .replace(":group", &quote_identifier(LOCAL_GROUP))
        .replace(":tenant", &quote_literal(request.tenant.as_deref().unwrap_or_default()));
    let _alone = CLOSING.lock().await;
    session.execute(&script).await
}
