//! Azurite as a cluster's first store, and as its mirror. It runs beside the test on loopback, and a relay lets the pods reach it.

use std::{
    collections::BTreeMap,
    io::Write,
    process::{Command, Stdio},
    sync::Mutex,
};

use jiff::Timestamp;
use pgherd_core::backup::chain::warn_of_increment;
use pgherd_crds::v1alpha1::postgres_cluster::MirrorStatus;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    store,
    wait::{Polled, until},
};
use pgherd_test_kit::{
    azurite::{ACCOUNT, Azurite, render_key},
    tokens::{CLIENT_ID, TENANT_ID, TokenServer},
};
use serde_json::{Value, json};

use super::{
    incremental::take_incremental,
    outside::{Outside, restore_with_the_plugin},
    plugin::call::Plugin,
    verification::{verify, wait_verified},
};
use crate::{
    checks::{DIGEST, NOW, archive_segment, claim, fail_over, fill, take_backup, wait_complaint, wait_first_backup},
    in_namespace, manifests,
};

const SECRET: &str = "the-key-of-the-test";
/// A token lasts this long, and the backup more than twice as long.
const TOKEN_SECONDS: i64 = 8;

struct Azure {
    // The server must stop before its folder is deleted.
    _azurite: Azurite,
    outside: Outside,
    port: u16,
}

impl Azure {
    /// Also creates the container `backups`. Each test has a `port` of its own.
    async fn start(cluster: &Cluster, port: u16) -> Result<Self> {
        let mut outside = Outside::prepare(cluster).await?;
        let azurite = Azurite::start(outside.folder.path(), SECRET, Some(&outside.tls));
        azurite.create_container("backups");
        outside.relay(port, azurite.endpoint.trim_start_matches("https://").parse()?)?;
        Ok(Self { _azurite: azurite, outside, port })
    }

    /// The field `objectStore`, without credentials.
    fn store(&self) -> Value {
        let mut store = self.outside.store(self.port);
        (store["pathStyle"], store["azure"]) = (json!(true), json!({"account": ACCOUNT}));
        store
    }

    /// The same, with the Secret that [`put_key`] writes.
    fn store_with_key(&self) -> Value {
        let mut store = self.store();
        store["credentialsSecretRef"] = json!({"name": "azure"});
        store
    }
}

/// The account whose token this is, if the API server has issued it for Azure.
fn review(token: &str) -> Option<String> {
    let spec = json!({"token": token, "audiences": ["api://AzureADTokenExchange"]});
    let request = json!({"apiVersion": "authentication.k8s.io/v1", "kind": "TokenReview", "spec": spec});
    let mut kubectl = Command::new("kubectl");
    kubectl.args(["create", "--validate=false", "-f-", "-o=jsonpath={.status.user.username}"]);
    let mut child = kubectl.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().ok()?;
    child.stdin.take()?.write_all(request.to_string().as_bytes()).ok()?;
    String::from_utf8(child.wait_with_output().ok()?.stdout).ok()
}

/// Makes a cluster from the store, and checks that it has the table `earlier` but not `later`.
async fn restore_to(time: &str, store: &Value, cluster: &Cluster, more: &str, expected: &str) -> Result<()> {
    let recovery = json!({"from": {"cluster": "c", "objectStore": store}, "target": {"time": time}});
    let (namespace, more) = (&cluster.namespace, format!("{more}  bootstrap: {{recovery: {recovery}}}\n"));
    apply(namespace, &manifests::cluster("restored", 1, &more)).await?;
    Cluster::new(&cluster.client, namespace, "restored").wait_ready(1).await?;
    let found = psql(namespace, "restored-0", "app", DIGEST).await?;
    let tables = psql(namespace, "restored-0", "app", "SELECT to_regclass('earlier'), to_regclass('later')").await?;
    claim(found == expected && tables == "earlier|", || {
        format!("at {time} it has {found} instead of {expected}, and {tables}")
    })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a Kubernetes: make e2e"]
async fn with_workload_identity_a_cluster_is_backed_up_fails_over_and_is_restored_to_a_time() -> Result<()> {
    in_namespace("e2e-azure", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let mut azure = Azure::start(&cluster, 10_000).await?;
        let (trusted, reviewed) = (format!("system:serviceaccount:{namespace}:database"), Mutex::new(BTreeMap::new()));
        let tokens = TokenServer::start_azure("127.0.0.1:0", &azure.outside.tls, TOKEN_SECONDS, move |token| {
            let Ok(mut reviewed) = reviewed.lock() else { return false };
            reviewed.entry(token.to_owned()).or_insert_with(|| review(token)).as_ref() == Some(&trusted)
        });
        azure.outside.relay(10_001, tokens.address)?;
        let mut store = azure.store();
        store["azure"] = json!({"account": ACCOUNT, "clientId": CLIENT_ID, "tenantId": TENANT_ID});
        kubectl(namespace, &["create", "serviceaccount", "database"]).await?;
        let identity = format!("  serviceAccount: {{name: database}}\n  env: [{{name: AZURE_AUTHORITY_HOST, value: 'https://{}:10001'}}]\n", azure.outside.host);
        let more = format!("{identity}{}  backup: {{objectStore: {store}, maxRate: 2Mi}}\n", manifests::REQUIRED);
        apply(namespace, &manifests::cluster("c", 3, &more)).await?;
        cluster.wait_ready(3).await?;
        wait_first_backup(&cluster).await?;
        psql(namespace, &cluster.primary().await?, "app", &fill(50_000)).await?;
        let backup = take_backup(client, namespace, "b", "c").await?.status.unwrap_or_default();
        claim(backup.bytes_done > Some(2 * TOKEN_SECONDS * (2 << 20)), || format!("one token was enough for {backup:?}"))?;
        claim(backup.destination.as_ref().is_some_and(|at| at.starts_with("az://backups/")), || format!("{backup:?}"))?;
        verify(namespace, "select count(*) = 50000 from goods").await?;
        wait_verified(client, namespace, "True").await?;

        fail_over(&cluster, 3).await?;
        let primary = cluster.primary().await?;
        let expected = psql(namespace, &primary, "app", DIGEST).await?;
        psql(namespace, &primary, "app", "CREATE TABLE earlier ()").await?;
        let between = psql(namespace, &primary, "app", NOW).await?;
        psql(namespace, &primary, "app", "CREATE TABLE later ()").await?;
        archive_segment(namespace, &primary).await?;
        restore_to(&between, &store, &cluster, &identity, &expected).await?;
        restore_with_the_plugin(&cluster, &between, &expected).await
    })
    .await
}

async fn put_key(namespace: &str, secret: &str) -> Result<()> {
    let data = json!({"accountKey": render_key(secret)});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "azure"}, "stringData": data});
    apply(namespace, &secret.to_string()).await.map(drop)
}

async fn wait_mirrored(cluster: &Cluster, time: Timestamp) -> Result<MirrorStatus> {
    until(&format!("the mirror to reach {time}"), TIMEOUT, async || {
        let mirror = cluster.status().await?.backup.and_then(|window| window.mirror).unwrap_or_default();
        let latest = mirror.latest_time.as_deref().map(str::parse::<Timestamp>).transpose()?;
        Ok(if latest >= Some(time) { Polled::Done(mirror) } else { Polled::NotYet(format!("{mirror:?}")) })
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_failing_mirror_delays_nothing_and_a_working_one_replaces_the_lost_first_store() -> Result<()> {
    in_namespace("e2e-mirror", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let azure = Azure::start(&cluster, 10_002).await?;
        let second = azure.store_with_key();
        put_key(namespace, "a wrong key").await?;
        let more = format!("{}    mirror: {{objectStore: {second}, every: 1m}}\n", manifests::backup_to_store());
        apply(namespace, &manifests::cluster("c", 2, &more)).await?;
        cluster.wait_ready(2).await?;
        let primary = cluster.primary().await?;
        psql(namespace, &primary, "app", &fill(100_000)).await?;
        let expected = psql(namespace, &primary, "app", DIGEST).await?;
        take_backup(client, namespace, "first", "c").await?;
        println!(
            "{}",
            wait_complaint(&cluster, "MirrorCurrent", "spec.backup.mirror.objectStore.credentialsSecretRef").await?
        );
        archive_segment(namespace, &primary).await?;
        let pod = kubectl(namespace, &["get", "pod", &primary, "-o=yaml"]).await?;
        claim(!pod.contains("secretName: azure"), || "an instance has the mirror's keys".to_owned())?;

        put_key(namespace, SECRET).await?;
        fail_over(&cluster, 2).await?;
        let primary = cluster.primary().await?;
        psql(namespace, &primary, "app", "CREATE TABLE earlier ()").await?;
        let committed = psql(namespace, &primary, "app", NOW).await?.parse()?;
        psql(namespace, &primary, "app", "CREATE TABLE beyond ()").await?;
        archive_segment(namespace, &primary).await?;
        let mirror = wait_mirrored(&cluster, committed).await?;
        cluster.wait_condition("MirrorCurrent", "True").await?;
        println!("{}", json!(mirror));

        psql(namespace, &primary, "app", "CREATE TABLE later ()").await?;
        kubectl(namespace, &["delete", "pgc/c", "pgb/first", "--timeout=120s"]).await?;
        store::forget(&format!("{namespace}/")).await?;
        restore_to(&mirror.latest_time.unwrap_or_default(), &second, &cluster, "", &expected).await
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_mirror_that_is_added_later_follows_incremental_backups_a_restore_in_place_and_hibernation() -> Result<()> {
    in_namespace("e2e-mirror-later", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let second = Azure::start(&cluster, 10_003).await?;
        let summaries = "  postgresql: {parameters: {summarize_wal: 'on'}}\n";
        apply(namespace, &manifests::cluster("c", 1, &format!("{summaries}{}", manifests::backup_to_store()))).await?;
        cluster.wait_ready(1).await?;
        take_backup(client, namespace, "first", "c").await?;
        psql(namespace, "c-0", "app", &fill(10_000)).await?;
        let expected = psql(namespace, "c-0", "app", DIGEST).await?;

        // Backups and restores don't depend on a mirror that fails.
        put_key(namespace, "a wrong key").await?;
        cluster
            .patch(json!({"spec": {"backup": {"mirror": {"objectStore": second.store_with_key(), "every": "1m"}}}}))
            .await?;
        wait_complaint(&cluster, "MirrorCurrent", "credentialsSecretRef").await?;
        let incremental = take_incremental(client, namespace, "second").await?;
        let is_trusted = incremental.server_version.and_then(warn_of_increment).is_none();
        claim(incremental.parent.is_some() == is_trusted, || {
            format!("the backup has the wrong kind: {incremental:?}")
        })?;
        psql(namespace, "c-0", "app", "CREATE TABLE earlier ()").await?;
        let between = psql(namespace, "c-0", "app", NOW).await?;
        psql(namespace, "c-0", "app", "CREATE TABLE later ()").await?;
        archive_segment(namespace, "c-0").await?;
        let plugin = Plugin::with_role(namespace, "edit").await?;
        plugin.expect(&format!("restore c --to {between} --in-place --confirm c"), 0, "has what was committed").await?;

        cluster.wait_ready(1).await?;
        let restored = psql(namespace, "c-0", "app", NOW).await?.parse()?;
        psql(namespace, "c-0", "app", "CREATE TABLE beyond ()").await?;
        cluster.scale(0).await?;
        cluster.wait_hibernated().await?;
        put_key(namespace, SECRET).await?;
        let mirror = wait_mirrored(&cluster, restored).await?;
        claim(mirror.backups >= Some(2), || format!("the mirror lacks a backup: {mirror:?}"))?;

        kubectl(namespace, &["delete", "pgc/c", "--timeout=120s"]).await?;
        store::forget(&format!("{namespace}/")).await?;
        restore_to(&mirror.latest_time.unwrap_or_default(), &second.store_with_key(), &cluster, "", &expected).await
    })
    .await
}
