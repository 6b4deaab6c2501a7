//! Finds a former primary whose WAL ends before what it is known to have flushed. Its pages can be newer than that end, and neither a
//! replay nor pg_rewind would correct them. So it needs a new copy.

use pgherd_core::{
    cluster::register::{FailoverNote, Register},
    postgres::{content::Content, lsn::Lsn},
};

use crate::{
    archive::{
        divergent::{Book, keep_tail},
        upload::retained_wal,
    },
    postgres::{
        branch::{OwnEnd, Standing, decide_standing},
        process::ProcessState,
        upstream::UpstreamState,
    },
    state::{agent::Agent, archive::tails::Tail, error::StepError},
    volume::local_state::LocalState,
};

/// Returns why the data directory must be replaced. What is left of its WAL is kept then, and the loss is reported.
pub(super) async fn check(
    agent: &Agent,
    register: &Register,
    local: &LocalState,
    own: &OwnEnd,
    primary: &UpstreamState,
) -> Result<Option<String>, StepError> {
    // Without a completed promotion, another instance has written its newest timeline.
    let end = bound_end(agent, own).await.filter(|_| local.promoted_term == local.term);
    let content = end.map(|lsn| Content { history: own.history.clone(), lsn });
    let Some(known) = content.and_then(|it| register.find_destroyed_wal(&it, &primary.history)) else {
        return Ok(None);
    };
    let fork = match decide_standing(&OwnEnd { lsn: known, ..own.clone() }, &primary.history, primary.lsn, true) {
        Standing::Diverged { fork, .. } => fork,
        Standing::OnHistory => known,
    };
    let mut book = Book::open_for_step(agent).await?;
    retained_wal::keep_of(agent, local)?;
    retained_wal::forget_beyond(&agent.layout, fork, own.segment_bytes)?;
    let is_lossless = |note: &FailoverNote| note.from == agent.identity.pod && note.possible_loss_bytes == Some(0);
    if !register.failover.as_ref().is_some_and(is_lossless) {
        let tail = Tail {
            member: local.member.clone(),
            term: local.term,
            history: own.history.clone(),
            fork,
            end: own.lsn.max(fork),
            segment_bytes: own.segment_bytes,
            is_end_known: false,
            is_rest_enough: true,
        };
        // The guard finds the record of this tail before it deletes the data directory.
        keep_tail(agent, &mut book, &agent.layout.pgdata.join("pg_wal"), tail).await;
    }
    Ok(Some(format!("its WAL ends at {}, although it had written WAL up to {known}", own.lsn)))
}

/// A position that its WAL does not pass. None after a clean stop, because no page is newer than the last checkpoint then.
async fn bound_end(agent: &Agent, own: &OwnEnd) -> Option<Lsn> {
    let postgres = &agent.server.postgres;
    if postgres.state().await == ProcessState::Running {
        return Some(own.lsn);
    }
    // Without a replay, the end is known only apart from the zeros that may follow it.
    postgres.keeps_dying().await.then(|| Lsn(own.lsn.0.next_multiple_of(own.segment_bytes.max(1))))
}
