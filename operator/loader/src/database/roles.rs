//! The roles that the old database names, and that were dropped since. A role that can't log in stands in for each of them.

use pgherd_core::postgres::quote::quote_literal;
use serde::Deserialize;

use super::{load::Load, sessions::Session};
use crate::LoadError;

#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct UsedRole {
    /// As SQL writes it.
    name: String,
    is_owner: bool,
}

/// Returns a sentence for each missing role.
pub(super) async fn create_placeholders(
    load: &Load<'_>,
    inside: &Session,
    roles: &[UsedRole],
) -> Result<Vec<String>, LoadError> {
    let names: Vec<&str> = roles.iter().map(|role| role.name.as_str()).collect();
    let missing =
        inside.query("SELECT name FROM unnest($1::text[]) name WHERE to_regrole(name) IS NULL", &[&names]).await?;
    let mut sentences = Vec::new();
    for UsedRole { name, is_owner } in
        roles.iter().filter(|role| missing.iter().any(|row| row.get::<_, &str>(0) == role.name))
    {
        inside.execute(&format!("CREATE ROLE {name} NOLOGIN")).await?;
        load.note_placeholder(name.clone());
        let loss = if *is_owner {
            "its objects go to a new role of that name, which can't log in"
        } else {
            "its grants don't come back"
        };
        sentences.push(format!(
            "The role {name} no longer exists, so {loss}. To avoid that, run CREATE ROLE {name} beforehand."
        ));
    }
    Ok(sentences)
}

/// Drops each placeholder that owns nothing, with its grants.
pub(super) async fn withdraw_placeholders(load: &Load<'_>) -> Result<(), LoadError> {
    for role in load.list_placeholders() {
        let inside = load.open_writer().await?;
        // Somebody may have begun to use the role elsewhere meanwhile.
        let is_needed = format!(
            "SELECT FROM pg_shdepend, pg_database d WHERE refobjid = {}::regrole AND datname = current_database() \
             AND (deptype = 'o' OR dbid <> d.oid AND (classid, objid) <> (d.tableoid, d.oid))",
            quote_literal(&role)
        );
        if inside.query(&is_needed, &[]).await?.is_empty() && !can_log_in(&inside, &role).await? {
            inside.execute(&format!("DROP OWNED BY {role}; DROP ROLE {role}")).await?;
        }
    }
    Ok(())
}

/// Drops the placeholders after their database. PostgreSQL refuses that for a role that is in use elsewhere, which then stays.
pub(super) async fn drop_unused(session: &Session, roles: &[String]) -> Result<(), LoadError> {
    for role in roles {
        if !can_log_in(session, role).await? {
            session.attempt(&format!("DROP ROLE IF EXISTS {role}")).await?;
        }
    }
    Ok(())
}

/// Such a role was declared or altered since, and is no longer a placeholder.
async fn can_log_in(session: &Session, role: &str) -> Result<bool, LoadError> {
    Ok(!session.query("SELECT FROM pg_roles WHERE oid = to_regrole($1) AND rolcanlogin", &[&role]).await?.is_empty())
}
