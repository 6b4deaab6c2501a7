//! The database that a copy goes into. It gets the other server's encoding and locale, which only CREATE DATABASE can set. So an empty one with
//! another locale is replaced; one that holds anything is never dropped.

use pgherd_core::postgres::quote::quote_identifier;
use pgherd_sessions::sql::{Session, SqlError};

use crate::servers::objects::{PublicationStage, observe_stage};

/// A new database has this name until the one that it replaces is gone.
const NEXT: &str = "pgherd_migration_next";

/// Objects that initdb did not make. Those of extensions count if they are tables, which may have rows.
const HOLDS_SOMETHING: &str = "SELECT EXISTS (SELECT FROM pg_largeobject_metadata) OR EXISTS (SELECT FROM pg_foreign_server) \
    OR EXISTS (SELECT FROM pg_class WHERE oid >= 16384 AND relkind = 'r') \
    OR EXISTS (SELECT FROM pg_depend o WHERE o.refclassid = 'pg_namespace'::regclass AND o.objid >= 16384 AND o.deptype = 'n' \
      AND o.classid <> 'pg_extension'::regclass \
      AND NOT EXISTS (SELECT FROM pg_depend e WHERE e.classid = o.classid AND e.objid = o.objid AND e.deptype = 'e'))";

pub(crate) async fn exists(admin: &Session, database: &str) -> Result<bool, SqlError> {
    Ok(admin.one("SELECT EXISTS (SELECT FROM pg_database WHERE datname = $1)", &[&database]).await?.get(0))
}

/// Creates it, closed to clients. `locale` is options of CREATE DATABASE.
pub(crate) async fn create(admin: &Session, name: &str, locale: &str) -> Result<(), SqlError> {
    admin
        .execute(&format!("CREATE DATABASE {} TEMPLATE template0 CONNECTION LIMIT 0 {locale}", quote_identifier(name)))
        .await
}

/// Replaces the database of the session `inside`, which is closed to clients. Where that can't be done the locale stays a difference.
pub(crate) async fn replace_empty(admin: &Session, inside: Session, name: &str, locale: &str) -> Result<(), SqlError> {
    match create(admin, NEXT, locale).await {
        Err(error) if error.refusal().is_some() => {
            tracing::warn!(database = name, %error, "the database keeps its locale");
            return Ok(());
        }
        created => created?,
    }
    // A client that is connected already must not write between the look and the drop.
    let end = "SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity \
               WHERE datname = current_database() AND pid <> pg_backend_pid() AND backend_type = 'client backend'";
    inside.execute(end).await?;
    if inside.one(HOLDS_SOMETHING, &[]).await?.get(0) {
        return drop_next(admin).await;
    }
    drop(inside);
    let owner = "SELECT datdba::regrole::text FROM pg_database WHERE datname = $1";
    let owner: String = admin.one(owner, &[&name]).await?.get(0);
    let name = quote_identifier(name);
    admin.execute(&format!("DROP DATABASE {name} WITH (FORCE)")).await?;
    admin.execute(&format!("ALTER DATABASE {NEXT} OWNER TO {owner}; ALTER DATABASE {NEXT} RENAME TO {name}")).await
}

/// Removes what an interrupted [`replace_empty`] left, but not the database of an ordinary role.
pub(crate) async fn drop_next(admin: &Session) -> Result<(), SqlError> {
    let own = "SELECT FROM pg_database JOIN pg_roles r ON r.oid = datdba WHERE datname = $1 AND rolsuper";
    if admin.query(own, &[&NEXT]).await?.is_empty() {
        return Ok(());
    }
    admin.execute(&format!("DROP DATABASE {NEXT} WITH (FORCE)")).await
}

/// Whether it has tables or large objects that no migration has brought.
pub(crate) async fn has_own_tables(session: &Session) -> Result<bool, SqlError> {
    let sql = "SELECT count(*) + (SELECT count(*) FROM pg_largeobject_metadata) FROM pg_class WHERE relkind IN ('r', 'p', 'v', 'm', 'S') AND oid >= 16384 \
               AND NOT EXISTS (SELECT FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = pg_class.oid AND d.deptype = 'e')";
    let tables: i64 = session.one(sql, &[]).await?.get(0);
    Ok(tables > 0 && observe_stage(session).await? != PublicationStage::Published)
}
