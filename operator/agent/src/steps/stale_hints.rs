//! Finds out whether the pages of a data directory may have hints about the WAL that a rewind would discard. Only a new copy removes those.
//! [`pgherd_core::postgres::rewind`] explains the hints.

use pgherd_core::{
    cluster::register::Term,
    postgres::{
        lsn::Lsn,
        rewind::{Leadership, RewindInput, RewindRisk, validate_rewind},
        version::VersionLayout,
    },
};

use crate::{
    postgres::{branch::OwnEnd, upstream::UpstreamState},
    state::{agent::Agent, error::StepError},
    volume::local_state::LocalState,
};

/// Why this data directory needs a new copy instead of a rewind to `fork`. None if the rewind is safe.
///
/// # Errors
/// [`StepError`] if the control file can't be read.
pub(super) async fn observe_risk(
    agent: &Agent,
    local: &LocalState,
    own: &OwnEnd,
    theirs: &UpstreamState,
    fork: Lsn,
) -> Result<Option<RewindRisk>, StepError> {
    // pg_rewind goes by the control file. If pg_wal ends on another branch, it does not show what pg_rewind would discard.
    let control = agent.server.postgres.control().await?;
    if !own.history.contains(control.timeline, control.lsn) {
        return Ok(Some(RewindRisk::Unreadable));
    }
    if own.lsn <= fork {
        return Ok(None);
    }
    let layout = VersionLayout::nearest(theirs.server_version / 10_000);
    let discarded = agent.tail_storage.observe_discarded(agent, own, fork, layout).await;
    let leadership = find_leadership(local);
    Ok(validate_rewind(&RewindInput { own: &own.history, theirs: &theirs.history, fork, leadership, discarded }).err())
}

fn find_leadership(local: &LocalState) -> Leadership {
    match (local.was_primary, local.promoted_term) {
        (false, Term(0)) => Leadership::Never,
        (true, term) if term == local.term && term != Term(0) => Leadership::LastTimeline,
        _ => Leadership::Earlier,
    }
}
