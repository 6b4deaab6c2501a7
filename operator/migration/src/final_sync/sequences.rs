//! Copies the values of sequences. No statement names more than a few of them, because PostgreSQL's planner and its table of locks
//! can't hold thousands.

use std::collections::BTreeMap;

use futures::future::try_join_all;
use pgherd_sessions::sql::{Session, SqlError};

use super::numbers;

const PER_STATEMENT: usize = 50;
/// So many statements are sent before their answers are read.
const IN_FLIGHT: usize = 20;
/// That of an extension is skipped if it stays behind, or if the login can't read it.
const ALL: &str = "SELECT format('%I.%I', nspname, relname) FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace \
    WHERE relkind = 'S' AND relpersistence <> 't' AND NOT current_setting('pgherd.left_out_schemas')::jsonb ? nspname::text \
    AND NOT EXISTS (SELECT FROM pg_depend d JOIN pg_extension e ON e.oid = refobjid \
      WHERE classid = c.tableoid AND objid = c.oid AND deptype = 'e' AND (current_setting('pgherd.left_out_extensions')::jsonb ? extname::text \
        OR NOT (has_table_privilege(c.oid, 'SELECT') AND has_schema_privilege(n.oid, 'USAGE'))))";
const SET: &str = "SELECT count(setval(name::regclass, value, is_called)) FROM unnest($1::text[], $2::int8[], $3::bool[]) it (name, value, is_called)";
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

/// The last value of each sequence, and whether that was given out.
pub(crate) type Values = BTreeMap<String, (i64, bool)>;

pub(crate) async fn read(session: &Session) -> Result<Values, SqlError> {
    let (names, mut values) = (session.list(ALL).await?, Values::new());
    for group in names.chunks(PER_STATEMENT * IN_FLIGHT) {
        let mut questions = Vec::new();
        for batch in group.chunks(PER_STATEMENT) {
            questions.push(read_batch(session, batch));
        }
        values.extend(try_join_all(questions).await?.into_iter().flatten());
    }
    Ok(values)
}

async fn read_batch(session: &Session, names: &[String]) -> Result<Values, SqlError> {
    let parts = Vec::from_iter(
        names.iter().enumerate().map(|(index, name)| format!("SELECT {index}, last_value, is_called FROM {name}")),
    );
    let rows = session.query(&(parts.join(" UNION ALL ") + " ORDER BY 1"), &[]).await?;
    Ok(names.iter().cloned().zip(rows.iter().map(|row| (row.get(1), row.get(2)))).collect())
}

/// Sets each sequence whose value on the leader is not the `known` one. Returns the leader's values.
pub(crate) async fn copy(leader: &Session, follower: &Session, known: &Values) -> Result<Values, SqlError> {
    let values = read(leader).await?;
    let changed = Vec::from_iter(values.iter().filter(|(name, value)| known.get(*name) != Some(*value)));
    for batch in changed.chunks(PER_STATEMENT * 10) {
        let names = Vec::from_iter(batch.iter().map(|(name, _)| name.as_str()));
        let (numbers, are_called): (Vec<i64>, Vec<bool>) = batch.iter().map(|(_, value)| **value).unzip();
        follower.query(SET, &[&names, &numbers, &are_called]).await?;
    }
    Ok(values)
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
