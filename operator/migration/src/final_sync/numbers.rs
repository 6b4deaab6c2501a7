//! Keeps an old reference to a large object from leading to a new one. Each server gives out OIDs from a counter of its own, so that of
//! the follower must pass that of the leader.

use pgherd_sessions::sql::{Session, SqlError};
use tokio::time::Instant;

use crate::{announcement::Announcement, servers::link::Link};

/// A column may still name objects that are all deleted.
const USES_OIDS: &str = "SELECT EXISTS (SELECT FROM pg_largeobject_metadata) OR EXISTS ( \
    SELECT FROM pg_attribute JOIN pg_class c ON c.oid = attrelid WHERE attrelid >= 16384 AND attnum > 0 AND relkind = 'r' \
      AND relnamespace <> 'pgherd_migration'::regnamespace AND atttypid = ANY (ARRAY(SELECT oid FROM pg_type WHERE 'oid'::regtype IN (oid, typbasetype))))";
/// A running server has no way to set the counter, so the numbers are used up.
const USE_UP: &str = "SELECT max(pg_nextoid('pg_largeobject_metadata', 'oid', 'pg_largeobject_metadata_oid_index'))::int8 FROM generate_series(1, $1::int8)";
const PER_STATEMENT: i64 = 100_000;
/// A number that is further ahead was chosen by a client, and not given out by the counter.
const NEARBY: i64 = 10_000_000;
const AHEAD: &str = "SELECT oid FROM pg_largeobject_metadata WHERE oid > $1 ORDER BY oid LIMIT 1000";
/// PostgreSQL skips the numbers of objects that exist. Only superusers can read these.
const RESERVE: &str = "SELECT count(lo_create(number)) FROM unnest($1::oid[]) number WHERE NOT EXISTS (SELECT FROM pg_largeobject_metadata WHERE oid = number)";

/// `are_left_out` says that the large objects stay behind. Only a superuser can move the counter.
pub(super) async fn pass_leader(link: &Link, are_left_out: bool) -> Result<(), SqlError> {
    if !link.follower_kind.can_advance_oids() || !link.leader.one(USES_OIDS, &[]).await?.get::<_, bool>(0) {
        return Ok(());
    }
    link.leader.execute("BEGIN").await?;
    let mut last: u32 = link.leader.one("SELECT lo_create(0)", &[]).await?.get(0);
    link.leader.execute("ROLLBACK").await?;
    let announcement = Announcement(&link.progress);
    let announce = |minutes| {
        announcement.say(format!(
            "the server that follows advances its counter of OIDs so that no new large object gets an old OID (about {minutes} min left)"
        ));
    };
    pass(&link.follower, last.into(), announce).await?;
    if !are_left_out || link.we_lead {
        return Ok(());
    }
    // Clients have chosen these numbers, or the counter has wrapped around.
    loop {
        let numbers: Vec<u32> = link.leader.query(AHEAD, &[&last]).await?.iter().map(|row| row.get(0)).collect();
        let Some(highest) = numbers.last() else { return Ok(()) };
        link.follower.query(RESERVE, &[&numbers]).await?;
        last = *highest;
    }
}

/// Passes a number that a row names, if the leader's counter can have given it out since the last dry run.
pub(super) async fn pass_nearby(own: &Session, number: i64) -> Result<(), SqlError> {
    if number - use_up(own, 1).await? < NEARBY { pass(own, number, drop).await } else { Ok(()) }
}

/// The source's counter can be billions ahead, which takes hours. `announce` gets the minutes that are left.
async fn pass(session: &Session, number: i64, announce: impl Fn(u128)) -> Result<(), SqlError> {
    let (first, began) = (use_up(session, 1).await?, Instant::now());
    let mut last = first;
    while last < number {
        let reached = use_up(session, (number - last).min(PER_STATEMENT)).await?;
        // The counter has wrapped around.
        if reached < last {
            break;
        }
        last = reached;
        let minutes = u128::try_from(number - last).unwrap_or(0) * began.elapsed().as_millis()
            / u128::try_from(last - first).unwrap_or(1).max(1)
            / 60_000;
        announce(minutes + 1);
    }
    Ok(())
}

async fn use_up(session: &Session, count: i64) -> Result<i64, SqlError> {
    Ok(session.one(USE_UP, &[&count]).await?.get(0))
}
