//! Takes a right away here once the source has revoked it. Each database records the rights that the source was seen to have, so a right
//! that was given only here stays.

use std::collections::BTreeSet;

use pgherd_core::postgres::roles::{Access, OWN_ROLES, WantedRole};
use pgherd_sessions::sql::{SUPERUSER, Session, SqlError};
use tokio_postgres::Row;

use crate::servers::{kind::ServerKind, plan::Plan, records};

/// Whether it has revoked anything. The sessions are in one `database` on both servers, and the source must be open.
pub(crate) async fn follow(plan: &Plan<'_>, [theirs, ours]: [&Session; 2], database: &str) -> Result<bool, SqlError> {
    let postgres_role = plan.former_role.as_deref().unwrap_or(SUPERUSER);
    let present: BTreeSet<String> =
        observe(theirs, postgres_role, plan.source.kind()).await?.iter().map(|row| row.get(0)).collect();
    if !records::exists(ours, "granted").await? {
        ours.execute("CREATE TABLE pgherd_migration.granted (what text NOT NULL); ALTER TABLE pgherd_migration.granted REPLICA IDENTITY FULL").await?;
    }
    let seen = BTreeSet::from_iter(ours.list("TABLE pgherd_migration.granted").await?);
    let (gone, new) = (Vec::from_iter(seen.difference(&present)), Vec::from_iter(present.difference(&seen)));
    let mut has_revoked = false;
    if !gone.is_empty() {
        for right in observe(ours, SUPERUSER, ServerKind::SelfManaged).await? {
            let what: String = right.get(0);
            if gone.binary_search(&&what).is_ok()
                && !plan.declared.role(right.get(1)).is_some_and(|role| declares(role, database, right.get(2)))
            {
                ours.execute(right.get(3)).await?;
                has_revoked = true;
            }
        }
        ours.query("DELETE FROM pgherd_migration.granted USING unnest($1::text[]) it WHERE what = it", &[&gone])
            .await?;
    }
    if !new.is_empty() {
        ours.query("INSERT INTO pgherd_migration.granted SELECT unnest($1::text[])", &[&new]).await?;
    }
    Ok(has_revoked)
}

async fn observe(session: &Session, postgres_role: &str, kind: ServerKind) -> Result<Vec<Row>, SqlError> {
    let query = include_str!("revoked.sql").replace(":roles", kind.role_catalog());
    session.execute("SET jit = off").await?;
    session.query(&query, &[&postgres_role, &OWN_ROLES.as_slice()]).await
}

/// Whether the role's declaration gives it this privilege or membership, whatever the source says.
fn declares(role: &WantedRole, database: &str, right: &str) -> bool {
    let of_database = |access: Access| match right {
        "CONNECT" => true,
        "SELECT" | "USAGE" => matches!(access, Access::ReadOnly | Access::ReadWrite),
        "INSERT" | "UPDATE" | "DELETE" => access == Access::ReadWrite,
        _ => false,
    };
    right == "LOGIN"
        || role.in_roles.iter().any(|group| group == right)
        || role.list_databases().any(|wanted| wanted.name == database && of_database(wanted.access))
}
