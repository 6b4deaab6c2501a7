//! Azurite as a cluster's first store, and as its mirror. It runs beside the test on loopback, and a relay lets the pods reach it.

use std::{
    collections::BTreeMap,
    fs,
    io::Write,
    net::SocketAddr,
    process::{Command, Stdio},
    sync::Mutex,
};

use jiff::Timestamp;
use pgherd_crds::v1alpha1::postgres_cluster::MirrorStatus;
use pgherd_e2e::{
    Result,
    certificates::put_certificate,
    cluster::{Cluster, PATIENCE},
    kubectl::{apply, kubectl},
    postgres::psql,
    store,
    wait::{Look, until},
};
use pgherd_test_stores::{
    Tls,
    azurite::{ACCOUNT, Azurite, render_key},
    tokens::{CLIENT_ID, TENANT_ID, TokenServer},
};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    net::{TcpStream, UnixListener},
    process::Child,
};
use tokio_util::task::AbortOnDropHandle;

use crate::{
    checks::{DIGEST, NOW, archive_segment, claim, fail_over, fill, take_backup, wait_complaint},
    in_namespace, manifests,
};

const SECRET: &str = "the-key-of-the-test";
/// A token lasts this long, and the backup more than twice as long.
const TOKEN_SECONDS: i64 = 8;

struct Azure {
    /// The control plane's address, at which the pods reach the relays.
    host: String,
    port: u16,
    tls: Tls,
    relays: Vec<(Child, AbortOnDropHandle<()>)>,
    _azurite: Azurite,
    folder: TempDir,
}

impl Azure {
    /// Also creates the container `backups`, and the Secret `azure-ca`. Each test has a `port` of its own.
    async fn start(cluster: &Cluster, port: u16) -> Result<Self> {
        let host = kubectl("default", &["get", "endpointslice/kubernetes", "-o=jsonpath={.endpoints[0].addresses[0]}"])
            .await?;
        put_certificate(&cluster.client, &cluster.namespace, "azure-ca", &[host.clone(), "127.0.0.1".to_owned()])
            .await?;
        let folder = tempfile::tempdir()?;
        let [certificate, key, ca] = ["tls.crt", "tls.key", "ca.crt"].map(|name| folder.path().join(name));
        for (name, file) in [("tls.crt", &certificate), ("tls.key", &key), ("ca.crt", &ca)] {
            let template = format!("-o=go-template={{{{index .data \"{name}\" | base64decode}}}}");
            fs::write(file, kubectl(&cluster.namespace, &["get", "secret/azure-ca", &template]).await? + "\n")?;
        }
        let tls = Tls { certificate, key, ca };
        let azurite = Azurite::start(folder.path(), SECRET, Some(&tls));
        azurite.create_container("backups");
        let address = azurite.endpoint.trim_start_matches("https://").parse()?;
        let mut azure = Self { host, port, tls, relays: Vec::new(), _azurite: azurite, folder };
        azure.relay(port, address)?;
        Ok(azure)
    }

    /// Leads a port of the control plane to an address on loopback. A unix socket crosses from one network namespace to the other.
    fn relay(&mut self, port: u16, to: SocketAddr) -> Result<()> {
        let socket = self.folder.path().join(port.to_string());
        let forwarding = tokio::spawn(forward(UnixListener::bind(&socket)?, to));
        let mut socat = tokio::process::Command::new("ip");
        socat.args([
            "netns",
            "exec",
            "kcp",
            "socat",
            &format!("TCP-LISTEN:{port},bind={},fork,reuseaddr,nodelay,backlog=64", self.host),
        ]);
        socat.arg(format!("UNIX-CONNECT:{}", socket.display())).kill_on_drop(true);
        self.relays.push((socat.spawn()?, AbortOnDropHandle::new(forwarding)));
        Ok(())
    }

    /// The field `objectStore`, without credentials.
    fn store(&self) -> Value {
        let endpoint = format!("https://{}:{}", self.host, self.port);
        json!({"endpoint": endpoint, "bucket": "backups", "pathStyle": true, "azure": {"account": ACCOUNT}, "caSecretRef": {"name": "azure-ca"}})
    }
}

async fn forward(listener: UnixListener, to: SocketAddr) {
    while let Ok((mut client, _)) = listener.accept().await {
        // The test kills pods, whose connections then break.
        tokio::spawn(
            async move { tokio::io::copy_bidirectional(&mut client, &mut TcpStream::connect(to).await?).await },
        );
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
        let tokens = TokenServer::start_azure("127.0.0.1:0", &azure.tls, TOKEN_SECONDS, move |token| {
            let Ok(mut reviewed) = reviewed.lock() else { return false };
            reviewed.entry(token.to_owned()).or_insert_with(|| review(token)).as_ref() == Some(&trusted)
        });
        azure.relay(10_001, tokens.address)?;
        let mut store = azure.store();
        store["azure"] = json!({"account": ACCOUNT, "clientId": CLIENT_ID, "tenantId": TENANT_ID});
        kubectl(namespace, &["create", "serviceaccount", "database"]).await?;
        let identity = format!("  serviceAccount: {{name: database}}\n  env: [{{name: AZURE_AUTHORITY_HOST, value: 'https://{}:10001'}}]\n", azure.host);
        let more = format!("{identity}{}  backup: {{objectStore: {store}, maxRate: 2Mi}}\n", manifests::REQUIRED);
        apply(namespace, &manifests::cluster("c", 3, &more)).await?;
        cluster.wait_ready(3).await?;
        psql(namespace, &cluster.primary().await?, "app", &fill(50_000)).await?;
        let backup = take_backup(client, namespace, "first", "c").await?.status.unwrap_or_default();
        claim(backup.bytes_done > Some(2 * TOKEN_SECONDS * (2 << 20)), || format!("one token was enough for {backup:?}"))?;
        claim(backup.destination.as_ref().is_some_and(|at| at.starts_with("az://backups/")), || format!("{backup:?}"))?;

        fail_over(&cluster, 3).await?;
        let primary = cluster.primary().await?;
        let expected = psql(namespace, &primary, "app", DIGEST).await?;
        psql(namespace, &primary, "app", "CREATE TABLE earlier ()").await?;
        let between = psql(namespace, &primary, "app", NOW).await?;
        psql(namespace, &primary, "app", "CREATE TABLE later ()").await?;
        archive_segment(namespace, &primary).await?;
        restore_to(&between, &store, &cluster, &identity, &expected).await
    })
    .await
}

async fn put_key(namespace: &str, secret: &str) -> Result<()> {
    let data = json!({"accountKey": render_key(secret)});
    let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "azure"}, "stringData": data});
    apply(namespace, &secret.to_string()).await.map(drop)
}

async fn wait_mirrored(cluster: &Cluster, time: Timestamp) -> Result<MirrorStatus> {
    until(&format!("the mirror to reach {time}"), PATIENCE, async || {
        let mirror = cluster.status().await?.backup.and_then(|window| window.mirror).unwrap_or_default();
        let latest = mirror.latest_time.as_deref().map(str::parse::<Timestamp>).transpose()?;
        Ok(if latest >= Some(time) { Look::Done(mirror) } else { Look::NotYet(format!("{mirror:?}")) })
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_failing_mirror_delays_nothing_and_a_working_one_replaces_the_lost_first_store() -> Result<()> {
    in_namespace("e2e-mirror", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let azure = Azure::start(&cluster, 10_002).await?;
        let mut second = azure.store();
        second["credentialsSecretRef"] = json!({"name": "azure"});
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
