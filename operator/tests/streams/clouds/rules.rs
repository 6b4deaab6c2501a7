//! What real clouds do and their imitations don't: a metadata server that is late, and rules of a bucket that refuse writes.

use std::process::Command;

use pgherd_backup::{
    create::{BackupOptions, BackupProgress, run_backup},
    store::{ObjectStore, PutOutcome},
};
use pgherd_core::backup::record::StoreConfig;
use pgherd_test_kit::tokens::TokenServer;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use crate::{
    faults::chain,
    postgres::{Postgres, workspace},
    proxy::{Fault, Proxy},
    server::{BUCKET, Brand, CLOUD_SECRET, Server},
};

on_each_server!(@module on_google, Google, a_bucket_that_forbids_overwrites_is_named_before_any_data_is_uploaded, a_refused_create_means_that_the_object_exists_only_if_it_does, the_first_request_of_a_job_waits_for_the_metadata_server);

async fn a_bucket_that_forbids_overwrites_is_named_before_any_data_is_uploaded(brand: Brand) {
    let dir = workspace();
    let (postgres, server) = (Postgres::create(dir.path(), "primary", 1), Server::start_as(brand, dir.path()).await);
    let (proxy, mut location) = (Proxy::start(&server.config.endpoint), server.location());
    location.store.endpoint.clone_from(&proxy.endpoint);
    proxy.inject(Fault::Answer("403 Forbidden", "RetentionPolicyNotMet"), usize::MAX, 1, |head| {
        let head = head.to_lowercase();
        let adds = ["if-generation-match: 0", "partnumber="];
        head.starts_with("delete") || (head.starts_with("put") && !adds.iter().any(|words| head.contains(words)))
    });
    let (progress, _receiver) = watch::channel(BackupProgress::default());
    let error = run_backup(BackupOptions::new(postgres.connect(), location), progress, CancellationToken::new())
        .await
        .unwrap_err();
    assert!(chain(&error).contains("use a bucket without a retention policy"), "{}", chain(&error));
    let left = server.store().await.list("").await.unwrap();
    assert!(!left.is_empty() && left.iter().all(|(key, _)| key.ends_with(".json")), "{left:?}");
}

async fn a_refused_create_means_that_the_object_exists_only_if_it_does(brand: Brand) {
    let dir = workspace();
    let server = Server::start_as(brand, dir.path()).await;
    let proxy = Proxy::start(&server.config.endpoint);
    let store =
        ObjectStore::connect(&StoreConfig { endpoint: proxy.endpoint.clone(), ..server.config.clone() }).await.unwrap();
    let refuse = |times| {
        proxy.inject(Fault::Answer("412 Precondition Failed", "PreconditionFailed"), times, 1, |head| {
            head.starts_with("PUT")
        });
    };
    refuse(usize::MAX);
    let error = store.put_if_absent("a", "b".into()).await.unwrap_err();
    assert!(error.to_string().contains("PreconditionFailed: a fault of the test"), "{error}");
    proxy.heal();
    // An object was in the way, and has been deleted since.
    refuse(1);
    assert_eq!(store.put_if_absent("a", "b".into()).await.unwrap(), PutOutcome::Created);
    assert_eq!(store.put_if_absent("a", "c".into()).await.unwrap(), PutOutcome::Exists);
}

async fn the_first_request_of_a_job_waits_for_the_metadata_server(brand: Brand) {
    // One request for a token makes four attempts.
    const FAILURES: usize = 6;
    let dir = workspace();
    let (server, tokens) = (Server::start_as(brand, dir.path()).await, TokenServer::start_google(CLOUD_SECRET, 60));
    let proxy = Proxy::start(&tokens.address.to_string());
    proxy.inject(Fault::ResetAt(0), FAILURES, 1, |_| true);
    let mut command = Command::new(env!("CARGO_BIN_EXE_pgherd"));
    // pgherd asks no other token server than this one, which listens on 127.0.0.1.
    command.env("GCE_METADATA_HOST", proxy.endpoint.trim_start_matches("http://"));
    command.args(["check-store", "--google", "--google-workload-identity", "--bucket", BUCKET]);
    let ended = command.args(["--endpoint", &server.config.endpoint]).output().unwrap();
    assert!(ended.status.success(), "{ended:?}");
    assert_eq!(proxy.heal(), FAILURES);
}
