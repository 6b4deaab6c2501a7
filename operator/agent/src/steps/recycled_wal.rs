//! A data volume that has gone back in time while its WAL volume has not. The WAL that its recovery begins with was recycled since, and
//! a standby that follows nobody would wait for it for ever. The archive fills the gap, and the gate judges the result as usual (I20).

use std::{collections::BTreeSet, path::Path};

use pgherd_core::{
    agent_api::Phase,
    postgres::timeline::{TimelineHistory, TimelineId},
};

use super::catch_up::{CatchUpError, place};
use crate::{
    archive::{fetch::before_promotion::NewerWal, store_access::own_location},
    base::causes::describe_chain,
    postgres::control::ControlData,
    state::{agent::Agent, error::StepError},
    volume::{
        folders::{list_names, may_exist},
        validate_room, wal_dir,
    },
};

/// Fills the gap between the data's last checkpoint and the WAL volume's oldest segment. It does nothing where there is no such gap.
///
/// # Errors
/// [`StepError`] if the gap stays. The next attempt then begins anew.
pub(super) async fn fetch(agent: &Agent) -> Result<(), StepError> {
    let pgdata = &agent.layout.pgdata;
    // With this file, the recovery begins at a checkpoint that pg_control does not name.
    if agent.layout.wal_volume.is_none() || may_exist(&pgdata.join("backup_label")) {
        return Ok(());
    }
    let control = agent.server.postgres.control().await?;
    let names = list_names(&pgdata.join("pg_wal"))?;
    let (first, present) = (control.redo.0 / control.segment_bytes, find_numbers(&names, control.segment_bytes));
    if find_gap(first, &present) != Some(first) {
        return Ok(());
    }
    agent.board.set_phase(Phase::Starting, "its data is older than its WAL volume, so it takes WAL from the archive");
    let why = match fill_gap(agent, &control, present).await {
        Ok(true) => return Ok(()),
        Ok(false) => {
            "no archive has the WAL in between. Put the newer data volume back, or restore a backup".to_owned()
        }
        Err(CatchUpError::Volume(error)) => return Err(error),
        Err(error) => format!("the WAL in between can't be read from the archive: {}", describe_chain(&error)),
    };
    Err(StepError::Plan { what: "its data is older than its WAL volume", why })
}

/// False if the archive lacks a segment. The first segment is placed last, so that PostgreSQL never starts on a part of the WAL.
async fn fill_gap(agent: &Agent, control: &ControlData, mut present: BTreeSet<u64>) -> Result<bool, CatchUpError> {
    let Some(location) = own_location(agent).filter(|location| location.system_id == control.system_id) else {
        return Ok(false);
    };
    let (history, bytes) = (observe_newest_history(&agent.layout.pgdata, control)?, control.segment_bytes);
    let mut source = NewerWal::open(agent, location, &history, control.redo, history.timeline, bytes).await?;
    let Some(first) = source.segments.recv().await.transpose()? else { return Ok(false) };
    while find_gap(first.begin.0 / bytes + 1, &present).is_some() {
        let Some(segment) = source.segments.recv().await.transpose()? else { return Ok(false) };
        if present.insert(segment.begin.0 / bytes) {
            validate_room(&agent.layout).map_err(StepError::from)?;
            place(agent, segment).await?;
        }
    }
    place(agent, first).await.map(|()| true)
}

fn find_numbers(names: &[String], segment_bytes: u64) -> BTreeSet<u64> {
    names.iter().filter_map(|name| Some(wal_dir::parse_segment_name(name, segment_bytes)?.1)).collect()
}

/// The first segment from `first` on that is missing although a later one is present.
fn find_gap(first: u64, present: &BTreeSet<u64>) -> Option<u64> {
    (first..*present.last()?).find(|number| !present.contains(number))
}

/// The history of the newest timeline on the WAL volume that continues this data.
fn observe_newest_history(pgdata: &Path, control: &ControlData) -> Result<TimelineHistory, StepError> {
    let own = wal_dir::observe_history(pgdata, control.timeline);
    let names = list_names(&pgdata.join("pg_wal"))?;
    let timelines = names.iter().filter_map(|name| wal_dir::parse_segment_name(name, control.segment_bytes));
    let later: BTreeSet<TimelineId> = timelines.map(|(timeline, _)| timeline).filter(|it| *it > own.timeline).collect();
    let mut histories = later.into_iter().rev().map(|timeline| wal_dir::observe_history(pgdata, timeline));
    Ok(histories.find(|history| !wal_dir::is_diverged(&own, control.lsn, history)).unwrap_or(own))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_segment_before_a_present_one_is_a_gap() {
        let find = |present: &[u64]| find_gap(3, &present.iter().copied().collect());
        assert_eq!([find(&[7, 8]), find(&[3, 4, 7])], [Some(3), Some(5)]);
        assert_eq!([find(&[]), find(&[1, 2]), find(&[2, 3, 4])], [None; 3]);
    }
}
