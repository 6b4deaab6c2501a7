//! Names the databases of the source that hold data and are not copied.

use pgherd_core::moving::findings::{Findings, Severity};
use pgherd_sessions::sql::{Session, SqlError};

use crate::{
    TIMEOUT,
    servers::{access::Access, pair::Pair, statements::DATABASES},
};

/// A cluster of pgherd has tables of its own in the database `postgres`. The answer is NULL without tables, and false if all belong
/// to superusers although the login is none, as those of a hosted service do.
const HAS_TABLES: &str = "SELECT bool_or(NOT rolsuper OR current_setting('is_superuser') = 'on') \
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace JOIN pg_roles r ON r.oid = relowner \
    WHERE relkind = 'r' AND nspname !~ '^(pg_|pgherd_|information_schema$)' \
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e')";
const MAY_CONNECT: &str = "SELECT has_database_privilege($1::text, 'CONNECT')";
const UNREADABLE: &str = " (not readable)";
const OF_VENDOR: &str = " (only tables of superusers)";

/// A database with tables blocks the move, unless the user has chosen the databases by name.
pub(crate) async fn inspect(pair: Pair<'_>) -> Result<Findings, SqlError> {
    let behind = list_left_behind(&pair.plan.source, &pair.theirs.admin, &pair.theirs.names()).await?;
    let is_unasked = !pair.we_lead && pair.plan.request.databases.is_empty();
    let (blocking, others): (Vec<_>, Vec<_>) =
        behind.into_iter().partition(|name| is_unasked && !name.ends_with(UNREADABLE) && !name.ends_with(OF_VENDOR));
    let mut found = Findings::default();
    let what = "writes can't move, because these databases have tables and would stay behind (copy postgres with \
        spec.migration.rename.postgresDatabase, or list the databases that move in spec.migration.databases)";
    found.name(Severity::Blocker, what, &blocking);
    found.name(
        Severity::Remark,
        "these databases stay behind (see spec.migration.databases and rename.postgresDatabase)",
        &others,
    );
    Ok(found)
}

/// A database that the login can't read may hold data, so it is named too. `moving` has the names on the source.
pub(crate) async fn list_left_behind(
    source: &Access,
    admin: &Session,
    moving: &[&str],
) -> Result<Vec<String>, SqlError> {
    let mut found = Vec::new();
    for name in admin.list(DATABASES).await?.into_iter().filter(|name| !moving.contains(&name.as_str())) {
        // A refused login would appear in the source's log each time.
        let may_connect: bool = admin.one(MAY_CONNECT, &[&name]).await?.get(0);
        let session = if may_connect { Some(source.connect(&name, TIMEOUT).await) } else { None };
        match session {
            Some(Ok(session)) => match session.one(HAS_TABLES, &[]).await?.get::<_, Option<bool>>(0) {
                Some(true) => found.push(name),
                Some(false) => found.push(name + OF_VENDOR),
                None => {}
            },
            Some(Err(error)) if error.refusal().is_none() => return Err(error),
            _ => found.push(name + UNREADABLE),
        }
    }
    Ok(found)
}
