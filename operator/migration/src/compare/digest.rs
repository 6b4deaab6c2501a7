//! Compares one table by a single sum on each server. That is exact if both snapshots have the same transactions.

use std::time::Duration;

use pgherd_sessions::sql::{Session, SqlError};

use crate::servers::{
    barrier,
    link::Link,
    table::{Table, render_hash},
};

/// How long the table's writers may wait for the lock to be granted, and then for the follower, in each attempt.
const HOLDS: [Duration; 3] = [Duration::from_millis(100), Duration::from_millis(200), Duration::from_millis(400)];
/// A follower that needs longer for a barrier has a backlog.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(120);

/// How many rows a table has, and the sum of their hashes.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Digest {
    pub(crate) rows: String,
    sum: String,
}

/// Whether the tables of the leader and of the follower are equal now. While clients write, equal tables can seem to differ.
pub(crate) async fn are_equal(link: &Link, tables: [&Table<'_>; 2]) -> Result<bool, SqlError> {
    let [leader, follower] = tables;
    let read = async {
        let begins = [leader.render_begin() + "SELECT", follower.render_begin() + "SELECT"];
        tokio::try_join!(leader.session.execute(&begins[0]), follower.session.execute(&begins[1]))?;
        read_both(link, tables).await
    };
    let digests = read.await;
    link.roll_back().await?;
    digests.map(|[led, followed]| led == followed)
}

/// Reads both tables at the same point of the stream. For that it keeps writers out until the follower has caught up, but not while
/// it reads. None if that would hold them up for too long, or the login may not. `admin` is a further session with the leader.
pub(crate) async fn read_aligned(
    admin: &Session,
    link: &Link,
    tables: [&Table<'_>; 2],
) -> Result<Option<[Digest; 2]>, SqlError> {
    for hold in HOLDS {
        if !barrier::pass(admin, &[&link.leading_database], CATCH_UP_TIMEOUT).await? {
            break;
        }
        let digests = match align(admin, link, tables, hold).await {
            Ok(true) => read_both(link, tables).await.map(Some),
            Err(error) if error.answer().is_none() => Err(error),
            Ok(false) | Err(_) => Ok(None),
        };
        link.roll_back().await?;
        if !matches!(digests, Ok(None)) {
            return digests;
        }
    }
    Ok(None)
}

async fn align(
    admin: &Session,
    link: &Link,
    [leader, follower]: [&Table<'_>; 2],
    hold: Duration,
) -> Result<bool, SqlError> {
    follower.session.execute(&follower.render_begin()).await?;
    // The snapshot outlasts the savepoint, and the lock does not. The server also frees the lock if this agent hangs.
    let (begin, name, wait) = (leader.render_begin(), leader.quote(), hold.as_millis());
    let lock = format!(
        "{begin} SAVEPOINT brief; SET LOCAL lock_timeout = {wait}; SET LOCAL idle_in_transaction_session_timeout = '2s'; \
         LOCK ONLY {name} IN SHARE MODE; SELECT"
    );
    leader.session.execute(&lock).await?;
    let has_arrived = barrier::pass(admin, &[&link.leading_database], hold).await?;
    follower.session.execute("SELECT").await?;
    leader.session.execute("ROLLBACK TO brief").await?;
    Ok(has_arrived)
}

async fn read_both(link: &Link, [leader, follower]: [&Table<'_>; 2]) -> Result<[Digest; 2], SqlError> {
    let (hash, name, filter) = (render_hash(&leader.columns, link.encoding), leader.quote(), &leader.filter);
    let query = format!("SELECT convert_to(concat(count(*), ' ', sum({hash})), 'SQL_ASCII') FROM ONLY {name} {filter}");
    let answers: [_; 2] = tokio::try_join!(leader.read(query.clone()), follower.read(query))?.into();
    Ok(answers.map(|rows| {
        let text = String::from_utf8_lossy(&rows.concat()).into_owned();
        let (rows, sum) = text.split_once(' ').unwrap_or_default();
        Digest { rows: rows.to_owned(), sum: sum.to_owned() }
    }))
}
