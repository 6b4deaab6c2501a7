//! Questions to another instance's PostgreSQL over TLS with the replication certificate: who it is, on which timeline it
//! writes, and the slot that it keeps for us.
//!
//! They are asked over the replication protocol, which takes simple SQL too: it has connections of its own, `max_wal_senders`, so that a
//! primary that is full of clients still takes its replicas back.

use std::{path::Path, time::Duration};

use async_trait::async_trait;
use pgherd_backup::replication::{ReplicationClient, ReplicationError, Row};
use pgherd_core::postgres::{lsn::Lsn, quote::quote_literal, timeline::TimelineId};
use tokio::{
    sync::Mutex,
    time::{Instant, sleep},
};

use super::{
    interface::{TIMEOUT, UpstreamSession},
    upstream::{Upstream, UpstreamError, UpstreamState},
};
use crate::base::clock::poll_pause;

/// An instance that is being promoted is asked at least this often.
const PROMOTION_POLL: Duration = Duration::from_millis(25);

/// The timeout for one piece of a file. It is long, because a timeout makes the replica read the whole file again.
const FILE_TIMEOUT: Duration = Duration::from_secs(10);

const STATE: &str = "SELECT r.rec, current_setting('server_version_num'), \
    (SELECT system_identifier FROM pg_control_system()), \
    CASE WHEN r.rec THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END, \
    CASE WHEN r.rec THEN (SELECT to_hex(timeline_id) FROM pg_control_checkpoint()) \
    ELSE substr(pg_walfile_name(pg_current_wal_flush_lsn()), 1, 8) END, \
    (SELECT timeline_id FROM pg_control_checkpoint()) \
    FROM (SELECT pg_is_in_recovery() AS rec) r";

/// A session with an instance.
pub(super) struct TlsUpstream {
    pod: String,
    /// None once an answer did not come in time: the next one could be taken for it.
    client: Mutex<Option<ReplicationClient>>,
}

impl TlsUpstream {
    pub(super) async fn connect(upstream: &Upstream, tls: &Path) -> Result<Self, UpstreamError> {
        let options = upstream.connect_options(tls, "pgherd", Some("postgres"));
        let connected = ReplicationClient::connect(&options).await;
        let client = connected.map_err(|source| UpstreamError::Ask { pod: upstream.pod.clone(), source })?;
        Ok(Self { pod: upstream.pod.clone(), client: Mutex::new(Some(client)) })
    }

    /// Asks one question. A session that gave no answer, or of which half was read, is not asked again.
    async fn ask<T>(
        &self,
        question: impl AsyncFnOnce(&mut ReplicationClient) -> Result<T, ReplicationError>,
    ) -> Result<T, UpstreamError> {
        let mut slot = self.client.lock().await;
        let Some(mut client) = slot.take() else { return Err(self.unusable("session")) };
        let answer = question(&mut client).await;
        if matches!(answer, Ok(_) | Err(ReplicationError::Server(_))) {
            *slot = Some(client);
        }
        answer.map_err(|source| UpstreamError::Ask { pod: self.pod.clone(), source })
    }

    async fn query(&self, sql: &str) -> Result<Vec<Row>, UpstreamError> {
        self.ask(async |client| client.sql(sql, TIMEOUT).await).await
    }

    /// The first column of the first row; None where that is NULL.
    async fn query_value(&self, sql: &str) -> Result<Option<String>, UpstreamError> {
        self.query(sql).await.map(first_value)
    }

    async fn read_within(
        &self,
        path: &str,
        offset: u64,
        length: u64,
        timeout: Duration,
    ) -> Result<Option<Vec<u8>>, UpstreamError> {
        let sql = format!("SELECT pg_read_binary_file({}, {offset}, {length}, true)", quote_literal(path));
        let rows = self.ask(async |client| client.sql(&sql, timeout).await).await?;
        let Some(text) = first_value(rows) else { return Ok(None) };
        let piece = text.strip_prefix("\\x").and_then(|digits| hex::decode(digits).ok());
        piece.ok_or_else(|| self.unusable("piece of a file")).map(Some)
    }

    fn unusable(&self, what: &'static str) -> UpstreamError {
        UpstreamError::Answer { pod: self.pod.clone(), what }
    }
}

fn first_value(rows: Vec<Row>) -> Option<String> {
    rows.into_iter().next()?.into_iter().next()?
}

#[async_trait]
impl UpstreamSession for TlsUpstream {
    /// Waits on this session, for at most `bound`, until it takes writes: much cheaper than to connect over and over.
    async fn await_writes(&self, bound: Duration) -> Result<(), UpstreamError> {
        let began = Instant::now();
        while self.query_value("SELECT pg_is_in_recovery()").await?.as_deref() != Some("f") && began.elapsed() < bound {
            sleep(poll_pause(began.elapsed(), PROMOTION_POLL)).await;
        }
        Ok(())
    }

    /// Asks who it is and what it writes.
    async fn observe(&self) -> Result<UpstreamState, UpstreamError> {
        let rows = self.query(STATE).await?;
        let column = |index: usize, what| {
            let value = rows.first().and_then(|row| row.get(index)?.as_deref());
            value.ok_or_else(|| self.unusable(what))
        };
        let timeline = u32::from_str_radix(column(4, "timeline")?, 16).map_err(|_| self.unusable("timeline"))?;
        let histories = async |client: &mut ReplicationClient| {
            let history = client.timeline_history(TimelineId(timeline)).await?;
            Ok((history, client.timeline_origin(TimelineId(timeline)).await?))
        };
        let (history, origin) = self.ask(histories).await?;
        Ok(UpstreamState {
            in_recovery: column(0, "status")? != "f",
            server_version: column(1, "version")?.parse().map_err(|_| self.unusable("version"))?,
            system_id: column(2, "system identifier")?.to_owned(),
            lsn: column(3, "position")?.parse().map_err(|_| self.unusable("position"))?,
            checkpoint_timeline: TimelineId(column(5, "checkpoint")?.parse().map_err(|_| self.unusable("checkpoint"))?),
            history,
            origin,
        })
    }

    async fn read_wal(&self, segment: &str, offset: u64, length: u64) -> Result<Option<Vec<u8>>, UpstreamError> {
        let bytes = self.read_within(&format!("pg_wal/{segment}"), offset, length, TIMEOUT).await?;
        Ok(bytes.filter(|bytes| bytes.len() as u64 == length))
    }

    async fn read_file(&self, path: &str, offset: u64, length: u64) -> Result<Option<Vec<u8>>, UpstreamError> {
        self.read_within(path, offset, length, FILE_TIMEOUT).await
    }

    /// Asks for a checkpoint, and waits a moment for it; the session may be of no more use then. Only a help for pg_rewind: a refusal is
    /// logged and no error.
    async fn checkpoint(&self) -> Result<(), UpstreamError> {
        match self.query("CHECKPOINT").await {
            Ok(_) | Err(UpstreamError::Ask { source: ReplicationError::Timeout { .. }, .. }) => Ok(()),
            Err(UpstreamError::Ask { source: ReplicationError::Server(refusal), .. }) => {
                tracing::warn!(error = %refusal, "the primary refused a checkpoint before the rewind");
                Ok(())
            }
            Err(error) => Err(error),
        }
    }

    /// Whether WAL of this segment's number is there, on this timeline or a later one. A slot does not tell: PostgreSQL takes any
    /// position for one, also one whose WAL was gone before.
    async fn has_segment(&self, segment: &str) -> Result<bool, UpstreamError> {
        let sql = format!(
            "SELECT EXISTS (SELECT FROM pg_ls_dir('pg_wal', true, false) AS name, (SELECT {} AS wanted) w \
             WHERE length(name) = 24 AND right(name, 16) = right(wanted, 16) AND left(name, 8) >= left(wanted, 8))",
            quote_literal(segment)
        );
        Ok(self.query_value(&sql).await?.as_deref() == Some("t"))
    }

    /// Makes our physical slot if it is not there, with WAL reserved from now on, and returns the position from which it
    /// keeps WAL. A slot that lost its WAL is made anew.
    async fn ensure_slot(&self, slot: &str) -> Result<Lsn, UpstreamError> {
        let kept = format!(
            "SELECT CASE WHEN wal_status <> 'lost' THEN restart_lsn END FROM pg_replication_slots WHERE slot_name = {}",
            quote_literal(slot)
        );
        if let Some(kept) = self.query_value(&kept).await? {
            return kept.parse().map_err(|_| self.unusable("slot"));
        }
        let made = async |client: &mut ReplicationClient| {
            // Dropping a slot that is not there would put an ERROR into the primary's log.
            if client.read_slot(slot).await?.is_some() {
                client.drop_slot(slot).await?;
            }
            client.create_physical_slot(slot, false, true).await
        };
        self.ask(made).await?.restart_lsn.ok_or_else(|| self.unusable("slot"))
    }
}
