//! What the agent's steps ask of PostgreSQL, and nothing else do they know of it. [`super::local`] is the real one; the simulation has one of
//! its own, and runs the same steps.

use std::{ops::Range, time::Duration};

use async_trait::async_trait;
use pgherd_backup::restore::RestoreProgress;
use pgherd_core::{
    agent_api::InitdbOptions,
    cluster::{gate::Pass, mark::NewCommits},
    load::{LoadSample, Questions},
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};
use tokio::sync::watch;

pub use super::probe::TIMEOUT;
use super::{
    activity::Activity,
    config::Role,
    control::ControlData,
    error::PostgresError,
    log::LogWatch,
    probe::{Replication, Sample},
    process::{ProcessState, StopMode},
    roles::WantedRoles,
    sql::SqlError,
    upstream::{Upstream, UpstreamError, UpstreamState},
};

/// The server of one data directory: its process, its configuration, and the programs that work on its files.
#[async_trait]
pub trait Postgres: Send + Sync {
    /// The image has PostgreSQL's programs, in a version that pgherd knows.
    async fn validate_programs(&self) -> Result<(), PostgresError>;
    /// The data directory is of the programs' major version. Also where that can't be said.
    async fn reads_data(&self) -> Result<bool, PostgresError>;
    /// Counts starts and stops: what was observed under another number is about another process.
    fn generation(&self) -> u64;
    /// What was seen in the log of the server that was started last.
    fn log(&self) -> &LogWatch;
    async fn state(&self) -> ProcessState;
    /// How long a start should still wait, because the server ended right after the last ones.
    async fn restart_pause(&self) -> Option<Duration>;
    /// The server ended right after each of its last starts.
    async fn keeps_dying(&self) -> bool;
    /// Forgets that the server died, once that was dealt with.
    async fn acknowledge_death(&self);
    /// Writes the configuration for this role and starts the server; returns as soon as the process exists.
    async fn start(&self, role: &Role) -> Result<(), PostgresError>;
    /// Starts a server whose recovery ended early once more, with the files as PostgreSQL left them.
    async fn resume_recovery(&self, role: &Role) -> Result<(), PostgresError>;
    /// When this returns, no process of the server is left. A fast stop that has not advanced for `time_limit` becomes an immediate one.
    async fn stop(&self, mode: StopMode, time_limit: Duration);
    /// A stop has begun and has not ended.
    fn is_stopping(&self) -> bool;
    /// The evidence that the server advances. It needs no session.
    fn activity(&self) -> Activity;
    /// Sends SIGKILL to every process of the server, without waiting for them or for the disk. None of them can answer a client afterwards.
    fn kill(&self);
    /// Lowers the priority of the clients' sessions that are using a processor now.
    async fn slow_down_busy_clients(&self);
    /// Writes the configuration for this role, and has the server read it if it changed; true then.
    async fn configure(&self, role: &Role) -> Result<bool, PostgresError>;
    /// The same for a role that is new to the running server. What somebody set by ALTER SYSTEM goes, and the server is told in any case: whoever
    /// asked before may have been cut off after the files were written.
    async fn change_role(&self, role: &Role) -> Result<(), PostgresError>;
    /// Does the work of [`LocalSession::repair_access`] on a stopped primary that has refused the agent with this error.
    async fn repair_access_alone(&self, role: &Role, refusal: &SqlError) -> Result<(), PostgresError>;
    /// Has the server read its certificates again. In a recovery, it also looks for WAL at once.
    async fn reload(&self);
    /// A session on the server, whose every question may take so long.
    async fn connect(&self, time_limit: Duration) -> Result<Box<dyn LocalSession>, SqlError>;
    /// A session with another instance's server.
    async fn meet(&self, upstream: &Upstream) -> Result<Box<dyn UpstreamSession>, UpstreamError>;
    /// What the data directory says of itself while no server runs.
    async fn control(&self) -> Result<ControlData, PostgresError>;
    /// The same, and where a crash recovery would find the end of its WAL.
    async fn observe_wal_end(&self) -> Result<(ControlData, Lsn), PostgresError>;
    /// Bytes of a segment in pg_wal; None where it has no such segment.
    fn read_wal(&self, segment: &str, offset: u64, length: u64) -> Option<Vec<u8>>;
    /// The commits in this part of its WAL, which is flushed and begins with a record.
    fn find_new_commits(&self, history: &TimelineHistory, range: &Range<Lsn>, segment_bytes: u64) -> NewCommits;
    /// The end of the last whole record in pg_wal up to `flushed`. None if that is unknown.
    fn find_record_end(&self, history: &TimelineHistory, flushed: Lsn, segment_bytes: u64) -> Option<Lsn>;
    /// Makes an empty data directory.
    async fn initdb(&self, options: &InitdbOptions) -> Result<(), PostgresError>;
    /// Fills the data directory with a copy of another instance's; how many bytes that were.
    async fn copy(&self, from: &Upstream, progress: watch::Sender<RestoreProgress>) -> Result<u64, PostgresError>;
    /// pg_rewind: discards what is not on `history`, the one of `upstream`.
    async fn rewind(&self, upstream: &Upstream, history: &TimelineHistory) -> Result<(), PostgresError>;
}

/// A session on the local server.
#[async_trait]
pub trait LocalSession: Send + Sync {
    /// [`Postgres::generation`] when it was opened.
    fn generation(&self) -> u64;
    async fn sample(&self) -> Result<Sample, SqlError>;
    /// What the clients do and wait for. None if the session can't tell at once.
    async fn observe_load(&self, _questions: Questions) -> Result<Option<LoadSample>, SqlError> {
        Ok(None)
    }
    /// What a primary has flushed, and how far its standbys are; None while the server is in recovery.
    async fn replication(&self) -> Result<Option<Replication>, SqlError>;
    /// Ends a pause of the replay.
    async fn resume_replay(&self) -> Result<(), SqlError>;
    /// Ends the transactions that the replay waits for; how many.
    async fn end_conflicts(&self) -> Result<u64, SqlError>;
    /// Ends the sessions of all clients. The server must have been told before to let no more in.
    async fn end_clients(&self) -> Result<(), SqlError>;
    /// Ends the recovery; returns once the server takes writes. Only data that has passed the gate may do so.
    async fn promote(&self, pass: &Pass) -> Result<(), SqlError>;
    async fn checkpoint(&self) -> Result<(), SqlError>;
    /// Fills most of the present WAL segment.
    async fn fill_segment(&self) -> Result<(), SqlError>;
    /// Gives the agent its role and its database back.
    async fn repair_access(&self) -> Result<(), SqlError>;
    /// Makes the replication role, and those that are wanted besides.
    async fn ensure_roles(&self, wanted: &WantedRoles) -> Result<(), PostgresError>;
    /// Drops these physical slots. A standby drops before them what it kept of an earlier time as primary.
    async fn drop_slots(&self, names: &[String]) -> Result<(), SqlError>;
}

/// A session with another instance's server.
#[async_trait]
pub trait UpstreamSession: Send + Sync {
    /// Waits, for at most `bound`, until it takes writes.
    async fn await_writes(&self, bound: Duration) -> Result<(), UpstreamError>;
    /// Asks who it is and what it writes.
    async fn observe(&self) -> Result<UpstreamState, UpstreamError>;
    /// Makes this instance's slot where it is not there; from which position on it keeps WAL.
    async fn ensure_slot(&self, slot: &str) -> Result<Lsn, UpstreamError>;
    /// Bytes of a segment in its pg_wal; None where it has no such segment, or not as many bytes in it.
    async fn read_wal(&self, segment: &str, offset: u64, length: u64) -> Result<Option<Vec<u8>>, UpstreamError>;
    /// Bytes of a file in its data directory, fewer where it ends; None where there is no such file.
    async fn read_file(&self, path: &str, offset: u64, length: u64) -> Result<Option<Vec<u8>>, UpstreamError>;
    /// Whether WAL of this segment's number is there, on this timeline or a later one.
    async fn has_segment(&self, segment: &str) -> Result<bool, UpstreamError>;
    /// Asks for a checkpoint, and waits a moment for it.
    async fn checkpoint(&self) -> Result<(), UpstreamError>;
}
