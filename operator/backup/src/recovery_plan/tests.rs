//! What is decided from the listing of a store. `operator/tests/streams` has the recoveries with real WAL.

use pgherd_core::backup::record::{ArchiveRecord, INCREMENTAL_FORMAT, ParentRecord};

use super::{
    choice::tests::{backup, describe},
    *,
};
use crate::{
    catalog::list_backups,
    store::fake::{Cut, FakeStore},
    wal::segment_name,
};

const SEGMENT: u64 = 16 << 20;
const SECOND: &str = "1\t0/5000100\tx\n# a comment\n";

struct FakeArchive {
    fake: FakeStore,
    store: ObjectStore,
    location: ClusterLocation,
}

impl FakeArchive {
    async fn new() -> Self {
        let fake = FakeStore::start();
        Self { store: fake.connect().await, location: fake.location(), fake }
    }

    fn key(&self, id: &str, name: &str) -> String {
        format!("{}{name}", self.location.backup_prefix(id))
    }

    /// One that ends in `segment`, and begins in the one before.
    async fn back_up(&self, timeline: u32, segment: u64) -> BackupRecord {
        let record = backup(1, segment * SEGMENT - 8);
        let id = format!("20261122T010000Z-{timeline:08X}-0-{:X}", record.start_lsn.0);
        let record = BackupRecord { id, timeline: TimelineId(timeline), ..record };
        self.store
            .put(&self.key(&record.id, "backup.json"), serde_json::to_vec(&record).unwrap().into())
            .await
            .unwrap();
        self.fake.hold(["backup_manifest", "index.json.zst"].map(|name| self.key(&record.id, name)));
        record
    }

    fn archive(&self, timeline: u32, numbers: impl IntoIterator<Item = u64>) {
        let name = |number: u64| segment_name(TimelineId(timeline), Lsn(number * SEGMENT), SEGMENT);
        self.fake.hold(numbers.into_iter().map(|number| self.location.wal_key(&name(number))));
    }

    async fn plan(&self, id: &str, target: RecoveryTarget) -> Result<String, String> {
        let from = BackupLocation { cluster: self.location.clone(), backup_id: id.to_owned() };
        let plan = plan_recovery(&self.store, &from, RecoveryQuestion::new(target, Timestamp::MAX)).await;
        plan.map(|plan| plan.backup.id).map_err(|error| describe(&error))
    }
}

#[tokio::test]
async fn a_record_that_cannot_be_read_blocks_no_recovery_but_its_own() {
    let place = FakeArchive::new().await;
    let (good, bad) = (place.back_up(1, 1).await.id, place.back_up(1, 2).await.id);
    let unreadable = place.key(&bad, "backup.json");
    place.store.put(&unreadable, r#"{"format": 9}"#.into()).await.unwrap();
    for target in [RecoveryTarget::Latest, RecoveryTarget::Immediate] {
        assert_eq!(place.plan("", target.clone()).await.unwrap(), good);
        assert_eq!(place.plan(&good, target.clone()).await.unwrap(), good);
        assert!(place.plan(&bad, target).await.unwrap_err().contains(&unreadable));
    }
    assert!(list_backups(&place.store, &place.location).await.is_err(), "who deletes must know of all");
    place.store.delete(&place.key(&good, "backup.json")).await.unwrap();
    assert!(place.plan("", RecoveryTarget::Latest).await.unwrap_err().contains(&unreadable));
}

#[tokio::test]
async fn an_older_backup_stands_in_for_an_incomplete_one_only_where_it_leads_to_the_same_data() {
    let place = FakeArchive::new().await;
    let (older, newer) = (place.back_up(1, 1).await.id, place.back_up(1, 3).await.id);
    place.store.delete(&place.key(&newer, "index.json.zst")).await.unwrap();
    assert!(place.plan("", RecoveryTarget::Latest).await.unwrap_err().contains("lacks its object index.json.zst"));
    place.archive(1, 1..4);
    assert_eq!(place.plan("", RecoveryTarget::Latest).await.unwrap(), older);
    assert!(place.plan("", RecoveryTarget::Immediate).await.unwrap_err().contains("lacks its object"));
}

#[tokio::test]
async fn a_chain_that_is_unsound_or_lacks_the_double_room_yields_to_its_full_backup_and_the_wal() {
    const GIB: u64 = 1 << 30;
    let place = FakeArchive::new().await;
    let sized = |tar_bytes, record| {
        let base = ArchiveRecord { name: "base".into(), tablespace_path: String::new(), segments: vec![], tar_bytes };
        BackupRecord { tar_bytes, archives: vec![base], server_version: 170_013, ..record }
    };
    let full = sized(6 * GIB, place.back_up(1, 1).await);
    let parent = Some(ParentRecord { id: full.id.clone(), manifest_sha256: String::new() });
    let newest = BackupRecord { parent, format: INCREMENTAL_FORMAT, ..sized(GIB, place.back_up(1, 3).await) };
    for record in [&full, &newest] {
        let key = place.key(&record.id, "backup.json");
        place.store.put(&key, serde_json::to_vec(record).unwrap().into()).await.unwrap();
    }
    let plan = async |gibibytes: u64, change: fn(&mut RecoveryQuestion, &str)| {
        let mut question = RecoveryQuestion::new(RecoveryTarget::Latest, Timestamp::MAX);
        question.room = Some(gibibytes * GIB);
        change(&mut question, &newest.id);
        match prove_recovery(&place.store, &place.location, &question).await {
            Ok(plan) => Ok(plan.backup.parent.map_or("full", |_| "chain")),
            Err(ProofError::NoRoom(needed)) => Err(needed / GIB),
            Err(ProofError::Untrusted(_)) => Ok("refused"),
            Err(error) => panic!("{}", describe(&error)),
        }
    };
    assert_eq!(plan(10, |_, _| ()).await, Err(14), "no WAL leads from the full backup to the same data");
    place.archive(1, 1..4);
    assert_eq!(plan(15, |_, _| ()).await, Ok("chain"));
    assert_eq!(plan(10, |_, _| ()).await, Ok("full"));
    assert_eq!(plan(10, |question, id| question.backup_id = Some(id.to_owned())).await, Ok("full"));
    assert_eq!(plan(10, |question, _| question.target = RecoveryTarget::Immediate).await, Err(14));
    assert_eq!(plan(7, |_, _| ()).await, Err(7), "the full backup fits, but not what the replay adds");
    assert_eq!(plan(7, |question, _| question.may_lack_room = true).await, Ok("full"));

    // The incremental backups of this release can bring deleted rows back.
    let unsound = serde_json::to_vec(&BackupRecord { server_version: 170_012, ..newest.clone() }).unwrap();
    place.store.put(&place.key(&newest.id, "backup.json"), unsound.into()).await.unwrap();
    assert_eq!(plan(15, |_, _| ()).await, Ok("full"));
    // These segments have no records, so the WAL does not lead to the end of the incremental backup.
    assert_eq!(plan(15, |question, _| question.target = RecoveryTarget::Immediate).await, Ok("refused"));
    assert_eq!(
        plan(15, |question, id| question.accepted_losses = vec![format!("incremental-{id}")]).await,
        Ok("chain")
    );
}

#[tokio::test]
async fn a_replay_needs_the_wal_from_the_backups_end_on_and_stops_at_the_first_hole() {
    let place = FakeArchive::new().await;
    let record = place.back_up(1, 3).await;
    let third = format!("{SECOND}\n2\t0/7000200\tx\n");
    place.store.put(&place.location.wal_key("00000003.history"), third.into()).await.unwrap();
    place.archive(1, 3..5);
    place.archive(2, 5..7);
    place.archive(3, (7..300).chain(320..1_100));
    let inventory = Inventory::observe(&place.store, &place.location).await.unwrap();
    assert_eq!(inventory.histories.content(TimelineId(2)), Some(SECOND.as_bytes()), "from its child's file");
    let reach = |timeline| inventory.reach(&record, TimelineId(timeline)).unwrap();
    let ends = [1, 2, 3].map(reach).map(|reach| (reach.end.0, reach.gap_count));
    assert_eq!(ends, [(0x500_0100, 0), (0x700_0200, 0), (300 * SEGMENT, 20)]);
    assert_eq!((reach(3).archived, reach(3).gaps[0].as_str()), (Lsn(1_100 * SEGMENT), "00000003000000010000002C"));
    for along in [1, 3] {
        let piece = reach(along).find_borrowed(TimelineId(1)).unwrap();
        assert_eq!((piece.name.as_str(), piece.span.end), ("000000020000000000000005", Lsn(0x500_0100)));
    }
}

#[tokio::test]
async fn refusals_say_what_helps() {
    let mut place = FakeArchive::new().await;
    assert!(place.plan("", RecoveryTarget::Latest).await.unwrap_err().contains("make a Backup"));
    let (target, timeline, now) = (RecoveryTarget::Latest, Some(TimelineId(2)), Timestamp::now());
    let in_place = RecoveryQuestion { timeline, ..RecoveryQuestion::new(target, now) };
    let refused = decide_history(&Inventory::default(), &in_place, &Target::parse(&in_place).unwrap()).unwrap_err();
    assert!(matches!(refused, ProofError::NoBackup(TimelineId(2))), "{refused}");
    place.back_up(1, 1).await;
    place.location.system_id = "8".to_owned();
    place.archive(1, [1]);
    place.location.system_id.clear();
    let refused = place.plan("", RecoveryTarget::Latest).await.unwrap_err();
    assert!(refused.contains("7 (newest backup 2026-11-22T01:10:00Z), 8 (no backup)"), "{refused}");
}

#[tokio::test]
async fn a_backup_that_is_marked_for_deletion_is_refused_and_an_older_one_stands_in() {
    let place = FakeArchive::new().await;
    let (older, marked) = (place.back_up(1, 1).await.id, place.back_up(1, 3).await.id);
    place.archive(1, 1..4);
    let marker = format!(r#"{{"id":"{marked}","startedAt":"2026-11-22T02:00:00Z","archives":[],"deleting":true}}"#);
    place.store.put(&place.key(&marked, "inprogress.json"), marker.into()).await.unwrap();
    assert!(place.plan(&marked, RecoveryTarget::Latest).await.unwrap_err().contains("is being deleted"));
    assert_eq!(place.plan("", RecoveryTarget::Latest).await.unwrap(), older);
    let inventory = Inventory::observe(&place.store, &place.location).await.unwrap();
    let judged = crate::judge::judge(&inventory, &TimelineHistory::root(TimelineId(1)), Lsn(4 * SEGMENT));
    assert_eq!(judged.window.unwrap().backups, 1, "{:?}", judged.verdicts);
}

#[tokio::test]
async fn a_late_promotion_of_a_displaced_cluster_does_not_capture_the_next_recovery() {
    let place = FakeArchive::new().await;
    let first = place.back_up(1, 3).await;
    for (timeline, text) in [(2, "1\t0/5000000\tx\n# pgherd origin new\n"), (3, "1\t0/5000100\tx\n")] {
        let key = place.location.wal_key(&format!("{}.history", TimelineId(timeline)));
        place.store.put(&key, text.into()).await.unwrap();
        place.archive(timeline, 5..8);
    }
    place.archive(1, 3..5);
    let late = place.back_up(3, 7).await;
    let question = RecoveryQuestion::new(RecoveryTarget::Latest, Timestamp::MAX);
    let plan = prove_recovery(&place.store, &place.location, &question).await.unwrap();
    assert_eq!((plan.backup.id, plan.followed, plan.additions.newest), (first.id, TimelineId(2), TimelineId(3)));
    assert_eq!(place.plan(&late.id, RecoveryTarget::Latest).await.unwrap(), late.id, "it can still be named");
}

/// How many history files are parsed to judge an archive, and to plan a recovery in it. Its backups all lie on the first of its
/// timelines, and a lost segment keeps each from standing in for the newest.
async fn count_parsed(backups: u64, timelines: u32) -> [usize; 2] {
    let place = FakeArchive::new().await;
    for number in 1..=backups {
        place.back_up(1, number).await;
    }
    let damaged = place.back_up(1, 50).await;
    place.fake.lose([place.key(&damaged.id, "backup_manifest")]);
    let mut present = TimelineHistory::root(TimelineId(1));
    for timeline in (2..=timelines).map(TimelineId) {
        present = present.fork(Lsn(60 * SEGMENT + u64::from(timeline.0) * 8), timeline);
        let key = place.location.wal_key(&format!("{timeline}.history"));
        place.store.put(&key, present.render().into()).await.unwrap();
    }
    history::PARSED.set(0);
    let inventory = Inventory::observe(&place.store, &place.location).await.unwrap();
    let judgement = crate::judge::judge(&inventory, &present, Lsn(61 * SEGMENT));
    assert_eq!(judgement.verdicts.iter().filter(|(_, verdict)| verdict.gaps().is_some()).count() as u64, backups);
    let judged = history::PARSED.replace(0);
    assert!(place.plan("", RecoveryTarget::Latest).await.unwrap_err().contains("backup_manifest"));
    [judged, history::PARSED.get()]
}

#[tokio::test]
async fn histories_are_not_parsed_again_for_each_backup() {
    let (with_one, with_many) = (count_parsed(1, 20).await, count_parsed(30, 20).await);
    assert_eq!(with_many, with_one);
    assert!(with_one.iter().all(|parsed| (19..50).contains(parsed)), "{with_one:?}");
}

#[tokio::test]
async fn a_listing_that_ends_early_never_shortens_a_recovery() {
    // A promotion skips the numbers that other promotions may have taken.
    for timeline in [2, 3, 5, 40] {
        prove_with_short_listings(TimelineId(timeline)).await;
    }
}

async fn prove_with_short_listings(next: TimelineId) {
    let place = FakeArchive::new().await;
    place.back_up(1, 1).await;
    place.archive(1, 0..5);
    place.archive(next.0, 5..8);
    place.store.put(&place.location.wal_key(&format!("{next}.history")), SECOND.into()).await.unwrap();
    let prove = async || {
        let question = RecoveryQuestion::new(RecoveryTarget::Latest, Timestamp::MAX);
        let proven = prove_recovery(&place.store, &place.location, &question).await;
        proven.map(|proven| (proven.followed, proven.end)).map_err(|error| describe(&error))
    };
    for page in 1..9 {
        for cut in [Cut::WithoutToken, Cut::Silently] {
            place.fake.cut_listings(cut, page);
            assert_eq!(prove().await, Ok((next, Lsn(8 * SEGMENT - 1))), "{cut:?} after {page}");
        }
        // If no listing ever gets further, only the timelines that are asked for by their keys can be found.
        if next <= TimelineId(5) {
            place.fake.cut_listings(Cut::AlwaysFromStart, page);
            let refusal = prove().await.unwrap_err();
            assert!(refusal.contains("listing"), "{refusal}");
        }
    }
}
