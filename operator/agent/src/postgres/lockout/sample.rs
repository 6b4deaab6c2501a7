//! Takes a sample of a standby without a session: from its files, its processes and its log.

use std::{collections::BTreeMap, time::Duration};

use pgherd_core::{
    agent_api::Lockout,
    postgres::{conf_file::merge_conf, lsn::Lsn},
};
use tokio::time::timeout;

use super::{LockoutWatch, failed_to};
use crate::{
    base::clock::Boottime,
    postgres::{
        commit_wait::Checkpointer,
        config::observe_major,
        greeting::{greet, locate_socket},
        own_access::OwnAccess,
        probe::{ReceiverSample, Sample},
        sql::SqlError,
        stray,
    },
    volume::inherited::read_text,
};

/// Finds out whether the replay has reached the end of the WAL.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Pauses {
    /// The end of the WAL, and how often the startup process had paused when that end was first seen.
    first_seen: Option<(Lsn, u64)>,
}

impl Pauses {
    /// The startup process may have decided on its next pause already. Between that pause and the second one, it reads its configuration
    /// and all of pg_wal again.
    fn prove_end(&mut self, end: Lsn, pauses: u64) -> bool {
        let first_seen = self.first_seen.filter(|(known, _)| *known == end).unwrap_or((end, pauses));
        self.first_seen = Some(first_seen);
        pauses >= first_seen.1 + 2
    }
}

impl LockoutWatch {
    /// The postmaster answers a new connection only after it has passed an earlier reload on to its processes.
    pub(super) async fn await_postmaster(&self, time_limit: Duration) -> Result<(), SqlError> {
        let answer = timeout(time_limit, greet(&locate_socket(&self.layout))).await.map_err(|_| SqlError::Timeout)?;
        answer.map_err(failed_to("reach the postmaster"))
    }

    /// Call [`Self::await_postmaster`] first, so that the configuration in the files is the one in force. Without a `lockout`,
    /// the server refuses only the agent.
    pub(super) async fn sample(
        &self,
        lockout: Option<Lockout>,
        generation: u64,
        pauses: &mut Pauses,
    ) -> Result<Sample, SqlError> {
        let (at, pgdata) = (Boottime::now(), &self.layout.pgdata);
        // The order matters: a receiver that has ended before the WAL is read can't have added to it afterwards.
        let receiver = stray::of_kind(pgdata, "walreceiver").pop();
        let (control, end) = self.wal.observe_end(pgdata).await.map_err(failed_to("find the end of its WAL"))?;
        let log = self.log.recovery();
        let is_at_end = pauses.prove_end(end.lsn, log.pauses);
        // A receiver ends by itself when its primary has been silent for `wal_receiver_timeout`.
        let receiver = receiver.map(|pid| ReceiverSample {
            pid: pid.as_raw(),
            streaming: log.is_streaming,
            silent_ms: 0,
            host: String::new(),
        });
        let mut settings = merge_conf(&[&read_text(&pgdata.join("postgresql.conf"))]);
        let names = settings.remove("synchronous_standby_names").unwrap_or_default();
        let checkpointer =
            match stray::of_kind(pgdata, "checkpointer").pop().and_then(|pid| stray::read_state(pid.as_raw())) {
                Some('S') => Checkpointer::Sleeps,
                Some('D') => Checkpointer::Works,
                _ => Checkpointer::Unknown,
            };
        Ok(Sample {
            at,
            generation,
            in_recovery: true,
            lockout,
            access: if lockout.is_some() { OwnAccess::Open } else { OwnAccess::Refused(None) },
            server_version: observe_major(pgdata) * 10_000,
            system_id: control.system_id,
            segment_bytes: control.segment_bytes,
            received: end.lsn,
            streamed: None,
            replayed: end.lsn,
            last_commit: end.last_commit,
            checkpoint_at: None,
            next_xid: None,
            wal_file: None,
            is_commit_wait_published: self.commit_wait.is_published(&names, checkpointer),
            synchronous_standby_names: names,
            replay_waits: is_at_end || log.is_streaming,
            between_tries: is_at_end && receiver.is_none(),
            replay_paused: false,
            pending_restart: Vec::new(),
            sizes: BTreeMap::new(),
            receiver,
            standbys: Vec::new(),
            slots: Vec::new(),
            stale_slots: Vec::new(),
            foreign_senders: Vec::new(),
            has_active_clients: false,
            has_waiting_commits: false,
            allocated_buffers: None,
            logical_slots: None,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_replay_has_ended_after_two_pauses_without_new_wal() {
        let mut pauses = Pauses::default();
        let proven = [(100, 7), (100, 8), (100, 9), (120, 9), (120, 10), (120, 11)]
            .map(|(end, count)| pauses.prove_end(Lsn(end), count));
        assert_eq!(proven, [false, false, true, false, false, true]);
    }
}
