//! What a running server says about itself, as one sample. Asks only; every question is bounded in time, and a server
//! that does not answer is told apart from one that was not asked.

mod lists;
mod settings;

use std::{collections::BTreeMap, fmt::Display, time::Duration};

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{Lockout, SlotState, Standby},
    cluster::quorum::parse_receiver_name,
    postgres::lsn::Lsn,
};
use serde::{Deserialize, de::DeserializeOwned};
use tokio::sync::{OnceCell, watch};
use tokio_postgres::{Row, Statement, row::RowIndex};

use self::{
    lists::{Sender, Slot},
    settings::Settings,
};
use super::{
    commit_wait::{Checkpointer, CommitWait},
    own_access::OwnAccess,
    senders::ForeignSender,
    sql::{Session, SqlError},
};
use crate::base::clock::Boottime;

/// How long one question may take.
pub const TIMEOUT: Duration = Duration::from_millis(1_500);

/// What the WAL receiver of a standby says.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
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
    pub foreign_senders: Vec<ForeignSender>,
    /// A client other than the agent runs a statement.
    pub has_active_clients: bool,
    /// A commit waits for replicas.
    pub has_waiting_commits: bool,
    /// How often a page was brought into the shared buffers; none if that is not known.
    pub allocated_buffers: Option<u64>,
}

/// What the startup process waits for between two tries to get WAL. Before it does it has stopped the receiver and seen it end.
const BETWEEN_TRIES: &str = "RecoveryRetrieveRetryInterval";
/// What it waits for while a receiver streams, connects, or is about to be started.
const FOR_RECEIVER: &str = "RecoveryWalStream";

/// It runs several times a second, so it is one statement, and calls functions instead of the views that join them. PostgreSQL then
/// copies the list of the sessions only once, which costs time for each session, also for an idle one.
const SAMPLE: &str = include_str!("probe/sample.sql");

/// A session that only asks stays in the state `startup`.
const STANDBYS: &str = "SELECT application_name, state, flush_lsn::text, replay_lsn::text FROM pg_stat_replication \
    WHERE usename = 'pgherd_replication' AND state <> 'startup' ORDER BY application_name";

/// What one session keeps from one sample to the next.
#[derive(Default)]
pub(super) struct Sampler {
    prepared: OnceCell<Statement>,
    settings: watch::Sender<Option<Settings>>,
}

impl Sampler {
    /// Takes a sample. After an error, the session should be opened anew.
    pub(super) async fn observe(
        &self,
        session: &Session,
        generation: u64,
        commit_wait: &CommitWait,
    ) -> Result<Sample, SqlError> {
        let at = Boottime::now();
        let (row, settings) = self.ask(session).await?;
        let (access, in_recovery) = (OwnAccess::read(&row)?, row.get("in_recovery"));
        let (mut senders, slots): (Vec<Sender>, Vec<Slot>) = (parse_list(&row, "senders")?, parse_list(&row, "slots")?);
        senders.sort_by(|one, other| one.application_name.cmp(&other.application_name));
        let own_senders = senders.iter().filter(|sender| sender.serves_pgherd());
        let own_slots = || slots.iter().filter(|slot| slot.is_of_instance());
        let startup_waits_for: Option<&str> = row.get("startup_waits_for");
        let (flushed, streamed) = (read_lsn(&row, "flushed"), read_lsn(&row, "streamed"));
        let replayed = read_lsn(&row, "replayed").or(flushed).unwrap_or_default();
        let checkpointer = match (row.get("checkpointer_sleeps"), row.get("checkpointer_works")) {
            (true, _) => Checkpointer::Sleeps,
            (false, true) => Checkpointer::Works,
            (false, false) => Checkpointer::Unknown,
        };
        let number = |column: &str| row.get::<_, Option<i64>>(column);
        Ok(Sample {
            at,
            generation,
            in_recovery,
            lockout: None,
            access,
            server_version: settings.server_version,
            system_id: settings.system_id,
            segment_bytes: settings.segment_bytes,
            received: flushed.max(streamed).unwrap_or_default().max(replayed),
            streamed,
            replayed,
            last_commit: number("last_commit").and_then(|time| Timestamp::from_microsecond(time).ok()),
            checkpoint_at: number("checkpoint_at").and_then(|time| Timestamp::from_second(time).ok()),
            next_xid: number("next_xid").and_then(|xid| u64::try_from(xid).ok()),
            wal_file: row.get("wal_file"),
            synchronous_standby_names: row.get("standby_names"),
            is_commit_wait_published: commit_wait.is_published(row.get("standby_names"), checkpointer),
            replay_waits: matches!(startup_waits_for, Some(BETWEEN_TRIES | FOR_RECEIVER)),
            between_tries: startup_waits_for == Some(BETWEEN_TRIES),
            replay_paused: row.get("is_paused"),
            pending_restart: settings.pending_restart,
            sizes: settings.sizes,
            receiver: row.get::<_, Option<&str>>("receiver").map(parse).transpose()?,
            standbys: own_senders.filter(|_| !in_recovery).map(Sender::to_standby).collect(),
            slots: own_slots().map(|slot| (slot.slot_name.clone(), slot.active)).collect(),
            stale_slots: own_slots().filter(|slot| slot.is_stale).map(|slot| slot.slot_name.clone()).collect(),
            logical_slots: Some(slots.iter().filter_map(|slot| slot.to_logical(in_recovery)).collect()),
            allocated_buffers: number("allocated_buffers").map(i64::unsigned_abs),
            has_active_clients: row.get("has_active_clients"),
            has_waiting_commits: row.get("has_waiting_commits"),
            foreign_senders: senders.iter().filter_map(|sender| sender.to_foreign(&slots)).collect(),
        })
    }

    pub(super) fn has_sampled(&self) -> bool {
        self.prepared.initialized()
    }

    /// The answer to [`SAMPLE`], and settings that are not older than it.
    async fn ask(&self, session: &Session) -> Result<(Row, Settings), SqlError> {
        let known = self.settings.borrow().clone();
        // The first sample asks for both at once, because each wait is long on a busy machine.
        let first = async {
            match known {
                Some(known) => Ok(known),
                None => Settings::observe(session).await,
            }
        };
        let (rows, mut settings) = tokio::try_join!(session.query_prepared(SAMPLE, &self.prepared), first)?;
        let row = rows.into_iter().next().ok_or(SqlError::Timeout)?;
        if row.get::<_, &str>("conf_loaded_at") != settings.loaded_at {
            settings = Settings::observe(session).await?;
        }
        self.settings.send_replace(Some(settings.clone()));
        Ok((row, settings))
    }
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

fn parse<T: DeserializeOwned>(json: &str) -> Result<T, SqlError> {
    serde_json::from_str(json).map_err(SqlError::Unreadable)
}

fn parse_list<T: DeserializeOwned>(row: &Row, column: &str) -> Result<Vec<T>, SqlError> {
    row.get::<_, Vec<&str>>(column).into_iter().map(parse).collect()
}

fn read_lsn(row: &Row, column: impl RowIndex + Display) -> Option<Lsn> {
    row.get::<_, Option<&str>>(column)?.parse().ok()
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
