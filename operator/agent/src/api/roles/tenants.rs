//! Keeps the namespaces that share a cluster apart. [`pgherd_core::postgres::roles::tenants`] says how their roles are marked.

use pgherd_core::postgres::{
    quote::{quote_identifier, quote_literal},
    roles::{
        RoleAttributes, WantedRole, render_role,
        tenants::{Belonging, COMMENT_PREFIX, GROUP_PREFIX, LOCAL_GROUP, TenantMarks, is_reserved, render_comment},
    },
};
use serde_json::{Value, json};

use super::{Refusal, Sessions};
use crate::postgres::sql::{Session, SqlError};

/// The marks of the role `$3`, or without it those of all roles that have any.
const MARKS: &str = "SELECT * FROM (SELECT rolname::text, shobj_description(r.oid, 'pg_authid') AS comment, ARRAY( \
      SELECT DISTINCT g.rolname::text FROM pg_auth_members JOIN pg_roles g ON g.oid = roleid \
      WHERE member = r.oid AND starts_with(g.rolname, $1) ORDER BY 1) AS groups FROM pg_roles r) marks \
    WHERE coalesce(rolname = $3, (starts_with(comment, $2) OR groups <> '{}') AND NOT starts_with(rolname, $1))";
/// PostgreSQL fails one of two transactions that change the rights of the same database.
static CLOSING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());

async fn observe_marks(session: &Session, role: Option<&str>) -> Result<Vec<TenantMarks>, SqlError> {
    let rows = session.query(MARKS, &[&GROUP_PREFIX, &COMMENT_PREFIX, &role]).await?;
    Ok(rows.iter().map(|row| TenantMarks { role: row.get(0), comment: row.get(1), groups: row.get(2) }).collect())
}

pub(super) async fn observe_belonging(
    session: &Session,
    sessions: &Sessions<'_>,
    role: &str,
) -> Result<Belonging, SqlError> {
    let marks = observe_marks(session, Some(role)).await?.pop();
    Ok(marks.map_or(Belonging::Absent, |marks| marks.judge(sessions.request, sessions.home)))
}

/// Makes sure that the role exists and belongs to the namespace that asks, and that it joins no role of another namespace. If two
/// namespaces create a role at the same time, PostgreSQL refuses the second one.
pub(super) async fn claim_role(session: &Session, sessions: &Sessions<'_>, role: &WantedRole) -> Result<(), Refusal> {
    let Sessions { request, home, .. } = sessions;
    let (name, tenant) = (&role.name, request.tenant.as_deref());
    if tenant.is_some() && is_reserved(name) {
        return Err(Refusal::Rule("names that begin with pgherd_ are reserved: choose another name".to_owned()));
    }
    for group in &role.in_roles {
        refuse_foreign_group(session, sessions, role, group).await?;
    }
    match observe_marks(session, Some(name)).await?.pop() {
        Some(marks) if marks.judge(request, home) == Belonging::Own => Ok(()),
        Some(marks) => Err(Refusal::ForeignRole(marks.explain_refusal(request, home))),
        None if request.claimed.roles.contains(name) => {
            Err(Refusal::ForeignRole(format!("the role \"{name}\" belongs to another namespace: choose another name")))
        }
        None => {
            // It gets its rights only after they are recorded, or they would count as granted by hand.
            let bare = RoleAttributes { login: role.attributes.login, ..RoleAttributes::default() };
            let create = render_role(name, false, &bare, None);
            let statements: Vec<String> =
                create.into_iter().chain(tenant.map(|tenant| render_comment(name, tenant))).collect();
            // `close_databases` must not find a role of a tenant that was missing from its list.
            let _alone = CLOSING.lock().await;
            Ok(session.execute(&statements.join("; ")).await?)
        }
    }
}

/// Returns the group's state. Only `spec.roles` may join a role of another namespace.
pub(super) async fn refuse_foreign_group(
    session: &Session,
    sessions: &Sessions<'_>,
    role: &WantedRole,
    group: &str,
) -> Result<Belonging, Refusal> {
    match observe_belonging(session, sessions, group).await? {
        Belonging::Foreign if role.ordinary => {
            Err(Refusal::Rule(format!("the role \"{group}\" belongs to another namespace: remove it from inRoles")))
        }
        belonging => Ok(belonging),
    }
}

/// `owner` is None if the database does not exist. Only `spec.roles` may be given access to a database of another namespace.
pub(super) async fn refuse_foreign_database(
    session: &Session,
    sessions: &Sessions<'_>,
    role: &WantedRole,
    (database, owner): (&str, Option<&str>),
) -> Result<(), Refusal> {
    let is_foreign = match owner {
        Some(owner) => observe_belonging(session, sessions, owner).await? != Belonging::Own,
        None => sessions.request.claimed.databases.contains(database),
    };
    if is_foreign && role.ordinary {
        return Err(Refusal::Rule(format!(
            "the database \"{database}\" belongs to another namespace: choose another name"
        )));
    }
    Ok(())
}

/// Puts each role into the group of its namespace. Once there is a tenant, it also takes the right to connect from `PUBLIC`, so that a
/// tenant's roles reach only their own databases.
pub(super) async fn close_databases(session: &Session, sessions: &Sessions<'_>) -> Result<(), SqlError> {
    let _alone = CLOSING.lock().await;
    let Sessions { request, home, .. } = sessions;
    let mut marked = observe_marks(session, None).await?;
    marked.retain(|marks| !marks.groups.is_empty() || marks.find_group(home).is_some());
    if request.tenant.is_none() && marked.is_empty() {
        return Ok(());
    }
    let describe = |marks: &TenantMarks| {
        let asks = request.tenant.is_some() && marks.judge(request, home) == Belonging::Own;
        json!({"role": marks.role, "wanted": marks.find_group(home), "present": marks.groups, "asks": asks})
    };
    let marked = marked.iter().map(describe).collect::<Value>().to_string();
    session.query("SELECT set_config('pgherd.marked_roles', $1, false)", &[&marked]).await?;
    let script = include_str!("close_databases.sql")
        .replace(":prefix", &quote_literal(GROUP_PREFIX))
        .replace(":group_name", &quote_literal(LOCAL_GROUP))
        .replace(":group", &quote_identifier(LOCAL_GROUP));
    session.execute(&script).await
}
