//! Fills this cluster's materialized views, and fills them again after the source has refreshed them.

use std::collections::BTreeMap;

use pgherd_sessions::{
    sql::{Session, SqlError},
    views::fill_views,
};

use crate::servers::records;

/// Each refresh writes a new version of the view's row in `pg_class`.
const FILLED: &str = "SELECT c.oid::regclass::text, c.xmin::text FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE relkind = 'm' AND relispopulated AND nspname <> 'pgherd_migration' \
    AND NOT current_setting('pgherd.left_out_schemas')::jsonb ? nspname::text";

/// The version of each view that is filled.
pub(crate) type Versions = BTreeMap<String, String>;

pub(crate) async fn list_filled(session: &Session) -> Result<Versions, SqlError> {
    Ok(session.query(FILLED, &[]).await?.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// Fills each view whose version on the `source` is not the one for which it was filled last. PostgreSQL does so with its owner's rights.
pub(crate) async fn fill(own: &Session, mut source: Versions) -> Result<(), SqlError> {
    let mut known = Versions::new();
    if records::exists(own, "filled").await? {
        known.extend(own.query("TABLE pgherd_migration.filled", &[]).await?.iter().map(|row| (row.get(0), row.get(1))));
    }
    let stale = Vec::from_iter(
        source.iter().filter(|(view, version)| known.get(*view) != Some(*version)).map(|(view, _)| view.clone()),
    );
    // A view that reads an empty one fails, and is tried again. So none is filled from outdated rows.
    for view in list_filled(own).await?.into_keys() {
        if stale.contains(&view) {
            own.execute(&format!("REFRESH MATERIALIZED VIEW {view} WITH NO DATA")).await?;
        }
    }
    let mut unfilled = Vec::new();
    for (view, why) in fill_views(own, stale).await? {
        source.remove(&view);
        unfilled.push(format!("{view} ({why})"));
    }
    let (views, versions): (Vec<String>, Vec<String>) = source.into_iter().unzip();
    own.execute("BEGIN; DROP TABLE IF EXISTS pgherd_migration.filled, pgherd_migration.unfilled").await?;
    let filled =
        "CREATE TABLE pgherd_migration.filled AS SELECT * FROM unnest($1::text[], $2::text[]) it (view, version)";
    own.query(filled, &[&views, &versions]).await?;
    own.query("CREATE TABLE pgherd_migration.unfilled AS SELECT unnest($1::text[]) AS view", &[&unfilled]).await?;
    own.execute("COMMIT").await
}

/// The views that could not be filled, each with PostgreSQL's error.
pub(crate) async fn list_unfilled(own: &Session) -> Result<Vec<String>, SqlError> {
    let query = "SELECT view FROM pgherd_migration.unfilled \
        WHERE EXISTS (SELECT FROM pg_class WHERE NOT relispopulated AND starts_with(view, oid::regclass || ' ('))";
    if records::exists(own, "unfilled").await? { own.list(query).await } else { Ok(Vec::new()) }
}
