//! Looks for commits in the WAL of a branch. Only a search that has read every record may say that there are none.

use std::ops::Range;

use pgherd_core::{
    backup::{lost::Commits, record::ClusterLocation},
    postgres::{
        lsn::Lsn,
        timeline::{Relation, TimelineHistory},
    },
};
use tokio::task::spawn_blocking;

use crate::{
    recovery_plan::{Branch, ProofError, read_history},
    store::ObjectStore,
    wal::{self, Damage, Event, EventKind, OpenTransactions, RecordReader, WalError, segment_name},
};

/// A branch of at most so many segments is read whole, because its commits may be only those of autovacuum.
const SHORT_BRANCH: u64 = 8;

/// Searches a branch of the archive from where it leaves the `present` history.
///
/// # Errors
/// [`WalError`] if the store fails. The search is to be repeated then.
pub async fn search_branch(
    store: &ObjectStore,
    location: &ClusterLocation,
    branch: Branch,
    present: &TimelineHistory,
    segment_bytes: u64,
) -> Result<Commits, WalError> {
    let history = match read_history(store, location, branch.timeline).await {
        Ok(history) => history,
        Err(ProofError::Wal(error @ WalError::Store(_))) => return Err(error),
        Err(_) => TimelineHistory::root(branch.timeline),
    };
    // A listing knows only the first segment that is left, and the branch may have begun before that one.
    let from = match history.compare(branch.to, present, Lsn(u64::MAX)) {
        Relation::Diverged { at } => at.min(branch.from),
        _ => branch.from,
    };
    let read = |begin: Lsn| {
        let name = segment_name(history.timeline_at(Lsn(begin.0 + segment_bytes - 1)), begin, segment_bytes);
        async move {
            match Box::pin(wal::read(store, location, &name)).await {
                Err(
                    WalError::Damaged { .. } | WalError::Decode { .. } | WalError::Foreign { .. } | WalError::Key(_),
                ) => Ok(None),
                outcome => outcome,
            }
        }
    };
    search_commits(from..branch.to, segment_bytes, read).await
}

/// Searches the WAL in `range`. `read` returns the segment that begins at a position, or None if that is missing or unreadable.
///
/// # Errors
/// Those of `read`.
pub async fn search_commits<F>(
    range: Range<Lsn>,
    segment_bytes: u64,
    read: impl Fn(Lsn) -> F,
) -> Result<Commits, WalError>
where
    F: Future<Output = Result<Option<Vec<u8>>, WalError>>,
{
    let numbers = range.start.0 / segment_bytes..range.end.0.div_ceil(segment_bytes);
    let mut unless_all_is_read = Commits::Unknown;
    // Backwards first, because a branch with commits then costs few segments.
    for number in numbers.clone().rev() {
        let (begin, range) = (Lsn(number * segment_bytes), range.clone());
        let Some(segment) = read(begin).await? else { return Ok(Commits::Unknown) };
        if let Some(time) = spawn_blocking(move || wal::last_commit(&segment, begin, &range)).await? {
            unless_all_is_read = Commits::Until(time);
            break;
        }
    }
    if unless_all_is_read != Commits::Unknown && numbers.end - numbers.start > SHORT_BRANCH {
        return Ok(unless_all_is_read);
    }
    // Only a reader that goes forwards sees a commit that begins in one segment and ends in the next, and what a commit has changed.
    let (mut reader, mut open, mut found) =
        (RecordReader::default(), OpenTransactions::default(), Commits::ProvenAbsent);
    for number in numbers {
        let (begin, range) = (Lsn(number * segment_bytes), range.clone());
        let Some(segment) = read(begin).await? else { return Ok(unless_all_is_read) };
        let reading = spawn_blocking(move || {
            reader.search(&segment, begin, |record| match record {
                Ok(record) => {
                    let counts = open.is_clients_commit(record) && range.contains(&record.begin);
                    found = match Event::parse(record).filter(|it| it.kind == EventKind::Commit && counts) {
                        Some(commit) => Commits::Until(commit.time),
                        // Damage before this record hides nothing of the branch.
                        None if record.begin <= range.start => Commits::ProvenAbsent,
                        None => found,
                    };
                }
                Err(Damage::Checksum(at) | Damage::GapAfter(at)) if at < range.end => {
                    tracing::warn!(%at, "the WAL is damaged, so the search for lost commits may miss some");
                    found = if found == Commits::ProvenAbsent { unless_all_is_read } else { found };
                }
                Err(_) => {}
            });
            (reader, open, found)
        });
        (reader, open, found) = reading.await?;
        // A recycled file has the right name, but the pages of another position.
        if reader.pages_end() <= begin {
            return Ok(unless_all_is_read);
        }
    }
    Ok(found)
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;
    use crate::wal::{build_record, segment_with, sign};

    const SEGMENT: u64 = 1 << 20;
    const BEGIN: u64 = 3 * SEGMENT;

    fn sign_both(segments: [Vec<u8>; 2]) -> [Option<Vec<u8>>; 2] {
        let mut first = sign(segments.concat());
        let second = first.split_off(first.len() / 2);
        [Some(first), Some(second)]
    }

    async fn search(segments: [Option<Vec<u8>>; 2]) -> Commits {
        let read = |begin: Lsn| ready(Ok(segments[usize::from(begin.0 > BEGIN)].clone()));
        search_commits(Lsn(BEGIN)..Lsn(BEGIN + 2 * SEGMENT), SEGMENT, read).await.unwrap()
    }

    #[tokio::test]
    async fn only_a_search_that_has_read_every_segment_proves_that_there_is_no_commit() {
        let [first, second] = sign_both([BEGIN, BEGIN + SEGMENT].map(|begin| segment_with(begin, 0, &[30])));
        assert_eq!(search([first.clone(), second.clone()]).await, Commits::ProvenAbsent);
        assert_eq!(search([None, second]).await, Commits::Unknown);
        assert_eq!(search([first.clone(), None]).await, Commits::Unknown);
        assert_eq!(search([first.clone(), first]).await, Commits::Unknown, "the second file was recycled");
    }

    #[tokio::test]
    async fn a_damaged_commit_does_not_prove_that_there_is_none() {
        let search = |segment: Vec<u8>| {
            search_commits(Lsn(BEGIN)..Lsn(BEGIN + SEGMENT), SEGMENT, move |_| ready(Ok(Some(segment.clone()))))
        };
        let mut segment = segment_with(BEGIN, 0, &[]);
        segment[40..74].copy_from_slice(&build_record(0, 1, 0, &[255, 8, 0, 0, 0, 0, 0, 0, 0, 0]));
        assert!(matches!(search(segment.clone()).await.unwrap(), Commits::Until(_)));
        segment[40 + 17] ^= 2;
        assert_eq!(search(segment).await.unwrap(), Commits::Unknown);
    }

    /// The records begin at 40, 72, 104 and 136, and the branch is the third of them.
    #[tokio::test]
    async fn damage_outside_of_the_branch_does_not_count() {
        let (absent, unknown) = (Commits::ProvenAbsent, Commits::Unknown);
        for (record, expected) in [(40, absent), (72, absent), (104, unknown), (136, absent)] {
            let mut segment = sign(segment_with(BEGIN, 0, &[32; 4]));
            segment[record + 4] ^= 1;
            let read = |_| ready(Ok(Some(segment.clone())));
            let found = search_commits(Lsn(BEGIN + 104)..Lsn(BEGIN + 136), SEGMENT, read).await.unwrap();
            assert_eq!(found, expected, "{record}");
        }
    }

    #[tokio::test]
    async fn a_commit_that_ends_in_the_next_segment_is_found() {
        // The second record has 40 bytes in this segment, and 24 in the next one.
        let mut first = segment_with(BEGIN, 0, &[128 * (8192 - 24) - 16 - 40, 64]);
        let record = first.len() - 40;
        first[record + 17] = 1;
        first[record + 24..record + 26].copy_from_slice(&[255, 38]);
        let found = search(sign_both([first, segment_with(BEGIN + SEGMENT, 24, &[])])).await;
        assert_eq!(found, Commits::Until("2000-01-01T00:00:00Z".parse().unwrap()));
    }
}
