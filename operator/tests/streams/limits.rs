//! Stores that grant or know less than all of S3: credentials for one prefix, locked objects, no conditions, an address without a name.

use std::{collections::BTreeSet, fs};

use jiff::Timestamp;
use pgherd_backup::{
    catalog::list_backups,
    prune::{PruneOptions, apply_prune, plan_prune},
    store::{CreateOnly, Finding, ObjectStore, PutOutcome, StoreError, check_store},
    wal::{FetchOutcome, PushOutcome, fetch, push},
};
use pgherd_core::backup::{
    record::{ClusterLocation, StoreConfig},
    retention::RetentionPolicy,
};

use crate::{
    backups::back_up,
    postgres::{Postgres, run, workspace},
    proxy::{Fault, Proxy},
    server::{BUCKET, Brand, Server, write_credentials},
    wal_archive::make_segments,
};

on_each_server!(a_store_that_has_all_is_told_so);

const GUIDE: &str = include_str!("../../../docs/object-stores.md");

async fn a_store_that_has_all_is_told_so(brand: Brand) {
    let dir = workspace();
    let server = Server::start(brand, dir.path()).await;
    let store = server.store().await;
    let tried = check_store(&store, "pre/fix/").await;
    let lacks: Vec<_> =
        tried.iter().map(|tried| tried.finding.clone()).filter(|found| *found != Finding::Works).collect();
    let risk = CreateOnly::Ignored.describe_risk().filter(|_| brand == Brand::Garage);
    let expected = risk.map(|risk| Finding::Otherwise(risk.to_owned()));
    assert!(tried.len() >= 9 && lacks == expected.as_slice(), "{tried:#?}");
    assert_eq!((store.list("").await.unwrap(), server.open_uploads()), (vec![], 0), "nothing is left");
    let nowhere = StoreConfig { bucket: "nowhere".to_owned(), ..server.config.clone() };
    let tried = check_store(&ObjectStore::connect(&nowhere).await.unwrap(), "").await;
    assert!(matches!(tried.as_slice(), [only] if matches!(only.finding, Finding::Fails(_))), "{tried:#?}");
}

/// A backup, the archive there and back, and retention.
async fn use_all(dir: &std::path::Path, config: StoreConfig) -> ObjectStore {
    let server = Postgres::create(dir, "primary", 1);
    let location = ClusterLocation { store: config, cluster: "shop".to_owned(), system_id: String::new() };
    let store = ObjectStore::connect(&location.store).await.unwrap();
    store.probe().await.unwrap();
    let location = back_up(&server, location).await.0.location;
    let name = &make_segments(&server)[0];
    let segment = server.data.join("pg_wal").join(name);
    assert_eq!(push(&store, &location, &segment, name).await.unwrap(), PushOutcome::Pushed);
    assert_eq!(push(&store, &location, &segment, name).await.unwrap(), PushOutcome::AlreadyThere);
    let dest = dir.join("fetched");
    assert_eq!(fetch(&store, &location, name, &dest).await.unwrap(), FetchOutcome::Fetched);
    assert!(fs::read(&dest).unwrap() == fs::read(&segment).unwrap());
    assert_eq!(fetch(&store, &location, "0000000F.history", &dest).await.unwrap(), FetchOutcome::Absent);

    // An id has seconds.
    tokio::time::sleep(std::time::Duration::from_millis(1100)).await;
    back_up(&server, location.clone()).await;
    let policy = RetentionPolicy { keep_last: Some(1), keep_for: None };
    let none = BTreeSet::new;
    let options = PruneOptions {
        policy,
        pinned: none(),
        doomed: none(),
        damaged: none(),
        now: Timestamp::now(),
        ..PruneOptions::default()
    };
    let plan = plan_prune(&store, &location, &options).await.unwrap();
    let done = apply_prune(&store, &location, &options, &plan).await.unwrap();
    assert_eq!((done.backups.len(), done.keeps_versions), (1, store.keeps_versions()));
    assert_eq!(list_backups(&store, &location).await.unwrap().len(), 1);
    store
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_for_one_prefix_are_enough() {
    let dir = workspace();
    let minio = Server::start_as(Brand::Minio, dir.path()).await;
    // The policy that the documentation gives.
    let block = GUIDE.lines().skip_while(|line| *line != "    {").take_while(|line| line.starts_with("    "));
    let policy = block.collect::<Vec<_>>().join("\n").replace("BUCKET", BUCKET).replace("PREFIX", "pre/fix");
    let file = dir.path().join("policy.json");
    fs::write(&file, policy).unwrap();
    let (user, password) = ("limited-user", "limited-secret");
    run(minio.mc().args(["admin", "user", "add", "store", user, password]));
    run(minio.mc().args(["admin", "policy", "create", "store", "limited"]).arg(&file));
    run(minio.mc().args(["admin", "policy", "attach", "store", "limited", "--user", user]));
    let credentials_dir = write_credentials(&dir.path().join("limited"), user, password);
    let config = StoreConfig { credentials_dir, ..minio.config.clone() };
    let elsewhere = ObjectStore::connect(&StoreConfig { prefix: String::new(), ..config.clone() }).await.unwrap();
    assert!(matches!(elsewhere.probe().await, Err(StoreError::WrongCredentials { .. })), "the policy limits nothing");

    let store = use_all(dir.path(), config).await;
    let tried = check_store(&store, "pre/fix/").await;
    assert!(tried.iter().all(|tried| tried.finding == Finding::Works), "{tried:#?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bucket_that_locks_objects_takes_all_and_frees_nothing() {
    let dir = workspace();
    let minio = Server::start_as(Brand::Minio, dir.path()).await;
    run(minio.mc().args(["mb", "--with-lock", "store/locked"]));
    run(minio.mc().args(["retention", "set", "--default", "compliance", "1d", "store/locked"]));
    let store = use_all(dir.path(), StoreConfig { bucket: "locked".to_owned(), ..minio.config.clone() }).await;
    assert!(store.keeps_versions(), "what was deleted is still there");
    assert!(!minio.store().await.keeps_versions(), "another bucket");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_that_refuses_conditions_takes_all_and_replaces_nothing() {
    let dir = workspace();
    let server = Server::start_s3(dir.path()).await;
    let proxy = Proxy::start(&server.config.endpoint);
    // As Backblaze B2 does.
    proxy.inject(Fault::Refuse, usize::MAX, 1, |head| head.to_lowercase().contains("\r\nif-none-match:"));
    let store = use_all(dir.path(), StoreConfig { endpoint: proxy.endpoint.clone(), ..server.config.clone() }).await;
    assert_eq!((store.create_only(), proxy.heal()), (Some(CreateOnly::Refused), 1), "it is asked once");
    assert_eq!(store.put_if_absent("a", "one".into()).await.unwrap(), PutOutcome::Created);
    assert_eq!(store.put_if_absent("a", "two".into()).await.unwrap(), PutOutcome::Exists);
    assert_eq!(store.get("a").await.unwrap().unwrap(), "one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_store_at_an_ipv6_address_is_reached() {
    let dir = workspace();
    let server = Server::start_plain(dir.path()).await;
    let endpoint = Proxy::start_at("[::1]:0", &server.http_endpoint()).endpoint;
    assert!(endpoint.starts_with("http://[::1]:"), "{endpoint}");
    let store = ObjectStore::connect(&StoreConfig { endpoint, ..server.config.clone() }).await.unwrap();
    store.put("a", "b".into()).await.unwrap();
    assert_eq!(store.get("a").await.unwrap().unwrap(), "b");
}
