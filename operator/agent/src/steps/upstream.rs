//! The primary that this instance is to follow: where it is, whether it takes writes, and whether what is here lies on its history.

use std::time::Duration;

use pgherd_core::{
    cluster::{promotions::may_be_namesake, register::Register},
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};

use super::data_dir::read_local;
use crate::{
    base::layout::slot_name,
    postgres::{
        branch::has_wal_beyond,
        interface::UpstreamSession,
        upstream::{Upstream, UpstreamState},
    },
    state::{agent::Agent, error::StepError, status},
    volume::wal_dir,
};

/// Its promotion is waited for in one step for so long; a seal request waits longer for a step to end.
const PROMOTION: Duration = Duration::from_secs(1);

#[must_use]
pub fn locate(agent: &Agent, pod: &str) -> Upstream {
    let (host, port) = agent.layout.peer(&agent.config().cluster, &agent.identity.namespace, pod);
    let seen = agent.lease.register.borrow();
    let holder = seen.as_ref().and_then(|seen| seen.lease.register.holder.as_ref());
    let address = holder.filter(|holder| holder.pod == pod).and_then(|holder| holder.address);
    Upstream { pod: pod.to_owned(), host, address, port }
}

/// Connects and makes sure that it is this cluster's primary.
///
/// # Errors
/// [`StepError::NotYet`] while it is still in recovery.
pub async fn meet(
    agent: &Agent,
    register: &Register,
    upstream: &Upstream,
) -> Result<(Box<dyn UpstreamSession>, UpstreamState), StepError> {
    await_primary(agent, register, upstream, agent.server.postgres.meet(upstream).await?).await
}

/// Like [`meet`]. If this member has taken part in the election, it makes its slot while the winner is still being promoted.
pub async fn meet_successor(
    agent: &Agent,
    register: &Register,
    upstream: &Upstream,
) -> Result<(Box<dyn UpstreamSession>, UpstreamState), StepError> {
    let session = agent.server.postgres.meet(upstream).await?;
    if register.timeline.is_none() && read_local(&agent.layout)?.sealed_term == register.term {
        session.ensure_slot(&slot_name(&agent.identity.pod)).await?;
    }
    await_primary(agent, register, upstream, session).await
}

async fn await_primary(
    agent: &Agent,
    register: &Register,
    upstream: &Upstream,
    session: Box<dyn UpstreamSession>,
) -> Result<(Box<dyn UpstreamSession>, UpstreamState), StepError> {
    session.await_writes(PROMOTION).await?;
    let state = session.observe().await?;
    if register.system_id.as_ref().is_some_and(|expected| *expected != state.system_id) {
        return Err(StepError::NotYet(format!(
            "{} holds another database (system identifier {})",
            upstream.pod, state.system_id
        )));
    }
    if state.in_recovery {
        return Err(StepError::NotYet(format!("{} does not take writes yet", upstream.pod)));
    }
    agent.server.note_upstream_state(state.clone());
    Ok((session, state))
}

/// What this data directory holds: from the running server if it answers, else from its files. What was received and
/// can't be replayed is the beginning of a record, which the next primary overwrites.
async fn observe_own(agent: &Agent, theirs: &TimelineHistory) -> Result<(TimelineHistory, Lsn), StepError> {
    if let Some(sample) = agent.server.sample().filter(|sample| sample.in_recovery)
        && let Some(history) = status::observe_history(&agent.layout, &sample)
    {
        return Ok((history, sample.replayed));
    }
    let control = agent.server.postgres.control().await?;
    // A replica may have replayed more than pg_control says, and its pages may have hints about that. The rejoin finds out.
    let left = theirs.ancestors.iter().find(|entry| entry.timeline == control.timeline);
    let passed = left.filter(|left| has_wal_beyond(agent.server.postgres.as_ref(), left, control.segment_bytes));
    let lsn = passed.map_or(control.lsn, |left| control.lsn.max(Lsn(left.switch_lsn.0 + 1)));
    Ok((wal_dir::observe_history(&agent.layout.pgdata, control.timeline), lsn))
}

/// The last check before following: false, and remembered, when the branches part. A standby ahead of the primary's switch point would wait for
/// ever.
pub async fn may_follow(agent: &Agent, register: &Register, theirs: &UpstreamState) -> Result<bool, StepError> {
    let (mine, lsn) = observe_own(agent, &theirs.history).await?;
    let diverged = wal_dir::is_diverged(&mine, lsn, &theirs.history)
        // The rejoin compares the bytes then.
        || (mine.timeline == theirs.history.timeline
            && may_be_namesake(register, mine.timeline, read_local(&agent.layout)?.term));
    if diverged {
        tracing::warn!(timeline = %mine.timeline, lsn = %lsn, theirs = %theirs.history.timeline, "this standby is not on the primary's history");
        agent.server.set_diverged(true);
        agent.wake.notify_one();
    }
    Ok(!diverged)
}
