//! A server from Debian's packages in one namespace, and the cluster that follows it in another. The steps are those of
//! docs/move-by-streaming.md. A writer tries both sides, so it would also reach a side that takes writes by mistake.

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use serde_json::{Value, json};

use crate::{
    Result,
    certificates::put_certificate,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    namespace::with_two_namespaces,
    postgres::{major, psql},
    realistic::Fixture,
    regions::{NAME, copy_secret},
    store,
    wait::{Polled, until},
    writer::WriterPod,
};

/// The old server's pod.
pub const OLD: &str = "old";

const CREATE: &str = r#"
pg_createcluster "$PG_MAJOR" main -o listen_addresses='*' -o wal_keep_size=1GB \
  -o ssl_cert_file=/etc/server/tls.crt -o ssl_key_file=/etc/server/tls.key
pg_conftool "$PG_MAJOR" main set ssl on
printf 'hostssl %s all scram-sha-256\n' 'replication mover' 'app app' >>"$ETC/pg_hba.conf"
pg_ctlcluster "$PG_MAJOR" main start
psql -v ON_ERROR_STOP=1 -c "CREATE ROLE mover LOGIN REPLICATION PASSWORD 'of-the-mover' IN ROLE pg_read_all_settings" \
  -c "CREATE ROLE app LOGIN PASSWORD 'on-both-sides'" -c 'CREATE DATABASE app OWNER app'"#;
const STOP: &str = r#"
psql -qc CHECKPOINT
pg_ctlcluster "$PG_MAJOR" main stop
echo disabled >"$ETC/start.conf"
LC_ALL=C pg_controldata "$DATA""#;
const FOLLOW: &str = r#"
(umask 077 && echo '*:*:*:mover:of-the-mover' >~/.pgpass)
printf '%s\n' 'max_wal_senders = 20' "primary_conninfo = 'host=HOST user=mover sslmode=require channel_binding=require'" >>"$ETC/postgresql.conf"
touch "$DATA/standby.signal"
echo auto >"$ETC/start.conf"
pg_ctlcluster "$PG_MAJOR" main start"#;

/// Both sides of a move.
pub struct Move {
    /// The namespace of the pod [`OLD`].
    pub old: String,
    /// The standby, which is ready to take over.
    pub cluster: Cluster,
    /// It runs in the cluster's namespace.
    pub writer: WriterPod,
    /// What the old server holds besides the writer's rows.
    pub fixture: Fixture,
}

/// Runs a test with the namespaces `NAME-old` and `NAME-new`.
///
/// # Errors
/// The test's error, or a side could not be set up.
pub async fn with_move(
    client: &Client,
    name: &str,
    instances: u32,
    test: impl AsyncFnOnce(Move) -> Result<()>,
) -> Result<()> {
    let [old, new] = ["old", "new"].map(|side| format!("{name}-{side}"));
    let in_both = async || test(Box::pin(Move::create(client, &old, &new, instances)).await?).await;
    with_two_namespaces([&old, &new], in_both).await?;
    store::forget(&format!("{new}/")).await
}

impl Move {
    async fn create(client: &Client, old: &str, new: &str, instances: u32) -> Result<Self> {
        store::await_answer().await?;
        store::provide_credentials(client, new).await?;
        let hosts = [old, new].map(|side| ["c-rw", "c-ro", "*.c-pods"].map(|host| format!("{host}.{side}.svc")));
        put_certificate(client, old, "server", hosts.as_flattened()).await?;
        copy_secret(client, "server", old, new).await?;
        apply(old, &include_str!("moving_in.yaml").replace("MAJOR", &major())).await?;
        kubectl(old, &["wait", "pod", OLD, "--for=condition=Ready", "--timeout=120s"]).await?;
        run_on_old(old, CREATE).await?;
        let fixture = Fixture::load_into(old, OLD).await?;

        let server = Api::<Secret>::namespaced(client.clone(), old).get("server").await?;
        let secret = json!({
            "apiVersion": "v1", "kind": "Secret", "metadata": {"name": "old-server"}, "data": {"ca.crt": json!(server.data)["ca.crt"]},
            "stringData": {"uri": format!("postgresql://mover:of-the-mover@c-rw.{old}.svc\n"), "password": "on-both-sides"},
        });
        let spec = json!({
            "version": major().parse::<u32>()?, "instances": instances, "storage": {"size": "1Gi"},
            "synchronous": {"mode": "Required"},
            "roles": [{"name": "app", "passwordSecretRef": {"name": "old-server"}, "databases": [{"name": "app"}]}],
            "tls": {"secretRef": {"name": "server"}},
            "backup": yaml_serde::from_str::<Value>(&store::object_store_yaml(0))?,
            "outsideReplica": {"role": "mover"},
            "bootstrap": {"recovery": {"from": {"connectionSecretRef": {"name": "old-server"}}, "target": {"standby": {}}}},
        });
        let object = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": NAME}, "spec": spec});
        apply(new, &format!("{secret}\n{object}")).await?;
        let (cluster, writer) =
            (Cluster::new(client, new, NAME), WriterPod::start_for_two(client, new, NAME, old).await?);
        cluster.wait_condition("ReadyToTakeOver", "True").await?;
        Ok(Self { old: old.to_owned(), cluster, writer, fixture })
    }

    /// Stops the old server, and promotes the cluster. Returns what the plugin printed.
    ///
    /// # Errors
    /// A command failed.
    pub async fn take_over(&self) -> Result<String> {
        let control_data = run_on_old(&self.old, STOP).await?;
        let line = format!(
            "pgherd take-over {NAME} -n {} --control-data - --confirm {NAME} --timeout=5m",
            self.cluster.namespace
        );
        run("kubectl", &line.split(' ').collect::<Vec<_>>(), Some(&control_data)).await
    }

    /// Starts the old server as a replica of the cluster.
    ///
    /// # Errors
    /// It did not start.
    pub async fn follow_back(&self) -> Result<()> {
        run_on_old(&self.old, &FOLLOW.replace("HOST", &format!("c-rw.{}.svc", self.cluster.namespace))).await?;
        self.wait_on_old("SELECT status = 'streaming' FROM pg_stat_wal_receiver").await
    }

    /// Stops the cluster, and promotes the old server once it has every commit.
    ///
    /// # Errors
    /// It did not get them.
    pub async fn hand_back(&self) -> Result<()> {
        self.wait_on_old("SELECT now() - pg_last_xact_replay_timestamp() < '1s'").await?;
        self.cluster.scale(0).await?;
        let checkpoint = until("the shutdown checkpoint", TIMEOUT, async || {
            Ok(self
                .cluster
                .status()
                .await?
                .shutdown_checkpoint
                .map_or_else(|| Polled::NotYet("none".to_owned()), Polled::Done))
        });
        self.wait_on_old(&format!(
            "SELECT pg_promote() WHERE pg_last_wal_replay_lsn() - '{}' BETWEEN 1 AND 200",
            checkpoint.await?
        ))
        .await
    }

    /// Checks that the side which takes writes has every acknowledged row. Returns their number.
    ///
    /// # Errors
    /// It lacks one, or has one too many.
    pub async fn check_rows(&self) -> Result<u64> {
        self.writer.wait_progress(20).await?;
        self.writer.set_paused(true).await?;
        let verified = self.writer.verify().await?;
        if verified.lost + verified.phantom + verified.failed_present + verified.vanished > 0 {
            return Err(format!("the ledger does not fit the table: {verified:?}").into());
        }
        self.writer.set_paused(false).await.map(|()| verified.acknowledged)
    }

    async fn wait_on_old(&self, query: &str) -> Result<()> {
        until(query, TIMEOUT, async || {
            let answer = psql(&self.old, OLD, "postgres", query).await?;
            Ok(if answer == "t" { Polled::Done(()) } else { Polled::NotYet(answer) })
        })
        .await
    }
}

/// Runs a script in the old server's pod. It begins with a line break, and can use `$ETC` and `$DATA`.
///
/// # Errors
/// The script failed.
pub async fn run_on_old(namespace: &str, script: &str) -> Result<String> {
    let script = format!("ETC=/etc/postgresql/$PG_MAJOR/main DATA=/var/lib/postgresql/$PG_MAJOR/main{script}");
    kubectl(namespace, &["exec", OLD, "--", "bash", "-euc", &script]).await
}
