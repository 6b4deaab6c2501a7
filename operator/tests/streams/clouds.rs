//! What only Azure and Google have: their kinds of credentials, and the fence that is made of conditional writes.

mod rules;

use std::{fs, path::Path, process::Command};

use bytes::Bytes;
use jiff::{SignedDuration, Timestamp};
use pgherd_backup::{
    prune::{apply_prune, plan_prune},
    store::{Finding, MultipartUpload, ObjectStore, StoreError, check_store},
};
use pgherd_core::backup::record::StoreConfig;
use pgherd_test_kit::{
    azurite::ACCOUNT,
    tokens::{CLIENT_ID, TENANT_ID, TokenServer},
};

use crate::{
    commands::Ended,
    faults::chain,
    postgres::{Postgres, workspace},
    proxy::{Fault, Proxy},
    retention::{keep_last, take},
    server::{BUCKET, Brand, CLOUD_SECRET, Server, list_tls_files},
};

// S3 has another fence. On MinIO, an abort that meets a part on its way can fail (minio/minio#21456).
on_each_server!(@module on_azurite, Azurite, a_completion_and_an_abort_never_both_take_effect, a_throttled_store_is_named_with_the_remedy, a_rate_limit_ends_neither_a_backup_nor_retention, a_key_in_a_wrong_form_is_explained_and_never_shown);
on_each_server!(@module on_google, Google, a_completion_and_an_abort_never_both_take_effect, a_throttled_store_is_named_with_the_remedy, a_rate_limit_ends_neither_a_backup_nor_retention, a_key_in_a_wrong_form_is_explained_and_never_shown);

/// Tokens last this many seconds, and a backup several times as long.
const TOKEN_SECONDS: i64 = 3;

async fn a_completion_and_an_abort_never_both_take_effect(brand: Brand) {
    let dir = workspace();
    let server = Server::start_as(brand, dir.path()).await;
    let store = server.store().await;
    for round in 0..20 {
        let keys = [format!("race/{round}")];
        let upload = MultipartUpload::begin(&store, &keys[0], 1).await.unwrap();
        assert_eq!((store.head(&keys[0]).await.unwrap(), store.list(&keys[0]).await.unwrap()), (None, vec![]));
        // After an abort, the sweeper looks for the object. If it finds none, none may appear later.
        let sweep = async {
            // Each request gives the other side a longer lead.
            for _ in 0..round % 4 {
                store.probe().await.unwrap();
            }
            store.abort_stale_uploads(&keys).await.unwrap();
            store.head(&keys[0]).await.unwrap()
        };
        let (completed, seen) = tokio::join!(upload.complete_with(Bytes::from_static(b"record")), sweep);
        assert_eq!(seen.is_some(), completed.is_ok(), "round {round}: {completed:?}");
        assert_eq!(store.head(&keys[0]).await.unwrap().is_some(), completed.is_ok(), "round {round}: {completed:?}");
    }
}

async fn a_throttled_store_is_named_with_the_remedy(brand: Brand) {
    let dir = workspace();
    let server = Server::start_as(brand, dir.path()).await;
    let proxy = Proxy::start(&server.config.endpoint);
    proxy.inject(Fault::SlowDown, usize::MAX, 1, |_| true);
    let config = StoreConfig { endpoint: proxy.endpoint.clone(), ..server.config.clone() };
    let error = ObjectStore::connect(&config).await.unwrap().probe().await.unwrap_err();
    assert!(error.may_pass() && error.to_string().contains("spec.backup.maxRate"), "{error}");
}

async fn a_rate_limit_ends_neither_a_backup_nor_retention(brand: Brand) {
    let dir = workspace();
    let (postgres, server) = (Postgres::create(dir.path(), "primary", 1), Server::start_as(brand, dir.path()).await);
    let (proxy, mut location) = (Proxy::start(&server.config.endpoint), server.location());
    location.store.endpoint.clone_from(&proxy.endpoint);
    let store = ObjectStore::connect(&location.store).await.unwrap();
    let older = take(&postgres, &store, &mut location).await.0;

    proxy.inject(Fault::TooManyRequests, 6, 2, |head| head.starts_with("PUT") || head.starts_with("POST"));
    take(&postgres, &store, &mut location).await;
    assert_eq!(proxy.heal(), 6);
    proxy.inject(Fault::TooManyRequests, 3, 2, |head| head.starts_with("DELETE"));
    let options = keep_last(1);
    let plan = plan_prune(&store, &location, &options).await.unwrap();
    assert_eq!(apply_prune(&store, &location, &options, &plan).await.unwrap().backups, std::slice::from_ref(&older));
    assert_eq!((proxy.heal(), store.list(&location.backup_prefix(&older)).await.unwrap()), (3, vec![]));
}

async fn a_key_in_a_wrong_form_is_explained_and_never_shown(brand: Brand) {
    let dir = workspace();
    let server = Server::start_as(brand, dir.path()).await;
    let connection_string = "DefaultEndpointsProtocol=https;AccountName=shop;AccountKey=c2VjcmV0";
    let cases = match brand {
        Brand::Google => [
            ("serviceAccountKey", r#"{"private_key": "c2VjcmV0"}"#, "the whole JSON file"),
            ("key.txt", "c2VjcmV0", "serviceAccountKey"),
        ],
        _ => [
            ("accountKey", connection_string, "not the connection string"),
            ("CONNECTION_STRING", connection_string, "accountKey"),
        ],
    };
    for (name, text, advice) in cases {
        let folder = dir.path().join(name);
        fs::create_dir(&folder).unwrap();
        fs::write(folder.join(name), text).unwrap();
        let config = StoreConfig { credentials_dir: folder.display().to_string(), ..server.config.clone() };
        let said = chain(&ObjectStore::connect(&config).await.unwrap_err());
        assert!(said.contains(advice) && !said.contains("c2VjcmV0"), "{name}: {said}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs another store: make second-store"]
async fn on_azurite_a_sas_token_works_until_its_end_and_is_never_shown() {
    let dir = workspace();
    let server = Server::start(Brand::Azurite, dir.path()).await;
    let (azurite, folder) = (server.azurite().unwrap(), dir.path().join("sas"));
    fs::create_dir(&folder).unwrap();
    let write = |permissions: &str, end: Timestamp| {
        let token = azurite.sign(permissions, end);
        fs::write(folder.join("sasToken"), format!("?{token}\r\n")).unwrap();
        token.split_once("sig=").unwrap().1[..8].to_owned()
    };
    let now = Timestamp::from_second(Timestamp::now().as_second()).unwrap();
    let end = now + SignedDuration::from_hours(1);
    write("rwdl", end);
    let config = StoreConfig { credentials_dir: folder.display().to_string(), ..server.config.clone() };
    let store = ObjectStore::connect(&config).await.unwrap();
    let tried = check_store(&store, "pre/fix/").await;
    assert!(tried.len() >= 9 && tried.iter().all(|tried| tried.finding == Finding::Works), "{tried:#?}");
    assert_eq!(store.credentials_expire_at(), Some(end));

    for (permissions, end, advice) in
        [("rl", end, "may read, write, delete and list"), ("rwdl", now - SignedDuration::from_mins(1), "expired at")]
    {
        let signature = write(permissions, end);
        let error = store.put("a", "b".into()).await.unwrap_err();
        let said = format!("{} {error:?}", chain(&error));
        assert!(matches!(error, StoreError::WrongCredentials { .. }), "{said}");
        assert!(said.contains(advice) && said.contains("sasToken") && !said.contains(&signature), "{said}");
    }
    write("rwdl", end);
    store.put("a", "b".into()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs another store: make second-store"]
async fn on_azurite_retention_works_among_folders_and_with_rights_below_the_prefix_alone() {
    let dir = workspace();
    let (postgres, server) =
        (Postgres::create(dir.path(), "primary", 1), Server::start_as(Brand::Azurite, dir.path()).await);
    // A SAS token can be limited to a folder.
    let proxy = Proxy::start(&server.config.endpoint);
    proxy.inject(Fault::Expired, usize::MAX, 1, |head| !head.contains("pre/fix/"));
    let mut location = server.location();
    location.store.endpoint.clone_from(&proxy.endpoint);
    let store = ObjectStore::connect(&location.store).await.unwrap();
    let made = [take(&postgres, &store, &mut location).await.0, take(&postgres, &store, &mut location).await.0];
    let folders = ["base", "wal", "wal/00000001", "locks", "base/left-empty"].map(str::to_owned);
    for folder in folders.into_iter().chain(made.iter().map(|id| format!("base/{id}"))) {
        server.azurite().unwrap().create_folder(&format!("{BUCKET}/{}/{folder}", location.root()));
    }
    let options = keep_last(1);
    let plan = plan_prune(&store, &location, &options).await.unwrap();
    let done = apply_prune(&store, &location, &options, &plan).await.unwrap();
    assert!(done.backups == made[..1] && done.wal > 0, "{done:?}");
    assert_eq!(store.list_dirs(&format!("{}/base/", location.root())).await.unwrap(), made[1..]);
    assert_eq!(
        (server.azurite().unwrap().count_empty_blobs(BUCKET), proxy.heal()),
        (6, 0),
        "only that backup's folder is deleted"
    );
}

/// `pgherd` with these variables and flags. Each test names its own token server, so no other one is ever asked.
fn run(server: &Server, variable: (&str, &str), flags: &[&str]) -> Ended {
    let StoreConfig { endpoint, ca_file, .. } = &server.config;
    let mut command = Command::new(env!("CARGO_BIN_EXE_pgherd"));
    command.env(variable.0, variable.1).args(flags).args([
        "--endpoint",
        endpoint,
        "--bucket",
        BUCKET,
        "--cluster",
        "shop",
    ]);
    command.args(["--store-ca", ca_file.as_ref().unwrap()]).output().unwrap().into()
}

/// Makes a backup that takes about ten seconds, and verifies it.
fn back_up_slowly(dir: &Path, run: impl Fn(&[&str]) -> Ended) {
    let postgres = Postgres::create(dir, "primary", 1);
    postgres.fill_with_noise(10_000);
    let (host, port) = (postgres.sockets.to_str().unwrap(), postgres.port.to_string());
    let made = run(&["backup", "--host", host, "--port", &port, "--max-rate=4096"]);
    assert_eq!(run(&["verify"]).result()["id"], made.result()["id"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs another store: make second-store"]
async fn on_azurite_a_backup_outlasts_the_tokens_of_a_workload_identity() {
    let dir = workspace();
    let server = Server::start(Brand::Azurite, dir.path()).await;
    let tls = list_tls_files(&dir.path().join("store-tls"));
    let tokens = TokenServer::start_azure("127.0.0.1:0", &tls, TOKEN_SECONDS, |token| token == "of-the-pod");
    let (authority, file) = (format!("https://{}", tokens.address), dir.path().join("token"));
    let identity = [
        ["--azure-account", ACCOUNT],
        ["--azure-client-id", CLIENT_ID],
        ["--azure-tenant-id", TENANT_ID],
        ["--azure-token-file", file.to_str().unwrap()],
    ];
    let run = |flags: &[&str]| {
        run(
            &server,
            ("AZURE_AUTHORITY_HOST", &authority),
            &[flags, &identity.concat(), &["--azure-path-style"]].concat(),
        )
    };
    fs::write(&file, "of-another-pod").unwrap();
    let refused = run(&["list-backups"]);
    assert!(
        !refused.succeeded && refused.errors.contains("AADSTS70021") && refused.errors.contains("azure.clientId"),
        "{refused:?}"
    );
    fs::write(&file, "of-the-pod").unwrap();
    back_up_slowly(dir.path(), run);
    assert!(tokens.issued() > 2, "{} tokens", tokens.issued());
}

#[tokio::test(flavor = "multi_thread")]
async fn on_google_the_metadata_server_is_asked_only_for_workload_identity() {
    let dir = workspace();
    let (server, tokens) =
        (Server::start(Brand::Google, dir.path()).await, TokenServer::start_google(CLOUD_SECRET, TOKEN_SECONDS));
    let host = tokens.address.to_string();
    let run = |flags: &[&str]| run(&server, ("GCE_METADATA_HOST", &host), &[flags, &["--google"]].concat());
    let empty = dir.path().join("empty");
    fs::create_dir(&empty).unwrap();
    let refused = run(&["list-backups", "--credentials-dir", empty.to_str().unwrap()]);
    assert!(!refused.succeeded && refused.errors.contains("serviceAccountKey"), "{refused:?}");
    assert_eq!(tokens.issued(), 0);
    back_up_slowly(dir.path(), |flags| run(&[flags, &["--google-workload-identity"]].concat()));
    assert!(tokens.issued() > 2, "{} tokens", tokens.issued());
}

#[tokio::test(flavor = "multi_thread")]
async fn on_google_a_request_for_a_token_that_breaks_or_hangs_is_repeated() {
    let dir = workspace();
    let (server, tokens) =
        (Server::start(Brand::Google, dir.path()).await, TokenServer::start_google(CLOUD_SECRET, 60));
    let proxy = Proxy::start(&tokens.address.to_string());
    let variable = ("GCE_METADATA_HOST", proxy.endpoint.trim_start_matches("http://"));
    for (fault, times) in [(Fault::ResetAt(0), 3), (Fault::LostAnswer, 3), (Fault::SlowDown, 3), (Fault::Stall, 1)] {
        proxy.inject(fault, times, 1, |_| true);
        let listed = run(&server, variable, &["list-backups", "--google", "--google-workload-identity"]);
        // Only a request with a token can find out that the bucket is empty.
        assert!(listed.errors.contains("nothing is there"), "{fault:?}: {listed:?}");
        assert_eq!(proxy.heal(), times, "{fault:?}");
    }
}
