//! A database whose first copy has not ended stays closed when its migration does, because clients would take it for the whole data.

use pgherd_core::postgres::quote::quote_identifier;
use pgherd_sessions::sql::{Session, SqlError};

use crate::servers::{
    objects::{PublicationStage, observe_stage},
    statements::SUBSCRIPTION,
};

/// A setting of the database. It outlasts the subscription, which alone tells how far the copy has come.
const MARK: &str = "pgherd.incomplete_copy";
const HAS_TABLES: &str = "SELECT FROM pg_class c WHERE oid >= 16384 AND relkind = 'r' AND relnamespace <> 'pgherd_migration'::regnamespace \
    AND NOT EXISTS (SELECT FROM pg_depend WHERE classid = 'pg_class'::regclass AND objid = c.oid AND deptype = 'e')";

/// Whether the session's database lacks rows of its first copy. Call it before the subscription is dropped.
pub(super) async fn note(session: &Session, name: &str) -> Result<bool, SqlError> {
    let query = format!(
        "SELECT current_setting('{MARK}', true) IS NOT DISTINCT FROM 'on' OR $1 AND EXISTS ({HAS_TABLES}) OR EXISTS ( \
           SELECT FROM pg_subscription_rel WHERE srsubid = {SUBSCRIPTION} AND srsubstate IN ('i', 'd') \
           AND srrelid IS DISTINCT FROM to_regclass('pgherd_migration.mark'))"
    );
    let has_only_schema = observe_stage(session).await? == PublicationStage::Begun;
    let is_incomplete = session.one(&query, &[&has_only_schema]).await?.get(0);
    if is_incomplete {
        session.execute(&format!("ALTER DATABASE {} SET {MARK} = on", quote_identifier(name))).await?;
    }
    Ok(is_incomplete)
}

/// None if there is no such database.
pub(super) fn explain(names: &[&str]) -> Option<String> {
    let open = |name: &&str| {
        let name = quote_identifier(name);
        format!("ALTER DATABASE {name} CONNECTION LIMIT -1; ALTER DATABASE {name} RESET {MARK};")
    };
    let statements = Vec::from_iter(names.iter().map(open)).join(" ");
    (!names.is_empty()).then(|| {
        format!(
            "the first copy of {} had not ended, so rows are missing and clients can't connect. Drop what was copied, or let clients in \
             with these statements: {statements}",
            names.join(", ")
        )
    })
}
