//! While clients only read, the next transaction ID stays the same, also through a switchover. This needs a cluster of its own, because
//! autovacuum takes transaction IDs for as long as it has tables to analyze.

use kube::Client;
use pgherd_crds::names::keys;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::apply,
    namespace,
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::scene::create;

const NAMESPACE: &str = "soak-readers";
const QUERIES: &str = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: queries}\n\
    data: {all: 'probe: {query: SELECT 1 AS one, metrics: [{one: {usage: GAUGE}}]}'}";
/// The table is larger than the buffers, so each reading through its index changes them.
const TABLE: &str = "SET ROLE app; CREATE TABLE pages AS SELECT id, repeat('x', 1000) AS text FROM generate_series(1, 45000) id; \
    CREATE INDEX ON pages (id)";
const READ: &str = "SET enable_seqscan = off; SET enable_bitmapscan = off; SELECT max(text) = '' FROM pages \
    WHERE id > (SELECT (random() * 9000)::int) AND id < (SELECT 45000 - (random() * 4000)::int)";
const NEXT_ID: &str = "SELECT pg_snapshot_xmax(pg_current_snapshot())";
const LISTED_AT: &str = "SELECT (pg_stat_file('/var/lib/pgherd/data/pgherd.pages', true)).modification";

pub(crate) async fn check(client: &Client) -> Result<Vec<String>> {
    namespace::recreate(NAMESPACE).await?;
    let problems = read_and_switch(&Cluster::new(client, NAMESPACE, "readers")).await;
    if !problems.as_ref().is_ok_and(Vec::is_empty) {
        println!("objects, Events and logs: {}", namespace::keep_evidence(NAMESPACE).await.display());
    }
    namespace::remove(NAMESPACE).await?;
    problems
}

async fn read_and_switch(cluster: &Cluster) -> Result<Vec<String>> {
    apply(NAMESPACE, QUERIES).await?;
    let spec = json!({
        "postgresql": {"parameters": {"shared_buffers": "32MB", "autovacuum": "off"}},
        "pooler": {"instances": 1},
        "monitoring": {"queries": [{"configMapKeyRef": {"name": "queries", "key": "all"}}]},
        "roles": [
            {"name": "app", "connectionLimit": 50, "databases": [{"name": "app"}]},
            {"name": "reports", "inRoles": ["pg_monitor"], "databases": [{"name": "app", "access": "ReadOnly"}]},
        ],
    });
    create(cluster, 2, spec).await?;
    let ask = async |sql| psql(NAMESPACE, &cluster.primary().await?, "app", sql).await;
    until("the role for metrics", TIMEOUT, async || ask("SELECT 'pgherd_metrics'::regrole").await.map(Polled::Done))
        .await?;
    ask(TABLE).await?;
    let (first, mut problems) = (ask(NEXT_ID).await?, Vec::new());
    for is_switched in [false, true] {
        if is_switched {
            let before = cluster.status().await?;
            cluster.patch(json!({"metadata": {"annotations": {keys::SWITCHOVER: "any"}}})).await?;
            cluster.wait_term_after(before.term, TIMEOUT).await?;
            cluster.wait_ready(2).await?;
        }
        let listed_at = ask(LISTED_AT).await?;
        until("a new list of the buffers", TIMEOUT, async || {
            ask(READ).await?;
            let at = ask(LISTED_AT).await?;
            Ok(if at == listed_at { Polled::NotYet(at) } else { Polled::Done(()) })
        })
        .await?;
        let (next, when) = (ask(NEXT_ID).await?, if is_switched { "after" } else { "before" });
        problems.extend(
            (next != first)
                .then(|| format!("{when} the switchover, the next transaction ID is {next} instead of {first}")),
        );
    }
    Ok(problems)
}
