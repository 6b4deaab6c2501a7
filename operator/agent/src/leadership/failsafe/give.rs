//! Answers a primary that can't reach the API server: whether this instance acknowledges its term, and then does not seal. Decides nothing about
//! roles.

use std::time::Duration;

use pgherd_core::{
    agent_api::{FailsafeAck, FailsafeRequest},
    cluster::{
        failsafe::PeerAck,
        register::{Register, Term},
    },
};
use tokio::time::timeout;

use crate::{
    base::{file_work, layout::Layout},
    lease::failsafe_acks::{FailsafeAckError, MAX_ACK_MS},
    postgres::config::Role,
    state::agent::Agent,
    volume::{
        folders::surely_exists,
        local_state::{LocalState, LocalStateError},
    },
};

/// An API server that takes longer counts as unreachable. The asker must get the answer before its own timeout.
const API_TIMEOUT: Duration = Duration::from_secs(1);

/// Answers `POST /v1/vouch`.
///
/// # Errors
/// [`FailsafeAckError`]: refused when this instance is primary, has sealed or followed a later term, or knows from the
/// register of another holder or that a failover has begun.
pub async fn give_failsafe_ack(agent: &Agent, request: &FailsafeRequest) -> Result<PeerAck, FailsafeAckError> {
    if request.pod == agent.identity.pod {
        return Err(FailsafeAckError::Malformed("an instance can't confirm itself as primary"));
    }
    if request.term == Term(0) || request.for_ms == 0 || request.for_ms > MAX_ACK_MS {
        return Err(FailsafeAckError::Malformed("the term must not be 0, and the time at most a minute"));
    }
    if agent.lease.led_term().is_some() || matches!(agent.server.role(), Some(Role::Primary { .. })) {
        return Err(FailsafeAckError::Refused("this instance is primary itself".to_owned()));
    }
    if let Some(seen) = agent.lease.register.borrow().as_ref()
        && let Some(why) = why_outdated(&seen.lease.register, request)
    {
        return Err(FailsafeAckError::Refused(why));
    }
    if request.is_stalled && could_take_over(agent).await {
        return Err(FailsafeAckError::Refused("the primary is stalled, and this instance can take over".to_owned()));
    }
    let layout = agent.layout.clone();
    let local = file_work::run(move || read_own(&layout)).await;
    let local = local.ok().and_then(Result::ok).ok_or(FailsafeAckError::Unreadable)?;
    let known = local.as_ref().map_or(Term(0), |local| local.sealed_term.max(local.term));
    if known > request.term {
        return Err(FailsafeAckError::Refused(format!("this member is part of term {known} or has sealed for it")));
    }
    let given = agent.lease.failsafe_acks.give(request.term, request.for_ms).await?;
    tracing::info!(term = %given.term, pod = request.pod, for_ms = given.remaining_ms, "confirmed the primary");
    let member = local.map(|local| local.member);
    let failsafe_ack = FailsafeAck { term: given.term, member, remaining_ms: given.remaining_ms };
    Ok(PeerAck { pod: agent.identity.pod.clone(), failsafe_ack })
}

/// This instance is healthy and reaches the API server. The stalled primary does not reach it, so it can't offer its role in the register.
async fn could_take_over(agent: &Agent) -> bool {
    let status = agent.board.status();
    let is_healthy = status.postgres_up && status.slowness.is_none();
    is_healthy && timeout(API_TIMEOUT, agent.lease.refresh()).await.is_ok_and(|read| read.is_ok())
}

/// From disk: right after a start the status does not know yet which term was sealed. While PGDATA is being filled, its file
/// may be a copy of another member's.
fn read_own(layout: &Layout) -> Result<Option<LocalState>, LocalStateError> {
    let building = || surely_exists(&layout.building_marker());
    if building() {
        return Ok(None);
    }
    let local = LocalState::read(&layout.pgdata)?;
    Ok(local.filter(|_| !building()))
}

/// What the register says against the asker; None where it says nothing, or is older than the asker's term.
fn why_outdated(register: &Register, request: &FailsafeRequest) -> Option<String> {
    if register.term > request.term {
        return Some(format!("the register is at term {}", register.term));
    }
    if register.seal_term > request.term {
        return Some(format!("a failover to term {} has begun", register.seal_term));
    }
    if register.term < request.term {
        return None;
    }
    let holder = register.holder.as_ref();
    let same = holder.is_some_and(|holder| holder.pod == request.pod && holder.pod_uid == request.pod_uid);
    if !same {
        let pod = holder.map_or("nobody", |holder| holder.pod.as_str());
        return Some(format!("the register names {pod} as primary of term {}", register.term));
    }
    register.released.then(|| "the primary role was given up".to_owned())
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::register::Holder;

    use super::*;

    #[test]
    fn whoever_knows_of_another_holder_or_of_a_failover_refuses() {
        let request =
            FailsafeRequest { term: Term(4), pod: "c-0".into(), pod_uid: "u".into(), for_ms: 1, is_stalled: false };
        let holder =
            Holder { pod: "c-0".into(), pod_uid: "u".into(), boot_nonce: String::new(), address: None, member: None };
        let register =
            Register { term: Term(4), seal_term: Term(4), holder: Some(holder.clone()), ..Register::default() };
        assert_eq!(why_outdated(&register, &request), None);
        let older = Register { term: Term(3), seal_term: Term(4), holder: None, ..Register::default() };
        assert_eq!(why_outdated(&older, &request), None, "it has not heard of the asker's term yet");
        let twin = Holder { pod_uid: "other".into(), ..holder };
        for refused in [
            Register { term: Term(5), seal_term: Term(5), ..register.clone() },
            Register { seal_term: Term(5), ..register.clone() },
            Register { holder: Some(twin), ..register.clone() },
            Register { released: true, ..register.clone() },
        ] {
            assert!(why_outdated(&refused, &request).is_some(), "{refused:?}");
        }
    }
}
