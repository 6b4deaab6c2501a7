//! Reads the segments of a reach from the store, in their order. Only a few of them are in memory at a time.

use futures::{Stream, StreamExt, stream};
use pgherd_core::{backup::record::ClusterLocation, postgres::lsn::Lsn};
use tokio_util::task::AbortOnDropHandle;

use super::{
    ProofError,
    reach::{Piece, Reach},
};
use crate::{
    store::ObjectStore,
    wal::{self, WalError},
};

/// A long search reads this many bytes of WAL ahead, in parallel. It shares the pod's memory with a PostgreSQL that serves.
const AHEAD_BYTES: u64 = 64 << 20;
/// It has at least this many requests under way, and at most that many.
const REQUESTS: (usize, usize) = (2, 16);

/// How many requests a long search has under way.
pub(super) fn count_requests(reach: &Reach) -> usize {
    usize::try_from(AHEAD_BYTES / reach.segment_bytes).unwrap_or(usize::MAX).clamp(REQUESTS.0, REQUESTS.1)
}

/// The segments from the one that holds `from` to the end of the reach, in their order. Up to `requests` of them are read at a time.
pub(crate) fn read_ahead<'a>(
    store: &'a ObjectStore,
    location: &'a ClusterLocation,
    reach: &'a Reach,
    from: Lsn,
    requests: usize,
) -> impl Stream<Item = (Piece, Result<Vec<u8>, ProofError>)> + Send + Unpin + 'a {
    let reads = stream::iter(reach.numbers(from)).map(move |number| {
        let (store, location, piece) = (store.clone(), location.clone(), reach.piece(number));
        // Each read is a task, so that it goes on while a segment is searched.
        let task = AbortOnDropHandle::new(tokio::spawn(async move { read_piece(&store, &location, &piece).await }));
        async move { (reach.piece(number), task.await.unwrap_or_else(|error| Err(WalError::from(error).into()))) }
    });
    reads.buffered(requests)
}

/// A whole segment, with zeros behind the part that counts.
pub(super) async fn read_piece(
    store: &ObjectStore,
    location: &ClusterLocation,
    Piece { name, span }: &Piece,
) -> Result<Vec<u8>, ProofError> {
    let segment = Box::pin(wal::read(store, location, name)).await?;
    let mut segment = segment.ok_or_else(|| ProofError::missing(name.clone()))?;
    let kept = usize::try_from(span.end.bytes_since(span.start)).unwrap_or(usize::MAX);
    segment.get_mut(kept..).unwrap_or_default().fill(0);
    Ok(segment)
}
