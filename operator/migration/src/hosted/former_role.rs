//! The role `postgres` of a hosted source is the customer's administrator, but here it is the superuser. So its objects and grants go to
//! an ordinary role.

use pgherd_core::{
    moving::hosted::choose_former_role,
    postgres::{quote::quote_identifier, roles::OWN_ROLES},
};
use pgherd_sessions::sql::{SUPERUSER, Session, SqlError};

use crate::servers::access::Access;

/// Only a superuser can give a role this setting. It marks the role whose name pgherd has chosen, so that the choice lasts.
pub(crate) const MARK: &str = "pgherd.former_name";
const ROLES: &str = "SELECT rolname::text FROM pg_roles";

/// None if the source's role keeps its name, or does not exist. The sessions are with the source and with this cluster.
pub(crate) async fn find(source: &Access, [theirs, ours]: [&Session; 2]) -> Result<Option<String>, SqlError> {
    if !source.kind().has_vendor() {
        return Ok(None);
    }
    let there = theirs.list(ROLES).await?;
    if there.iter().all(|name| name != SUPERUSER) {
        return Ok(None);
    }
    let marked = format!("{ROLES} WHERE '{MARK}={SUPERUSER}' = ANY (rolconfig) ORDER BY oid");
    Ok(Some(match source.options.postgres_role.clone().or(ours.list(&marked).await?.pop()) {
        Some(name) => name,
        None => choose_former_role(&[there, ours.list(ROLES).await?].concat()),
    }))
}

/// Why the role that the user has named can't stand in.
pub(crate) async fn find_blocker(name: &str, [theirs, ours]: [&Session; 2]) -> Result<Option<String>, SqlError> {
    let is_superuser = "SELECT FROM pg_roles WHERE rolname = $1 AND EXISTS \
        (SELECT FROM pg_roles power WHERE power.rolsuper AND pg_has_role(pg_roles.oid, power.oid, 'MEMBER'))";
    let why = if name.starts_with("pg_") || OWN_ROLES.contains(&name) {
        "is reserved"
    } else if !ours.query(is_superuser, &[&name]).await?.is_empty() {
        "is a superuser here"
    } else if theirs.list(ROLES).await?.iter().any(|other| other == name) {
        "exists on the source already"
    } else {
        return Ok(None);
    };
    Ok(Some(format!("the role {name} in spec.migration.rename.postgresRole {why}: choose another name")))
}

/// Statements before and after a dump, in its transaction. In between, the role `name` is called `postgres`, so each mention of that
/// name in the dump leads to it. No other session ever sees these names. A session can't rename its own role, so a second one does that.
pub(crate) fn render_exchange(name: &str) -> [String; 2] {
    let name = quote_identifier(name);
    let rename = |[first, second]: [(&str, &str); 2]| {
        format!(
            "SET SESSION AUTHORIZATION pgherd_migration_loader; ALTER ROLE {} RENAME TO {}; ALTER ROLE {} RENAME TO {}; \
             RESET SESSION AUTHORIZATION;",
            first.0, first.1, second.0, second.1
        )
    };
    let aside = "pgherd_migration_superuser";
    [
        format!("CREATE ROLE pgherd_migration_loader SUPERUSER; {}", rename([(SUPERUSER, aside), (&name, SUPERUSER)])),
        format!("{} DROP ROLE pgherd_migration_loader;", rename([(SUPERUSER, &name), (aside, SUPERUSER)])),
    ]
}
