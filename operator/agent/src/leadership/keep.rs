//! Keeps what is known of the register current, and renews the Lease. A renewal that succeeds moves the fencer's deadline, and so do the
//! failsafe acknowledgements of enough peers while the API server is away; nothing else does.
//!
//! A renewal says that this agent is alive and holds the role. It does not say that PostgreSQL is well: see [`crate::observe::slowness`].

use std::{sync::Arc, time::Duration};

use pgherd_core::cluster::{register::Term, slowness::LASTING_MS};
use pgherd_protocol::lease::RegisterError;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::{
    base::clock::Boottime,
    leadership::failsafe::ask::{ask_peers, note_addresses},
    lease::{
        holding::{HolderActivity, LeaseError, PrimaryLeadership},
        store::POLL_EVERY,
    },
    observe::slowness::observe_stall,
    state::agent::Agent,
};

/// A server is started or promoted only if the disk has taken a write within this time.
const PROOF_MAX_AGE: Duration = Duration::from_secs(5);
/// A renewal that failed is tried again after this long.
const RETRY: Duration = Duration::from_millis(500);
/// An API server that has not answered for this long may be away: the peers are asked at the same time.
const API_TIMEOUT: Duration = Duration::from_secs(1);
/// The peers' addresses are looked up this often, for when DNS does not work.
const LOOK_UP_EVERY: Duration = Duration::from_secs(30);

/// Keeps the published register current; never ends.
pub async fn watch_register(agent: Arc<Agent>) {
    let lease = &agent.lease;
    loop {
        let read = lease.refresh().await;
        agent.board.update(|status| status.health.is_token_refused = matches!(read, Err(RegisterError::Unauthorized)));
        match read {
            Ok(_) => {
                lease.set_read_error(None);
                lease.store.changed().await;
            }
            Err(error) => {
                tracing::warn!(error = %error, "the register can't be read; going on with the last one");
                lease.set_read_error(Some(error.to_string()));
                let _ = timeout(POLL_EVERY, lease.store.changed()).await;
            }
        }
    }
}

/// One renewal before a server is started or promoted: the compare-and-swap proves that nobody else was chosen meanwhile.
pub async fn renew(agent: &Agent, term: Term) -> Result<(), LeaseError> {
    if Boottime::now().since(agent.server.vitals.disk.at()) > PROOF_MAX_AGE {
        return Err(LeaseError::Disk);
    }
    agent.lease.renew_to_begin(term, || agent.position()).await
}

/// Renews while this agent leads a term; never ends.
pub async fn keep_renewing(agent: Arc<Agent>) {
    let mut leaderships = agent.lease.leadership.subscribe();
    let (mut acknowledged_at, mut looked_up_at) = (None, Boottime(0));
    loop {
        let leadership = *leaderships.borrow_and_update();
        let Some(leadership) = leadership else {
            acknowledged_at = None;
            agent.lease.set_going_on(None);
            if leaderships.changed().await.is_err() {
                return;
            }
            continue;
        };
        let pause = renew_leadership(&agent, leadership, &mut acknowledged_at).await;
        if acknowledged_at.is_none() && Boottime::now().since(looked_up_at) > LOOK_UP_EVERY {
            looked_up_at = Boottime::now();
            drop(tokio::spawn(note_addresses(Arc::clone(&agent))));
        }
        tokio::select! {
            () = sleep(pause) => {}
            _ = leaderships.changed() => {}
        }
    }
}

/// Renews once; returns the pause before the next try. `acknowledged_at` is when the peers were last asked with success since the last renewal.
async fn renew_leadership(
    agent: &Agent,
    leadership: PrimaryLeadership,
    acknowledged_at: &mut Option<Boottime>,
) -> Duration {
    let every = Duration::from_millis(agent.config().timings.renew_ms);
    // No failover replaces a holder that prepares its data. The operator gives that work to another instance when the Lease expires.
    if leadership.duty == HolderActivity::Prepare
        && Boottime::now().millis_since(agent.server.vitals.disk.at()) > LASTING_MS
    {
        tracing::warn!("the Lease is not renewed, because the disk has not taken a write for minutes");
        return every;
    }
    let started = Boottime::now();
    match renew_or_ask(agent, leadership, acknowledged_at).await {
        Ok(()) => {
            agent.lease.set_going_on(None);
            if let Some(acknowledged_at) = acknowledged_at.take() {
                tracing::info!("the Lease is renewed again");
                // The failsafe acknowledgements outlast this renewal, so they allow a pause.
                // Without one, each slow write of the operator would conflict.
                match agent.lease.arm_while_led(leadership.term, acknowledged_at.max(started)) {
                    Ok(()) => return every,
                    Err(error) => {
                        tracing::error!(error = %error, "failed to extend the fence by the failsafe acknowledgements")
                    }
                }
            }
            // Where the API server is slow, the next request is sent at once.
            every.saturating_sub(Boottime::now().since(started))
        }
        Err(LeaseError::Lost(_)) => {
            agent.lease.set_going_on(None);
            if let Err(error) = agent.lease.fence_preparation(leadership.term) {
                tracing::error!(error = %error, "failed to end the work on a data directory that is no longer needed");
            }
            agent.wake.notify_one();
            every
        }
        Err(error) => {
            tracing::warn!(error = %error, "the Lease could not be renewed");
            RETRY
        }
    }
}

/// One renewal. When it fails because the API server can't be reached, or takes its time, the peers are asked to confirm this primary;
/// with a slow API server both go on at once. Only an outage counts: an answer that refuses is none.
async fn renew_or_ask(
    agent: &Agent,
    leadership: PrimaryLeadership,
    acknowledged_at: &mut Option<Boottime>,
) -> Result<(), LeaseError> {
    let bound = renewal_timeout(agent.config().timings.fence_ms);
    let has_failed = CancellationToken::new();
    let renewal = async {
        let late = || LeaseError::Register(RegisterError::Unreachable("no answer in time".into()));
        let renewal = agent.lease.renew_while_led(leadership.term, || agent.position(), observe_stall(agent));
        let renewed = timeout(bound, renewal).await;
        match renewed.unwrap_or_else(|_| Err(late())) {
            Err(outage @ LeaseError::Register(RegisterError::Unreachable(_))) => {
                has_failed.cancel();
                Ok(outage)
            }
            // It ends the asking at once.
            answered => Err(answered),
        }
    };
    // Again and again: with one try for each renewal, a single peer that is late would end this primary.
    let asking = async {
        let mut pause = API_TIMEOUT;
        loop {
            let _ = timeout(pause, has_failed.cancelled()).await;
            go_on_by_failsafe(agent, leadership, acknowledged_at).await;
            if has_failed.is_cancelled() {
                return Ok(());
            }
            pause = RETRY;
        }
    };
    tokio::try_join!(renewal, asking).map_or_else(|answered| answered, |(outage, ())| Err(outage))
}

/// Two renewals in a row that take this long still fit into the fencing time.
fn renewal_timeout(fence_ms: u64) -> Duration {
    Duration::from_millis((fence_ms / 2).saturating_sub(500).max(500))
}

/// Lets the fencer wait for longer if enough peers acknowledge this term. What is known of the register
/// must still name this pod.
async fn go_on_by_failsafe(agent: &Agent, leadership: PrimaryLeadership, acknowledged_at: &mut Option<Boottime>) {
    let lease = &agent.lease;
    let every = Duration::from_millis(agent.config().timings.renew_ms);
    if leadership.duty == HolderActivity::Prepare || acknowledged_at.is_some_and(|at| Boottime::now().since(at) < every)
    {
        return;
    }
    let Some(register) = lease.known().filter(|register| lease.still_holds(register, leadership.term)) else { return };
    let (asked_at, pods) = match ask_peers(agent, &register, leadership.term).await {
        Ok(acknowledged) => acknowledged,
        Err(error) => {
            tracing::warn!(error = %error, "the other instances do not confirm this primary");
            lease.set_going_on(Some(format!(
                "the Lease can't be renewed, and the other instances do not confirm this primary: {error}"
            )));
            return;
        }
    };
    let still = lease.known().is_some_and(|register| lease.still_holds(&register, leadership.term));
    if !still || lease.led_term() != Some(leadership.term) {
        return;
    }
    if let Err(error) = lease.arm_while_led(leadership.term, asked_at) {
        tracing::error!(error = %error, "failed to tell pgherd's supervisor process that this primary may go on");
        return;
    }
    if acknowledged_at.replace(asked_at).is_none() {
        tracing::warn!(by = ?pods, "the API server can't be reached; the other instances confirm this primary, so it goes on");
    }
    // Not who: whoever answers first does, and the status says of each which primary it confirms.
    let by = if pods.is_empty() { "there is no other instance" } else { "enough other instances confirm it" };
    lease.set_going_on(Some(format!("the API server can't be reached; going on as primary, since {by}")));
}
