//! Reads what a rewind would discard: the last checkpoint before the fork, and the commits beyond the fork. It decides nothing.

use std::ops::Range;

use pgherd_core::postgres::{
    lsn::Lsn,
    rewind::{DiscardedCommits, DiscardedWal},
    version::VersionLayout,
};
use tokio::task::{JoinError, spawn_blocking};

use crate::{
    headers::{
        manager::{TRANSACTION, XLOG},
        record::OPERATION,
        transaction, xlog,
    },
    losses::Ending,
    wal::{Cursor, Damage, Halt, PAGE_BYTES, Record, RecordHeader, RecordReader, WalChain, WholeRecord},
};

/// The end of a prepared transaction names that transaction last. If its record is longer than this, the transaction is unknown.
const LONGEST_RECORD: usize = 1 << 20;

#[derive(Clone, Copy, Debug)]
struct Checkpoint {
    begin: Lsn,
    /// No transaction before the checkpoint has this ID or a later one.
    next_transaction: u32,
}

/// Searches the WAL of a data directory. `discarded` reaches from the fork to the end of that WAL. `read` returns the segment that begins at
/// a position, or None if it can't. The result is None if the checkpoint is not found.
///
/// # Errors
/// [`JoinError`] if the runtime ends.
pub async fn search_discarded<F>(
    discarded: Range<Lsn>,
    segment_bytes: u64,
    layout: VersionLayout,
    read: impl Fn(Lsn) -> F,
) -> Result<Option<DiscardedWal>, JoinError>
where
    F: Future<Output = Option<Vec<u8>>>,
{
    let Some(checkpoint) = search_checkpoint(discarded.start, segment_bytes, layout, &read).await? else {
        return Ok(None);
    };
    let commits = search_commits(discarded, segment_bytes, layout, checkpoint, &read).await?;
    Ok(Some(DiscardedWal { checkpoint: checkpoint.begin, commits }))
}

/// Finds the checkpoint that pg_rewind begins with. An earlier one would make old transactions look new.
async fn search_checkpoint<F>(
    fork: Lsn,
    segment_bytes: u64,
    layout: VersionLayout,
    read: impl Fn(Lsn) -> F,
) -> Result<Option<Checkpoint>, JoinError>
where
    F: Future<Output = Option<Vec<u8>>>,
{
    // The record may end on the first page of the next segment.
    let mut next_page = Vec::new();
    for begin in (0..fork.0.div_ceil(segment_bytes)).rev().map(|number| Lsn(number * segment_bytes)) {
        let Some(mut segment) = read(begin).await else { break };
        let reading = spawn_blocking(move || {
            let (mut reader, mut last) = (RecordReader::default(), None);
            let mut visit = |record: Result<Record<'_>, Damage>| match record {
                Ok(it) if it.begin < fork && is_checkpoint(it) => last = Some(parse_checkpoint(it, &layout)),
                // It may have been a checkpoint.
                Err(Damage::Checksum(at)) if at < fork => last = Some(None),
                _ => {}
            };
            reader.search(&segment, begin, &mut visit);
            // A recycled file has the right name, but the pages of another position.
            let is_readable = reader.pages_end() > begin;
            reader.search(&next_page, Lsn(begin.0 + segment_bytes), &mut visit);
            segment.truncate(PAGE_BYTES);
            segment.shrink_to_fit();
            (is_readable, last, segment)
        });
        match reading.await? {
            (false, ..) => break,
            (true, Some(checkpoint), _) => return Ok(checkpoint),
            (true, None, first_page) => next_page = first_page,
        }
    }
    Ok(None)
}

fn is_checkpoint(record: Record<'_>) -> bool {
    let operation = RecordHeader::parse(record).map(|header| (header.manager, header.info & OPERATION));
    matches!(operation, Some((XLOG, xlog::SHUTDOWN_CHECKPOINT | xlog::ONLINE_CHECKPOINT)))
}

/// None if the record is of another version.
fn parse_checkpoint(record: Record<'_>, layout: &VersionLayout) -> Option<Checkpoint> {
    let data = Some(WholeRecord::parse(record)?.main_data).filter(|data| data.len() == layout.checkpoint.bytes)?;
    // The lower half of the field is the ID, and the upper half counts the wraparounds.
    let next_transaction = Cursor::at(data, layout.checkpoint.next_transaction_at).u32()?;
    Some(Checkpoint { begin: record.begin, next_transaction })
}

async fn search_commits<F>(
    range: Range<Lsn>,
    segment_bytes: u64,
    layout: VersionLayout,
    checkpoint: Checkpoint,
    read: impl Fn(Lsn) -> F,
) -> Result<DiscardedCommits, JoinError>
where
    F: Future<Output = Option<Vec<u8>>>,
{
    // The reader passes over damage, so the chain must prove that it has seen every record.
    let (mut reader, mut chain) = (RecordReader::keeping(LONGEST_RECORD), WalChain::new(range.clone(), segment_bytes));
    let mut found = DiscardedCommits::None;
    for number in range.start.0 / segment_bytes..range.end.0.div_ceil(segment_bytes) {
        let (begin, within) = (Lsn(number * segment_bytes), range.clone());
        let Some(segment) = read(begin).await else { break };
        let reading = spawn_blocking(move || {
            reader.read(&segment, begin, |record| {
                if within.contains(&record.begin) {
                    found = add_record(found, record, &layout, checkpoint);
                }
            });
            let outcome = chain.read(&segment, begin);
            (reader, chain, found, outcome)
        });
        let outcome;
        (reader, chain, found, outcome) = reading.await?;
        let has_ended = chain.end.lsn >= range.end || outcome == Err(Halt::Limit);
        if has_ended || matches!(found, DiscardedCommits::Spanning(_)) {
            return Ok(found);
        }
        if outcome.is_err() {
            break;
        }
    }
    Ok(DiscardedCommits::Unknown)
}

/// A plain rollback does not count, because the primary's promotion has rolled that transaction back too.
fn add_record(
    found: DiscardedCommits,
    record: Record<'_>,
    layout: &VersionLayout,
    checkpoint: Checkpoint,
) -> DiscardedCommits {
    let Some(header) = RecordHeader::parse(record).filter(|header| header.manager == TRANSACTION) else { return found };
    let transaction = match header.info & transaction::OPERATION {
        transaction::COMMIT => Some(header.transaction),
        transaction::COMMIT_PREPARED | transaction::ABORT_PREPARED => {
            WholeRecord::parse(record).and_then(|whole| Ending::parse(&whole, layout)).map(|ending| ending.transaction)
        }
        _ => return found,
    };
    transaction.map_or(DiscardedCommits::Unknown, |transaction| found.with(transaction, checkpoint.next_transaction))
}

#[cfg(test)]
mod tests {
    use std::future::ready;

    use super::*;
    use crate::{
        headers::record::SHORT_DATA,
        wal::{build_record, segment_with},
    };

    const SEGMENT: u64 = 1 << 20;
    const BEGIN: u64 = 3 * SEGMENT;
    /// The second checkpoint has 40 bytes in the first segment, and ends at the fork.
    const CHECKPOINT: Lsn = Lsn(BEGIN + SEGMENT - 40);
    const FORK: u64 = BEGIN + SEGMENT + 120;

    fn build_checkpoint(layout: &VersionLayout, next_transaction: u32) -> Vec<u8> {
        let mut data = vec![0; layout.checkpoint.bytes];
        data[layout.checkpoint.next_transaction_at..][..4].copy_from_slice(&next_transaction.to_le_bytes());
        let body = [&[SHORT_DATA, u8::try_from(data.len()).unwrap()][..], &data].concat();
        build_record(0, XLOG, xlog::ONLINE_CHECKPOINT, &body)
    }

    /// Two checkpoints, of which the later one has `next_transaction`. Beyond the fork, transaction 700 commits in a record of 40 bytes.
    fn build_wal(next_transaction: u32) -> [Option<Vec<u8>>; 2] {
        let layout = VersionLayout::nearest(17);
        let (earlier, later) = (build_checkpoint(&layout, 600), build_checkpoint(&layout, next_transaction));
        let commit = build_record(0, TRANSACTION, transaction::COMMIT, &[0; 16]);
        let mut first = segment_with(BEGIN, 0, &[earlier.len(), 128 * (8192 - 24) - 16 - 120 - 40, later.len()]);
        first[40..][..earlier.len()].copy_from_slice(&earlier);
        first[SEGMENT as usize - 40..].copy_from_slice(&later[..40]);
        let mut second = segment_with(BEGIN + SEGMENT, later.len() - 40, &[commit.len()]);
        second[40..][..later.len() - 40].copy_from_slice(&later[40..]);
        second[120..][..commit.len()].copy_from_slice(&commit);
        [Some(first), Some(second)]
    }

    async fn search(wal: &[Option<Vec<u8>>; 2], discarded_bytes: u64) -> Option<DiscardedWal> {
        let read = |begin: Lsn| ready(wal.get(((begin.0 - BEGIN) / SEGMENT) as usize).cloned().flatten());
        let discarded = Lsn(FORK)..Lsn(FORK + discarded_bytes);
        search_discarded(discarded, SEGMENT, VersionLayout::nearest(17), read).await.unwrap()
    }

    #[tokio::test]
    async fn the_last_checkpoint_counts_although_it_ends_in_the_next_segment() {
        for (next_transaction, commits) in [(701, DiscardedCommits::Spanning(700)), (700, DiscardedCommits::Later)] {
            let found = search(&build_wal(next_transaction), 40).await;
            assert_eq!(found, Some(DiscardedWal { checkpoint: CHECKPOINT, commits }));
        }
    }

    #[tokio::test]
    async fn a_missing_or_recycled_segment_hides_the_checkpoint() {
        let [first, second] = build_wal(700);
        assert_eq!(search(&[None, second], 40).await, None);
        assert_eq!(search(&[first.clone(), first], 40).await, None);
    }

    #[tokio::test]
    async fn an_earlier_checkpoint_does_not_stand_in_for_a_damaged_one() {
        let mut wal = build_wal(700);
        wal[1].as_mut().unwrap()[50] ^= 1;
        assert_eq!(search(&wal, 40).await, None);
    }

    #[tokio::test]
    async fn the_commits_are_unknown_if_the_wal_is_damaged_or_ends_early() {
        let mut wal = build_wal(700);
        assert_eq!(search(&wal, 80).await.unwrap().commits, DiscardedCommits::Unknown);
        wal[1].as_mut().unwrap()[150] ^= 1;
        assert_eq!(search(&wal, 40).await.unwrap().commits, DiscardedCommits::Unknown);
    }
}
