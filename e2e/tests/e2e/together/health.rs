//! "All is well" is said only when it is: a replica that serves old rows, a damaged page and a pooler that refuses logins are all found.
//! Setting up backups for the first time is no such fault.

use std::collections::BTreeSet;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use super::plugin::call::Plugin;
use crate::{checks::claim, in_namespace, manifests};

const SPEC: &str = "  pooler: {instances: 1}\n  services: {maxReplicaLag: 20s}\n  \
    postgresql: {parameters: {max_standby_streaming_delay: '-1'}}\n";

struct Scene<'a> {
    namespace: &'a str,
    cluster: Cluster,
    plugin: Plugin,
    /// The roles stay like this until backups are set up.
    primary: &'a str,
    replica: &'a str,
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_status_names_faults_that_clients_notice_and_no_others() -> Result<()> {
    in_namespace("e2e-health", async |client, namespace| {
        apply(namespace, &manifests::cluster("shop", 2, SPEC)).await?;
        let plugin = Plugin::with_role(namespace, "edit").await?;
        let cluster = Cluster::new(client, namespace, "shop");
        cluster.wait_ready(2).await?;
        let (primary, replica) =
            if cluster.primary().await? == "shop-0" { ("shop-0", "shop-1") } else { ("shop-1", "shop-0") };
        let scene = Scene { namespace, cluster, plugin, primary, replica };
        scene.plugin.expect("status shop", 0, "It has no backups.").await?;
        scene.plugin.expect("explain shop", 0, "NoResourceRequests").await?;
        scene.sql(primary, "CREATE TABLE orders AS SELECT generate_series(1, 5000) id").await?;
        scene.sql(primary, "VACUUM FREEZE orders").await?;
        scene.block_the_replay().await?;
        scene.break_the_pooler().await?;
        scene.damage_a_page().await?;
        scene.set_up_backups().await
    })
    .await
}

impl Scene<'_> {
    async fn sql(&self, pod: &str, statement: &str) -> Result<String> {
        psql(self.namespace, pod, "app", statement).await
    }

    async fn shell(&self, pod: &str, script: &str) -> Result<String> {
        kubectl(self.namespace, &["exec", pod, "-c", "postgres", "--", "sh", "-c", script]).await
    }

    async fn wait_answer(&self, pod: &str, question: &str, wanted: &str) -> Result<()> {
        until(question, TIMEOUT, async || {
            let answer = self.sql(pod, question).await?;
            Ok(if answer.trim() == wanted { Polled::Done(()) } else { Polled::NotYet(answer) })
        })
        .await
    }

    async fn wait_readers(&self, count: usize) -> Result<()> {
        until("the endpoints of shop-ro", TIMEOUT, async || {
            let pods = self.cluster.endpoints("ro").await?;
            Ok(if pods.len() == count { Polled::Done(()) } else { Polled::NotYet(format!("{pods:?}")) })
        })
        .await
    }

    async fn block_the_replay(&self) -> Result<()> {
        self.wait_answer(self.replica, "SELECT count(*) FROM orders", "5000").await?;
        self.wait_readers(1).await?;
        let report = "psql app -c 'BEGIN; SELECT count(*) FROM orders; SELECT pg_sleep(900)' >/dev/null 2>&1 &";
        self.shell(self.replica, report).await?;
        self.wait_answer(self.replica, "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'", "1")
            .await?;
        self.sql(self.primary, "ALTER TABLE orders ADD x int; CREATE TABLE t AS SELECT generate_series(1, 30000)")
            .await?;
        self.wait_readers(0).await?;
        self.cluster.wait_reason("ReplicasReady", "ReplayStalled").await?;
        let members = self.cluster.status().await?.members;
        let pid = members.iter().find_map(|member| member.blocking_pid).ok_or("no blocking process is named")?;
        self.plugin.expect("status shop", 3, "lag ").await?;
        let remedy = format!("SELECT pg_terminate_backend({pid})");
        self.plugin.expect("explain shop", 3, &remedy).await?;
        self.sql(self.replica, &remedy).await?;
        self.wait_readers(1).await?;
        self.cluster.wait_ready(2).await.map(drop)
    }

    async fn log_in_through_the_pooler(&self) -> Result<String> {
        let login = "PGPASSWORD=$(cat /etc/pgherd/app/password) psql 'host=shop-pooler user=app sslmode=require' -Atc 'SELECT 1'";
        self.shell(self.replica, login).await
    }

    async fn break_the_pooler(&self) -> Result<()> {
        let logs_in = async || self.log_in_through_the_pooler().await.map(Polled::Done);
        until("a first login", TIMEOUT, logs_in).await?;
        psql(self.namespace, self.primary, "postgres", "DROP SCHEMA pgherd_pooler CASCADE").await?;
        until("a login after the repair", TIMEOUT, logs_in).await?;
        until("the repair to be told", TIMEOUT, async || {
            let events = kubectl(self.namespace, &["events", "--for=pgc/shop"]).await?;
            let told = events.lines().find(|line| line.contains("OwnRoleRestored")).inspect(|line| println!("{line}"));
            Ok(if told.is_some() { Polled::Done(()) } else { Polled::NotYet(events) })
        })
        .await?;

        // pgherd does not change a database's settings, so it can't repair this.
        let end_sessions = "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'pgherd_pooler'";
        self.sql(self.primary, "ALTER DATABASE postgres CONNECTION LIMIT 0").await?;
        self.sql(self.primary, end_sessions).await?;
        self.cluster.wait_reason("PoolerAvailable", "PoolerLoginFails").await?;
        self.plugin.expect("explain shop", 3, "too many connections for database").await?;
        self.sql(self.primary, "ALTER DATABASE postgres CONNECTION LIMIT -1").await?;
        self.cluster.wait_reason("PoolerAvailable", "Serving").await
    }

    /// Returns when the new pod of the replica serves.
    async fn restart_the_replica(&self) -> Result<()> {
        kubectl(self.namespace, &["delete", "pod", self.replica]).await?;
        self.wait_answer(self.replica, "SELECT status FROM pg_stat_wal_receiver", "streaming").await?;
        self.cluster.wait_ready(2).await.map(drop)
    }

    async fn damage_a_page(&self) -> Result<()> {
        self.sql(self.primary, "CHECKPOINT").await?;
        self.sql(self.primary, "CREATE TABLE after_checkpoint ()").await?;
        self.wait_answer(self.replica, "SELECT count(*) FROM after_checkpoint", "0").await?;
        self.sql(self.replica, "CHECKPOINT").await?;
        let file = self.sql(self.replica, "SELECT pg_relation_filepath('orders')").await?;
        let damage =
            format!("printf XXXXXXXX | dd of=/var/lib/pgherd/data/pgdata/{} bs=1 seek=28576 conv=notrunc", file.trim());
        self.shell(self.replica, &damage).await?;
        self.restart_the_replica().await?;
        claim(self.sql(self.replica, "SELECT count(*) FROM orders").await.is_err(), || "the page is intact".into())?;
        self.cluster.wait_reason("DataIntact", "ReplicaDamaged").await?;
        self.plugin.expect("status shop", 3, "CHECKSUM FAILURE").await?;
        self.plugin.expect("explain shop", 3, &format!("kubectl pgherd rebuild shop {}", self.replica)).await?;
        self.plugin.expect("move shop --yes", 5, "failed their checksum").await?;
        self.plugin.expect(&format!("rebuild shop {} --yes", self.replica), 0, "").await?;
        self.wait_answer(self.replica, "SELECT count(*) FROM orders", "5000").await?;
        let status = self.cluster.wait_ready(2).await?;
        claim(status.attention.is_none(), || format!("{:?}", status.attention))
    }

    async fn set_up_backups(&self) -> Result<()> {
        apply(self.namespace, &manifests::cluster("shop", 2, &format!("{SPEC}{}", manifests::backup_to_store())))
            .await?;
        apply(self.namespace, &manifests::schedule("nightly", "shop", "0 3 * * *")).await?;
        self.cluster.wait_reason("Archiving", "ArchivingPending").await?;
        self.plugin.expect("explain shop", 0, "~ ArchivingPending").await?;
        let seen = std::sync::Mutex::new(BTreeSet::new());
        until("the instances to have restarted", TIMEOUT, async || {
            let status = self.cluster.status().await?;
            let words = status.attention.iter().flat_map(|words| words.split(','));
            seen.lock().map_err(|_| "a poisoned lock")?.extend(words.map(str::to_owned));
            let is_done = status.is_true("InstancesCurrent") && status.is_true("Ready");
            Ok(if is_done { Polled::Done(()) } else { Polled::NotYet(format!("{:?}", status.rollout)) })
        })
        .await?;
        let seen = seen.into_inner()?;
        let harmless = ["ArchivingPending", "FirstBackupPending", "Updating"];
        claim(seen.iter().all(|word| harmless.contains(&word.as_str())), || format!("alarms: {seen:?}"))?;
        // With a schedule, pgherd makes the first backup by itself. It may or may not be complete by now.
        self.plugin.expect("status shop", 0, "shop takes writes").await?;
        self.cluster.wait_condition("BackupHealthy", "True").await?;
        self.plugin.expect("status shop", 0, "All is well.").await?;

        let mistake = json!({"spec": {"timeZone": "CEST"}}).to_string();
        kubectl(self.namespace, &["patch", "pgbs", "nightly", "--type=merge", "-p", &mistake]).await?;
        self.cluster.wait_reason("SchedulesHealthy", "InvalidSchedule").await?;
        self.plugin.expect("explain shop", 3, "kubectl edit pgbs nightly").await
    }
}
