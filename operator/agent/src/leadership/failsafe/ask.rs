//! Asks the peers not to seal while the API server can't be reached. All are asked at once, each with a time of its own, so that a slow one
//! delays nobody; whether the acknowledgements are enough is decided in [`pgherd_core::cluster::failsafe`].

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use pgherd_core::{
    agent_api::FailsafeRequest,
    cluster::{
        failsafe::{Failsafe, PeerAck, Shortfall, build_others, may_go_on},
        register::{Register, Term},
    },
};
use tokio::{sync::mpsc, time::timeout};

use crate::{
    base::{clock::Boottime, layout::slot_name},
    lease::peers::PeerError,
    observe::slowness::observe_stall,
    state::agent::Agent,
};

/// One peer, from looking its name up to its answer. A busy machine needs seconds, and two tries still fit into the fencing time.
const PEER_TIMEOUT: Duration = Duration::from_millis(2_500);
/// The acknowledgement outlasts the asker's deadline by this much, in milliseconds: SIGQUIT, a second later SIGKILL.
pub const OUTLAST_MS: u64 = 2_000;

/// Why the primary may not go on.
#[derive(Debug, thiserror::Error)]
pub enum FailsafeError {
    /// The register was never read, or PostgreSQL does not say who else has data.
    #[error("the other instances of this cluster are not known")]
    Unknown,
    /// Too few have acknowledged. `refusals` are for people.
    #[error("{shortfall}{}", render_refusals(.refusals))]
    Shortfall { shortfall: Shortfall, refusals: Vec<(String, String)> },
}

fn render_refusals(refusals: &[(String, String)]) -> String {
    let mut texts: Vec<String> = refusals.iter().map(|(pod, why)| format!("{pod}: {why}")).collect();
    texts.sort();
    if texts.is_empty() { String::new() } else { format!(" ({})", texts.join("; ")) }
}

/// Looks the peers' addresses up while all is well.
pub async fn note_addresses(agent: Arc<Agent>) {
    let Some(register) = agent.lease.register.borrow().as_ref().map(|seen| seen.lease.register.clone()) else {
        return;
    };
    for pod in observe_others(&agent, &register).unwrap_or_default() {
        agent.lease.peers.look_up(&pod).await;
    }
}

/// Asks every peer to confirm the primary of `term`. Returns as soon as enough have acknowledged, with their pods and the time from before
/// the first request was sent; the others go on being asked meanwhile.
pub async fn ask_peers(
    agent: &Agent,
    register: &Register,
    term: Term,
) -> Result<(Boottime, Vec<String>), FailsafeError> {
    let others = observe_others(agent, register).ok_or(FailsafeError::Unknown)?;
    let asked_at = Boottime::now();
    let for_ms = agent.config().timings.fence_ms.saturating_add(OUTLAST_MS);
    let mut answers = send_requests(agent, &others, term, for_ms);
    let (mut failsafe_acks, mut refusals) = (Vec::new(), Vec::new());
    loop {
        let input = Failsafe { register, others: &others, failsafe_acks: &failsafe_acks, at_least_ms: for_ms };
        let shortfall = match may_go_on(&input) {
            Ok(()) => return Ok((asked_at, failsafe_acks.into_iter().map(|failsafe_ack| failsafe_ack.pod).collect())),
            Err(shortfall) => shortfall,
        };
        match answers.recv().await {
            Some((_, Ok(failsafe_ack))) => failsafe_acks.push(failsafe_ack),
            Some((pod, Err(error))) => refusals.push((pod, error.to_string())),
            None => return Err(FailsafeError::Shortfall { shortfall, refusals }),
        }
    }
}

/// The pods that may have data of this cluster. None when PostgreSQL does not say which slots there are and a commit waits
/// for nobody: a replica that is being removed has no other trace.
fn observe_others(agent: &Agent, register: &Register) -> Option<BTreeSet<String>> {
    let config = agent.config();
    let prefix = format!("{}_", slot_name(&config.cluster));
    let pod = |slot: &String| Some(format!("{}-{}", config.cluster, slot.strip_prefix(&prefix)?.parse::<u32>().ok()?));
    let known: Vec<String> = match agent.server.last_sample() {
        Some(sample) => sample.slots.iter().filter_map(|(slot, _)| pod(slot)).collect(),
        None if register.every_commit_waits() => Vec::new(),
        // A single instance that is in crash recovery has admitted no replica since it was started.
        None if config.instances == 1 && register.sets().all(|set| set.voters.is_empty()) => Vec::new(),
        None => return None,
    };
    Some(build_others(register, &config.cluster, config.instances, &known, &agent.identity.pod))
}

type Answer = (String, Result<PeerAck, PeerError>);

/// One task a peer; the channel ends when all have answered or failed.
fn send_requests(agent: &Agent, others: &BTreeSet<String>, term: Term, for_ms: u64) -> mpsc::UnboundedReceiver<Answer> {
    let (sender, answers) = mpsc::unbounded_channel();
    let (pod, pod_uid) = (agent.identity.pod.clone(), agent.identity.pod_uid.clone());
    let is_stalled = observe_stall(agent).is_some_and(|stall| stall.ms >= agent.config().timings.stall_ms);
    let request = FailsafeRequest { term, pod, pod_uid, for_ms, is_stalled };
    for peer in others {
        let (sender, peers, request, peer) =
            (sender.clone(), Arc::clone(&agent.lease.peers), request.clone(), peer.clone());
        drop(tokio::spawn(async move {
            let answer = timeout(PEER_TIMEOUT, peers.ask_for_ack(&peer, &request)).await;
            // Nobody listens any more once enough have acknowledged.
            let _ = sender.send((peer, answer.unwrap_or(Err(PeerError::Timeout))));
        }));
    }
    answers
}
