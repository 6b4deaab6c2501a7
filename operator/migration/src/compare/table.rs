//! Reads one table on both servers, as [`pgherd_core::postgres::comparison`] asks for it. The servers do the hashing, so no row leaves them.

use std::{fmt::Display, time::Duration};

use pgherd_core::postgres::comparison::{Comparison, Group, Groups, Selection, TableVerdict};
use pgherd_sessions::sql::{Session, SqlError};
use tokio::time::{Instant, sleep};

use crate::{
    MigrationError,
    servers::{
        link::Link,
        statements::SLOT,
        table::{Table, render_hash},
    },
};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);
/// A commit that waits for a synchronous replica can be visible on the follower before it is on the leader.
const ARE_COMMITS_VISIBLE: &str =
    "NOT EXISTS (SELECT FROM pg_stat_activity WHERE wait_event = 'SyncRep' AND xact_start < since)";
/// PostgreSQL flushes an asynchronous commit within three delays. Other WAL may stay unflushed on an idle server.
const HAS_CAUGHT_UP: &str = "confirmed_flush_lsn >= position OR confirmed_flush_lsn >= pg_current_wal_flush_lsn() \
    AND clock_timestamp() > since + 3 * current_setting('wal_writer_delay')::interval + '1s'";

/// The tables are that of the leader, and that of the follower. Returns the verdict with a sentence.
pub(crate) async fn compare_table(
    link: &Link,
    tables: [&Table<'_>; 2],
) -> Result<(TableVerdict, String), MigrationError> {
    let (mut comparison, mut counts) = (Comparison::default(), None);
    loop {
        let read = read_both(tables, &comparison, link.encoding).await;
        link.roll_back().await?;
        let groups = match read {
            Err(MigrationError::Sql(error)) if error.answer().is_some() => {
                return Ok((TableVerdict::Unchecked, error.answer().unwrap_or_default().to_owned()));
            }
            read => read?,
        };
        let [led, followed] = *counts
            .get_or_insert_with(|| groups.each_ref().map(|side| side.values().map(|group| group.rows).sum::<i64>()));
        match comparison.add_round(&groups[0], &groups[1]) {
            Some(TableVerdict::Differs) => return Ok((TableVerdict::Differs, describe_counts(link, [led, followed]))),
            Some(verdict) => return Ok((verdict, format!("rows: {led}"))),
            None => {}
        }
    }
}

/// The counts are that of the leader, and that of the follower.
pub(crate) fn describe_counts(link: &Link, [led, followed]: [impl Display; 2]) -> String {
    let (source, here) = if link.we_lead { (followed, led) } else { (led, followed) };
    format!("rows: {source} in the source, {here} here")
}

/// The two snapshots are close together, so only the rows that were written between them differ, however long the reading takes.
async fn read_both(
    [leader, follower]: [&Table<'_>; 2],
    comparison: &Comparison,
    encoding: &str,
) -> Result<[Groups; 2], MigrationError> {
    if comparison.needs_order() {
        await_condition(leader.session, ARE_COMMITS_VISIBLE).await?;
    }
    take_snapshot(leader).await?;
    if comparison.needs_order() {
        await_condition(leader.session, HAS_CAUGHT_UP).await?;
    }
    take_snapshot(follower).await?;
    let query = render_query(leader, &comparison.selection, encoding);
    let answers: [_; 2] = tokio::try_join!(leader.read(query.clone()), follower.read(query))?.into();
    Ok(answers.map(|rows| rows.iter().filter_map(|row| parse_group(row)).collect()))
}

/// The groups of a table fit into memory, whereas sorting its rows would need room on the disk.
async fn take_snapshot(table: &Table<'_>) -> Result<(), SqlError> {
    table.session.execute(&(table.render_begin() + "SET LOCAL enable_sort = off; SELECT")).await
}

fn render_query(table: &Table<'_>, selection: &Selection, encoding: &str) -> String {
    let key = render_hash(if table.key.is_empty() { &table.columns } else { &table.key }, encoding);
    let values = render_hash(&table.columns, encoding);
    let Selection { mask, groups, group_mask } = selection;
    let filter =
        if *mask == 0 { String::new() } else { format!("WHERE {key} & {mask} = ANY (ARRAY{groups:?}::int8[])") };
    format!(
        "SELECT int8send(part) || int8send(count(*)) || int8send((sum(value) % {0})::int8) || int8send((sum(version) % {0})::int8) FROM ( \
           SELECT {key} & {group_mask}, {values}, hashtextextended(xmin::text, 0) FROM ONLY {1} {filter} OFFSET 0 \
         ) hashes (part, value, version) GROUP BY part",
        i64::MAX,
        table.quote()
    )
}

fn parse_group(row: &[u8]) -> Option<(i64, Group)> {
    let [part, rows, values, versions] = <[[u8; 8]; 4]>::try_from(row.as_chunks::<8>().0).ok()?.map(i64::from_be_bytes);
    Some((part, Group { rows, values, versions }))
}

/// The condition can use the leader's slot, and the time `since` and the WAL `position` at which the wait began.
async fn await_condition(leader: &Session, condition: &str) -> Result<(), MigrationError> {
    let begun = leader.one("SELECT clock_timestamp()::text, pg_current_wal_insert_lsn()::text", &[]).await?;
    let query = format!(
        "SELECT FROM pg_replication_slots, (SELECT $1::text::timestamptz, $2::text::pg_lsn) begun (since, position) \
         WHERE slot_name = ({SLOT}) AND ({condition})"
    );
    let end = Instant::now() + CATCH_UP_TIMEOUT;
    while leader.query(&query, &[&begun.get::<_, &str>(0), &begun.get::<_, &str>(1)]).await?.is_empty() {
        if Instant::now() > end {
            return Err(MigrationError::Waits(
                "the server that follows does not catch up: see status.migration".to_owned(),
            ));
        }
        sleep(Duration::from_millis(10)).await;
    }
    Ok(())
}
