//! Copies WAL and timeline histories by one listing of each store. The mirror's listing gets each file once the mirror has confirmed it.

use std::{convert::Infallible, time::Duration};

use super::{
    MirrorError, Side,
    files::{Copied, copy_files},
    in_source, in_target,
};
use crate::{
    inventory_cache::list_histories,
    recovery_plan::Inventory,
    wal::{
        WalListing,
        position::{Position, find_position},
    },
};

/// The WAL of both stores during one run.
pub(super) struct WalCopy<'a> {
    source: Side<'a>,
    target: Side<'a>,
    offered: WalListing,
    /// New WAL is looked for from this segment on.
    recent: Position,
    /// How many files were copied, without the histories.
    pub(super) count: usize,
}

impl<'a> WalCopy<'a> {
    /// `offered` and `inventory` describe the first store.
    pub(super) fn new(source: Side<'a>, target: Side<'a>, offered: WalListing, inventory: &Inventory) -> Self {
        // Segments arrive in any order, so the end of the listing is too late. A gap before the newest backup can wait for the next run.
        let history = inventory.find_history(None).ok();
        let newest = inventory.list_usable(history.as_ref()).last();
        let recent = newest.map_or(0, |it| find_position(it.timeline, it.start_lsn, it.wal_segment_bytes));
        Self { source, target, offered, recent, count: 0 }
    }

    /// Copies the listed histories that the mirror lacks. It refuses a mirror whose histories are not those of the first store.
    pub(super) async fn copy_histories(&mut self, present: &mut WalListing) -> Result<(), MirrorError> {
        let (source, target) = (self.source, self.target);
        let (offered, mirrored) = (self.offered.histories(), present.histories());
        let path = |timeline| format!("wal/{timeline}.history");
        // A history names all its ancestors, so the newest common one stands for the others.
        if let Some(&common) = offered.intersection(&mirrored).max() {
            let own = source.store.get(&source.key(&path(common))).await.map_err(in_source)?;
            let other = target.store.get(&target.key(&path(common))).await.map_err(in_target)?;
            if own.zip(other).is_some_and(|(own, other)| own != other) {
                return Err(MirrorError::OtherHistory(path(common)));
            }
        }
        let missing = offered.difference(&mirrored).map(|timeline| (path(*timeline), 0));
        copy_files(source, target, missing, |path, copied| self.note(present, path, copied)).await
    }

    /// Copies the listed WAL that the mirror lacks, if its path below `wal/` is wanted.
    pub(super) async fn copy_missing(
        &mut self,
        present: &mut WalListing,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<(), MirrorError> {
        let missing = self.offered.without(present).into_paths().filter(|(path, _)| is_wanted(path));
        let files = missing.map(|(path, size)| (format!("wal/{path}"), size));
        copy_files(self.source, self.target, files, |path, copied| {
            self.count += usize::from(matches!(copied, Copied::Written(_)));
            self.note(present, path, copied);
        })
        .await
    }

    fn note(&mut self, present: &mut WalListing, path: &str, copied: Copied) {
        match copied {
            Copied::Written(size) | Copied::Found(size) => _ = present.note(&self.target.key(path), size),
            Copied::Vanished => self.offered.forget(&self.source.key(path)),
        }
    }

    /// Also copies what the first store has got since it was listed. For that it lists only the WAL from the newest backup on.
    pub(super) async fn catch_up(
        &mut self,
        present: &mut WalListing,
        is_wanted: impl Fn(&str) -> bool,
    ) -> Result<(), MirrorError> {
        self.offered.list_from(self.source.store, self.recent).await.map_err(in_source)?;
        self.copy_histories(present).await?;
        self.copy_missing(present, is_wanted).await
    }

    /// Keeps the mirror's WAL current. A large backup takes hours, and new commits must not wait for it.
    pub(super) async fn follow(
        &mut self,
        present: &mut WalListing,
        is_wanted: impl Fn(&str) -> bool,
        every: Option<Duration>,
    ) -> Infallible {
        let Some(every) = every else { return std::future::pending().await };
        loop {
            tokio::time::sleep(every).await;
            // The run copies this WAL again after the backup, and fails then if the cause remains.
            if let Err(error) = self.catch_up(present, &is_wanted).await {
                tracing::warn!(%error, "failed to copy new WAL while a backup is copied");
            }
        }
    }

    /// A listing may have passed a history's place just before it arrived, and WAL without its history is of no use.
    pub(super) async fn copy_late_histories(&mut self, present: &mut WalListing) -> Result<(), MirrorError> {
        for (_, object) in list_histories(self.source.store, self.source.location).await.map_err(in_source)? {
            self.offered.note(&object.key, object.size);
        }
        self.copy_histories(present).await
    }
}
