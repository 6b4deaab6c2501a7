//! Ends the WAL senders that would hold up a clean stop. PostgreSQL waits for each sender until its client has confirmed all WAL, but only
//! the replicas need that. A consumer gets the rest from its slot when it connects again, and a backup fails at a stop anyway.
//!
//! A sender is ended only if it is known to serve no instance, because a replica that misses the end of the WAL could lose commits.

use std::{path::Path, time::Duration};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_core::{agent_api::REPLICATION_ROLE, cluster::quorum::parse_receiver_name, postgres::lsn::Lsn};
use tokio::time::{Instant, sleep, timeout};

use super::{
    process::{StopMode, writes_shutdown_checkpoint},
    sql::{Session, SqlError},
    stray,
};
use crate::base::layout::Layout;

/// A client that confirms at once gets all changes within this time.
const GRACE: Duration = Duration::from_millis(500);
/// Before a major upgrade, consumers get this long. Debezium confirms once a minute.
const GRACE_BEFORE_UPGRADE: Duration = Duration::from_secs(70);
/// If the stop waits for an outside replica, that replica gets this long. A failover may be waiting too. The time begins again
/// after a long shutdown checkpoint. It also runs before that checkpoint, which a sender with a full socket holds up.
const GRACE_FOR_OUTSIDE_REPLICA: Duration = Duration::from_secs(5);
/// A sender whose socket is full blocks while it sends its last error, and needs a second signal.
const SIGNAL_EVERY: Duration = Duration::from_millis(100);
/// The stop begins without the list of backups if PostgreSQL does not answer within this time.
const ASK_TIMEOUT: Duration = Duration::from_secs(1);

/// Backups and copies use pgherd's role, as replicas do. They hold no permanent slot, and their names differ.
const WITHOUT_SLOT: &str = "SELECT pid, application_name FROM pg_stat_replication WHERE usename = $1::text AND NOT EXISTS \
    (SELECT FROM pg_replication_slots WHERE active_pid = pid AND NOT temporary)";

/// The physical senders of other roles than pgherd's. A physical sender has no database.
const OUTSIDE_REPLICAS: &str = "SELECT pid FROM pg_stat_replication sender WHERE usename <> 'pgherd_replication' \
    AND EXISTS (SELECT FROM pg_stat_get_activity(sender.pid) WHERE datid IS NULL)";

/// A WAL sender whose client is none of pgherd's.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ForeignSender {
    pub pid: i32,
    pub role: String,
    pub address: String,
    pub is_physical: bool,
    /// It has the name of a voter, or uses the slot of an instance.
    pub poses_as_instance: bool,
    /// It sends WAL. The other senders only answer questions, or send a copy.
    pub is_streaming: bool,
    /// How far its client says that it has replayed.
    pub replayed: Option<Lsn>,
}

/// The senders of replicas outside the cluster, if this stop waits for them. Call this before the stop.
pub(super) async fn observe_outside_replicas(layout: &Layout, mode: StopMode) -> Vec<Pid> {
    if mode != StopMode::ForOutsideReplica {
        return Vec::new();
    }
    let ask = async { Session::connect_own(layout, "postgres", ASK_TIMEOUT).await?.query(OUTSIDE_REPLICAS, &[]).await };
    let rows = ask.await.inspect_err(
        |error| tracing::warn!(%error, "failed to list the outside replicas, so the stop does not wait for them"),
    );
    rows.iter().flatten().map(|row| Pid::from_raw(row.get(0))).collect()
}

/// The senders of backups and copies. Call this before the stop, because a server that stops admits no session.
pub(super) async fn observe_backups(layout: &Layout) -> Vec<Pid> {
    if list(&layout.pgdata).own.is_empty() {
        return Vec::new();
    }
    let ask = async {
        let session = Session::connect_own(layout, "postgres", ASK_TIMEOUT).await?;
        session.query(WITHOUT_SLOT, &[&REPLICATION_ROLE]).await
    };
    match timeout(ASK_TIMEOUT, ask).await.unwrap_or(Err(SqlError::Timeout)) {
        Ok(rows) => {
            let backups = rows.iter().filter(|row| parse_receiver_name(row.get(1)).1.is_none());
            backups.map(|row| Pid::from_raw(row.get(0))).collect()
        }
        Err(error) => {
            tracing::warn!(%error, "failed to list the running backups, so the stop waits for them as for replicas");
            Vec::new()
        }
    }
}

/// Runs beside a clean stop, and never ends. With `is_before_upgrade`, consumers get more time, and `note_wait` is called while they use it.
pub(super) async fn keep_ending(
    layout: &Layout,
    backups: &[Pid],
    outside: &[Pid],
    is_before_upgrade: bool,
    note_wait: impl Fn(),
) {
    let (pgdata, began, mut waiting_since) = (&layout.pgdata, Instant::now(), Instant::now());
    sleep(GRACE).await;
    loop {
        let Senders { own, mut consumers } = list(pgdata);
        let mut is_waiting = is_before_upgrade && !consumers.is_empty() && began.elapsed() < GRACE_BEFORE_UPGRADE;
        if is_waiting {
            note_wait();
            consumers.clear();
        }
        if writes_shutdown_checkpoint(layout) {
            waiting_since = Instant::now();
        }
        if waiting_since.elapsed() < GRACE_FOR_OUTSIDE_REPLICA {
            is_waiting |= consumers.iter().any(|pid| outside.contains(pid));
            consumers.retain(|pid| !outside.contains(pid));
        }
        let backups = Vec::from_iter(own.into_iter().filter(|pid| backups.contains(pid)));
        if !is_waiting && consumers.is_empty() && backups.is_empty() {
            return std::future::pending().await;
        }
        for pid in consumers.into_iter().chain(backups) {
            tracing::info!(%pid, "ending the WAL sender of a consumer or a backup, because it holds up the stop");
            // A sender that has ended by itself is fine.
            let _ = kill(pid, Signal::SIGTERM);
        }
        sleep(SIGNAL_EVERY).await;
    }
}

/// Ends this process if it still is a WAL sender of the server.
pub(crate) fn end_sender(pgdata: &Path, pid: Pid) {
    if stray::of_kind(pgdata, "walsender").contains(&pid) {
        // A sender that has ended by itself is fine.
        let _ = kill(pid, Signal::SIGTERM);
    }
}

struct Senders {
    /// Those with pgherd's role, and those whose role can't be read.
    own: Vec<Pid>,
    /// Logical consumers, and replicas outside the cluster.
    consumers: Vec<Pid>,
}

fn list(pgdata: &Path) -> Senders {
    let all = stray::of_kind(pgdata, "walsender").into_iter();
    let (consumers, own) = all.partition(|pid| serves_consumer(&stray::read_title(*pid)));
    Senders { own, consumers }
}

/// A sender's title is `postgres: <cluster>: walsender <role> ...`. PostgreSQL may have cut it short.
pub(super) fn serves_consumer(title: &str) -> bool {
    let role = title.split_once(": walsender ").and_then(|(_, rest)| rest.split_once(' '));
    role.is_some_and(|(role, _)| role != REPLICATION_ROLE)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_title_with_another_whole_role_is_that_of_a_consumer() {
        for (title, expected) in [
            ("postgres: shop: walsender capture app 10.0.0.7(4711) START_REPLICATION", true),
            ("postgres: walsender: walsender capture app [local] idle", true),
            ("postgres: shop: walsender pgherd_replication 10.0.0.8(4712) streaming 0/3000060", false),
            ("postgres: shop: walsender pgherd_repl\0", false),
            ("", false),
        ] {
            assert_eq!(serves_consumer(title), expected, "{title}");
        }
    }
}
