//! Two regions, each with a namespace and a bucket of its own. One has the source and the other its standby. A writer tries both sides, as an
//! application with two hosts does, so it would also reach a side that takes writes by mistake.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, api::PostParams};
use pgherd_crds::v1alpha1::postgres_cluster::StandbyWay;
use serde_json::{Value, json};

use crate::{
    Result,
    certificates::put_certificate,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    namespace::with_two_namespaces,
    postgres::{major, psql},
    store::{self, mc},
    store_faults::{self, StoreProxy},
    wait::{Polled, until},
    writer::WriterPod,
};

/// The cluster's name in both regions.
pub const NAME: &str = "c";
/// Of each side. A commit waits for the one replica.
pub const INSTANCES: u32 = 2;
/// A count and a checksum of the ledger's table.
pub const DIGEST: &str = "SELECT count(*) || ' ' || md5(string_agg(ledger::text, ',' ORDER BY id)) FROM ledger";

/// How the standby gets the WAL of its source.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// Only from the object store.
    Archive,
    /// From the primary, with the object store behind it.
    Stream,
}

/// One of the two sides.
pub struct Region {
    way: Way,
    /// Its cluster.
    pub cluster: Cluster,
    /// Where that cluster archives, as `objectStore` in a spec.
    pub store: Value,
}

/// Both sides in their present roles.
pub struct Regions {
    /// The side that takes writes.
    pub source: Region,
    /// The other side.
    pub standby: Region,
    /// It runs in the namespace of the first standby.
    pub writer: WriterPod,
    /// The only way to the first source's bucket. It runs in that source's namespace.
    pub proxy: StoreProxy,
    returns: u32,
}

/// Runs a test with the namespaces and buckets `NAME-south` and `NAME-north`. The source is in the south, and its standby is Ready.
///
/// # Errors
/// The test's error, or the regions could not be set up.
pub async fn with_regions(
    client: &Client,
    name: &str,
    way: Way,
    test: impl AsyncFnOnce(Regions) -> Result<()>,
) -> Result<()> {
    let [south, north] = ["south", "north"].map(|side| format!("{name}-{side}"));
    let in_both = async || test(Box::pin(Regions::create(client, &south, &north, way)).await?).await;
    with_two_namespaces([&south, &north], in_both).await?;
    for bucket in [&south, &north] {
        mc(&["rb", "--force", &format!("local/{bucket}")]).await?;
    }
    Ok(())
}

impl Regions {
    async fn create(client: &Client, south: &str, north: &str, way: Way) -> Result<Self> {
        store::await_answer().await?;
        for namespace in [south, north] {
            let bucket = format!("local/{namespace}");
            mc(&["mb", "--ignore-existing", &bucket]).await?;
            mc(&["rm", "--recursive", "--force", &bucket]).await?;
            store::provide_credentials(client, namespace).await?;
            kubectl(namespace, &["create", "secret", "generic", "login", "--from-literal=password=in-both-regions"])
                .await?;
        }
        for (own, other) in [(south, north), (north, south)] {
            let uri =
                format!("--from-literal=uri=postgresql://standby:in-both-regions@c-rw.{other}.svc?sslmode=require");
            kubectl(own, &["create", "secret", "generic", "source", &uri]).await?;
        }
        let proxy = StoreProxy::start(client, south).await?;
        let hosts = [south, north].map(|side| ["c-rw", "c-ro", "*.c-pods"].map(|host| format!("{host}.{side}.svc")));
        put_certificate(client, south, "server", hosts.as_flattened()).await?;
        for secret in ["server", store_faults::NAME] {
            copy_secret(client, secret, south, north).await?;
        }
        let source = Region::new(client, south, &StoreProxy::object_store_yaml(south, 0), way)?;
        let standby = Region::new(client, north, &store::object_store_yaml(0), way)?;

        source.apply(None).await?;
        source.cluster.wait_ready(INSTANCES).await?;
        run("kubectl", &["pgherd", "backup", NAME, "-n", south, "--timeout=5m"], None).await?;
        standby.apply(Some(&source)).await?;
        standby.wait_following().await?;
        let writer = WriterPod::start_for_two(client, north, NAME, south).await?;
        Ok(Self { source, standby, writer, proxy, returns: 0 })
    }

    /// Makes the planned move with one command, and returns what that printed. The roles stay as they were until [`Self::bring_back`].
    ///
    /// # Errors
    /// The command failed.
    pub async fn take_over(&self) -> Result<String> {
        let (from, to) = (&self.source.cluster.namespace, &self.standby.cluster.namespace);
        let line = format!("pgherd take-over {NAME} -n {to} --from-namespace {from} --confirm {NAME} --timeout=5m");
        run("kubectl", &line.split(' ').collect::<Vec<_>>(), None).await
    }

    /// After a move, the former source is deleted and applied again as the standby, over its volumes.
    ///
    /// # Errors
    /// It was not Ready in time.
    pub async fn bring_back(&mut self) -> Result<()> {
        std::mem::swap(&mut self.source, &mut self.standby);
        let former = &self.standby.cluster.namespace;
        kubectl(former, &["wait", "--for=condition=Ready", "pgc", NAME, "--timeout=5m"]).await?;
        kubectl(former, &["delete", "pgc", NAME, "--timeout=5m"]).await?;
        self.returns += 1;
        self.standby.store["prefix"] = json!(format!("return-{}", self.returns));
        self.standby.apply(Some(&self.source)).await?;
        self.standby.wait_following().await?;
        self.source.cluster.wait_ready(INSTANCES).await.map(drop)
    }

    /// Stops the writer. Checks that the source has every row that was acknowledged, and that all instances of both sides come to the same
    /// checksum. Returns the number of those rows.
    ///
    /// # Errors
    /// One of these claims is wrong.
    pub async fn check_rows(&self) -> Result<u64> {
        self.writer.wait_progress(20).await?;
        self.writer.set_paused(true).await?;
        let verified = self.writer.verify().await?;
        if verified.lost + verified.phantom + verified.failed_present + verified.vanished > 0 {
            return Err(format!("the ledger does not fit the table: {verified:?}").into());
        }
        until("all instances of both sides to have one checksum", TIMEOUT, async || {
            self.source.ask("SELECT pg_switch_wal()").await?;
            let digests = self.ask_all(async |namespace, pod| psql(namespace, pod, "app", DIGEST).await).await?;
            let is_level = digests.values().min() == digests.values().max();
            Ok(if is_level { Polled::Done(verified.acknowledged) } else { Polled::NotYet(format!("{digests:?}")) })
        })
        .await
    }

    /// For each instance, the inode and the birth time of a file in its data directory. A new copy of the data has other ones.
    ///
    /// # Errors
    /// An instance did not answer.
    pub async fn identify_data(&self) -> Result<BTreeMap<String, String>> {
        self.ask_all(async |namespace, pod| {
            let file = psql(namespace, pod, "postgres", "SHOW data_directory").await? + "/PG_VERSION";
            kubectl(namespace, &["exec", pod, "-c", "postgres", "--", "stat", "-c", "%i %W", &file]).await
        })
        .await
    }

    async fn ask_all(&self, ask: impl AsyncFn(&str, &str) -> Result<String>) -> Result<BTreeMap<String, String>> {
        let mut answers = BTreeMap::new();
        for namespace in [&self.source.cluster.namespace, &self.standby.cluster.namespace] {
            for pod in (0..INSTANCES).map(|ordinal| format!("{NAME}-{ordinal}")) {
                answers.insert(format!("{namespace}/{pod}"), ask(namespace, &pod).await?);
            }
        }
        Ok(answers)
    }
}

impl Region {
    fn new(client: &Client, namespace: &str, store_yaml: &str, way: Way) -> Result<Self> {
        let mut store = yaml_serde::from_str::<Value>(store_yaml)?["objectStore"].take();
        (store["bucket"], store["prefix"]) = (json!(namespace), json!("first"));
        Ok(Self { way, cluster: Cluster::new(client, namespace, NAME), store })
    }

    /// Waits until this standby is Ready, and streams if it is to.
    ///
    /// # Errors
    /// That did not happen in time.
    pub async fn wait_following(&self) -> Result<()> {
        self.cluster.wait_ready(INSTANCES).await?;
        let expected = if self.way == Way::Stream { (Some(StandbyWay::Stream), Some(0)) } else { (None, None) };
        until("the standby to follow in its way", TIMEOUT, async || {
            let found = self.cluster.status().await?.standby.unwrap_or_default();
            Ok(Polled::done_if((found.via.clone(), found.seconds_at_risk) == expected, || format!("{found:?}")))
        })
        .await
    }

    /// Runs SQL on the primary.
    ///
    /// # Errors
    /// There is no primary, or psql failed.
    pub async fn ask(&self, sql: &str) -> Result<String> {
        psql(&self.cluster.namespace, &self.cluster.primary().await?, "app", sql).await
    }

    /// Applies the cluster, as a standby if `source` is given.
    ///
    /// # Errors
    /// The API server refused it.
    pub async fn apply(&self, source: Option<&Self>) -> Result<()> {
        let mut spec = json!({
            "version": major().parse::<u32>()?, "instances": INSTANCES, "storage": {"size": "1Gi"},
            "synchronous": {"mode": "Required"},
            "postgresql": {"parameters": {"track_commit_timestamp": "on"}},
            "roles": [{"name": "app", "passwordSecretRef": {"name": "login"}, "databases": [{"name": "app"}]}],
            "tls": {"secretRef": {"name": "server"}},
            "backup": {"objectStore": self.store},
        });
        if self.way == Way::Stream {
            let role = json!({"name": "standby", "replication": true, "passwordSecretRef": {"name": "login"}});
            spec["roles"].as_array_mut().ok_or("no roles")?.push(role);
            spec["outsideReplica"] = json!({"role": "standby"});
        }
        if let Some(source) = source {
            let mut from = json!({"cluster": NAME, "objectStore": source.store});
            if self.way == Way::Stream {
                from["connectionSecretRef"] = json!({"name": "source"});
            }
            spec["bootstrap"] = json!({"recovery": {"from": from, "target": {"standby": {}}}});
        }
        let object = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": NAME}, "spec": spec});
        apply(&self.cluster.namespace, &object.to_string()).await.map(drop)
    }
}

pub(crate) async fn copy_secret(client: &Client, name: &str, from: &str, to: &str) -> Result<()> {
    let data = Api::<Secret>::namespaced(client.clone(), from).get(name).await?.data;
    let metadata = kube::core::ObjectMeta { name: Some(name.to_owned()), ..Default::default() };
    Api::namespaced(client.clone(), to)
        .create(&PostParams::default(), &Secret { metadata, data, ..Default::default() })
        .await?;
    Ok(())
}
