//! What a note about a break means for restores, when it is withdrawn, and how a user lets PostgreSQL judge the WAL instead of pgherd.

use pgherd_backup::{
    breaks::list_breaks,
    catalog::read_record,
    recovery_plan::{ProofError, prove_later_wal},
    wal::segment_name,
};
use pgherd_core::{
    backup::record::BackupRecord,
    postgres::{lsn::Lsn, timeline::TimelineId},
};
use pgherd_test_kit::broken_wal::Damage;

use crate::{
    crashes::{crash_within_a_record, find_next_record},
    early_ends::fail_to_recover,
    recoveries::{MARKS, Site, mark},
};

const TRY: &str = "--let-postgres-try";

pub(crate) async fn read_backup(site: &Site, id: &str) -> BackupRecord {
    read_record(&site.store, &site.location, id).await.unwrap().unwrap()
}

fn name_segment(at: Lsn) -> String {
    segment_name(TimelineId(1), at, 1 << 20)
}

/// Writes the same object as release 0.10.0.
async fn write_old_note(site: &Site, segment: &str, lsn: Lsn) {
    let note =
        format!(r#"{{"segment":"{segment}","lsn":"{lsn}","why":"a page does not continue the page before it"}}"#);
    site.store.put(&format!("{}/notes/break-{segment}.json", site.location.root()), note.into()).await.unwrap();
}

/// Reads the WAL as a test restore of this backup does. Says whether that has succeeded, and how many notes are left.
async fn read_again(site: &Site, backup: &str) -> (bool, usize) {
    let is_whole = match prove_later_wal(&site.store, &site.location, &read_backup(site, backup).await).await {
        Err(ProofError::EndsEarly(_)) => false,
        proven => proven.unwrap().is_none(),
    };
    (is_whole, list_breaks(&site.store, &site.location).await.unwrap().len())
}

#[tokio::test(flavor = "multi_thread")]
async fn a_false_break_blocks_no_restore_and_its_note_stays_until_the_wal_is_read_again() {
    let mut site = Site::new().await;
    let mut source = site.create();
    let first = site.back_up(&source).await;
    let given_up = crash_within_a_record(&mut source).await;
    source.start("");
    let segment = name_segment(find_next_record(&source));
    mark(&source, "b");
    site.archive(&source).await;

    write_old_note(&site, &segment, given_up).await;
    assert_eq!(site.recover("latest", "", &["--target-latest"]).await.sql(MARKS), "a b");
    assert_eq!(list_breaks(&site.store, &site.location).await.unwrap().len(), 1);
    assert_eq!(read_again(&site, &first).await, (true, 0));

    // The note has led to a new backup, and only that one is tested from then on.
    write_old_note(&site, &segment, given_up).await;
    let second = site.back_up(&source).await;
    site.archive(&source).await;
    assert_eq!(read_again(&site, &second).await, (true, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_true_break_blocks_restores_and_keeps_its_note() {
    let mut site = Site::new().await;
    let source = site.create();
    let first = site.back_up(&source).await;
    mark(&source, "b");
    let before = find_next_record(&source);
    source.sql("SELECT pg_logical_emit_message(true, 'x', repeat('x', 1200000))");
    let later = name_segment(find_next_record(&source));
    site.archive(&source).await;
    Damage::Object.apply(&site.store, &site.location, &later).await;

    write_old_note(&site, &later, before).await;
    let refusal = site.restore("latest", "", &["--target-latest"]).unwrap_err();
    assert!(refusal.contains(&later), "{refusal}");
    assert_eq!(read_again(&site, &first).await, (false, 1));
    site.store.delete(&site.location.wal_key(&later)).await.unwrap();
    assert_eq!(read_again(&site, &first).await, (true, 1), "WAL that is gone proves nothing");

    let second = site.back_up(&source).await;
    site.archive(&source).await;
    Damage::Object.apply(&site.store, &site.location, &later).await;
    assert_eq!(read_again(&site, &second).await, (true, 1), "the note still holds for the first backup");
}

#[tokio::test(flavor = "multi_thread")]
async fn postgres_tries_only_on_request_and_opens_only_at_the_target() {
    let mut site = Site::new().await;
    let source = site.create();
    site.back_up(&source).await;
    mark(&source, "b");
    let begin = find_next_record(&source);
    let time = mark(&source, "c");
    let position = find_next_record(&source).to_string();
    source.sql("SELECT pg_create_restore_point('after')");
    mark(&source, "d");
    site.archive(&source).await;
    let (segment, key) = (name_segment(begin), site.location.wal_key(&name_segment(begin)));
    let whole = site.store.get(&key).await.unwrap().unwrap();
    Damage::Record(begin).apply(&site.store, &site.location, &segment).await;
    write_old_note(&site, &segment, begin).await;

    let cases: [(&str, &[&str], &str); 4] = [
        ("time", &["--target-time", &time], "a b c"),
        ("name", &["--target-name", "after"], "a b c"),
        ("position", &["--target-lsn", &position], "a b c"),
        ("latest", &["--target-latest"], "a b c d"),
    ];
    for (name, target, _) in cases {
        let refusal = site.restore(name, "", target).unwrap_err();
        assert!(refusal.contains(&segment) && refusal.contains(TRY), "{refusal}");
        site.restore(name, "", &[target, &[TRY]].concat()).unwrap();
        let log = fail_to_recover(&site, name);
        assert!(log.contains("incorrect resource manager data checksum") && !log.contains(TRY), "{name}: {log}");
    }
    // Now PostgreSQL accepts the WAL that pgherd's reader has refused.
    site.store.put(&key, whole).await.unwrap();
    for (name, _, rows) in cases {
        assert_eq!(site.start(name).await.sql(MARKS), rows, "{name}");
    }
    assert!(site.restore("none", "", &[TRY]).unwrap_err().contains("--target-latest"), "it needs a target");
}
