//! Virtual-hosted style: the bucket is a part of the host's name, and so of the name that a certificate has to have.

use std::fs;

use pgherd_backup::{
    restore::{RestoreProgress, restore_backup},
    store::{ObjectStore, StoreError},
    wal::{FetchOutcome, PushOutcome, fetch, push},
};
use pgherd_core::backup::record::{BackupLocation, StoreConfig};
use pgherd_test_kit::again;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    backups::back_up,
    postgres::{Postgres, verify, workspace},
    server::{BUCKET, Brand, DOMAIN, Server},
    wal_archive::make_segments,
};

/// Resolves, and is in no certificate.
const UNNAMED: &str = "unnamed";

on_each_server!(@s3 a_backup_a_restore_and_the_archive_find_the_bucket_in_the_host);

/// Runs this test in a process of its own, for which alone the names of the store are in `/etc/hosts`: true when it has.
fn ran_with_hosts() -> bool {
    if again::is_second_run() {
        return false;
    }
    let dir = workspace();
    let hosts = dir.path().join("hosts");
    fs::write(&hosts, format!("127.0.0.1 localhost {DOMAIN} {BUCKET}.{DOMAIN} {UNNAMED}.{DOMAIN}\n")).unwrap();
    again::run_with_mount(&["--bind", hosts.to_str().unwrap(), "/etc/hosts"], &[]);
    true
}

async fn a_backup_a_restore_and_the_archive_find_the_bucket_in_the_host(brand: Brand) {
    if ran_with_hosts() {
        return;
    }
    let dir = workspace();
    let server = Postgres::create(dir.path(), "primary", 1);
    let gateway = Server::start_virtual_hosted(brand, dir.path()).await;
    let store = gateway.store().await;
    let (outcome, _) = back_up(&server, gateway.location()).await;

    let name = &make_segments(&server)[0];
    let (segment, fetched) = (server.data.join("pg_wal").join(name), dir.path().join("fetched"));
    assert_eq!(push(&store, &outcome.location, &segment, name).await.unwrap(), PushOutcome::Pushed);
    assert_eq!(fetch(&store, &outcome.location, name, &fetched).await.unwrap(), FetchOutcome::Fetched);
    assert!(fs::read(&fetched).unwrap() == fs::read(&segment).unwrap());

    let location = BackupLocation { cluster: outcome.location, backup_id: outcome.record.id };
    let (target, (sender, _receiver)) = (dir.path().join("restored"), watch::channel(RestoreProgress::default()));
    restore_backup(&store, &location, &target, sender, CancellationToken::new()).await.unwrap();
    verify(&target);

    let unnamed = StoreConfig { bucket: UNNAMED.to_owned(), ..gateway.config.clone() };
    let error = ObjectStore::connect(&unnamed).await.unwrap().probe().await.unwrap_err();
    assert!(matches!(error, StoreError::Tls { .. }), "the certificate is another host's: {error:?}");
}
