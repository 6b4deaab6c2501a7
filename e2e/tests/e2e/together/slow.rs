//! The status and `top` name the cause when the application is slow or stuck, and stay quiet during ordinary work.

use jiff::{SignedDuration, Timestamp};
use kube::Client;
use pgherd_core::agent_api::paths;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    toolbox::Toolbox,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::plugin::call::Plugin;
use crate::{
    checks::{claim, take_backup},
    in_namespace, manifests,
};

const WORDS: [&str; 3] = ["SessionsBlocked", "CpuThrottled", "PoolFull"];
/// No output and no file may have it.
const SECRET: &str = "hunter2";

struct Shop {
    cluster: Cluster,
    toolbox: Toolbox,
    editor: Plugin,
    viewer: Plugin,
}

impl Shop {
    async fn start(client: &Client, namespace: &str, more: &str) -> Result<Self> {
        apply(namespace, &manifests::cluster("shop", 2, more)).await?;
        let cluster = Cluster::new(client, namespace, "shop");
        cluster.wait_ready(2).await?;
        let (editor, viewer) =
            (Plugin::with_role(namespace, "edit").await?, Plugin::with_role(namespace, "view").await?);
        let shop = Self { toolbox: Toolbox::start(namespace, "shop").await?, cluster, editor, viewer };
        let orders = "CREATE TABLE orders AS SELECT id, id % 5000 AS customer, md5(id::text) AS mail FROM generate_series(1, 500000) id";
        shop.call(&format!(
            "pgbench -qi -s 2; psql -c '{orders}' -c 'ALTER TABLE orders ADD PRIMARY KEY (id)' -c 'ANALYZE orders'"
        ))
        .await?;
        Ok(shop)
    }

    /// `repeat NAME SQL FLAGS` runs a statement again and again, and `hold NAME SQL` leaves a session idle after it.
    async fn call(&self, script: &str) -> Result<String> {
        let prelude = r#"export PGHOST=shop-rw PGUSER=app PGDATABASE=app PGPASSWORD=$(cat /etc/app/password)
            repeat() { echo "$2" >"/tmp/$1"; PGAPPNAME=$1 pgbench -n -f "/tmp/$1" "${@:3}"; }
            hold() { { echo "$2"; sleep 900; } | PGAPPNAME=$1 psql -Xq; }
            behind() { "$@" </dev/null &>/dev/null & }"#;
        self.toolbox.bash(&format!("{prelude}\n{script}")).await
    }

    async fn sql(&self, sql: &str) -> Result<String> {
        psql(&self.cluster.namespace, &self.cluster.primary().await?, "app", sql).await
    }

    async fn wait_session(&self, condition: &str) -> Result<()> {
        let question =
            format!("SELECT count(*) > 0 FROM pg_stat_activity WHERE pid <> pg_backend_pid() AND {condition}");
        until(condition, TIMEOUT, async || Ok(Polled::done_if(self.sql(&question).await? == "t", String::new))).await
    }

    async fn end_clients(&self) -> Result<()> {
        self.sql("SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE usename = 'app'").await.map(drop)
    }

    async fn ask(&self, verb: &str, flags: &[&str]) -> Result<Value> {
        let call = [&["pgherd", verb, "shop", "-n", &self.cluster.namespace, "-o=json"], flags].concat();
        let text = run("kubectl", &call, None).await?;
        claim(!text.contains(SECRET), || text.clone())?;
        Ok(serde_json::from_str(&text)?)
    }

    async fn wait_cause(&self, kind: &str, words: &str) -> Result<()> {
        until(kind, TIMEOUT, async || {
            let top = self.ask("top", &[]).await?;
            Ok(Polled::done_if(top["cause"]["kind"] == kind, || top.to_string()))
        })
        .await?;
        self.editor.expect("top shop", 0, words).await
    }

    /// The word changes neither `Ready`, nor `attention`, nor the exit code.
    async fn wait_word(&self, type_: &str, word: &str, verdict: &str) -> Result<()> {
        self.cluster.wait_reason(type_, word).await?;
        let status = self.cluster.status().await?;
        claim(status.is_true("Ready") && !status.attention.unwrap_or_default().contains(word), || word.to_owned())?;
        self.viewer.expect("status shop", 0, verdict).await?;
        self.viewer.expect("explain shop", 0, word).await?;
        until("the Event", TIMEOUT, async || {
            Ok(Polled::done_if(self.list_events().await?.contains(&word), String::new))
        })
        .await
    }

    async fn wait_gone(&self, type_: &str) -> Result<()> {
        until("the word to go", TIMEOUT, async || {
            Ok(Polled::done_if(self.cluster.status().await?.condition(type_).is_none(), String::new))
        })
        .await
    }

    async fn list_events(&self) -> Result<Vec<&'static str>> {
        let reasons = kubectl(&self.cluster.namespace, &["get", "events", "-o=jsonpath={.items[*].reason}"]).await?;
        Ok(WORDS.into_iter().filter(|word| reasons.contains(word)).collect())
    }

    /// The names and labels of the primary's metrics.
    async fn list_series(&self) -> Result<Vec<String>> {
        let request = format!(
            "exec 3<>/dev/tcp/{}.shop-pods/9187; printf 'GET /metrics HTTP/1.0\\r\\n\\r\\n' >&3; cat <&3",
            self.cluster.primary().await?
        );
        let text = self.toolbox.bash(&request).await?;
        Ok(text
            .lines()
            .filter(|line| line.starts_with("pg"))
            .filter_map(|line| Some(line.rsplit_once(' ')?.0.to_owned()))
            .collect())
    }
}

fn ago(seconds: i64) -> Timestamp {
    Timestamp::now() - SignedDuration::from_secs(seconds)
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn each_of_four_cases_names_its_own_cause_also_after_a_restart() -> Result<()> {
    in_namespace("e2e-slow", async |client, namespace| {
        let more = "  monitoring: {}\n  pooler: {instances: 1, parameters: {default_pool_size: 2}}\n  \
                    resources: {requests: {cpu: 100m, memory: 256Mi}, limits: {cpu: 2, memory: 1Gi}}\n";
        let shop = Shop::start(client, namespace, more).await?;
        shop.viewer.expect("top shop", 1, "pods/exec").await?;
        // Each time lies in a minute that its case has mostly to itself.
        let cases = [
            ("sessionsBlocked", block(&shop).await?),
            ("tableReadWhole", read_whole(&shop).await?),
            ("cpuThrottled", throttle(&shop).await?),
            ("poolFull", fill_pool(&shop).await?),
        ];
        shop.editor.expect("restart shop --yes", 0, "").await?;
        shop.cluster.wait_ready(2).await?;
        for (kind, at) in cases {
            let top = shop.ask("top", &[&format!("--at={at}")]).await?;
            claim(top["cause"]["kind"] == kind, || format!("not {kind}: {top:#}"))?;
            shop.editor.expect(&format!("top shop --at {}", at.strftime("%H:%MZ")), 0, "Most likely cause").await?;
        }
        shop.editor.expect("top shop --since 15m", 0, "PostgreSQL started on shop-0").await?;
        let print = format!("cat {}/{}/*", paths::VOLUME, paths::LOAD_HISTORY);
        let files = kubectl(namespace, &["exec", "shop-0", "-c", "postgres", "--", "sh", "-c", &print]).await?;
        claim(files.contains("ALTER TABLE orders") && !files.contains(SECRET), || files.clone())
    })
    .await
}

async fn block(shop: &Shop) -> Result<Timestamp> {
    shop.call(&format!("behind hold report \"BEGIN; SELECT count(*) FROM orders WHERE mail = '{SECRET}';\"")).await?;
    shop.wait_session("application_name = 'report' AND state = 'idle in transaction' AND query LIKE '%orders%'")
        .await?;
    shop.call("behind hold migrate 'ALTER TABLE orders ADD note text;'").await?;
    shop.wait_session("wait_event = 'relation'").await?;
    shop.call("behind repeat web 'SELECT * FROM orders WHERE id = 7' -c 10 -t 1").await?;
    shop.wait_word("LocksGranted", "SessionsBlocked", "Sessions wait for a lock.").await?;
    shop.wait_cause("sessionsBlocked", "10 sessions wait").await?;
    let at = ago(30);
    let explained = shop.ask("explain", &[]).await?;
    let command =
        explained["hints"][0]["do"].as_str().and_then(|advice| advice.split_once("end it: ")).ok_or("no command")?.1;
    let ended = run("sh", &["-c", command], None).await?;
    claim(ended.contains("(1 row)"), || ended.clone())?;
    shop.wait_gone("LocksGranted").await?;
    shop.end_clients().await.map(|()| at)
}

async fn read_whole(shop: &Shop) -> Result<Timestamp> {
    let reads = shop.call("repeat web 'SELECT * FROM orders WHERE customer = 42' -c 2 -R 8 -T 80");
    tokio::try_join!(reads, shop.wait_cause("tableReadWhole", "public.orders"))?;
    Ok(ago(20))
}

async fn throttle(shop: &Shop) -> Result<Timestamp> {
    let limit = async |cpu| shop.cluster.patch(json!({"spec": {"resources": {"limits": {"cpu": cpu}}}})).await;
    let before = shop.list_series().await?;
    limit("100m").await?;
    shop.call("PGAPPNAME=web behind pgbench -n -S -c 8 -T 600").await?;
    shop.wait_word("CpuSufficient", "CpuThrottled", "Its CPU is throttled.").await?;
    let after = shop.list_series().await?;
    let lost = Vec::from_iter(before.iter().filter(|series| !after.contains(series)));
    claim(lost.is_empty() && before.len() > 100, || format!("a scrape has lost {lost:?}"))?;
    shop.wait_cause("cpuThrottled", "CPU limit of 100m").await?;
    shop.wait_session("application_name = 'web' AND backend_start < now() - interval '100 seconds'").await?;
    let at = ago(40);
    shop.end_clients().await?;
    limit("2").await.map(|()| at)
}

async fn fill_pool(shop: &Shop) -> Result<Timestamp> {
    shop.call("for _ in {1..7}; do PGHOST=shop-pooler behind hold worker 'BEGIN; SELECT 1;'; done").await?;
    shop.wait_word("PoolsHaveRoom", "PoolFull", "Clients wait for a full pool.").await?;
    shop.wait_cause("poolFull", "role app in database app").await?;
    let at = ago(0);
    shop.end_clients().await.map(|()| at)
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn ordinary_work_a_backup_and_a_switchover_raise_no_word() -> Result<()> {
    in_namespace("e2e-slow-quiet", async |client, namespace| {
        let more = format!("  pooler: {{instances: 1}}\n  resources: {{requests: {{cpu: 100m}}, limits: {{cpu: 1}}}}\n{}", manifests::backup_to_store());
        let shop = Shop::start(client, namespace, &more).await?;
        shop.call("behind hold worker 'SELECT pg_advisory_lock(1); BEGIN; UPDATE orders SET customer = 1 WHERE id = 1;'").await?;
        shop.wait_session("state = 'idle in transaction' AND query LIKE 'UPDATE orders%'").await?;
        shop.call(
            "behind repeat jobs 'SELECT pg_advisory_lock(1)' -c 3 -t 1; behind hold index 'CREATE INDEX CONCURRENTLY ON orders (mail);'; \
             PGHOST=shop-pooler behind pgbench -n -c 4 -R 50 -T 600",
        )
        .await?;
        take_backup(client, namespace, "first", "shop").await?;
        // That is longer than any word needs.
        shop.wait_session("wait_event = 'virtualxid' AND query_start < now() - interval '130 seconds'").await?;
        shop.editor.expect("top shop", 0, "advisory lock").await?;
        shop.editor.expect("switchover shop --yes", 0, "").await?;
        shop.cluster.wait_ready(2).await?;
        shop.editor.expect("top shop --since 5m", 0, "switchover from").await?;
        let words = shop.list_events().await?;
        claim(words.is_empty(), || format!("false alarms: {words:?}"))
    })
    .await
}
