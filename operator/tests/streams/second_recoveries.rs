//! Restores and retention by hand, where an earlier recovery or a prune has left its traces.

use std::{fs, process::Command};

use crate::{
    postgres::{Postgres, program},
    recoveries::{MARKS, Site, mark},
};

/// Runs `pgherd prune --keep-last 1 --apply` on the place of the last restore; the error is what it says against that.
fn prune(site: &Site, flags: &[&str]) -> Result<(), String> {
    let mut command = Command::new(site.dir.path().join("pgherd"));
    command.args(["prune", "--keep-last=1", "--apply", "--location"]).arg(site.dir.path().join("location.json"));
    let output = command.args(flags).output().unwrap();
    if output.status.success() { Ok(()) } else { Err(String::from_utf8(output.stderr).unwrap()) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_inherits_neither_the_target_nor_the_delay_of_its_source() {
    let mut site = Site::new().await;
    let source = site.create();
    let path = source.data.join("postgresql.conf");
    let stale = "recovery_target = 'immediate'\nrecovery_target_inclusive = off\nrecovery_min_apply_delay = '4h'\n";
    fs::write(&path, fs::read_to_string(&path).unwrap() + stale).unwrap();
    site.back_up(&source).await;
    let time = mark(&source, "b");
    mark(&source, "c");
    site.archive(&source).await;
    assert_eq!(site.recover("latest", "", &["--target-latest"]).await.sql(MARKS), "a b c");
    assert_eq!(site.recover("time", "", &["--target-time", &time]).await.sql(MARKS), "a b");
    for timeline in ["00000010", "+0"] {
        let refused = site.restore("none", "", &["--target-latest", "--target-timeline", timeline]).unwrap_err();
        assert!(refused.contains("give a decimal number"), "{refused}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_does_not_open_if_its_wal_was_pruned_after_the_restore() {
    let mut site = Site::new().await;
    let source = site.create();
    let old = site.back_up(&source).await;
    mark(&source, "b");
    site.archive(&source).await;
    let data = site.restore("late", "", &["--target-latest"]).unwrap();
    site.back_up(&source).await;
    site.archive(&source).await;
    prune(&site, &[]).unwrap();

    // In single-user mode the server ends by itself, whether or not the recovery succeeds.
    crate::postgres::hand_over(&data);
    let output = program("postgres").arg("--single").arg("-D").arg(&data).arg("postgres").output().unwrap();
    let log = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && log.contains(&format!("the backup {old} was deleted")), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn prune_keeps_the_latest_backup_of_a_server_that_was_set_back() {
    let mut site = Site::new().await;
    let mut source = site.create();
    let first = site.back_up(&source).await;
    for _ in 0..5 {
        mark(&source, "mistake");
        source.sql("SELECT pg_switch_wal()");
    }
    site.back_up(&source).await;
    source.stop("fast");
    // Without a target, the server stays on the timeline of its backup.
    site.restore("set-back", &first, &[]).unwrap();
    let latest = site.back_up(&Postgres::on(site.dir.path(), "set-back")).await;

    let refused = prune(&site, &[]).unwrap_err();
    assert!(refused.contains(&format!("the backup {latest} was made after")), "{refused}");
    prune(&site, &["--pin", &latest]).unwrap();
    site.restore("kept", &latest, &[]).unwrap();
}
