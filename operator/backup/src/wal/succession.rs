//! Whether a cluster goes on from what a place holds, after `owner.json` and the histories have expired there. Reads only.

use std::path::Path;

use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::{WalError, WalName, newest::find_last_segment, read};
use crate::{
    catalog::{CatalogError, list_readable},
    layout::ObjectKind,
    store::ObjectStore,
};

/// The WAL that a cluster has written since it became a copy.
#[derive(Clone, Copy, Debug)]
pub struct OwnWal<'a> {
    /// Its first own timeline. Earlier ones are its source's too, and prove nothing.
    pub first: TimelineId,
    /// It has archived everything before this position, wherever to.
    pub archived: Lsn,
    pub segment_bytes: u64,
    pub pg_wal: &'a Path,
}

impl OwnWal<'_> {
    /// Whether the place's newest segment is this cluster's: by its bytes, or, where they can't be compared, because it is the one that the
    /// cluster archived last. None where the place has no segment.
    pub(super) async fn has_written_newest(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        history: &TimelineHistory,
    ) -> Result<Option<bool>, WalError> {
        let Some(name) = find_newest(store, location).await? else { return Ok(None) };
        let WalName::Segment { timeline, log, segment, .. } = WalName::parse(&name)? else { return Ok(Some(false)) };
        let end = Lsn((u64::from(log) << 32).saturating_add((u64::from(segment) + 1) * self.segment_bytes));
        if timeline < self.first || !history.contains(timeline, end) {
            return Ok(Some(false));
        }
        if let Ok(own) = tokio::fs::read(self.pg_wal.join(&name)).await {
            match read(store, location, &name).await {
                Err(WalError::Key(_)) => {}
                stored => return Ok(Some(stored? == Some(own))),
            }
        }
        Ok(Some(end == self.archived))
    }

    /// Whether the place's newest backup lies on this cluster's own timelines.
    pub(super) async fn has_newest_backup(
        &self,
        store: &ObjectStore,
        location: &ClusterLocation,
        history: &TimelineHistory,
    ) -> Result<bool, CatalogError> {
        let newest = list_readable(store, location).await?.backups.pop();
        Ok(newest
            .is_some_and(|backup| backup.timeline >= self.first && history.contains(backup.timeline, backup.stop_lsn)))
    }
}

/// The last whole segment of the highest timeline.
async fn find_newest(store: &ObjectStore, location: &ClusterLocation) -> Result<Option<String>, WalError> {
    let root = ObjectKind::Wal.folder(location);
    for timeline in store.list_dirs_even_empty(&root).await?.iter().rev() {
        if let Some(name) = find_last_segment(store, location, timeline).await? {
            return Ok(Some(name));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        judge::tests::{SEGMENT, hold_backup},
        store::fake::FakeStore,
        wal::{Claimant, claim_archive},
    };

    /// As a copy whose timeline 2 began in segment 3.
    async fn claims(fake: &FakeStore, archived: u64) -> bool {
        let history = TimelineHistory::parse(TimelineId(2), "1\t0/3000060\tx\n").unwrap();
        let wal = OwnWal {
            first: TimelineId(2),
            archived: Lsn(archived * SEGMENT),
            segment_bytes: SEGMENT,
            pg_wal: Path::new("/nowhere"),
        };
        let claimant =
            Claimant { origin: Some("a"), history: &history, cluster: "db/c", was_owner: false, wal: Some(wal) };
        let claimed = claim_archive(&fake.connect().await, &fake.location(), &claimant).await;
        claimed.inspect_err(|error| assert!(error.is_refusal(), "{error}")).is_ok()
    }

    #[tokio::test]
    async fn a_place_without_owner_goes_to_the_copy_that_archived_its_newest_segment() {
        for (newest, archived, expected) in [
            ("000000020000000000000008", 9, true),
            ("000000020000000000000008", 8, false),
            ("000000020000000000000008", 10, false),
            ("000000030000000000000008", 9, false),
            ("000000010000000000000002", 3, false),
        ] {
            let fake = FakeStore::start();
            fake.hold([fake.location().wal_key(newest)]);
            assert_eq!(claims(&fake, archived).await, expected, "{newest} {archived}");
        }
    }

    #[tokio::test]
    async fn a_history_of_another_origin_outweighs_a_position_that_fits() {
        let fake = FakeStore::start();
        fake.hold([fake.location().wal_key("000000020000000000000008")]);
        let text = "1\t0/3000060\tx\n# pgherd origin b\n";
        fake.connect().await.put("c/7/wal/00000002.history", text.into()).await.unwrap();
        assert!(!claims(&fake, 9).await);
    }

    #[tokio::test]
    async fn without_wal_the_newest_backup_decides() {
        let fake = FakeStore::start();
        hold_backup(&fake, "source", 1, 2).await;
        assert!(!claims(&fake, 9).await);
        hold_backup(&fake, "own", 2, 5).await;
        assert!(claims(&fake, 9).await);
    }
}
