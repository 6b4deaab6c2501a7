//! The end of what a standby that follows nobody holds: everything that it received is replayed. The tail of a record that
//! never came whole can't be; it counts as received and is overwritten by whoever is followed next.

use std::{path::Path, time::Duration};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_core::postgres::lsn::Lsn;
use tokio::time::{Instant, sleep};

use crate::{
    base::clock::poll_pause,
    postgres::{
        interface::{LocalSession, TIMEOUT},
        probe::Sample,
        stray,
    },
    state::agent::Agent,
};

/// PostgreSQL is asked at least this often.
const POLL: Duration = Duration::from_millis(20);
/// A server that still starts refuses each connection with a line in its log.
const RECONNECT: Duration = Duration::from_millis(100);
/// Two looks into pg_wal, which lie `wal_retrieve_retry_interval` (500 ms) apart: what was not replayed by then is the
/// beginning of a record.
const TORN_AFTER: Duration = Duration::from_millis(1_200);
/// A query that holds the replay up for this long is ended. PostgreSQL itself would let it go on for `max_standby_streaming_delay`,
/// and nobody would be primary meanwhile.
const CONFLICT_AFTER: Duration = Duration::from_millis(500);
/// A receiver that neither streams nor has ended after this long is ended.
const IDLE_RECEIVER_AFTER: Duration = Duration::from_secs(1);

/// Since when the startup process was seen waiting for more WAL at a position.
#[derive(Clone, Copy, Debug, Default)]
struct Waiting(Option<(Lsn, Duration)>);

impl Waiting {
    /// Ok when the replay has ended, else what is waited for. `now` only has to grow.
    fn judge(&mut self, sample: &Sample, now: Duration) -> Result<(), &'static str> {
        let blocker = match sample {
            sample if !sample.in_recovery => Some("it is not in recovery"),
            sample if sample.receiver.is_some() => Some("the WAL receiver still runs"),
            sample if !sample.replay_waits && sample.replayed < sample.received => {
                Some("not all received WAL is replayed yet")
            }
            sample if !sample.replay_waits => Some("the startup process does not wait for WAL yet"),
            sample if !sample.between_tries => Some("a WAL receiver may still be connecting"),
            _ => None,
        };
        if let Some(blocker) = blocker {
            self.0 = None;
            return Err(blocker);
        }
        let since = match self.0 {
            Some((position, since)) if position == sample.replayed => since,
            _ => now,
        };
        let again = self.0.is_some();
        self.0 = Some((sample.replayed, since));
        let needed = if sample.replayed >= sample.received { Duration::ZERO } else { TORN_AFTER };
        if again && now.saturating_sub(since) >= needed && now > since {
            Ok(())
        } else {
            Err("the startup process has only just begun to wait for WAL")
        }
    }
}

/// Since when the replay has stood still before its end.
#[derive(Clone, Copy, Debug, Default)]
struct Standstill(Option<(Lsn, Duration)>);

impl Standstill {
    /// True when it has for [`CONFLICT_AFTER`], and again after as long. `now` only has to grow.
    fn lasts(&mut self, sample: &Sample, now: Duration) -> bool {
        let since = match self.0 {
            Some((position, since)) if position == sample.replayed => since,
            _ => now,
        };
        let lasts = !sample.replay_waits && now.saturating_sub(since) >= CONFLICT_AFTER;
        self.0 = Some((sample.replayed, if lasts || sample.replay_waits { now } else { since }));
        lasts
    }
}

/// Waits until no WAL receiver runs or can start, and the startup process was at least twice seen waiting for more WAL at one position:
/// the positions of the second look are those of a time without a receiver. The server must have been told before to follow nobody.
///
/// That the startup process knows it is proved by the session, which is opened here: the postmaster first passes a reload on, then lets
/// somebody in, and a signal that is on its way ends the pause between two tries with a look at the configuration.
///
/// # Errors
/// What was still missing at the deadline.
pub async fn await_replay_end(agent: &Agent, deadline: Instant) -> Result<Sample, &'static str> {
    await_replay_of(agent, Lsn::ZERO, deadline).await
}

/// The same after the agent has put WAL up to `placed` into pg_wal. PostgreSQL finds that WAL only at its next try.
pub async fn await_replay_of(agent: &Agent, placed: Lsn, deadline: Instant) -> Result<Sample, &'static str> {
    let (server, started) = (&agent.server, Instant::now());
    let mut session: Option<Box<dyn LocalSession>> = None;
    let (mut waiting, mut standstill) = (Waiting::default(), Standstill::default());
    let mut waiting_for = "PostgreSQL does not answer";
    while Instant::now() < deadline {
        let mut pause = poll_pause(started.elapsed(), POLL);
        if session.as_ref().is_none_or(|open| open.generation() != server.postgres.generation()) {
            let opened = server.postgres.connect(TIMEOUT).await;
            match &opened {
                Err(error) if error.is_full() => waiting_for = "all of PostgreSQL's connections are taken",
                Err(error) if error.refusal().is_some() => waiting_for = "PostgreSQL refuses the agent's session",
                _ => {}
            }
            session = opened.ok();
        }
        match &session {
            None => pause = RECONNECT,
            Some(open) => match open.sample().await {
                Ok(sample) => {
                    server.publish_sample(sample.clone());
                    if sample.replay_paused {
                        // By a person. For want of higher settings the server ends, and the next attempt finds it started with them.
                        let _ = open.resume_replay().await;
                    }
                    if let Some(receiver) = sample.receiver.as_ref().filter(|receiver| !receiver.streaming)
                        && started.elapsed() >= IDLE_RECEIVER_AFTER
                    {
                        end_idle_receiver(&agent.layout.pgdata, Pid::from_raw(receiver.pid));
                    }
                    if standstill.lasts(&sample, started.elapsed()) {
                        end_conflicts(open.as_ref()).await;
                    }
                    match waiting
                        .judge(&Sample { received: sample.received.max(placed), ..sample.clone() }, started.elapsed())
                    {
                        Ok(()) => return Ok(sample),
                        Err(blocker) => waiting_for = blocker,
                    }
                }
                Err(_) => session = None,
            },
        }
        sleep(pause).await;
    }
    Err(waiting_for)
}

/// A receiver that has reached the end of a timeline keeps its connection and waits for commands. If this standby is ahead of the place
/// where the next timeline begins, no command comes, and PostgreSQL does not end that receiver when it is told to follow nobody.
fn end_idle_receiver(pgdata: &Path, receiver: Pid) {
    if stray::processes(pgdata).contains(&receiver)
        && let Err(error) = kill(receiver, Signal::SIGTERM)
    {
        tracing::warn!(error = %error, "failed to end an idle WAL receiver");
    }
}

async fn end_conflicts(session: &dyn LocalSession) {
    match session.end_conflicts().await {
        Ok(0) => {}
        Ok(ended) => tracing::warn!(ended, "ended sessions that blocked replay"),
        Err(error) => tracing::warn!(error = %error, "failed to end sessions that may block replay"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::base::clock::Boottime;

    fn sample(received: u64, replayed: u64, replay_waits: bool) -> Sample {
        Sample {
            at: Boottime(0),
            generation: 1,
            in_recovery: true,
            lockout: None,
            server_version: 150_000,
            system_id: "7".into(),
            segment_bytes: 16 << 20,
            received: Lsn(received),
            streamed: None,
            last_commit: None,
            checkpoint_at: None,
            next_xid: None,
            replayed: Lsn(replayed),
            wal_file: None,
            synchronous_standby_names: String::new(),
            is_commit_wait_published: true,
            replay_waits,
            between_tries: replay_waits,
            replay_paused: false,
            pending_restart: Vec::new(),
            sizes: std::collections::BTreeMap::new(),
            receiver: None,
            standbys: Vec::new(),
            slots: Vec::new(),
            stale_slots: Vec::new(),
            foreign_senders: Vec::new(),
            has_active_clients: false,
            has_waiting_commits: false,
            allocated_buffers: None,
            logical_slots: None,
            access: Default::default(),
        }
    }

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn two_looks_at_one_position_end_the_wait_and_one_does_not() {
        let mut waiting = Waiting::default();
        assert!(waiting.judge(&sample(100, 100, true), ms(0)).is_err());
        assert!(waiting.judge(&sample(120, 120, true), ms(20)).is_err());
        assert!(waiting.judge(&sample(120, 120, true), ms(40)).is_ok());
    }

    #[test]
    fn a_receiver_that_may_still_be_connecting_begins_the_wait_anew() {
        let mut waiting = Waiting::default();
        let connecting = Sample { between_tries: false, ..sample(100, 100, true) };
        assert!(waiting.judge(&sample(100, 100, true), ms(0)).is_err());
        assert_eq!(waiting.judge(&connecting, ms(20)), Err("a WAL receiver may still be connecting"));
        assert_eq!(waiting.judge(&connecting, ms(9_000)), Err("a WAL receiver may still be connecting"));
        assert!(waiting.judge(&sample(100, 100, true), ms(9_020)).is_err());
        assert!(waiting.judge(&sample(100, 100, true), ms(9_040)).is_ok());
    }

    #[test]
    fn replay_that_goes_on_begins_the_wait_anew() {
        let mut waiting = Waiting::default();
        assert!(waiting.judge(&sample(100, 100, true), ms(0)).is_err());
        assert_eq!(waiting.judge(&sample(120, 100, false), ms(20)), Err("not all received WAL is replayed yet"));
        assert!(waiting.judge(&sample(120, 120, true), ms(40)).is_err());
        assert!(waiting.judge(&sample(120, 120, true), ms(60)).is_ok());
    }

    #[test]
    fn replay_that_stands_still_is_noticed_and_replay_that_goes_on_or_waits_for_wal_is_not() {
        let mut standstill = Standstill::default();
        assert!(!standstill.lasts(&sample(200, 100, false), ms(0)));
        assert!(!standstill.lasts(&sample(200, 100, false), ms(400)));
        assert!(standstill.lasts(&sample(200, 100, false), ms(500)));
        assert!(!standstill.lasts(&sample(200, 100, false), ms(900)), "it is given as long again");
        assert!(standstill.lasts(&sample(200, 100, false), ms(1_000)));
        assert!(!standstill.lasts(&sample(200, 110, false), ms(1_600)));
        assert!(!standstill.lasts(&sample(200, 110, true), ms(9_000)));
        assert!(!standstill.lasts(&sample(200, 110, false), ms(9_020)));
    }

    #[test]
    fn a_torn_record_is_given_up_only_after_pg_wal_was_looked_into_again() {
        let mut waiting = Waiting::default();
        assert!(waiting.judge(&sample(120, 100, true), ms(0)).is_err());
        assert!(waiting.judge(&sample(120, 100, true), ms(600)).is_err());
        assert!(waiting.judge(&sample(120, 100, true), ms(1_200)).is_ok());
    }
}
