//! One turn after the other: look at the register, the data directory and the server, let [`crate::decide`] decide, carry
//! the step out. What it decides on is read again before any step that can't be taken back.

use std::time::Duration;

use pgherd_core::{agent_api::Phase, cluster::register::Register};
use tokio::time::{Instant, sleep};

use crate::{
    base::{causes::describe_chain, clock::wall_time},
    decide::{DataView, LocalInput, LocalStep, PostgresView, decide_local, is_for_primaries, retries::Retries},
    lease::holding::LeaseError,
    postgres::{config::Role, process::ProcessState},
    state::{agent::Agent, calm::Calm, error::StepError},
    steps::{self, content::observe_data, follow, standby, stop, used_restores},
    volume,
};

/// It looks at least this often, unless the instance is [`Calm`].
const TURN: Duration = Duration::from_millis(500);
/// A calm instance looks at its files this often.
const CALM_TURN: Duration = Duration::from_secs(2);
/// The longest pause after a step that failed.
const MAX_BACKOFF: Duration = Duration::from_secs(15);
/// The first pause when something else is waited for, such as the promotion of the instance to follow.
const SOON: Duration = Duration::from_millis(100);
/// So often only this long: commits wait for the standbys of a new primary.
const SOON_TRIES: u32 = 20;
/// The longest pause when something else is waited for.
const MAX_WAIT: Duration = Duration::from_secs(1);
/// After so many failed steps in a row, the data directory itself is examined.
const UNREADABLE_AFTER: u32 = 2;

/// Looks, decides and acts until the shutdown.
pub async fn run(agent: &Agent) {
    let mut register = agent.lease.register.subscribe();
    let mut config = agent.config_changes();
    let (mut retries, mut calm) = (Retries::default(), Calm::default());
    while !agent.shutdown.is_cancelled() {
        agent.beat();
        // In this order, and not by chance: the same happens again where time is simulated.
        let pause = tokio::select! {
            biased;
            () = agent.shutdown.cancelled() => return,
            pause = step(agent, &mut retries) => pause,
            () = beat_while_busy(agent) => TURN,
        };
        tokio::select! {
            biased;
            () = agent.shutdown.cancelled() => return,
            () = calm.rest(agent, TURN, CALM_TURN), if pause == TURN => {}
            () = sleep(pause), if pause != TURN => {}
            // A server that ends wakes the loop: one that was started in vain must not cut the pause after that short.
            () = agent.wake.notified(), if pause <= MAX_WAIT => {}
            _ = register.changed() => {}
            _ = config.changed() => {}
        }
    }
}

/// A restore may take hours: as long as the step is being polled, the loop is alive.
async fn beat_while_busy(agent: &Agent) {
    loop {
        sleep(Duration::from_secs(5)).await;
        agent.beat();
    }
}

async fn step(agent: &Agent, retries: &mut Retries) -> Duration {
    let _acting = agent.acting.lock().await;
    let Err(error) = decide_and_act(agent, retries).await else {
        if retries.failures > 0 {
            agent.board.update(|status| status.health.repeated_error = None);
        }
        retries.note_success();
        return agent.pace(TURN);
    };
    let repeats = retries.note_failure(&error, Instant::now());
    let failures = retries.failures;
    let phase = agent.board.status().phase;
    let text = describe_chain(&error);
    if failures.is_power_of_two() {
        tracing::warn!(error = %text, phase = ?phase, failures, "a step failed; trying again");
    }
    // The phase stays as it is: `Failed` would take a primary that still serves out of its Service.
    agent.board.update(|status| status.health.repeated_error = repeats.then(|| text.clone()));
    let failed = error.needs_somebody() || phase == Phase::Initializing;
    agent.board.set_phase(if failed { Phase::Failed } else { phase }, text);
    // Another instance that is about to be promoted is asked again soon; a copy that failed is not begun again at once.
    match (error.passes_soon(), failures) {
        (true, ..SOON_TRIES) => SOON,
        (true, _) => MAX_WAIT,
        (false, failures) => TURN.saturating_mul(2_u32.saturating_pow(failures.min(6))).min(MAX_BACKOFF),
    }
}

async fn decide_and_act(agent: &Agent, retries: &mut Retries) -> Result<(), StepError> {
    let Some(seen) = agent.lease.register.borrow().clone() else {
        let why =
            agent.lease.read_error().map_or_else(String::new, |error| format!("the register can't be read: {error}"));
        agent.board.set_phase(Phase::Waiting, why);
        return Ok(());
    };
    agent.server.postgres.validate_programs().await?;
    steps::upgrade::recover(agent).await?;
    if retries.failures >= UNREADABLE_AFTER && steps::unreadable::replace_if_unreadable(agent).await? {
        return Ok(());
    }
    // The operator may make a register from the first answer that shows the data, so that answer must have the ids too.
    used_restores::keep(agent, &seen.lease.register)?;
    let data = observe_data(agent).await?;
    let next = decide(agent, &seen.lease.register, &data).await?;
    let config = agent.config();
    if retries.holds_off(&next, &config, Instant::now()) {
        return Ok(());
    }
    let (register, next) = if needs_fresh_register(&next) {
        let fresh = agent.lease.refresh().await.map_err(LeaseError::from)?;
        let next = decide(agent, &fresh.lease.register, &data).await?;
        (fresh.lease.register, next)
    } else {
        (seen.lease.register, next)
    };
    if agent.lease.led_term().is_some() && !is_for_primaries(&next) {
        stop::stop_now(agent, "this pod is not primary any more").await;
    }
    let is_idle = matches!(
        next,
        LocalStep::KeepPrimary
            | LocalStep::KeepReplica { .. }
            | LocalStep::Follow
            | LocalStep::Wait(_)
            | LocalStep::Fail(_)
    );
    if !is_for_primaries(&next) && follow::stop_if_outgrown(agent).await? {
        return Ok(());
    }
    if matches!(next, LocalStep::KeepPrimary | LocalStep::KeepReplica { .. }) && steps::hung::stop_if_hung(agent).await
    {
        return Ok(());
    }
    // What is tried again within moments is not said each time.
    if retries.failures.saturating_add(1).is_power_of_two() && !is_idle {
        tracing::debug!(step = ?next, term = %register.term, "next step");
    }
    if matches!(next, LocalStep::StartPrimary | LocalStep::ContinueTimeline | LocalStep::StartStandby { .. })
        && agent.server.postgres.restart_pause().await.is_some()
    {
        return Err(StepError::ends_at_once(agent.server.postgres.log()));
    }
    steps::room::prepare(agent, &next).await;
    if matches!(next, LocalStep::StartPrimary | LocalStep::ContinueTimeline) {
        volume::validate_room(&agent.layout)?;
    }
    let done = Box::pin(steps::execute(agent, &register, next.clone())).await;
    let pause = retries.note(next, config, done.as_ref().err(), Instant::now());
    done.map_err(|error| match pause {
        Some(pause) => StepError::Restore { error: Box::new(error), again_at: wall_time() + pause },
        None => error,
    })
}

async fn decide(agent: &Agent, register: &Register, data: &DataView) -> Result<LocalStep, StepError> {
    let postgres = observe_postgres(agent).await;
    Ok(decide_local(&LocalInput {
        pod: &agent.identity.pod,
        pod_uid: &agent.identity.pod_uid,
        register,
        data,
        postgres: &postgres,
        instances: agent.config().instances,
        diverged: agent.server.diverged(),
        standby: standby::observe_request(agent, data)?,
    }))
}

/// Steps that can't be taken back, or that make a primary, start from a register that was just read.
#[must_use]
pub fn needs_fresh_register(next: &LocalStep) -> bool {
    !matches!(
        next,
        LocalStep::KeepPrimary
            | LocalStep::KeepReplica { .. }
            | LocalStep::Follow
            | LocalStep::Wait(_)
            | LocalStep::Fail(_)
            | LocalStep::StopNow(_)
            | LocalStep::Seal
            | LocalStep::SetUpstream { upstream: None }
    )
}

/// A server that came out of recovery is a primary, whatever it was started as.
async fn observe_postgres(agent: &Agent) -> PostgresView {
    match (agent.server.postgres.state().await, agent.server.role()) {
        (ProcessState::Died(_), _) => PostgresView::Died,
        (ProcessState::Running, Some(Role::Primary { .. })) => PostgresView::Primary,
        (ProcessState::Running, Some(Role::Standby { upstream, .. })) => {
            let sample = agent.server.sample();
            let promoting = agent.lease.led_term().is_some();
            if sample.as_ref().is_some_and(|sample| !sample.in_recovery) && !promoting {
                return PostgresView::Primary;
            }
            PostgresView::Standby { ready: sample.is_some(), upstream: upstream.map(|upstream| upstream.pod) }
        }
        (ProcessState::Running, Some(Role::Following { .. })) => {
            PostgresView::Standby { ready: agent.server.sample().is_some(), upstream: None }
        }
        _ => PostgresView::Stopped,
    }
}
