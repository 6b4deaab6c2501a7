//! Retention and recoveries in an archive that has more than one history.

use jiff::SignedDuration;
use pgherd_core::{
    agent_api::RecoveryTarget,
    backup::lost::{BranchVerdict, LostBranch},
    postgres::timeline::TimelineHistory,
};

use super::*;
use crate::{
    format::names::RECORD_NAME,
    judge::tests::{SEGMENT, hold_backup},
    lost::{dismiss, note},
    mirror::{MirrorOptions, Side, run_mirror},
    recovery_plan::{RecoveryQuestion, prove_recovery},
    store::fake::FakeStore,
    wal::{Claimant, claim_archive, segment_name},
};

const OLD: &str = "20261120T020000Z-00000001-0-9000028";
const NEW: &str = "20261121T020000Z-00000002-0-1D000028";

fn key(fake: &FakeStore, timeline: u32, number: u64) -> String {
    fake.location().wal_key(&segment_name(TimelineId(timeline), Lsn(number * SEGMENT), SEGMENT))
}

/// Timeline 1 has a backup that ends in segment 10, and its WAL up to segment 15. Timeline 2 has left it in the segment `fork`, and
/// has a backup that ends in segment 30.
async fn branched(fork: u64) -> (FakeStore, ObjectStore) {
    let fake = FakeStore::start();
    let store = fake.connect().await;
    hold_backup(&fake, OLD, 1, 10).await;
    hold_backup(&fake, NEW, 2, 30).await;
    fake.hold((9..16).map(|number| key(&fake, 1, number)).chain((fork..32).map(|number| key(&fake, 2, number))));
    let history = format!("1\t{}\tfailover\n", Lsn(fork * SEGMENT + 96));
    store.put(&fake.location().wal_key("00000002.history"), history.into()).await.unwrap();
    (fake, store)
}

fn verdict(fork: u64, classification: BranchVerdict) -> LostBranch {
    LostBranch {
        timeline: TimelineId(1),
        from_lsn: Lsn(fork * SEGMENT + 96),
        to_lsn: Lsn(16 * SEGMENT),
        last_commit: None,
        system_id: None,
        shared_after: None,
        found_at: Timestamp::now(),
        classification,
    }
}

fn keep_one() -> PruneOptions {
    let policy = RetentionPolicy { keep_last: Some(1), keep_for: None };
    PruneOptions { actor: Actor::Cluster(None), policy, now: Timestamp::now(), ..PruneOptions::default() }
}

/// Runs retention. Returns the backups that it has deleted, and how many segments timeline 1 still has.
async fn prune(fake: &FakeStore, options: &PruneOptions) -> (Vec<String>, usize) {
    let (store, location) = (fake.connect().await, fake.location());
    let plan = plan_prune(&store, &location, options).await.unwrap();
    let deleted = apply_prune(&store, &location, options, &plan).await.unwrap().backups;
    (deleted, fake.keys().iter().filter(|key| key.contains("/wal/00000001/")).count())
}

#[tokio::test]
async fn a_branch_stays_restorable_until_a_note_gives_it_up() {
    // The backup lies beyond the first fork, and before the second one.
    for fork in [4, 12] {
        let (fake, store) = branched(fork).await;
        assert_eq!(prune(&fake, &keep_one()).await, (vec![], 7), "no primary has judged the fork in {fork}");
        assert!(!fake.keys().contains(&key(&fake, 2, 20)), "the WAL of the present history still expires");
        let lost = note(&store, &fake.location(), &verdict(fork, BranchVerdict::Lost)).await.unwrap();
        assert_eq!(prune(&fake, &keep_one()).await, (vec![], 7));
        dismiss(&store, &fake.location(), &lost).await.unwrap();
        assert_eq!(prune(&fake, &keep_one()).await, (vec![OLD.to_owned()], 0));
    }
}

#[tokio::test]
async fn a_note_does_not_give_up_a_backup_beyond_the_wal_that_it_has_judged() {
    let (fake, store) = branched(4).await;
    fake.lose((9..16).map(|number| key(&fake, 1, number)));
    note(&store, &fake.location(), &LostBranch { to_lsn: Lsn(8 * SEGMENT), ..verdict(4, BranchVerdict::Harmless) })
        .await
        .unwrap();
    assert_eq!(prune(&fake, &keep_one()).await, (vec![], 0));
}

#[tokio::test]
async fn a_backup_stays_while_the_history_of_the_newer_timeline_is_not_archived() {
    let (fake, _) = branched(4).await;
    fake.lose([fake.location().wal_key("00000002.history")]);
    assert_eq!(prune(&fake, &keep_one()).await, (vec![], 7));
}

#[tokio::test]
async fn only_a_person_can_delete_the_backup_of_lost_commits_by_name_and_their_wal_stays() {
    let (fake, store) = branched(4).await;
    note(&store, &fake.location(), &verdict(4, BranchVerdict::Lost)).await.unwrap();
    let named = PruneOptions { doomed: BTreeSet::from([OLD.to_owned()]), ..keep_one() };
    let plan = plan_prune(&store, &fake.location(), &named).await.unwrap();
    let kept = plan.backups.keep.iter().find(|verdict| verdict.id == OLD);
    assert_eq!(kept.map(|verdict| verdict.why.as_str()), Some("it restores commits that are reported as lost"));
    assert_eq!(prune(&fake, &PruneOptions { actor: Actor::User, ..named }).await, (vec![OLD.to_owned()], 7));
}

#[tokio::test]
async fn the_mirror_keeps_a_branch_for_as_long_as_the_first_store_does() {
    let ((first, store), second) = (branched(4).await, FakeStore::start());
    let (location, mirror, mirror_location) = (first.location(), second.connect().await, second.location());
    // The mirror would read the WAL after its newest backup, and these segments have no content.
    first.lose((30..32).map(|number| key(&first, 2, number)));
    let history = TimelineHistory::root(TimelineId(1));
    let claimant = Claimant { origin: None, history: &history, cluster: "db/c", was_owner: false, wal: None };
    claim_archive(&store, &location, &claimant).await.unwrap();
    let run = async |keep_last| {
        let policy = RetentionPolicy { keep_last, keep_for: None };
        let options = MirrorOptions { policy, now: Timestamp::now(), ..MirrorOptions::default() };
        let sides = (Side { store: &store, location: &location }, Side { store: &mirror, location: &mirror_location });
        Box::pin(run_mirror(sides.0, sides.1, &options)).await.unwrap()
    };
    assert_eq!(run(None).await.backups.len(), 2);
    assert_eq!(run(Some(1)).await.deleted, [""; 0]);
    let lost = note(&store, &location, &verdict(4, BranchVerdict::Lost)).await.unwrap();
    assert_eq!(run(Some(1)).await.deleted, [""; 0]);
    dismiss(&store, &location, &lost).await.unwrap();
    assert_eq!(run(Some(1)).await.deleted, [OLD]);
}

#[tokio::test]
async fn a_backup_of_the_second_history_of_a_timeline_is_not_combined_with_the_wal_of_the_first() {
    const FOREIGN: &str = "20261125T020000Z-00000001-0-C000028";
    let fake = FakeStore::start();
    let (store, location) = (fake.connect().await, fake.location());
    hold_backup(&fake, OLD, 1, 10).await;
    hold_backup(&fake, FOREIGN, 1, 13).await;
    fake.hold((9..16).map(|number| key(&fake, 1, number)));
    let record_key = format!("{}{RECORD_NAME}", location.backup_prefix(FOREIGN));
    let record = String::from_utf8(store.get(&record_key).await.unwrap().unwrap().to_vec()).unwrap();
    store.put(&record_key, record.replace("2026-11-20", "2026-11-25").into()).await.unwrap();
    let shared_after = "2026-11-20T02:00:00Z".parse::<Timestamp>().unwrap() + SignedDuration::from_hours(1);
    note(&store, &location, &LostBranch { shared_after: Some(shared_after), ..verdict(4, BranchVerdict::Lost) })
        .await
        .unwrap();

    assert_eq!(prune(&fake, &keep_one()).await, (vec![], 7));
    let recover = async |target, backup_id: Option<&str>| {
        let backup_id = backup_id.map(str::to_owned);
        let question = RecoveryQuestion { backup_id, ..RecoveryQuestion::new(target, Timestamp::now()) };
        prove_recovery(&store, &location, &question).await.map(|proven| proven.backup.id)
    };
    assert_eq!(recover(RecoveryTarget::Immediate, None).await.unwrap(), OLD);
    assert_eq!(recover(RecoveryTarget::Immediate, Some(FOREIGN)).await.unwrap(), FOREIGN);
    assert!(matches!(recover(RecoveryTarget::Latest, Some(FOREIGN)).await, Err(ProofError::OffHistory { .. })));
}
