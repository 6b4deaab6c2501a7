//! One history through an archive, with the places at which the other timelines leave it. Finding those parses every later history, so
//! it is done once for all backups. Pure.

use pgherd_core::{
    backup::record::BackupRecord,
    postgres::{
        lsn::Lsn,
        timeline::{Relation, TimelineHistory, TimelineId},
    },
};

use super::{Inventory, ProofError, Reach};

/// A history along which the backups of an inventory are recovered.
#[derive(Debug)]
pub(crate) struct Route<'a> {
    inventory: &'a Inventory,
    history: TimelineHistory,
    /// Up to where other timelines have the same WAL as the history, in the order of the timelines.
    forks: Vec<(Lsn, TimelineId)>,
}

impl Inventory {
    /// The route along this history, whether or not the archive has its file.
    pub(crate) fn route_along(&self, history: TimelineHistory) -> Route<'_> {
        let fork = |timeline: TimelineId| {
            let other = self.histories.parse(timeline).ok()??;
            match history.compare(Lsn(u64::MAX), &other, Lsn(u64::MAX)) {
                Relation::Diverged { at } => Some((at, timeline)),
                _ => None,
            }
        };
        let oldest = self.found.backups.iter().map(|backup| backup.timeline).min().unwrap_or(TimelineId(1));
        let forks = self.timelines().split_off(&oldest).into_iter().filter_map(fork).collect();
        Route { inventory: self, history, forks }
    }

    /// The route along the history that the archive has of `timeline`.
    pub(crate) fn route_to(&self, timeline: TimelineId) -> Result<Route<'_>, ProofError> {
        Ok(self.route_along(self.history(timeline)?))
    }

    /// How far a recovery from this backup gets along the history of `timeline`. For many backups, make one route and ask that.
    pub fn reach(&self, backup: &BackupRecord, timeline: TimelineId) -> Result<Reach, ProofError> {
        self.route_to(timeline)?.prove_reach(backup)
    }
}

impl Route<'_> {
    /// How far a recovery from this backup gets, if the backup is whole and lies on the history.
    pub(crate) fn prove_reach(&self, backup: &BackupRecord) -> Result<Reach, ProofError> {
        self.inventory.prove_backup(backup)?;
        let timeline = self.history.timeline;
        if self.history.contains(backup.timeline, backup.stop_lsn) {
            Ok(self.reach(backup, None))
        } else if self.history.ancestors.is_empty() && backup.timeline < timeline {
            Err(ProofError::missing(format!("{timeline}.history")))
        } else {
            Err(ProofError::OffHistory { id: backup.id.clone(), timeline })
        }
    }

    /// How far the WAL leads from the end of this backup. WAL up to `written` is known to exist.
    pub(crate) fn reach(&self, backup: &BackupRecord, written: Option<Lsn>) -> Reach {
        let earlier = self.forks.partition_point(|(_, timeline)| *timeline < backup.timeline);
        Reach::decide(&self.inventory.segments, backup, &self.history, &self.forks[earlier..], written)
    }
}
