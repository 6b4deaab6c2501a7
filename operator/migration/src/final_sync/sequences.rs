//! Copies the positions of sequences.

use std::collections::BTreeSet;

use pgherd_loader::schema::contents::render_positions;
use pgherd_sessions::sql::{Session, SqlError};

use super::numbers;

/// PostgreSQL's table of locks can't hold thousands of sequences.
const PER_TRANSACTION: usize = 500;
/// That of an extension is skipped if it stays behind, or if the login can't read it.
const ALL: &str = "SELECT format('%I.%I', nspname, relname) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE relkind = 'S' AND relpersistence <> 't' AND NOT current_setting('pgherd.left_out_schemas')::jsonb ? nspname::text \
    AND NOT EXISTS (SELECT FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid \
      WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e' AND (current_setting('pgherd.left_out_extensions')::jsonb ? extname::text \
        OR NOT (has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE'))))";
/// Each column that gets its values from a sequence, or can name a large object: the owner of its table, the query for its last value, the
/// statement that moves the sequence behind the value `$1`, and the column's name.
const NUMBERED: &str = "WITH fed (sequence, relation, number) AS ( \
      SELECT objid, refobjid, refobjsubid FROM pg_depend WHERE classid = 'pg_class'::regclass AND refclassid = classid AND deptype = 'i' \
      UNION SELECT refobjid, adrelid, adnum FROM pg_attrdef d JOIN pg_depend ON (classid, objid) = (d.tableoid, d.oid) \
        WHERE refclassid = 'pg_class'::regclass), \
    counted AS (SELECT * FROM fed JOIN pg_sequence ON seqrelid = sequence) \
    SELECT relowner, format('SELECT int8send(%s(%I)::int8) FROM %s', CASE WHEN seqincrement < 0 THEN 'min' ELSE 'max' END, attname, c.oid::regclass), \
      'SELECT setval(' || seqrelid || ', $1) FROM ' || seqrelid::regclass || ' WHERE last_value ' || CASE WHEN seqincrement < 0 THEN '>=' ELSE '<=' END || ' $1', \
      format('%s.%I', c.oid::regclass, attname) \
    FROM pg_attribute JOIN pg_class c ON c.oid = attrelid JOIN pg_type t ON t.oid = atttypid LEFT JOIN counted ON (relation, number) = (attrelid, attnum) \
    WHERE relkind IN ('r', 'p') AND relpersistence <> 't' AND c.oid >= 16384 AND attnum > 0 AND relnamespace <> 'pgherd_migration'::regnamespace \
      AND CASE WHEN seqrelid IS NULL THEN 'oid'::regtype IN (t.oid, typbasetype) ELSE typcategory = 'N' END";

/// The position of each sequence, as the statement that sets it.
pub(crate) type Positions = BTreeSet<String>;

pub(crate) async fn read(session: &Session) -> Result<Positions, SqlError> {
    let questions = Vec::from_iter(session.list(ALL).await?.chunks(PER_TRANSACTION).map(render_positions));
    let mut positions = Positions::new();
    for question in questions {
        positions.extend(session.list_all(&question).await?);
    }
    Ok(positions)
}

/// Sets each sequence whose position on the leader is not the `known` one. Returns the leader's positions.
pub(crate) async fn copy(leader: &Session, follower: &Session, known: &Positions) -> Result<Positions, SqlError> {
    let positions = read(leader).await?;
    let changed = Vec::from_iter(positions.difference(known).cloned());
    for batch in changed.chunks(PER_TRANSACTION) {
        follower.execute(&batch.concat()).await?;
    }
    Ok(positions)
}

/// For a database of this cluster that opens without the source's last values. Moves its sequences and its counter of OIDs behind the
/// numbers in its rows. Returns the columns for which that has failed.
pub(crate) async fn pass_rows(own: &Session) -> Result<Vec<String>, SqlError> {
    let mut failed = Vec::new();
    for row in own.query(NUMBERED, &[]).await? {
        match pass_column(own, row.get(0), row.get(1), row.get(2)).await {
            Err(error) if error.answer().is_some() => failed.push(row.get(3)),
            done => done?,
        }
    }
    Ok(failed)
}

async fn pass_column(own: &Session, owner: u32, query: &str, set: Option<&str>) -> Result<(), SqlError> {
    own.execute("BEGIN READ ONLY; SET LOCAL statement_timeout = '8s'; SET LOCAL row_security = off").await?;
    let last = own.one(&format!("SELECT * FROM pgherd_migration.run_as_{owner}($1)"), &[&query]).await;
    own.execute("ROLLBACK").await?;
    let last = last?.get::<_, Option<&[u8]>>(0).and_then(|bytes| bytes.try_into().ok()).map(i64::from_be_bytes);
    match (last, set) {
        (None, _) => Ok(()),
        (Some(last), Some(set)) => own.query(set, &[&last]).await.map(drop),
        (Some(last), None) => numbers::pass_nearby(own, last).await,
    }
}
