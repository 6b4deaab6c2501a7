//! What a running server says about itself, as one sample. Asks only; every question is bounded in time, and a server
//! that does not answer is told apart from one that was not asked.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{Lockout, SlotState, Standby},
    cluster::quorum::parse_receiver_name,
    postgres::lsn::Lsn,
};
use tokio::sync::OnceCell;
use tokio_postgres::{Row, Statement};

use super::{
    commit_wait::{Checkpointer, CommitWait},
    own_access::{OWN_ACCESS, OwnAccess},
    senders::{FOREIGN_SENDERS, ForeignSender},
    sql::{Session, SqlError},
};
use crate::base::clock::Boottime;

/// How long one question may take.
pub const TIMEOUT: Duration = Duration::from_millis(1_500);

/// What the WAL receiver of a standby says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReceiverSample {
    /// Its process: one that ends and is started over and over never stays the same.
    pub pid: i32,
    /// `status` is `streaming`.
    pub streaming: bool,
    /// Milliseconds since the last message.
    pub silent_ms: u64,
    /// `sender_host`; empty if it is not known.
    pub host: String,
}

/// The last reply of a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Reply {
    /// The process of its WAL sender.
    pub sender: i32,
    /// When it was sent, in microseconds on the replica's clock; none before the first reply.
    pub sent_at: Option<i64>,
}

/// One look at the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Sample {
    /// Just before the questions were asked.
    pub at: Boottime,
    /// [`super::process::Server::generation`] at that time.
    pub generation: u64,
    /// `pg_is_in_recovery()`.
    pub in_recovery: bool,
    /// Set if the server admits no session. The sample is then taken from its files, its processes and its log. Both positions are the end
    /// of its WAL, the version has no minor number, and its slots and its parameters are not known.
    pub lockout: Option<Lockout>,
    /// Whether the agent could open another session. A standby that refuses it is sampled as in a lockout, but it serves its clients.
    pub access: OwnAccess,
    /// `server_version_num`.
    pub server_version: u32,
    /// The database system identifier.
    pub system_id: String,
    /// Bytes per WAL segment.
    pub segment_bytes: u64,
    /// Primary: flushed. Standby: the farther of received-and-flushed and replayed.
    pub received: Lsn,
    /// Standby: received and flushed by the receiver since the last start; none before it received anything.
    pub streamed: Option<Lsn>,
    /// Replayed; on a primary the same as `received`.
    pub replayed: Lsn,
    /// The time of the last commit or rollback that was replayed since the server started.
    pub last_commit: Option<Timestamp>,
    /// Standby: when the checkpoint began from which its recovery would start.
    pub checkpoint_at: Option<Timestamp>,
    /// The transaction ID after the last one that has ended.
    pub next_xid: Option<u64>,
    /// Primary: name of the segment at the flush position; it carries the timeline.
    pub wal_file: Option<String>,
    /// `synchronous_standby_names` as this session sees it.
    pub synchronous_standby_names: String,
    /// All sessions are proven to know whether that setting is empty. `commit_wait.rs` has the proof.
    pub is_commit_wait_published: bool,
    /// The startup process waits for more WAL: what there is, is replayed.
    pub replay_waits: bool,
    /// The startup process pauses between two tries to get WAL. Only then is it sure that no WAL receiver runs: `receiver` does not
    /// show one that is still connecting.
    pub between_tries: bool,
    /// Replay is paused: by a person, or because settings are below those of the primary that wrote the WAL.
    pub replay_paused: bool,
    /// Parameters that PostgreSQL says take effect with the next start; not those of its command line.
    pub pending_restart: Vec<String>,
    /// What it runs with, of those that a standby must have as high as its primary, and the number of slots.
    pub sizes: BTreeMap<String, u64>,
    pub receiver: Option<ReceiverSample>,
    pub standbys: Vec<Standby>,
    /// Replication slots that pgherd made, with whether they are in use.
    pub slots: Vec<(String, bool)>,
    /// On a primary: those of them that are not in use, and hold more WAL than `wal_keep_size` does anyway.
    pub stale_slots: Vec<String>,
    /// The logical slots by name; none where they can't be read.
    pub logical_slots: Option<BTreeMap<String, SlotState>>,
    /// On a primary: one for each connected replica.
    pub replies: Vec<Reply>,
    pub foreign_senders: Vec<ForeignSender>,
    /// A client other than the agent runs a statement.
    pub has_active_clients: bool,
}

/// What the startup process waits for between two tries to get WAL. Before it does it has stopped the receiver and seen it end.
const BETWEEN_TRIES: &str = "RecoveryRetrieveRetryInterval";
/// What it waits for while a receiver streams, connects, or is about to be started.
const FOR_RECEIVER: &str = "RecoveryWalStream";

/// It reads `pg_stat_activity` only once, because that costs time for each session, also for an idle one.
const STATE: &str = "SELECT r.rec, \
    current_setting('server_version_num')::int4, \
    (SELECT system_identifier::text FROM pg_control_system()), \
    pg_size_bytes(current_setting('wal_segment_size')), \
    CASE WHEN r.rec THEN NULL ELSE pg_current_wal_flush_lsn() END::text, \
    CASE WHEN r.rec THEN NULL ELSE pg_walfile_name(pg_current_wal_flush_lsn()) END, \
    CASE WHEN r.rec THEN pg_last_wal_receive_lsn() END::text, \
    CASE WHEN r.rec THEN pg_last_wal_replay_lsn() END::text, \
    current_setting('synchronous_standby_names'), \
    a.checkpointer_sleeps, a.startup_waits_for, \
    CASE WHEN r.rec THEN pg_get_wal_replay_pause_state() = 'paused' ELSE false END, \
    ARRAY(SELECT name FROM pg_settings WHERE pending_restart AND source <> 'command line' ORDER BY name), \
    ARRAY(SELECT name || '=' || setting FROM pg_settings WHERE name IN ('max_connections', 'max_worker_processes', 'max_wal_senders', \
        'max_prepared_transactions', 'max_locks_per_transaction', 'max_replication_slots')), \
    (extract(epoch FROM pg_last_xact_replay_timestamp()) * 1000000)::int8, \
    a.checkpointer_works, \
    CASE WHEN r.rec THEN (SELECT extract(epoch FROM checkpoint_time)::int8 FROM pg_control_checkpoint()) END, \
    pg_snapshot_xmax(pg_current_snapshot())::text::int8, a.has_active_clients \
    FROM (SELECT pg_is_in_recovery() AS rec) r, (SELECT \
        bool_or(backend_type = 'checkpointer' AND wait_event IN ('CheckpointerMain', 'CheckpointWriteDelay')) IS TRUE AS checkpointer_sleeps, \
        bool_or(backend_type = 'checkpointer' AND wait_event_type = 'IO') IS TRUE AS checkpointer_works, \
        min(wait_event) FILTER (WHERE backend_type = 'startup') AS startup_waits_for, \
        bool_or(state IN ('active', 'fastpath function call') AND backend_type = 'client backend' \
            AND NOT (usename = 'postgres' AND application_name = 'pgherd')) IS TRUE AS has_active_clients \
        FROM pg_stat_activity) a";

const RECEIVER: &str = "SELECT status = 'streaming', \
    coalesce(greatest(extract(epoch FROM clock_timestamp() - last_msg_receipt_time) * 1000, 0), 0)::int8, \
    coalesce(sender_host, ''), pid FROM pg_stat_wal_receiver";

/// A session that only asks stays in the state `startup`.
const STANDBYS: &str = "SELECT application_name, state, flush_lsn::text, replay_lsn::text, pid, \
    (extract(epoch FROM reply_time) * 1000000)::int8 FROM pg_stat_replication \
    WHERE usename = 'pgherd_replication' AND state <> 'startup' ORDER BY application_name";

const SLOTS: &str = "SELECT slot_name::text, active, \
    CASE WHEN NOT pg_is_in_recovery() AND NOT active THEN pg_current_wal_lsn() - restart_lsn > pg_size_bytes(current_setting('wal_keep_size')) END IS TRUE \
    FROM pg_replication_slots WHERE slot_type = 'physical' AND slot_name LIKE 'pgherd\\_%' AND NOT temporary";

/// Only PostgreSQL 17 and later have the columns that are read as JSON. A copy is temporary until it is usable.
const LOGICAL_SLOTS: &str = "SELECT slot_name::text, temporary, \
    coalesce(wal_status = 'lost', false) OR more ->> 'invalidation_reason' IS NOT NULL, \
    coalesce((more ->> 'failover')::bool, false), coalesce((more ->> 'synced')::bool, false) \
    FROM pg_replication_slots slot, to_jsonb(slot) more WHERE slot_type = 'logical'";

/// Takes a sample.
///
/// # Errors
/// [`SqlError`]; the session should then be opened anew.
pub(super) async fn observe_sample(
    session: &Session,
    prepared: &OnceCell<Vec<Statement>>,
    generation: u64,
    commit_wait: &CommitWait,
) -> Result<Sample, SqlError> {
    let at = Boottime::now();
    let answers = session
        .query_all(&[STATE, RECEIVER, STANDBYS, SLOTS, LOGICAL_SLOTS, OWN_ACCESS, FOREIGN_SENDERS], prepared)
        .await?;
    let [state, receiver, standbys, slots, logical_slots, access, foreign] = answers.as_slice() else {
        return Err(SqlError::Timeout);
    };
    let access = OwnAccess::read(access.first().ok_or(SqlError::Timeout)?)?;
    let row = state.first().ok_or(SqlError::Timeout)?;
    let in_recovery: bool = row.get(0);
    let receiver = receiver.first().filter(|_| in_recovery).map(read_receiver);
    let replies = standbys.iter().filter_map(read_reply).collect();
    let standbys = standbys.iter().filter(|_| !in_recovery).map(read_standby).collect();
    let startup_waits_for: Option<String> = row.get(10);
    let between_tries = startup_waits_for.as_deref() == Some(BETWEEN_TRIES);
    let stale_slots = slots.iter().filter(|row| row.get(2)).map(|row| row.get(0)).collect();
    let slots = slots.iter().map(|row| (row.get(0), row.get(1))).collect();
    let streamed = read_lsn(row, 6);
    let replayed = read_lsn(row, 7).or_else(|| read_lsn(row, 4)).unwrap_or_default();
    let checkpointer = match (row.get(9), row.get(15)) {
        (true, _) => Checkpointer::Sleeps,
        (false, true) => Checkpointer::Works,
        (false, false) => Checkpointer::Unknown,
    };
    Ok(Sample {
        at,
        generation,
        in_recovery,
        lockout: None,
        access,
        server_version: u32::try_from(row.get::<_, i32>(1)).unwrap_or_default(),
        system_id: row.get(2),
        segment_bytes: u64::try_from(row.get::<_, i64>(3)).unwrap_or_default(),
        received: read_lsn(row, 4).unwrap_or_default().max(streamed.unwrap_or_default()).max(replayed),
        streamed,
        replayed,
        last_commit: row.get::<_, Option<i64>>(14).and_then(|time| Timestamp::from_microsecond(time).ok()),
        checkpoint_at: row.get::<_, Option<i64>>(16).and_then(|time| Timestamp::from_second(time).ok()),
        next_xid: u64::try_from(row.get::<_, i64>(17)).ok(),
        wal_file: row.get(5),
        synchronous_standby_names: row.get(8),
        is_commit_wait_published: commit_wait.is_published(row.get(8), checkpointer),
        replay_waits: between_tries || startup_waits_for.as_deref() == Some(FOR_RECEIVER),
        between_tries,
        replay_paused: row.get(11),
        pending_restart: row.get(12),
        sizes: row.get::<_, Vec<String>>(13).iter().filter_map(|size| read_size(size)).collect(),
        receiver,
        standbys,
        slots,
        stale_slots,
        logical_slots: Some(logical_slots.iter().filter_map(|row| read_logical_slot(row, in_recovery)).collect()),
        replies,
        has_active_clients: row.get("has_active_clients"),
        foreign_senders: foreign.iter().map(ForeignSender::read).collect(),
    })
}

/// What a primary has flushed, and how far its standbys are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replication {
    /// Flushed by the primary itself.
    pub flushed: Lsn,
    pub standbys: Vec<Standby>,
}

/// A small look for the gate; None while the server is in recovery.
///
/// # Errors
/// [`SqlError`]; the session should then be opened anew.
pub async fn observe_replication(session: &Session) -> Result<Option<Replication>, SqlError> {
    let statement = "SELECT CASE WHEN pg_is_in_recovery() THEN NULL ELSE pg_current_wal_flush_lsn() END::text";
    let flushed = session.query(statement, &[]).await?.first().and_then(|row| read_lsn(row, 0));
    let Some(flushed) = flushed else { return Ok(None) };
    let standbys = session.query(STANDBYS, &[]).await?.iter().map(read_standby).collect();
    Ok(Some(Replication { flushed, standbys }))
}

/// What the server runs with, of these settings with numbers for values.
pub async fn observe_settings(session: &Session, names: &[&str]) -> Result<BTreeMap<String, u64>, SqlError> {
    let rows = session.query("SELECT name, setting FROM pg_settings WHERE name = ANY($1)", &[&names]).await?;
    Ok(rows.iter().filter_map(|row| Some((row.get(0), row.get::<_, String>(1).parse().ok()?))).collect())
}

fn read_size(text: &str) -> Option<(String, u64)> {
    let (name, value) = text.split_once('=')?;
    Some((name.to_owned(), value.parse().ok()?))
}

fn read_lsn(row: &Row, column: usize) -> Option<Lsn> {
    row.get::<_, Option<String>>(column)?.parse().ok()
}

fn read_receiver(row: &Row) -> ReceiverSample {
    ReceiverSample {
        streaming: row.get(0),
        silent_ms: u64::try_from(row.get::<_, i64>(1)).unwrap_or_default(),
        host: row.get(2),
        pid: row.get(3),
    }
}

/// None for a backup, which may be silent for as long as its store is slow.
fn read_reply(row: &Row) -> Option<Reply> {
    parse_receiver_name(row.get(0)).1.map(|_| Reply { sender: row.get(4), sent_at: row.get(5) })
}

/// None for a slot that ends with its session anyway.
fn read_logical_slot(row: &Row, in_recovery: bool) -> Option<(String, SlotState)> {
    let (is_temporary, is_invalid, has_failover): (bool, bool, bool) = (row.get(1), row.get(2), row.get(3));
    // A promoted copy stays marked as synchronized.
    let is_copy = in_recovery && row.get::<_, bool>(4);
    let state = match (is_copy, is_temporary) {
        (false, true) => return None,
        _ if is_invalid => SlotState::Invalid,
        (true, true) => SlotState::PendingCopy,
        (true, false) => SlotState::UsableCopy,
        _ if has_failover && !in_recovery => SlotState::Failover,
        _ => SlotState::Local,
    };
    Some((row.get(0), state))
}

fn read_standby(row: &Row) -> Standby {
    let (member, term) = parse_receiver_name(row.get(0));
    Standby {
        member,
        term,
        state: row.get::<_, Option<String>>(1).unwrap_or_default(),
        flush_lsn: read_lsn(row, 2).unwrap_or_default(),
        replay_lsn: read_lsn(row, 3).unwrap_or_default(),
    }
}
