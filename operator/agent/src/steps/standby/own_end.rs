//! The last WAL of a stopped data directory. Two promotions can give their timelines the same number and the same beginning, so only these
//! bytes prove that the data lies on another server's history.

use pgherd_backup::wal::segment_name;
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};

use crate::{
    postgres::{branch::OwnEnd, control::ControlData},
    state::agent::Agent,
    volume::wal_dir::observe_history,
};

pub(super) struct LastWal {
    /// Its `known_to` is the end of `bytes`.
    pub(super) end: OwnEnd,
    /// Where the last segment begins.
    pub(super) start: Lsn,
    /// That segment up to the end of the WAL, without the zeros that follow a switch to the next segment. Zeros would prove nothing.
    pub(super) bytes: Vec<u8>,
}

/// None if pg_wal lacks that segment. `reached` is a position that the data is known to have replayed.
pub(super) fn observe_last_wal(
    agent: &Agent,
    control: &ControlData,
    reached: Option<(TimelineId, Lsn)>,
) -> Option<LastWal> {
    let (timeline, lsn) = reached.unwrap_or((control.timeline, control.lsn)).max((control.timeline, control.lsn));
    let (history, segment_bytes) = (observe_history(&agent.layout.pgdata, timeline), control.segment_bytes.max(1));
    let end = match control.shut_down_as_primary {
        true => OwnEnd::after_clean_stop(history, control.checkpoint, segment_bytes),
        false => OwnEnd { history, lsn, known_to: lsn, segment_bytes },
    };
    let start = Lsn(end.known_to.0.checked_sub(1)? / segment_bytes * segment_bytes);
    let name = segment_name(timeline, start, segment_bytes);
    let mut bytes = agent.server.postgres.read_wal(&name, 0, end.known_to.bytes_since(start))?;
    bytes.truncate(bytes.iter().rposition(|byte| *byte != 0)? + 1);
    Some(LastWal { end: OwnEnd { known_to: Lsn(start.0 + bytes.len() as u64), ..end }, start, bytes })
}
