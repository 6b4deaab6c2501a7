//! The two clusters of a soak, with their writers and their stores.

use std::{cell::RefCell, collections::BTreeSet, time::Instant};

use jiff::{SignedDuration, Timestamp};
use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    namespace,
    postgres::major,
    realistic::Fixture,
    requests, store,
    store_faults::StoreProxy,
    writer::WriterPod,
};
use serde_json::{Value, json};

use crate::{history::History, plan::Which};

const PLAIN: &str = "soak-plain";
const BACKED: &str = "soak-backed";
/// Each cluster has a namespace of its own, because a namespace has only one writer.
pub(crate) const NAMESPACES: [&str; 2] = [PLAIN, BACKED];
/// The prefixes of the first store and of the mirror in the tests' bucket.
pub(crate) const PREFIXES: [&str; 2] = [BACKED, "soak-mirror"];
pub(crate) const SCHEDULE: &str = "often";
pub(crate) const INSTANCES: u32 = 3;
/// How many backups and how many dumps are kept.
pub(crate) const KEEP_LAST: usize = 2;
/// The interval of backups and of the mirror. It is the shortest that differs clearly from the two minutes before a retry.
pub(crate) const OFTEN: SignedDuration = SignedDuration::from_mins(3);
/// The interval of test restores and dumps. The API allows no shorter one.
pub(crate) const HOURLY: SignedDuration = SignedDuration::from_hours(1);
/// All nodes share the processors of one machine. The Jobs request some of them, and would starve instances that request none.
const DEFAULT_REQUEST: &str = "apiVersion: v1\nkind: LimitRange\nmetadata: {name: processor}\n\
                               spec: {limits: [{type: Container, defaultRequest: {cpu: 100m}}]}";

pub(crate) struct Scene {
    /// It has the default settings, and no store.
    pub(crate) plain: Cluster,
    /// It has every kind of recurring Job.
    pub(crate) backed: Cluster,
    /// The writers of [`Self::clusters`].
    pub(crate) writers: [WriterPod; 2],
    /// What [`Self::clusters`] hold besides the rows of their writers.
    pub(crate) fixtures: [Fixture; 2],
    /// The way to the first store.
    pub(crate) proxy: StoreProxy,
    /// The uploads that were open before the soak.
    pub(crate) earlier_uploads: BTreeSet<String>,
    pub(crate) history: RefCell<History>,
    begun: Instant,
}

impl Scene {
    pub(crate) async fn begin(client: &Client) -> Result<Self> {
        let begun = Instant::now();
        store::await_answer().await?;
        remove().await?;
        for name in NAMESPACES {
            namespace::recreate(name).await?;
            requests::start_counting(name).await?;
            apply(name, DEFAULT_REQUEST).await?;
        }
        let earlier_uploads = store::open_uploads().await?;
        store::provide_credentials(client, BACKED).await?;
        let proxy = StoreProxy::start(client, BACKED).await?;
        let (plain, backed) = (Cluster::new(client, PLAIN, "plain"), Cluster::new(client, BACKED, "backed"));
        let start = async |cluster: &Cluster, spec| {
            create(cluster, INSTANCES, spec).await?;
            WriterPod::start_slow(client, &cluster.namespace, &cluster.name).await
        };
        // The history must see every backup, so pgherd makes none before the real schedule is there.
        let mut none = build_schedule(&backed.name);
        (none["metadata"]["name"], none["spec"]["suspend"]) = (json!("none"), json!(true));
        apply(BACKED, &none.to_string()).await?;
        let writers = tokio::try_join!(start(&plain, json!({})), start(&backed, build_backed_spec()?))?.into();
        let fixtures = tokio::try_join!(Fixture::load(&plain), Fixture::load(&backed))?.into();
        let history = RefCell::new(History::new(Timestamp::now()));
        apply(BACKED, &build_schedule(&backed.name).to_string()).await?;
        kubectl(BACKED, &["delete", "pgbs/none"]).await?;
        Ok(Self { plain, backed, writers, fixtures, proxy, earlier_uploads, history, begun })
    }

    pub(crate) fn clusters(&self) -> [&Cluster; 2] {
        [&self.plain, &self.backed]
    }

    pub(crate) fn cluster(&self, which: Which) -> &Cluster {
        match which {
            Which::Plain => &self.plain,
            Which::Backed => &self.backed,
        }
    }

    /// Prints a line with the time of day, which the logs have too, and the minutes since the start.
    pub(crate) fn note(&self, text: &str) {
        println!("{} {:5.1} min  {text}", Timestamp::now().strftime("%T"), self.begun.elapsed().as_secs_f64() / 60.0);
    }

    pub(crate) async fn set_idle(&self, is_idle: bool) -> Result<()> {
        for writer in &self.writers {
            writer.set_paused(is_idle).await?;
        }
        Ok(())
    }
}

/// Creates a cluster with these further fields of its spec, and waits until it is Ready.
pub(crate) async fn create(cluster: &Cluster, instances: u32, mut spec: Value) -> Result<()> {
    spec["version"] = json!(major().parse::<u32>()?);
    spec["instances"] = json!(instances);
    // Otherwise the status rightly warns of this role of the realistic database.
    spec["postgresql"]["pgHba"] = json!([{"database": "all", "user": "importer", "address": "all", "method": "md5"}]);
    spec["storage"] = json!({"size": "1Gi"});
    let object = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster",
        "metadata": {"name": cluster.name}, "spec": spec});
    apply(&cluster.namespace, &object.to_string()).await?;
    cluster.wait_ready(instances).await.map(drop)
}

/// The `objectStore` of a spec that reaches MinIO without the proxy.
pub(crate) fn build_store(prefix: &str) -> Result<Value> {
    let mut store = yaml_serde::from_str::<Value>(&store::object_store_yaml(0))?["objectStore"].take();
    store["prefix"] = json!(prefix);
    Ok(store)
}

fn build_backed_spec() -> Result<Value> {
    let mut backup: Value = yaml_serde::from_str(&StoreProxy::object_store_yaml(BACKED, 0))?;
    backup["mirror"] = json!({"objectStore": build_store(PREFIXES[1])?, "every": format!("{}m", OFTEN.as_mins()),
        "retention": {"keepLast": KEEP_LAST}});
    Ok(json!({"synchronous": {"mode": "Required"}, "backup": backup}))
}

fn build_schedule(cluster: &str) -> Value {
    let hourly = format!("{}h", HOURLY.as_hours());
    json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "BackupSchedule", "metadata": {"name": SCHEDULE},
        "spec": {"clusterRef": {"name": cluster}, "schedule": format!("*/{} * * * *", OFTEN.as_mins()),
            "retention": {"keepLast": KEEP_LAST},
            "verify": {"every": hourly, "sql": ["select count(*) > 0 from ledger"]},
            "dump": {"every": hourly, "keepLast": KEEP_LAST}}})
}

/// Deletes the namespaces of a soak, and its folders in the store.
pub(crate) async fn remove() -> Result<()> {
    tokio::try_join!(namespace::remove(PLAIN), namespace::remove(BACKED))?;
    for prefix in PREFIXES {
        store::forget(&format!("{prefix}/")).await?;
    }
    Ok(())
}
