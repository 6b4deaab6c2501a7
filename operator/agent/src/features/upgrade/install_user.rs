//! pg_upgrade must run as the role that initdb has made, and pgherd runs it as `postgres`. That role has another name after a repair of
//! the superuser, and on a server that has moved in from elsewhere.

use std::{path::Path, time::Duration};

use super::{UpgradeError, dry_run::find_live_socket};
use crate::postgres::sql::Session;

const TIMEOUT: Duration = Duration::from_secs(30);
/// The role's name, and the statements that give it the name `postgres` back. Its members would become superusers with it. `ALTER ROLE`
/// refuses to rename the session's own role.
const FIND: &str = "SELECT rolname::text, concat_ws('; ', \
    (SELECT string_agg(DISTINCT format('REVOKE %I FROM %I', first.rolname, m.rolname), '; ') \
        FROM pg_auth_members JOIN pg_roles m ON m.oid = member WHERE roleid = first.oid AND NOT m.rolsuper), \
    $$UPDATE pg_authid SET rolname = 'postgres_' || oid WHERE rolname = 'postgres'$$, \
    $$UPDATE pg_authid SET rolname = 'postgres', rolsuper = true, rolcanlogin = true, rolpassword = NULL WHERE oid = 10$$) \
    FROM pg_roles first WHERE oid = 10 AND rolname <> 'postgres'";

/// Asks the server that runs on `data`. If none does, pg_upgrade has the last word.
pub(super) async fn validate_install_user(data: &Path) -> Result<(), UpgradeError> {
    let Some((sockets, port)) = find_live_socket(data) else { return Ok(()) };
    let rows = Session::connect(&sockets, port, "postgres", TIMEOUT).await?.query(FIND, &[]).await?;
    rows.first().map_or(Ok(()), |row| Err(UpgradeError::InstallUser { role: row.get(0), remedy: row.get(1) }))
}
