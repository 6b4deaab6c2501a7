//! What repeated looks cost, and what they notice.

use std::{
    ops::Range,
    time::{Duration, Instant},
};

use pgherd_core::agent_api::BackupVerdict;

use super::*;
use crate::{
    format::names::OWN_WAL_NAME,
    judge::tests::{SEGMENT, hold_backup},
    store::fake::{Cold, FakeStore},
    wal::segment_name,
};

/// A place whose archive has the segments from 3 up to `end`.
struct Scene {
    fake: FakeStore,
    store: ObjectStore,
    cache: InventoryCache,
    end: u64,
}

fn name(number: u64) -> String {
    segment_name(TimelineId(1), Lsn(number * SEGMENT), SEGMENT)
}

impl Scene {
    /// With backups that end in these segments, and are named `b0`, `b1` and so on.
    async fn new(end: u64, backups: impl IntoIterator<Item = u64>) -> Self {
        let fake = FakeStore::start();
        for (index, segment) in backups.into_iter().enumerate() {
            hold_backup(&fake, &format!("b{index}"), 1, segment).await;
        }
        let scene = Self { store: fake.connect().await, fake, cache: InventoryCache::default(), end };
        scene.fake.hold(scene.keys(3..end));
        scene
    }

    fn keys(&self, numbers: Range<u64>) -> Vec<String> {
        let location = self.fake.location();
        numbers.map(|number| location.wal_key(&name(number))).collect()
    }

    async fn look(&mut self) -> Judgement {
        let history = TimelineHistory::root(TimelineId(1));
        let archiver = Archiver { history: &history, archived: Lsn(self.end * SEGMENT), segment_bytes: SEGMENT };
        self.cache.judge(&self.store, &self.fake.location(), archiver).await.unwrap()
    }

    /// A later look. It leaves room for the three requests that the agent adds: for the owner, the histories and an earlier database.
    async fn check(&mut self) -> (u32, u32) {
        let before = self.fake.requests();
        let window = self.look().await.window.unwrap_or_default();
        let requests = self.fake.requests() - before;
        assert!(requests + 3 < 20, "{requests} requests");
        (window.backups, window.gap_count)
    }

    async fn verdicts(&mut self) -> Vec<BackupVerdict> {
        self.look().await.verdicts.into_iter().map(|(_, verdict)| verdict).collect()
    }
}

/// Thirty backups, evenly spread over the archive.
async fn follow_a_long_archive(segments: u64, delay: Duration) {
    let step = segments / 30;
    let mut scene = Scene::new(segments + 3, (0..30).map(|index| 3 + index * step)).await;
    scene.fake.set_delay(delay);
    for which in ["first", "second"] {
        let (before, began) = (scene.fake.requests(), Instant::now());
        assert_eq!(scene.look().await.window.unwrap().backups, 30);
        println!(
            "{segments} segments, {which} look: {} requests, {:?}",
            scene.fake.requests() - before,
            began.elapsed()
        );
    }
    assert_eq!(scene.check().await, (30, 0));

    scene.fake.hold(scene.keys(scene.end..scene.end + 600));
    scene.end += 600;
    hold_backup(&scene.fake, "new", 1, scene.end - 1).await;
    assert_eq!(scene.check().await, (31, 0), "new WAL and a new backup");

    scene.fake.lose(scene.keys(3..step));
    assert_eq!(scene.check().await, (30, u32::try_from(step - 3).unwrap()), "a lifecycle rule expired the oldest WAL");
    scene.fake.lose(["c/7/base/b0/backup.json".to_owned(), "c/7/base/b5/base.tar.zst.0000".to_owned()]);
    assert_eq!(scene.check().await, (29, 0), "one backup was deleted, and another one lost an object");

    let last = scene.keys(scene.end - 1..scene.end);
    scene.fake.lose(last.clone());
    assert_eq!(scene.check().await, (0, 0), "the newest segment is lost");
    scene.fake.hold(last);

    let middle = scene.keys(6 * step..6 * step + 1);
    scene.fake.lose(middle.clone());
    let mut looks = 1;
    while scene.check().await != (25, 1) {
        looks += 1;
        assert!(looks <= segments / 5_000 + 1, "a lost segment was not noticed in one round through the archive");
    }
    assert_eq!(scene.check().await, (25, 1));
    scene.fake.hold(middle);
    assert_eq!(scene.check().await, (29, 0), "a gap that has closed is noticed at once");
}

#[tokio::test]
#[ignore = "slow"]
async fn later_looks_at_a_long_archive_cost_few_requests_and_notice_what_is_lost() {
    follow_a_long_archive(24_000, Duration::ZERO).await;
}

#[tokio::test]
#[ignore = "takes minutes without the optimiser"]
async fn on_request_later_looks_at_500_000_segments_cost_as_few_requests() {
    follow_a_long_archive(500_000, Duration::from_millis(50)).await;
}

#[tokio::test]
async fn a_listing_that_was_cancelled_is_continued() {
    let mut scene = Scene::new(10_003, [3]).await;
    let (history, location) = (TimelineHistory::root(TimelineId(1)), scene.fake.location());
    let archiver = Archiver { history: &history, archived: Lsn(scene.end * SEGMENT), segment_bytes: SEGMENT };
    let mut first = Box::pin(scene.cache.judge(&scene.store, &location, archiver));
    while scene.fake.listings() < 10 {
        assert!(futures::poll!(&mut first).is_pending());
        tokio::task::yield_now().await;
    }
    drop(first);
    assert!(scene.cache.progress().is_some_and(|progress| progress > 0));
    let before = scene.fake.listings();
    assert_eq!(scene.verdicts().await, [BackupVerdict::Recovers]);
    assert!(scene.fake.listings() - before < 10, "{} listings", scene.fake.listings() - before);
    assert_eq!(scene.cache.progress(), None);
}

#[tokio::test]
async fn a_backup_in_glacier_is_restorable_only_while_it_can_be_read() {
    let mut scene = Scene::new(10, [3, 7]).await;
    for name in ["base.tar.zst.0000", "backup.json"] {
        let key = [format!("c/7/base/b0/{name}")];
        scene.fake.cool(key.clone(), Cold::Frozen);
        let verdicts = scene.verdicts().await;
        assert!(
            matches!(&verdicts[0], BackupVerdict::Gone(why) if why.contains(name) && why.contains("archive class")),
            "{verdicts:?}"
        );
        assert_eq!(verdicts[1], BackupVerdict::Recovers);
        for readable in [Cold::Restored, Cold::Served] {
            scene.fake.cool(key.clone(), readable);
            assert_eq!(scene.check().await, (2, 0), "{readable:?}");
        }
        scene.fake.cool(key, Cold::Restored);
    }
}

#[tokio::test]
async fn wal_in_glacier_is_missing_unless_it_can_be_read() {
    let mut scene = Scene::new(10, [3, 7]).await;
    for (cold, expected) in [(Cold::Frozen, (1, 2)), (Cold::Restored, (2, 0)), (Cold::Served, (2, 0))] {
        scene.fake.cool(scene.keys(3..5), cold);
        assert_eq!(scene.check().await, expected, "{cold:?}");
    }
}

#[tokio::test]
async fn wal_that_retention_deleted_on_request_is_no_gap() {
    let mut scene = Scene::new(10, [3, 7]).await;
    scene.fake.lose(scene.keys(4..6));
    assert_eq!(scene.check().await, (1, 2));
    scene.fake.hold([format!("c/7/base/b0/{OWN_WAL_NAME}")]);
    assert_eq!(scene.check().await, (1, 0));
    assert!(scene.verdicts().await[0].gaps().is_some(), "the backup must not claim to reach the present");
}

#[tokio::test]
async fn a_backup_that_is_being_deleted_is_not_restorable() {
    let mut scene = Scene::new(10, [3, 7]).await;
    assert_eq!(scene.check().await, (2, 0));
    let marker = r#"{"id":"b0","startedAt":"2026-11-22T02:00:00Z","archives":[],"deleting":true}"#;
    scene.store.put("c/7/base/b0/inprogress.json", marker.into()).await.unwrap();
    assert_eq!(scene.check().await, (1, 0));
}
