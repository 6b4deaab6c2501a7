//! The last work before the pause. It tries each step of the pause while clients still write, so that a failure costs them nothing.

use std::time::Duration;

use pgherd_sessions::sql::SqlError;
use tokio::time::{Instant, sleep};

use super::pause::Terms;
use crate::{
    MigrationError, TIMEOUT,
    final_sync::sequences::{self, Positions},
    follow::{follower_writes, suspension},
    preflight::writers::refuse_clients,
    proof,
    servers::{
        barrier,
        link::Link,
        pair::Pair,
        side::Side,
        statements::WRITERS,
        subscription::{drop_slot, make_slot},
    },
};

/// A transaction that stays open for this long would keep clients waiting.
const LONG: Duration = Duration::from_secs(2);
/// A barrier that arrives within this time shows that the follower has no backlog.
const QUICK: Duration = Duration::from_millis(200);
/// On servers that are always slower than that, the cutover goes on after so many barriers.
const BARRIERS: usize = 10;

/// What the pause needs.
pub(super) struct Prepared {
    pub(super) links: Vec<Link>,
    /// The positions that the follower has, for each database.
    pub(super) sequences: Vec<Positions>,
}

pub(super) async fn prepare(pair: Pair<'_>, terms: &Terms<'_>) -> Result<Prepared, MigrationError> {
    let (from, to, accepted) = (pair.leader(), pair.follower(), &pair.plan.options().accepted_superusers);
    let is_forced = terms.overruled.is_some();
    if !is_forced && let Some(trouble) = from.find_trouble().await? {
        return Err(MigrationError::Waits(format!("writes can't move yet: {trouble}")));
    }
    refuse_clients(from, accepted).await?;
    // A new slot waits for every transaction of its server. Prepared ones of the leader outlive their sessions.
    outwait_writers(to, false, "that is to take them").await?;
    outwait_writers(from, true, "that takes them").await?;
    let mut prepared = Prepared { links: pair.open_links().await?, sequences: Vec::new() };
    for ((_, leader), (_, follower)) in from.databases.iter().zip(&to.databases) {
        let known = sequences::read(follower).await?;
        prepared.sequences.push(if is_forced { known } else { sequences::copy(leader, follower, &known).await? });
        suspension::try_resume(follower).await?;
        if terms.has_failback {
            drop_slot(follower, Duration::ZERO).await?;
            make_slot(follower).await?;
            drop_slot(follower, TIMEOUT).await?;
        }
    }
    record_limits(from, to).await?;
    // Taking the watch off takes long with many tables, so it waits until the follower keeps up.
    if !is_forced {
        outwait_backlog(from).await?;
        // The preflight may have revoked a right on a column, which changes its table's stamp.
        proof::confirm_baseline(pair, terms.standing).await?;
    }
    for (_, session) in &to.databases {
        follower_writes::stop_watching(session).await.map_err(follower_writes::explain_lock)?;
    }
    if !is_forced {
        outwait_backlog(from).await?;
    }
    refuse_clients(from, accepted).await?;
    Ok(prepared)
}

/// Right after the first copy, the follower and its replicas need seconds for a barrier.
async fn outwait_backlog(from: &Side) -> Result<(), MigrationError> {
    for _ in 0..BARRIERS {
        let began = Instant::now();
        if !barrier::pass(&from.admin, &from.names(), TIMEOUT).await? {
            return Err(MigrationError::Waits(
                "writes can't move yet: the other server is still catching up".to_owned(),
            ));
        }
        if began.elapsed() < QUICK {
            break;
        }
    }
    Ok(())
}

/// Closing overwrites how many connections a database takes, and either server may have to open with that number.
async fn record_limits(from: &Side, to: &Side) -> Result<(), SqlError> {
    for ((_, leader), (_, follower)) in from.databases.iter().zip(&to.databases) {
        let limit: i32 =
            leader.one("SELECT datconnlimit FROM pg_database WHERE datname = current_database()", &[]).await?.get(0);
        from.kind.record_limit(leader, limit).await?;
        to.kind.record_limit(follower, limit).await?;
    }
    Ok(())
}

/// Waits a moment for the transactions that are open now, while clients still work, and names one that goes on.
async fn outwait_writers(side: &Side, only_prepared: bool, server: &str) -> Result<(), MigrationError> {
    let end = Instant::now() + LONG;
    let mut open = side.admin.query(WRITERS, &[]).await?;
    open.retain(|writer| !only_prepared || writer.get::<_, bool>(1));
    while let Some(writer) = open.first() {
        if Instant::now() > end {
            let writer: &str = writer.get(2);
            return Err(MigrationError::Waits(format!(
                "writes can't move yet: {writer} is open on the server {server}: commit it, or roll it back"
            )));
        }
        sleep(LONG / 50).await;
        let now = side.admin.query(WRITERS, &[]).await?;
        open.retain(|writer| now.iter().any(|other| other.get::<_, &str>(0) == writer.get::<_, &str>(0)));
    }
    Ok(())
}
