//! What released versions stored restores whole. `PGHERD_RELEASED` names a folder that has one for each release, with:
//!
//! - `bucket.tar`: the objects of the clusters `old` and `sealed`, of PostgreSQL 17
//! - `age-identity.txt`: opens `sealed`
//! - `expected`: lines of a key and a value. `first` is a full backup of `old`; `point`, `end` and `sealed` are answers to [`SUM`].

use std::{
    collections::HashMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use jiff::Timestamp;
use pgherd::commands::prune::prune;
use pgherd_backup::catalog::{find_systems, list_backups};
use pgherd_core::backup::{
    chain::name_consent,
    record::{ClusterLocation, EncryptionConfig},
};
use serde_json::json;

use crate::{
    postgres::{Postgres, hand_over, major_version, run},
    recoveries::Site,
};

const SUM: &str = "SELECT count(*), md5(string_agg(id || ':' || name, ',' ORDER BY id)) FROM item";
/// In place of the pod's. A recovery needs at least the source's values.
const SETTINGS: &str = "fsync = off\nmax_connections = 500\nmax_wal_senders = 64\nmax_worker_processes = 64\n";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PGHERD_RELEASED, and PostgreSQL 17 in PGHERD_PG_BIN"]
async fn on_request_what_released_versions_stored_restores_to_the_expected_sums() {
    assert_eq!(major_version(), 17, "set PGHERD_PG_BIN");
    for release in list_releases() {
        let mut site = load(&release).await;
        run_retention(&site, "old").await;
        run_retention(&site, "sealed").await;
        let expected = read_expected(&release);
        let recoveries = [
            ("point", "old", expected["first"].as_str(), "--target-name=before-switch"),
            ("end", "old", expected["first"].as_str(), "--target-latest"),
            ("end", "old", "", "--target-latest"),
            ("sealed", "sealed", "", "--target-latest"),
        ];
        for (key, cluster, backup, target) in recoveries {
            site.location.cluster = cluster.to_owned();
            let data = site.restore("data", backup, &[target]).unwrap();
            let (server, sum) = start_and_sum(&site, "data").await;
            assert_eq!(sum, expected[key], "{}: {key} from {backup:?}", release.display());
            drop(server);
            fs::remove_dir_all(data).unwrap();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PGHERD_RELEASED, and PostgreSQL 17 in PGHERD_PG_BIN"]
async fn on_request_the_incremental_backups_of_released_versions_restore_with_and_without_consent() {
    for release in list_releases() {
        compare_incremental_backups(&mut load(&release).await).await;
    }
}

/// Each incremental backup opens with the user's consent, and without it by its full backup and the WAL.
async fn compare_incremental_backups(site: &mut Site) {
    let named = ClusterLocation { cluster: "old".to_owned(), system_id: String::new(), ..site.location.clone() };
    site.location = find_systems(&site.store, &named).await.unwrap().remove(0);
    for backup in list_backups(&site.store, &site.location).await.unwrap().iter().filter(|it| it.parent.is_some()) {
        let (consent, mut sums) = (name_consent(&backup.id), Vec::new());
        for flags in [&["--target-immediate"][..], &["--target-immediate", "--accept-loss", &consent]] {
            let data = site.restore("data", &backup.id, flags).unwrap();
            sums.push(start_and_sum(site, "data").await.1);
            fs::remove_dir_all(data).unwrap();
        }
        assert_eq!(sums[0], sums[1], "{}", backup.id);
    }
}

pub(crate) fn list_releases() -> Vec<PathBuf> {
    let entries = fs::read_dir(std::env::var("PGHERD_RELEASED").expect("set PGHERD_RELEASED")).unwrap();
    let mut releases: Vec<_> = entries.map(|entry| entry.unwrap().path()).filter(|path| path.is_dir()).collect();
    assert!(!releases.is_empty());
    releases.sort();
    releases
}

pub(crate) fn read_expected(release: &Path) -> HashMap<String, String> {
    let text = fs::read_to_string(release.join("expected")).unwrap();
    text.lines().filter_map(|line| line.split_once(' ')).map(|(key, value)| (key.into(), value.into())).collect()
}

/// Starts a server on a restored data directory, and returns it with its answer to [`SUM`].
pub(crate) async fn start_and_sum(site: &Site, name: &str) -> (Postgres, String) {
    let data = site.dir.path().join(name);
    fs::write(data.join("postgresql.conf"), SETTINGS).unwrap();
    fs::write(data.join("pg_hba.conf"), "local all,replication all trust\n").unwrap();
    let server = site.start(name).await;
    let sum = String::from_utf8(run(server.client("psql").args(["-XAtc", SUM, "app"])).stdout).unwrap();
    (server, sum.trim().to_owned())
}

/// A schedule that has made none of the backups must keep them all.
async fn run_retention(site: &Site, cluster: &str) {
    let named = ClusterLocation { cluster: cluster.to_owned(), system_id: String::new(), ..site.location.clone() };
    let location = find_systems(&site.store, &named).await.unwrap().remove(0);
    let schedule = json!({"name": "new", "clusterCreatedAt": 0, "isHeir": true});
    let config = json!({"location": location, "policy": {"keepLast": 1}, "schedule": schedule, "ranFor": ""});
    let done = prune(&serde_json::from_value(config).unwrap(), Timestamp::now()).await.unwrap();
    assert!(done.deleted.is_empty() && done.kept > 0, "{done:?}");
}

pub(crate) async fn load(release: &Path) -> Site {
    let mut site = Site::new().await;
    let unpacked = run(Command::new("tar")
        .arg("xvf")
        .arg(release.join("bucket.tar"))
        .arg("--one-top-level")
        .arg("-C")
        .arg(site.dir.path()));
    for name in String::from_utf8(unpacked.stdout).unwrap().lines().filter(|name| !name.ends_with('/')) {
        let key = format!("{}/{}", site.location.store.prefix, name.trim_start_matches("./"));
        site.store.put(&key, fs::read(site.dir.path().join("bucket").join(name)).unwrap().into()).await.unwrap();
    }
    let identity = site.dir.path().join("identity");
    fs::copy(release.join("age-identity.txt"), &identity).unwrap();
    hand_over(&identity);
    let identity_file = Some(identity.display().to_string());
    site.location.store.encryption = Some(EncryptionConfig { recipients: Vec::new(), identity_file });
    site
}
