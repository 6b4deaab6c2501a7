//! Which timeline was being written at a time. A restore in place abandons a branch, and the times of that branch lie between the fork and
//! the restore. The newest history has no record of those times, so it would answer with the data at the fork.
//!
//! This file reads the first and the last records of each timeline. [`live`] decides.

mod live;

use std::time::Duration;

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use tokio::task::spawn_blocking;

use self::live::{Life, decide_live};
use super::{Inventory, ProofError};
use crate::{
    store::ObjectStore,
    wal::{self, Event, EventKind, RecordReader, WalError, segment_name},
};

/// This many timelines are read at the same time.
const AT_ONCE: usize = 4;
/// A checkpoint has its time in whole seconds.
const CHECKPOINT_PRECISION: Duration = Duration::from_secs(1);

/// The history that has the database as it was at `time`. That is `usual` unless the archive has WAL that lies off it.
pub(super) async fn find_live(
    store: &ObjectStore,
    location: &ClusterLocation,
    inventory: &Inventory,
    usual: TimelineHistory,
    time: Timestamp,
) -> Result<TimelineHistory, ProofError> {
    let Some(oldest) = inventory.found.backups.iter().min_by_key(|backup| backup.timeline) else { return Ok(usual) };
    let archive = Archive { store, location, inventory, segment_bytes: oldest.wal_segment_bytes.max(1) };
    let timelines = inventory.timelines().split_off(&oldest.timeline);
    // A promotion archives no complete segment of the timeline that it leaves from the switch on.
    let lies_on_usual = |timeline: &TimelineId| {
        let end = inventory.segments.of(*timeline).last().map(|run| Lsn(run.end.saturating_mul(archive.segment_bytes)));
        end.map_or_else(|| !was_pruned(inventory, &usual, *timeline), |end| usual.contains(*timeline, end))
    };
    if timelines.iter().all(lies_on_usual) {
        return Ok(usual);
    }
    let lives = stream::iter(timelines).map(|timeline| archive.observe_life(timeline));
    let lives: Vec<Life> = lives.buffered(AT_ONCE).try_collect().await?;
    match decide_live(&lives, &usual, time)? {
        timeline if timeline == usual.timeline => Ok(usual),
        timeline => inventory.history(timeline),
    }
}

/// A timeline without segments may have ended before it archived one. But if it is an abandoned branch that begins before every backup,
/// retention has deleted its WAL.
fn was_pruned(inventory: &Inventory, usual: &TimelineHistory, timeline: TimelineId) -> bool {
    let switch = inventory.history(timeline).ok().and_then(|history| Some(history.ancestors.last()?.switch_lsn));
    let is_early = |switch: Lsn| inventory.found.backups.iter().all(|backup| switch < backup.start_lsn);
    !usual.contains(timeline, Lsn::ZERO) && switch.is_some_and(is_early)
}

struct Archive<'a> {
    store: &'a ObjectStore,
    location: &'a ClusterLocation,
    inventory: &'a Inventory,
    segment_bytes: u64,
}

/// A record with a time.
#[derive(Clone, Copy)]
struct Dated {
    at: Lsn,
    time: Timestamp,
    is_checkpoint: bool,
}

impl Archive<'_> {
    async fn observe_life(&self, timeline: TimelineId) -> Result<Life, ProofError> {
        // A history that is missing or damaged stops only the recoveries that follow it.
        let history = self.inventory.history(timeline).unwrap_or_else(|_| TimelineHistory::root(timeline));
        let switch = history.ancestors.last().map(|entry| entry.switch_lsn);
        let from = switch.unwrap_or_default();
        let runs = self.inventory.segments.of(timeline);
        let numbers = || runs.iter().flat_map(Clone::clone);
        // The first record may begin in the last bytes of the switch's segment, and end in the next one.
        let first_two: Vec<u64> = runs.first().into_iter().flat_map(Clone::clone).take(2).collect();
        let first = self.read(timeline, &first_two, from).await?.first().copied();
        let is_the_first = switch.is_some_and(|switch| first_two.first() == Some(&(switch.0 / self.segment_bytes)));
        let backups = self.inventory.found.backups.iter().filter(|backup| backup.timeline == timeline);
        let of_backups = backups.filter_map(|backup| backup.started_at.parse::<Timestamp>().ok());
        let of_first =
            first.map(|first| if first.is_checkpoint { first.time + CHECKPOINT_PRECISION } else { first.time });
        let mut last: Option<(Lsn, Timestamp)> = None;
        for number in numbers().rev() {
            let records = self.read(timeline, &[number], from).await?;
            for record in &records {
                last = Some(
                    last.map_or((record.at, record.time), |(at, time)| (at.max(record.at), time.max(record.time))),
                );
            }
            // Before a checkpoint there can be later times than its own.
            if records.iter().any(|record| !record.is_checkpoint) {
                break;
            }
        }
        let began = first.filter(|_| is_the_first).map(|first| first.time);
        Ok(Life { history, began, begun_by: of_backups.chain(of_first).min(), last })
    }

    /// The records with a time from `from` on, in the first of these consecutive segments that has any.
    async fn read(&self, timeline: TimelineId, numbers: &[u64], from: Lsn) -> Result<Vec<Dated>, ProofError> {
        let (mut reader, mut records) = (RecordReader::default(), Vec::new());
        for begin in numbers.iter().map(|number| Lsn(number * self.segment_bytes)) {
            let name = segment_name(timeline, begin, self.segment_bytes);
            let segment = match Box::pin(wal::read(self.store, self.location, &name)).await {
                Ok(Some(segment)) => segment,
                // The recovery that needs such a segment is refused when it gets there.
                Ok(None) | Err(WalError::Damaged { .. }) => break,
                Err(error) => return Err(error.into()),
            };
            let reading = spawn_blocking(move || {
                reader.read(&segment, begin, |record| {
                    let at = record.begin;
                    let event = Event::parse(record).filter(|_| at >= from);
                    records.extend(event.map(|it| Dated {
                        at,
                        time: it.time,
                        is_checkpoint: it.kind == EventKind::Checkpoint,
                    }));
                });
                (reader, records)
            });
            (reader, records) = reading.await.map_err(WalError::from)?;
            if !records.is_empty() {
                break;
            }
        }
        Ok(records)
    }
}
