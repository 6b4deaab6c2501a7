//! Plain HTTP for the kubelet: `/livez`, `/readyz`, `/startupz`; and `/stopz` and `/plansz` for the poolers. The answers have no details: anybody can ask.

use std::{
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use axum::{
    Router,
    body::Body,
    extract::{Query, State},
    http::StatusCode,
    routing::get,
};
use futures::stream;
use pgherd_core::agent_api::{InstanceStatus, Phase, SlowPart};
use serde::Deserialize;
use tokio::time::sleep;

use crate::{
    network::plain::{bind_any, serve_plain},
    state::agent::Agent,
};

/// The control loop gives a sign of life far more often.
const MAX_SILENCE: Duration = Duration::from_secs(120);
/// A replica that has heard nothing for so long (milliseconds) while somebody leads is not read from.
const DEAF_MS: u64 = 10_000;

/// A pooler has to ask again after this time, because no connection to this port lasts long.
const LONG_POLL: Duration = Duration::from_secs(5);

struct Probes {
    agent: Arc<Agent>,
    /// The last answer was that clients may read from this replica.
    was_read_from: AtomicBool,
}

#[derive(Deserialize)]
struct Asked {
    /// `primary`: whether writes are taken. Without it: whether Services may lead here.
    role: Option<String>,
    /// Whether a pooler may lead readers here. An instance that changes its role stays in its Service, although it refuses clients.
    #[serde(default)]
    readers: bool,
}

impl Asked {
    /// Whether a ready instance in this phase is what the caller asks for.
    fn accepts(&self, phase: Phase) -> bool {
        match (&self.role, self.readers) {
            (Some(_), _) => phase == Phase::Primary,
            (None, true) => matches!(phase, Phase::Replica | Phase::Sealed),
            (None, false) => true,
        }
    }
}

/// Serves the probes; never ends.
pub async fn serve(agent: Arc<Agent>) {
    loop {
        match bind_any(agent.layout.probe_port).await {
            Ok(listener) => serve_plain(listener, build_router(Arc::clone(&agent))).await,
            Err(error) => {
                tracing::warn!(error = %error, port = agent.layout.probe_port, "the probe port can't be opened")
            }
        }
        sleep(Duration::from_secs(1)).await;
    }
}

/// The probes' paths.
pub fn build_router(agent: Arc<Agent>) -> Router {
    Router::new()
        .route("/startupz", get(|| async { "ok" }))
        .route("/livez", get(live))
        .route("/readyz", get(ready))
        .route("/stopz", get(await_stop))
        .route("/plansz", get(tell_stale_plan))
        .with_state(Arc::new(Probes { agent, was_read_from: AtomicBool::new(false) }))
}

async fn live(State(probes): State<Arc<Probes>>) -> (StatusCode, &'static str) {
    // A disk that stands still can block the control loop. A new container would wait for the same disk.
    let waits_for_disk = probes.agent.board.status().slowness.is_some_and(|slowness| slowness.part == SlowPart::Disk);
    answer(waits_for_disk || probes.agent.inactivity() < MAX_SILENCE)
}

async fn ready(State(probes): State<Arc<Probes>>, Query(asked): Query<Asked>) -> (StatusCode, &'static str) {
    let Probes { agent, was_read_from } = &*probes;
    let (status, lease) = (agent.board.status(), &agent.lease);
    let ready = match status.phase {
        // A slow primary stays in its Service: clients have no other one.
        Phase::Primary => lease.led_term().is_some(),
        Phase::HandingOver => true,
        _ => is_read_from(&status, lease.is_renewed(), was_read_from.load(Ordering::Relaxed)),
    };
    was_read_from.store(ready && !matches!(status.phase, Phase::Primary | Phase::HandingOver), Ordering::Relaxed);
    answer(ready && asked.accepts(status.phase))
}

/// Answers when the primary is about to stop for a switchover. The body never ends. The pooler closes the connection once its clients
/// have finished their transactions, and the stop waits a moment for that.
async fn await_stop(State(probes): State<Arc<Probes>>) -> Result<Body, StatusCode> {
    let mut notice = probes.agent.stop_notice.subscribe();
    tokio::select! {
        _ = notice.wait_for(|is_given| *is_given) => {}
        () = probes.agent.shutdown.cancelled() => {}
        () = sleep(LONG_POLL) => return Err(StatusCode::NO_CONTENT),
    }
    Ok(Body::from_stream(stream::once(async move {
        let _held = notice;
        std::future::pending::<Result<&str, Infallible>>().await
    })))
}

/// The milliseconds since a prepared statement has last failed because its result had changed.
async fn tell_stale_plan(State(probes): State<Arc<Probes>>) -> Result<String, StatusCode> {
    let age = probes.agent.server.postgres.log().clues.age_of_stale_plan();
    age.map(|age| age.as_millis().to_string()).ok_or(StatusCode::NO_CONTENT)
}

/// Whether Services lead to a replica. Whoever was read from goes on with what it has while nobody leads.
///
/// Nodes change their rules once a second: one for an endpoint that goes would hold up the next, which leads to a new primary (docs/developers/decisions.md, no. 6).
/// Therefore it stays also while it is promoted, as one that hands over does.
fn is_read_from(status: &InstanceStatus, somebody_leads: bool, was_read_from: bool) -> bool {
    let is_streaming = status.receiver.as_ref().is_some_and(|receiver| receiver.streaming);
    let is_deaf = status.silence.as_ref().is_some_and(|silence| silence.ms >= DEAF_MS);
    let is_too_stale = status.health.lag.is_some_and(|lag| lag.is_withdrawn);
    match status.phase {
        _ if status.refuses_clients => false,
        Phase::Replica if status.follower.as_ref().is_some_and(|it| it.reached.is_some()) => status.postgres_up,
        Phase::Replica | Phase::Sealed if is_too_stale => false,
        Phase::Replica if is_streaming => status.postgres_up,
        Phase::Replica | Phase::Sealed => status.postgres_up && was_read_from && !(is_deaf && somebody_leads),
        Phase::Promoting => was_read_from,
        _ => false,
    }
}

fn answer(yes: bool) -> (StatusCode, &'static str) {
    if yes { (StatusCode::OK, "ok") } else { (StatusCode::SERVICE_UNAVAILABLE, "no") }
}

#[cfg(test)]
mod tests {
    use pgherd_core::agent_api::{Receiver, UpstreamSilence};

    use super::*;
    use crate::base::{identity::Identity, status_board::Board};

    fn replica(streaming: bool, silent_ms: u64) -> InstanceStatus {
        let text = str::to_owned;
        let identity = Identity {
            pod: text("shop-1"),
            pod_uid: text("u1"),
            namespace: text("web"),
            boot_nonce: text("n"),
            address: None,
        };
        let upstream = text("shop-0");
        InstanceStatus {
            phase: Phase::Replica,
            postgres_up: true,
            receiver: Some(Receiver { streaming, silent_ms, upstream: upstream.clone() }),
            silence: Some(UpstreamSilence { upstream, ms: silent_ms }),
            ..Board::new(&identity).status()
        }
    }

    #[test]
    fn replicas_are_read_from_once_they_stream_and_until_they_alone_hear_nothing() {
        assert!(is_read_from(&replica(true, 0), true, false));
        assert!(!is_read_from(&replica(false, 100), true, false), "it has not followed yet");
        assert!(is_read_from(&replica(false, DEAF_MS - 1), true, true));
        assert!(!is_read_from(&replica(false, DEAF_MS), true, true), "others follow, it does not");
        assert!(is_read_from(&replica(false, 3_600_000), false, true), "there is nobody to follow");
    }

    #[test]
    fn a_pooler_leads_no_readers_to_an_instance_that_changes_its_role_or_is_the_primary() {
        let Query(asked) = Query::<Asked>::try_from_uri(&"/readyz?readers=true".parse().unwrap()).unwrap();
        let phases = [Phase::Replica, Phase::Sealed, Phase::Promoting, Phase::Primary, Phase::HandingOver];
        assert_eq!(phases.map(|phase| asked.accepts(phase)), [true, true, false, false, false]);
    }

    #[test]
    fn a_failover_ends_no_reads_and_a_server_that_is_down_does() {
        for phase in [Phase::Replica, Phase::Sealed, Phase::Promoting] {
            let status = InstanceStatus { phase, ..replica(false, 5_000) };
            assert!(is_read_from(&status, false, true), "{phase:?}");
            assert!(!is_read_from(&status, false, false), "{phase:?}");
        }
        let down = InstanceStatus { postgres_up: false, ..replica(false, 0) };
        assert!(!is_read_from(&down, false, true));
        assert!(!is_read_from(&InstanceStatus { phase: Phase::Rewinding, ..replica(false, 0) }, false, true));
    }
}
