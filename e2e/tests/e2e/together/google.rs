//! The proxy that speaks as Google Cloud Storage does, as a cluster's store. The pods get a key file, so they ask no metadata server.

use std::{
    fs,
    net::{SocketAddr, TcpListener},
    path::Path,
    process::Stdio,
};

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, run},
    postgres::psql,
    wait::{Polled, until},
};
use pgherd_test_kit::google::{GoogleProxy, open_bucket, render_key_file};
use serde_json::json;
use tokio::process::{Child, Command};

use super::{
    outside::{Outside, restore_with_the_plugin},
    verification::{verify, wait_verified},
};
use crate::{
    checks::{DIGEST, NOW, archive_segment, claim, fail_over, fill, source_of, take_backup, wait_first_backup},
    in_namespace, manifests,
};

const PORT: u16 = 10_010;
/// It is the id of the service account's key, and both the user and the password of MinIO.
const KEY: &str = "the-key-of-the-test";

/// Starts a MinIO on loopback, whose bucket `backups` the proxy may use.
async fn start_minio(folder: &Path) -> Result<(Child, SocketAddr)> {
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    fs::create_dir_all(folder.join("backups"))?;
    let mut minio = Command::new("minio");
    minio
        .args(["server", "--quiet", "--address", &address.to_string(), "--console-address", "127.0.0.1:0"])
        .arg(folder);
    minio.envs([("MINIO_ROOT_USER", KEY), ("MINIO_ROOT_PASSWORD", KEY), ("MINIO_UPDATE", "off")]);
    let child = minio.stdout(Stdio::null()).kill_on_drop(true).spawn()?;
    let health = format!("http://{address}/minio/health/cluster");
    until("MinIO", TIMEOUT, async || run("curl", &["-sSf", "--noproxy", "*", &health], None).await.map(Polled::Done))
        .await?;
    open_bucket(address, "backups", KEY, KEY);
    Ok((child, address))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a Kubernetes: make e2e"]
async fn with_a_key_file_a_cluster_is_backed_up_verified_scaled_and_restored_after_a_failover() -> Result<()> {
    in_namespace("e2e-google", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let mut outside = Outside::prepare(&cluster).await?;
        let (_minio, address) = start_minio(&outside.folder.path().join("minio")).await?;
        let proxy = GoogleProxy::start(address, "backups", KEY, Some(&outside.tls));
        outside.relay(PORT, proxy.trim_start_matches("https://").parse()?)?;
        let mut store = outside.store(PORT);
        (store["google"], store["credentialsSecretRef"]) = (json!({}), json!({"name": "google"}));
        let data = json!({"serviceAccountKey": render_key_file(KEY)});
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "google"}, "stringData": data});
        apply(namespace, &secret.to_string()).await?;
        apply(namespace, &manifests::cluster("c", 1, &format!("  backup: {{objectStore: {store}}}\n"))).await?;
        cluster.wait_ready(1).await?;
        wait_first_backup(&cluster).await?;
        psql(namespace, "c-0", "app", &fill(50_000)).await?;
        let backup = take_backup(client, namespace, "b", "c").await?.status.unwrap_or_default();
        claim(backup.destination.as_ref().is_some_and(|at| at.starts_with("gs://backups/")), || format!("{backup:?}"))?;
        verify(namespace, "select count(*) = 50000 from goods").await?;
        wait_verified(client, namespace, "True").await?;

        cluster.scale(2).await?;
        cluster.wait_ready(2).await?;
        let source = source_of(&cluster, "c-1").await?;
        claim(source.source == "backup", || format!("the new replica was not built from the backup: {source:?}"))?;
        fail_over(&cluster, 2).await?;
        let primary = cluster.primary().await?;
        let (expected, time) =
            (psql(namespace, &primary, "app", DIGEST).await?, psql(namespace, &primary, "app", NOW).await?);
        psql(namespace, &primary, "app", "TRUNCATE goods").await?;
        archive_segment(namespace, &primary).await?;
        restore_with_the_plugin(&cluster, &time, &expected).await
    })
    .await
}
