//! Reads archived WAL by the rules of a replay, to find out where and why a replay ends. The names of the files can't show that.

use std::ops::Range;

use futures::StreamExt;
use pgherd_core::{backup::record::ClusterLocation, postgres::lsn::Lsn};
use tokio::task::spawn_blocking;

use super::{
    EarlyEnd, EndCause, ProofError, Reach,
    download::{count_requests, read_ahead},
};
use crate::{
    breaks::WalBreak,
    store::ObjectStore,
    wal::{Flaw, Halt, WalChain, WalError},
};

/// Why a replay has stopped before a valid record, unless the caller knows more.
const OF_SERVER: &str = "PostgreSQL has taken that position for the end of the WAL, and its log says why";

/// The WAL of one reach in its store.
#[derive(Clone, Copy)]
pub(super) struct ArchivedWal<'a> {
    store: &'a ObjectStore,
    location: &'a ClusterLocation,
    reach: &'a Reach,
    /// PostgreSQL has replayed this WAL up to here.
    replayed: Option<Lsn>,
}

impl<'a> ArchivedWal<'a> {
    pub(super) fn new(store: &'a ObjectStore, location: &'a ClusterLocation, reach: &'a Reach) -> Self {
        Self { store, location, reach, replayed: None }
    }

    /// PostgreSQL is the judge of its own WAL, so no flaw counts before a position that it has reached.
    pub(super) fn replayed_to(self, position: Lsn) -> Self {
        Self { replayed: Some(position), ..self }
    }

    /// The first place within `span`, or right at its end, that the archive lets no replay pass.
    pub(super) async fn find_break(self, span: Range<Lsn>) -> Result<Option<EarlyEnd>, ProofError> {
        Ok(self.find_end(span).await?.filter(|end| end.cause != EndCause::Server))
    }

    /// Where a replay has ended that has got to the start of `span`, and not beyond its end. None if no whole record follows there, so
    /// that the replay has everything.
    pub(super) async fn find_end(self, span: Range<Lsn>) -> Result<Option<EarlyEnd>, ProofError> {
        let mut from = span.start;
        if from >= self.reach.end {
            return Ok(None);
        }
        // The last valid record can begin many segments earlier.
        loop {
            from = self.reach.find_entry(Lsn(from.0.saturating_sub(1)));
            let (found, has_record) = Box::pin(self.read(from..span.end)).await?;
            if has_record || from == self.reach.start {
                return Ok(found);
            }
        }
    }

    /// Also says whether it has met a valid record.
    async fn read(self, span: Range<Lsn>) -> Result<(Option<EarlyEnd>, bool), ProofError> {
        let Self { store, location, reach, replayed } = self;
        let requests = if span.end >= reach.end { count_requests(reach) } else { 1 };
        let mut reads = read_ahead(store, location, reach, span.start, requests);
        let mut chain = WalChain::new(span, reach.segment_bytes).trusting(replayed.unwrap_or_default());
        while let Some((piece, segment)) = reads.next().await {
            let halt = match segment {
                Ok(segment) => {
                    let (begin, is_last) = (piece.span.start, piece.span.end >= reach.archived);
                    let reading = spawn_blocking(move || (judge(&mut chain, &segment, begin, is_last), chain));
                    let halt;
                    (halt, chain) = reading.await.map_err(WalError::from)?;
                    // A piece that ends at a change of timeline is filled up with zeros.
                    halt.filter(|_| chain.end.lsn < reach.end)
                }
                Err(ProofError::Missing { .. }) => {
                    Some((EndCause::Deleted, "the archive no longer has that file".to_owned()))
                }
                Err(ProofError::Wal(error)) if error.is_damage() => {
                    Some((EndCause::Break, format!("its object is damaged ({error})")))
                }
                Err(error) => return Err(error),
            };
            if let Some((cause, why)) = halt {
                let (at, last_record) =
                    (WalBreak { segment: piece.name, lsn: chain.end.lsn, why }, chain.last_record());
                let end = EarlyEnd {
                    at,
                    cause,
                    reachable: last_record.unwrap_or(reach.start),
                    timeline: reach.history.timeline,
                    last_commit: chain.end.last_commit,
                    has_postgres_tried: replayed.is_some(),
                };
                return Ok((Some(end), last_record.is_some()));
            }
        }
        Ok((None, chain.last_record().is_some()))
    }
}

/// The archive's last segment may be the unfinished one of a crashed server. All others are valid to their ends.
fn judge(chain: &mut WalChain, segment: &[u8], begin: Lsn, is_last: bool) -> Option<(EndCause, String)> {
    match chain.read(segment, begin).err()? {
        Halt::Limit => Some((EndCause::Server, OF_SERVER.to_owned())),
        Halt::Invalid(flaw) if is_last && flaw != Flaw::Reset && !chain.has_later_record(segment, begin) => None,
        Halt::Invalid(flaw) => Some((EndCause::Break, flaw.to_string())),
    }
}
