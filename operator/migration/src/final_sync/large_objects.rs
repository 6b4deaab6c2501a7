//! Makes the follower's large objects equal to the leader's. Both servers hash theirs, and only those that differ are sent.

use std::collections::BTreeMap;

use pgherd_loader::schema::contents::{LARGE_OBJECTS, NEXT_LARGE_OBJECTS};
use pgherd_sessions::sql::{Session, SqlError};

use crate::servers::link::Link;

const PART_BYTES: i32 = 1 << 20;
/// Each object that a transaction changes takes a place in PostgreSQL's table of locks.
const PER_PAGE: i64 = 200;
/// A hash of the content of the large object `it.oid`. $5 says how many bytes are read at once.
const HASH: &str = "WITH RECURSIVE parts (number, size, hash) AS (SELECT 0::int8, $5::int4, ''::bytea \
      UNION ALL SELECT number + 1, length(bytes), sha256(hash || sha256(bytes)) FROM parts, lo_get(it.oid, number * $5, $5) bytes WHERE size = $5 \
    ) SELECT hash FROM parts ORDER BY number DESC LIMIT 1";

/// The hash of each object's content, and the statements that set its properties.
type Page = BTreeMap<u32, (Vec<u8>, String)>;

/// What is done with a difference.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    Copy,
    Compare,
}

/// Whether all objects were equal.
pub(crate) async fn walk(link: &Link, purpose: Purpose) -> Result<bool, SqlError> {
    let (mut after, mut were_equal) = (0_u32, true);
    loop {
        let ends = tokio::try_join!(find_page_end(&link.leader, after), find_page_end(&link.follower, after))?;
        let Some(last) = ends.0.into_iter().chain(ends.1).min() else { return Ok(were_equal) };
        link.leader.execute("BEGIN ISOLATION LEVEL REPEATABLE READ READ ONLY").await?;
        let [there, here] = &link.renamed_role;
        let (led, followed) = tokio::try_join!(
            describe(&link.leader, [after, last], [there, here]),
            describe(&link.follower, [after, last], [here, here])
        )?;
        were_equal &= led == followed;
        if led != followed && purpose == Purpose::Copy {
            copy_page(link, &led, &followed).await?;
        }
        link.leader.execute("ROLLBACK").await?;
        after = last;
    }
}

async fn find_page_end(session: &Session, after: u32) -> Result<Option<u32>, SqlError> {
    let row = session.one(NEXT_LARGE_OBJECTS, &[&after, &PER_PAGE]).await?;
    // A page that is not full takes all the rest.
    Ok(row.get::<_, Option<u32>>(1).map(|last| if row.get::<_, i64>(0) < PER_PAGE { u32::MAX } else { last }))
}

async fn describe(
    session: &Session,
    [after, last]: [u32; 2],
    [role, new_name]: [&String; 2],
) -> Result<Page, SqlError> {
    let query = format!("SELECT oid, ({HASH}), properties FROM ({LARGE_OBJECTS}) it");
    let rows = session.query(&query, &[&after, &last, role, new_name, &PART_BYTES]).await?;
    Ok(rows.iter().map(|row| (row.get(0), (row.get(1), row.get(2)))).collect())
}

async fn copy_page(link: &Link, led: &Page, followed: &Page) -> Result<(), SqlError> {
    let list_unlike =
        |one: &Page, other: &Page| Vec::from_iter(one.keys().copied().filter(|oid| one.get(oid) != other.get(oid)));
    let (outdated, wanted) = (list_unlike(followed, led), list_unlike(led, followed));
    link.follower.execute("BEGIN").await?;
    link.follower.query("SELECT count(lo_unlink(it)) FROM unnest($1::oid[]) it", &[&outdated]).await?;
    link.follower.query("SELECT count(lo_create(it)) FROM unnest($1::oid[]) it", &[&wanted]).await?;
    let mut statements = String::new();
    for oid in wanted {
        copy_content(link, oid).await?;
        statements.extend(led.get(&oid).map(|(_, properties)| properties.as_str()));
    }
    link.follower.execute(&(statements + "COMMIT")).await
}

async fn copy_content(link: &Link, oid: u32) -> Result<(), SqlError> {
    let mut offset = 0_i64;
    loop {
        let row = link
            .leader
            .one("SELECT bytes, length(bytes) FROM lo_get($1, $2, $3) bytes", &[&oid, &offset, &PART_BYTES])
            .await?;
        let (bytes, length): (&[u8], i32) = (row.get(0), row.get(1));
        link.follower.query("SELECT FROM lo_put($1, $2, $3)", &[&oid, &offset, &bytes]).await?;
        if length < PART_BYTES {
            return Ok(());
        }
        offset += i64::from(length);
    }
}
