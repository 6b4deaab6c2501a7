//! Replaces the follower's rows of a table whose changes are not replicated.

use std::pin::pin;

use futures::TryStreamExt;
use pgherd_sessions::sql::SqlError;

use crate::{
    MigrationError,
    compare::digest::are_equal,
    servers::{
        link::Link,
        table::{Table, quote_columns},
    },
};

const BATCH_BYTES: usize = 1 << 20;
/// All columns in their order, those that take values, and whether writing the table would run triggers, rules or foreign keys.
const LAYOUT: &str = "WITH columns AS (SELECT * FROM pg_attribute WHERE attrelid = $1::text::regclass AND attnum > 0 AND NOT attisdropped) \
    SELECT ARRAY(SELECT attname::text FROM columns ORDER BY attnum), ARRAY(SELECT attname::text FROM columns WHERE attgenerated = ''), \
      relhastriggers OR relhasrules FROM pg_class WHERE oid = $1::text::regclass";

/// `ending` is `COMMIT` or `ROLLBACK`. After an error, both sessions are in a transaction.
pub(super) async fn copy(link: &Link, tables: [&Table<'_>; 2], ending: &str) -> Result<(), MigrationError> {
    let [leader, follower] = tables;
    if leader.columns != follower.columns {
        return Err(MigrationError::Refused("its columns differ".to_owned()));
    }
    if are_equal(link, tables).await? {
        return Ok(());
    }
    let layout = follower.session.one(LAYOUT, &[&follower.quote()]).await?;
    if !link.follower_kind.can_skip_triggers() && layout.get::<_, bool>(2) {
        return Err(MigrationError::Refused(
            "it has triggers or foreign keys, which the login can't turn off".to_owned(),
        ));
    }
    leader.session.execute(&leader.render_begin()).await?;
    follower.session.execute("BEGIN").await?;
    follower.delete(&leader.filter).await?;
    send(link, tables, &layout.get::<_, Vec<String>>(0), &layout.get::<_, Vec<String>>(1)).await?;
    leader.session.execute("ROLLBACK").await?;
    Ok(follower.session.execute(ending).await?)
}

/// Each row travels as a literal of the table's row type. So the types' own input functions read the values, and no cast does.
async fn send(
    link: &Link,
    [leader, follower]: [&Table<'_>; 2],
    all: &[String],
    filled: &[String],
) -> Result<(), SqlError> {
    let (name, encoding, filled) = (follower.quote(), link.encoding, quote_columns(filled));
    let query = format!(
        "SELECT convert_to(quote_literal(ROW({})::text), '{encoding}') FROM ONLY {name} {}",
        quote_columns(all),
        leader.filter
    );
    let targets = if filled.is_empty() { String::new() } else { format!("({filled})") };
    let start = format!("INSERT INTO {name} {targets} OVERRIDING SYSTEM VALUE SELECT {filled} FROM unnest(ARRAY[");
    let (end, (statement, values)) = (format!("]::{name}[])"), leader.render_call(query));
    let (mut rows, mut batch) = (pin!(leader.session.stream(&statement, values).await?), Vec::new());
    while let Some(row) = rows.try_next().await? {
        if batch.len() >= BATCH_BYTES {
            follower.write(&start, &batch, encoding, &end).await?;
            batch.clear();
        }
        batch.extend((!batch.is_empty()).then_some(b','));
        batch.extend_from_slice(row.get(0));
    }
    follower.write(&start, &batch, encoding, &end).await
}
