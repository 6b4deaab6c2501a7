//! What the store holds of one database system, from one look. All questions to it are answered without a request.

use std::collections::{BTreeSet, HashSet};

use pgherd_core::{
    backup::record::{BackupLocation, BackupRecord, ClusterLocation},
    postgres::timeline::{TimelineHistory, TimelineId},
};

use super::{Holdings, ProofError, choice::find_chain, history::Histories, reach::Segments, target::Target};
use crate::{
    catalog::{CatalogError, ReadableBackups, list_readable},
    format::names::{INDEX_NAME, MANIFEST_NAME, MARKER_NAME, render_object_name, render_stored_name},
    layout::ObjectKind,
    restore::observe_deletion,
    store::{ObjectStore, StoreError},
    wal::WalError,
};

/// Backups, their objects, histories and segments.
#[derive(Clone, Debug, Default)]
pub struct Inventory {
    pub found: ReadableBackups,
    pub(super) histories: Histories,
    /// `<id>/<name>`.
    objects: HashSet<String>,
    /// The ids of backups that are marked for deletion. A restore refuses them.
    deleting: HashSet<String>,
    pub(super) segments: Segments,
    /// The ids of backups that hold another history than the archived WAL of their timeline.
    pub(super) foreign: HashSet<String>,
}

impl Inventory {
    /// Lists backups and WAL. Reads each backup's record, and the histories from the oldest backup's on.
    pub async fn observe(store: &ObjectStore, location: &ClusterLocation) -> Result<Self, ProofError> {
        Ok(Holdings::observe(store, location).await?.inventory)
    }

    /// Without the WAL: enough for [`Self::prove_backup`].
    pub(crate) async fn observe_backups(store: &ObjectStore, location: &ClusterLocation) -> Result<Self, CatalogError> {
        let mut inventory = Self::default();
        inventory.read_backups(store, location).await?;
        Ok(inventory)
    }

    /// Replaces the backups by those that the store has now.
    pub(super) async fn read_backups(
        &mut self,
        store: &ObjectStore,
        location: &ClusterLocation,
    ) -> Result<(), CatalogError> {
        // Records first: each is written after its objects.
        let found = list_readable(store, location).await?;
        let base = ObjectKind::BackupData.folder(location);
        let keys = store.list(&base).await?;
        let objects = keys.iter().filter_map(|(key, _)| key.strip_prefix(&base).map(str::to_owned)).collect();
        self.replace_backups(store, location, found, objects).await?;
        // Retention does not count a backup that lacks an object, so only the store's answer for that very key may say so.
        for backup in &self.found.backups {
            if let Err(ProofError::Incomplete { id, name }) = self.prove_backup(backup) {
                let key = format!("{base}{id}/{name}");
                if store.head(&key).await?.is_some() {
                    return Err(StoreError::listing_without(&base, &key).into());
                }
            }
        }
        Ok(())
    }

    /// Takes these backups and their objects (`<id>/<name>`), and reads the marks of deletions among them.
    pub(crate) async fn replace_backups(
        &mut self,
        store: &ObjectStore,
        location: &ClusterLocation,
        found: ReadableBackups,
        objects: HashSet<String>,
    ) -> Result<(), CatalogError> {
        let mut deleting = HashSet::new();
        for backup in found.backups.iter().filter(|backup| objects.contains(&format!("{}/{MARKER_NAME}", backup.id))) {
            let marked = BackupLocation { cluster: location.clone(), backup_id: backup.id.clone() };
            deleting.extend(observe_deletion(store, &marked).await?.then_some(marked.backup_id));
        }
        (self.found, self.objects, self.deleting) = (found, objects, deleting);
        Ok(())
    }

    /// Whether a folder has objects but no readable record. Its backup is being made, has failed, or is half deleted.
    pub(crate) fn has_unfinished(&self) -> bool {
        let ids: HashSet<&str> = self.found.backups.iter().map(|backup| backup.id.as_str()).collect();
        self.objects.iter().filter_map(|path| path.split_once('/')).any(|(id, _)| !ids.contains(id))
    }

    /// Takes these segments, by their numbers. An [`InventoryCache`](crate::inventory_cache::InventoryCache) keeps an
    /// inventory up to date in this way.
    pub(crate) fn replace_segments(&mut self, segments: impl Iterator<Item = (TimelineId, u64)>) {
        self.segments = Segments::default();
        segments.for_each(|(timeline, number)| self.segments.add(timeline, number));
    }

    /// Takes these histories, and reads those from the oldest backup's on.
    pub(crate) async fn replace_histories(
        &mut self,
        store: &ObjectStore,
        location: &ClusterLocation,
        listed: BTreeSet<TimelineId>,
    ) -> Result<(), WalError> {
        self.histories = Histories::default();
        self.histories.listed = listed;
        if let Some(oldest) = self.found.backups.first() {
            for timeline in self.histories.listed.clone().split_off(&oldest.timeline) {
                self.histories.read(store, location, timeline).await?;
            }
            self.histories.read_from = Some(oldest.timeline);
        }
        Ok(())
    }

    /// The whole backups, the oldest first. With a history, only those that lie on it.
    pub fn list_usable(&self, history: Option<&TimelineHistory>) -> impl Iterator<Item = &BackupRecord> {
        self.found.backups.iter().filter(move |backup| {
            history.is_none_or(|history| history.contains(backup.timeline, backup.stop_lsn))
                && !self.foreign.contains(&backup.id)
                && self.prove_backup(backup).is_ok()
        })
    }

    /// The backup's chain, the full backup first, if it fits and every object of it is there.
    pub fn prove_backup(&self, backup: &BackupRecord) -> Result<Vec<&BackupRecord>, ProofError> {
        let chain = find_chain(backup, &self.found)?;
        for BackupRecord { id, archives, encryption, .. } in &chain {
            if self.deleting.contains(id) {
                return Err(ProofError::BeingDeleted(id.clone()));
            }
            let sealed = encryption.is_some();
            let parts = archives.iter().flat_map(|archive| {
                (0..archive.segments.len()).map(move |number| render_object_name(&archive.name, number, sealed))
            });
            let mut names = parts.chain([INDEX_NAME, MANIFEST_NAME].map(|name| render_stored_name(name, sealed)));
            if let Some(name) = names.find(|name| !self.objects.contains(&format!("{id}/{name}"))) {
                return Err(ProofError::Incomplete { id: id.clone(), name });
            }
        }
        Ok(chain)
    }

    /// Whether the archive has the timeline's own `.history`.
    #[must_use]
    pub fn has_history(&self, timeline: TimelineId) -> bool {
        self.histories.listed.contains(&timeline)
    }

    /// The history of a timeline. A backup holds the file of its own, and needs no ancestors: they are left out if the archive lacks it.
    pub fn history(&self, timeline: TimelineId) -> Result<TimelineHistory, ProofError> {
        let has_backup = self.found.backups.iter().any(|backup| backup.timeline == timeline);
        let history = self.histories.parse(timeline)?.or_else(|| has_backup.then(|| TimelineHistory::root(timeline)));
        history.ok_or_else(|| ProofError::missing(format!("{timeline}.history")))
    }

    /// The history that a recovery follows when it is given neither a timeline nor a target.
    pub fn find_history(&self, named: Option<&str>) -> Result<TimelineHistory, ProofError> {
        self.choose_history(&self.select(named), &Target::EndOfArchive)
    }

    /// The named backup, or all that are neither foreign nor on a stray timeline.
    pub(super) fn select(&self, named: Option<&str>) -> Vec<BackupRecord> {
        let strays = self.histories.strays();
        let is_usual = |backup: &BackupRecord| !strays.contains(&backup.timeline) && !self.foreign.contains(&backup.id);
        let is_wanted = |backup: &&BackupRecord| named.map_or_else(|| is_usual(backup), |id| backup.id == id);
        self.found.backups.iter().filter(is_wanted).cloned().collect()
    }

    /// The newest history on which one of the backups lies. Each restore in place and each promotion begins a timeline above all others,
    /// so that is the present one, or the last one that there was.
    pub(super) fn choose_history(
        &self,
        backups: &[BackupRecord],
        target: &Target,
    ) -> Result<TimelineHistory, ProofError> {
        let timelines = self.timelines_without_strays();
        let Some(newest) = backups.last() else {
            return Err(ProofError::NoBackup(timelines.last().copied().unwrap_or(TimelineId(1))));
        };
        if *target == Target::EndOfBackup {
            return Ok(TimelineHistory::root(newest.timeline));
        }
        let start = backups.iter().rfind(|backup| target.is_after(backup)).or(backups.first()).unwrap_or(newest);
        for timeline in timelines.into_iter().rev().filter(|timeline| *timeline > start.timeline) {
            match self.histories.parse(timeline)? {
                Some(history) if backups.iter().any(|backup| history.contains(backup.timeline, backup.stop_lsn)) => {
                    return Ok(history);
                }
                Some(_) => {}
                // The WAL of an older timeline proves by itself whether it reaches a time.
                None if matches!(target, Target::Time(_)) => {}
                None => return Err(ProofError::missing(format!("{timeline}.history"))),
            }
        }
        self.history(start.timeline)
    }

    /// The timelines that a recovery may follow without being told to.
    pub(super) fn timelines_without_strays(&self) -> BTreeSet<TimelineId> {
        &self.timelines() - &self.histories.strays()
    }

    /// All timelines that left anything in the store.
    pub(super) fn timelines(&self) -> BTreeSet<TimelineId> {
        let of_backups = self.found.backups.iter().map(|backup| backup.timeline);
        of_backups.chain(self.segments.timelines()).chain(self.histories.listed.iter().copied()).collect()
    }
}
