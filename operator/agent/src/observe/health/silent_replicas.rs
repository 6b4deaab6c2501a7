//! Disconnects replicas that have fallen silent. A replica asks the primary for that timeout when it connects, but one with an agent up to
//! 0.7.0 does not. Its sender would stay for the `wal_sender_timeout` of the logical consumers, and it would count as streaming.

use std::{collections::BTreeMap, time::Duration};

use nix::unistd::Pid;
use pgherd_core::postgres::conf::REPLICA_TIMEOUT_SECONDS;

use crate::{
    base::clock::Boottime,
    postgres::{probe::Reply, senders::end_sender},
    state::agent::Agent,
};

/// As often as PostgreSQL is sampled.
const LOOK_EVERY: Duration = Duration::from_millis(400);

/// When each sender's last reply was first seen. The time in a reply is from the replica's clock, so it only tells replies apart.
#[derive(Default)]
struct Silences(BTreeMap<Reply, Boottime>);

impl Silences {
    /// Takes the replies of a sample from the time `at`, and returns the senders whose replicas are silent.
    fn find_silent(&mut self, replies: &[Reply], at: Boottime) -> Vec<i32> {
        self.0 = replies.iter().map(|reply| (*reply, self.0.get(reply).copied().unwrap_or(at))).collect();
        let silent = self.0.iter().filter(|(_, since)| at.since(**since).as_secs() >= REPLICA_TIMEOUT_SECONDS);
        silent.map(|(reply, _)| reply.sender).collect()
    }
}

/// Never ends.
pub(super) async fn keep_disconnecting(agent: &Agent) {
    let mut silences = Silences::default();
    loop {
        agent.tick(LOOK_EVERY).await;
        // A server that does not answer in time may not have read the replies either.
        let Some(sample) = agent.server.sample() else {
            silences = Silences::default();
            continue;
        };
        for sender in silences.find_silent(&sample.replies, sample.at) {
            tracing::warn!(sender, "a replica has not answered in time; ending its WAL sender");
            end_sender(&agent.layout.pgdata, Pid::from_raw(sender));
        }
    }
}
