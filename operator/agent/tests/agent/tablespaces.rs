//! A user creates a tablespace after the last backup.

use std::{fs, path::Path};

use jiff::Timestamp;
use pgherd_core::{
    agent_api::{Phase, RecoveryTarget},
    cluster::register::Register,
};

use crate::{
    origins::write_and_archive,
    support::{
        Instance,
        restoring::{has_ended, operate, request},
        takeover::{wait_for, wait_write},
    },
    wal_breaks::{accept_early_end, build_cluster, recover_from, start_source},
};

/// Moves the table into a new tablespace in this folder, and archives a second row.
async fn move_table(primary: &Instance, folder: &Path) {
    fs::create_dir_all(folder).unwrap();
    wait_write(primary, &format!("CREATE TABLESPACE space LOCATION '{}'", folder.display())).await;
    wait_write(primary, "ALTER TABLE public.rows SET TABLESPACE space; INSERT INTO public.rows VALUES (2); CHECKPOINT")
        .await;
    write_and_archive(primary).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_has_the_rows_of_a_tablespace_only_if_its_volume_can_hold_the_folder() {
    let ((_cluster, _minio, source), mut copies) = (start_source().await, build_cluster());
    // In Kubernetes, the volumes of all pods have the same path.
    let parent = copies.layout("c-0").volume.join("more data");
    move_table(&source, &parent.join("space")).await;
    fs::remove_dir_all(parent).unwrap();

    let (message, rows) = accept_early_end(&source, RecoveryTarget::Latest).await;
    assert!(message.contains("more data/space") && rows == 1, "{rows} rows: {message}");

    copies.config.bootstrap = recover_from(&source, RecoveryTarget::Latest);
    let copy = copies.start("c-0", "uid-0");
    let status = wait_for(&copy, "done", |status| matches!(status.phase, Phase::Primary | Phase::Failed)).await;
    assert_eq!(status.phase, Phase::Primary, "{}", status.message);
    assert_eq!(copy.count_rows().await, 2);
    copy.terminate().await;
    source.lose_power().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_in_place_never_replays_into_the_folder_of_the_present_tablespace() {
    let (cluster, _minio, primary) = start_source().await;
    let before = request("before", RecoveryTarget::Time(Timestamp::now().to_string()));
    move_table(&primary, &primary.agent.layout.volume.join("space")).await;
    wait_for(&primary, "reporting it", |status| status.health.tablespaces.concat().ends_with("/volume/space")).await;
    let after = request("after", RecoveryTarget::Latest);
    let why = operate(&cluster, &[&primary], Some(&after), Register::awaits_restore).await.unwrap_err();
    assert!(why.contains("tablespace") && why.contains("new cluster"), "{why}");
    operate(&cluster, &[&primary], Some(&before), |register| has_ended(register, "before")).await.unwrap();
    wait_for(&primary, "open", |status| status.phase == Phase::Primary).await;
    assert_eq!(primary.count_rows().await, 1);
    primary.terminate().await;
}
