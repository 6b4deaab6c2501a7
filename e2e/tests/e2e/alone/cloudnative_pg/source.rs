//! A cluster of CloudNativePG on the tests' image, and the steps of docs/cloudnative-pg.md that `move-in` leaves to the user.

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use pgherd_e2e::{
    Result,
    cloudnative_pg::PeerCluster,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, run},
    postgres::{major, psql},
    realistic::check_whole_copy,
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

use crate::checks::claim;

pub(super) const OLD: &str = "shop";
pub(super) const NEW: &str = "shop-pg";

pub(super) struct Source {
    namespace: String,
    /// The cluster of CloudNativePG.
    pub old: PeerCluster,
    /// The cluster that `move-in` creates.
    pub new: Cluster,
}

impl Source {
    pub(super) async fn create(client: &Client, namespace: &str) -> Result<Self> {
        apply(namespace, &include_str!("workload.yaml").replace("MAJOR", &major())).await?;
        let old = PeerCluster::create(namespace, OLD, json!({"instances": 2, "storage": {"size": "1Gi"}})).await?;
        Ok(Self { namespace: namespace.to_owned(), old, new: Cluster::new(client, namespace, NEW) })
    }

    /// Writes to the source until the future is dropped.
    pub(super) async fn keep_loading(&self) -> Result<()> {
        let sql = "CREATE TABLE IF NOT EXISTS load (id int); INSERT INTO load SELECT generate_series(1, 10000); SELECT pg_sleep(0.5)";
        let primary = self.old.primary().await?;
        loop {
            psql(&self.namespace, &primary, "app", sql).await?;
        }
    }

    /// A client that names both hosts, and has the old password.
    pub(super) async fn start_writer(&self) -> Result<WriterPod> {
        let (client, namespace) = (&self.new.client, &self.namespace);
        let read = async |name: &str, key: &str| -> Result<String> {
            let data = Api::<Secret>::namespaced(client.clone(), namespace).get(name).await?.data.unwrap_or_default();
            Ok(String::from_utf8(data.get(key).ok_or_else(|| format!("{name} has no {key}"))?.0.clone())?)
        };
        let authorities = read("shop-ca", "ca.crt").await? + &read("shop-pg-tls", "ca.crt").await?;
        let keys = json!({"username": "app", "dbname": "app", "password": read("shop-app", "password").await?, "ca.crt": authorities});
        let secret =
            json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "writer-app"}, "stringData": keys});
        apply(namespace, &secret.to_string()).await?;
        WriterPod::start_for_hosts(
            client,
            namespace,
            "writer",
            &format!("{OLD}-rw.{namespace}.svc,{NEW}-rw.{namespace}.svc"),
        )
        .await
    }

    /// What a call leaves behind that is killed right after its fence.
    pub(super) async fn fence_as_interrupted_move(&self) -> Result<()> {
        let annotations = json!({"cnpg.io/fencedInstances": r#"["*"]"#, "pgherd.dev/move-in": "shop-pg/killed"});
        self.old.patch(&[], json!({"metadata": {"annotations": annotations}})).await
    }

    /// The cluster of each instance that runs as a primary. An instance without a server does not answer.
    pub(super) async fn list_writers(&self) -> Result<Vec<&'static str>> {
        let mut writers = Vec::new();
        // The new cluster is asked first. If it is a primary then, the source must be stopped for good.
        for (cluster, pod) in [(NEW, "shop-pg-0"), (NEW, "shop-pg-1"), (OLD, "shop-1"), (OLD, "shop-2")] {
            if psql(&self.namespace, pod, "postgres", "SELECT pg_is_in_recovery()")
                .await
                .is_ok_and(|answer| answer == "f")
            {
                writers.push(cluster);
            }
        }
        Ok(writers)
    }

    /// Waits for a writer, and fails at once if that is not the expected one.
    pub(super) async fn require_writers(&self, expected: &[&str]) -> Result<()> {
        let writers = until("a server that takes writes", TIMEOUT, async || {
            let writers = self.list_writers().await?;
            Ok(if writers.is_empty() { Polled::NotYet("none".to_owned()) } else { Polled::Done(writers) })
        })
        .await?;
        claim(writers == expected, || format!("{writers:?} take writes instead of {expected:?}"))
    }

    pub(super) async fn wait_no_lockouts(&self) -> Result<()> {
        until("a status without lockouts", TIMEOUT, async || {
            let lockouts = self.new.status().await?.standby.unwrap_or_default().lockouts;
            Ok(Polled::done_if(lockouts.is_empty(), || format!("{lockouts:?}")))
        })
        .await
    }

    /// Checks that the new cluster has every acknowledged row, and that its replica, the source, has the same contents.
    pub(super) async fn check_equal(&self, writer: &WriterPod) -> Result<()> {
        check_rows(writer).await?;
        writer.pause_and_settle().await?;
        let primary = self.new.primary().await?;
        let end = psql(&self.namespace, &primary, "postgres", "SELECT pg_current_wal_lsn()").await?;
        self.wait_true(&format!("SELECT pg_last_wal_replay_lsn() >= '{end}'")).await?;
        check_whole_copy(&self.namespace, &primary, &self.old.primary().await?).await?;
        writer.set_paused(false).await
    }

    pub(super) async fn admits_without_tls(&self, cluster: &str) -> Result<bool> {
        let secret = Api::<Secret>::namespaced(self.new.client.clone(), &self.namespace).get("shop-app").await?;
        let password = secret.data.unwrap_or_default().remove("password").ok_or("shop-app has no password")?;
        let script = format!(
            "read -r PGPASSWORD; export PGPASSWORD; psql -Atc 'SELECT 1' 'host={cluster}-rw user=app sslmode=disable'"
        );
        let (primary, input) = (self.old.primary().await?, format!("{}\n", String::from_utf8(password.0)?));
        let arguments = ["-n", &self.namespace, "exec", "-i", &primary, "-c", "postgres", "--", "sh", "-c", &script];
        Ok(run("kubectl", &arguments, Some(&input)).await?.trim() == "1")
    }

    /// Stops the new cluster, and promotes the source once it has every commit.
    pub(super) async fn hand_back(&self) -> Result<()> {
        self.new.scale(0).await?;
        let checkpoint = until("the shutdown checkpoint", TIMEOUT, async || {
            Ok(self
                .new
                .status()
                .await?
                .shutdown_checkpoint
                .map_or_else(|| Polled::NotYet("none".to_owned()), Polled::Done))
        })
        .await?;
        self.wait_true(&format!("SELECT pg_last_wal_replay_lsn() - '{checkpoint}' BETWEEN 1 AND 200")).await?;
        self.old.patch(&[], json!({"spec": {"replica": {"enabled": false}, "smartShutdownTimeout": 1}})).await?;
        // CloudNativePG restarts its primary once more for this setting.
        self.wait_true("SELECT NOT pg_is_in_recovery() AND current_setting('archive_mode') = 'on'").await?;
        self.old.wait_healthy(|_| true).await
    }

    async fn wait_true(&self, query: &str) -> Result<()> {
        until(query, TIMEOUT, async || {
            let answer = psql(&self.namespace, &self.old.primary().await?, "postgres", query).await?;
            Ok(Polled::done_if(answer == "t", || answer))
        })
        .await
    }
}

/// Checks that the writer goes on, and that the side which takes its writes has every acknowledged row.
pub(super) async fn check_rows(writer: &WriterPod) -> Result<()> {
    writer.wait_progress(20).await?;
    writer.pause_and_settle().await?;
    let found = writer.verify().await?;
    claim(found.lost + found.phantom + found.failed_present + found.vanished == 0, || format!("{found:?}"))?;
    writer.set_paused(false).await
}
