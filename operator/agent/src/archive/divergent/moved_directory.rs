//! Finds out where the commits of a data directory are that was moved aside. It does not matter why the directory was given up: its
//! content is compared with the history that is served now, which may be another one than at that time.

use std::path::Path;

use pgherd_core::{
    cluster::{register::Register, removal::commits::Whereabouts},
    postgres::lsn::Lsn,
};

use super::{Book, save_and_record};
use crate::{
    postgres::{
        branch::{OwnEnd, Standing, decide_standing},
        upstream::UpstreamState,
    },
    state::{
        agent::Agent,
        archive::tails::{FoundEnd, Tail},
    },
    volume::{folders::Kind, lineage::read_lineage, local_state::LocalState},
};

/// Saves and reports the commits that `primary` lacks. None if too little of the directory can be read to say what it has.
pub async fn locate_commits_aside(
    agent: &Agent,
    book: &mut Book<'_>,
    register: &Register,
    primary: &UpstreamState,
    directory: &Path,
) -> Option<Whereabouts> {
    if Kind::of(directory) == Some(Kind::Discarded) {
        return Some(Whereabouts::Unneeded);
    }
    let lineage = read_lineage(directory);
    if lineage.system_id != register.system_id {
        // An upgrade carries every commit over, and only a user requests its rollback.
        return lineage.belongs_to(register).then_some(Whereabouts::Unneeded);
    }
    let local = LocalState::read(directory).ok().flatten();
    let recorded = local.as_ref().and_then(|local| book.find(&local.member, local.term));
    let found = agent.tail_storage.observe_end(directory).await;
    let fork = found.as_ref().and_then(|found| find_fork(found, local.as_ref(), register, primary));
    // The rejoin has compared bytes too, so it may know of a fork that the histories don't show.
    if let Some((record, _)) = recorded.filter(|(_, tail)| fork.is_none_or(|fork| tail.fork <= fork)) {
        return Some(record.report.locate_commits());
    }
    let (found, Some(fork)) = (found?, fork) else { return Some(Whereabouts::Served) };
    let LocalState { member, term, .. } = local?;
    let (own, is_end_known, is_rest_enough) = match found {
        FoundEnd::At(own) => (own, true, false),
        FoundEnd::AtLeast { own, readable } => {
            let is_rest_enough = own.lsn <= readable.max(fork);
            (own, false, is_rest_enough)
        }
    };
    let OwnEnd { history, lsn, segment_bytes, .. } = own;
    let tail = Tail { member, term, history, fork, end: lsn.max(fork), segment_bytes, is_end_known, is_rest_enough };
    let wal = directory.join("pg_wal");
    Some(match agent.tail_storage.find_lost(agent, &wal, &tail).await {
        None => Whereabouts::Unneeded,
        lost => save_and_record(agent, book, &wal, tail, lost).await,
    })
}

/// Where the directory's WAL leaves the primary's history, or may leave it. None if all of it is on that history.
fn find_fork(
    found: &FoundEnd,
    local: Option<&LocalState>,
    register: &Register,
    primary: &UpstreamState,
) -> Option<Lsn> {
    let has_led = local.is_some_and(|local| local.was_primary && local.term < register.term);
    match found {
        FoundEnd::At(own) => match decide_standing(own, &primary.history, primary.lsn, has_led) {
            Standing::OnHistory => None,
            Standing::Diverged { fork, .. } => Some(fork),
        },
        FoundEnd::AtLeast { own, .. } => {
            let timeline = own.history.timeline;
            let has_followed = timeline == primary.history.timeline || local.is_some_and(|it| it.term == register.term);
            let left = primary.history.ancestors.iter().find(|entry| entry.timeline == timeline);
            (has_led || !has_followed).then(|| left.map_or(own.lsn, |entry| entry.switch_lsn))
        }
    }
}
