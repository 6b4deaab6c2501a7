//! Each instance tells a Prometheus in another pod what PostgreSQL says of itself and what the user asks, and nothing without being told to.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    toolbox::Toolbox,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{checks::claim, in_namespace, manifests};

const QUERIES: &str = r#"
apiVersion: v1
kind: ConfigMap
metadata: {name: own}
data:
  queries.yaml: |
    orders:
      query: SELECT state, count(*) FROM orders GROUP BY state
      master: true
      metrics:
      - state: {usage: LABEL}
      - count: {usage: GAUGE}
    typo:
      query: SELEC 1
    unknown:
      query: SELECT 1 AS n
      sometimes: true
"#;

/// What an instance answers, by the way that a Prometheus takes.
async fn scrape(toolbox: &Toolbox, namespace: &str, pod: &str) -> Result<String> {
    let script = format!(
        "timeout 15 bash -c 'exec 3<>/dev/tcp/{pod}.c-pods.{namespace}.svc/9187 \
         && printf \"GET /metrics HTTP/1.0\\r\\nhost: x\\r\\n\\r\\n\" >&3 && cat <&3'"
    );
    toolbox.bash(&script).await
}

/// The value of the line that begins like this.
fn value(text: &str, beginning: &str) -> Result<f64> {
    let line =
        text.lines().find(|line| line.starts_with(beginning)).ok_or_else(|| format!("no {beginning} in {text}"))?;
    Ok(line.rsplit(' ').next().unwrap_or_default().parse()?)
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn instances_serve_metrics_as_long_as_they_are_asked_for() -> Result<()> {
    in_namespace("e2e-monitoring", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, "  monitoring: {podMonitor: true}\n")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let toolbox = Toolbox::start(namespace, "c").await?;
        let primary = cluster.primary().await?;
        let orders = "CREATE TABLE orders AS SELECT CASE WHEN g <= 7 THEN 'paid' ELSE 'open' END AS state FROM generate_series(1, 5000) g";
        psql(namespace, &primary, "app", orders).await?;
        check_values(&toolbox, namespace, &primary).await?;

        // The tests' Kubernetes has no PodMonitors; the cluster is Ready all the same.
        let events = ["get", "events", "--field-selector", "reason=NoPodMonitors", "-o", "name"];
        claim(!kubectl(namespace, &events).await?.trim().is_empty(), || "no Event says that there are no PodMonitors".into())?;

        apply(namespace, QUERIES).await?;
        let queries = json!([{"configMapKeyRef": {"name": "own", "key": "queries.yaml"}}]);
        cluster.patch(json!({"spec": {"monitoring": {"podMonitor": null, "queries": queries}}})).await?;
        check_queries(&toolbox, namespace, &primary).await?;

        cluster.patch(json!({"spec": {"monitoring": null}})).await?;
        until("the port to be closed", TIMEOUT, async || {
            Ok(match scrape(&toolbox, namespace, &primary).await {
                Err(_) => Polled::Done(()),
                Ok(text) => Polled::NotYet(text),
            })
        })
        .await
    })
    .await
}

async fn check_values(toolbox: &Toolbox, namespace: &str, primary: &str) -> Result<()> {
    for pod in ["c-0", "c-1"] {
        let text = scrape(toolbox, namespace, pod).await?;
        claim(value(&text, "pg_up")? == 1.0, || format!("{pod} is down: {text}"))?;
        let is_replica = value(&text, "pg_replication_is_replica")? == 1.0;
        claim(is_replica == (pod != primary), || format!("{pod} is taken for a replica: {is_replica}"))?;
        let shown: f64 = psql(namespace, pod, "postgres", "SHOW max_connections").await?.parse()?;
        claim(value(&text, "pg_settings_max_connections")? == shown, || format!("max_connections is {shown}: {text}"))?;
        let failed = text.lines().find(|line| line.starts_with("pg_scrape_collector_success") && line.ends_with(" 0"));
        claim(failed.is_none(), || format!("{pod} misses metrics: {failed:?}"))?;
        let size = value(&text, "pg_database_size_bytes{datname=\"app\"}")?;
        let real: f64 = psql(namespace, pod, "postgres", "SELECT pg_database_size('app')").await?.parse()?;
        claim((size - real).abs() < 1e6, || format!("{pod} says {size} bytes, and there are {real}"))?;
    }
    Ok(())
}

async fn check_queries(toolbox: &Toolbox, namespace: &str, primary: &str) -> Result<()> {
    until("the role of the queries", TIMEOUT, async || {
        let granted = psql(namespace, primary, "app", "GRANT SELECT ON orders TO pgherd_metrics").await;
        Ok(granted.map_or_else(|error| Polled::NotYet(error.to_string()), |_| Polled::Done(())))
    })
    .await?;
    let text = until("the queries' metrics", TIMEOUT, async || {
        let text = scrape(toolbox, namespace, primary).await?;
        Ok(if text.contains("orders_count") { Polled::Done(text) } else { Polled::NotYet(text) })
    })
    .await?;
    claim(value(&text, "orders_count{state=\"paid\"}")? == 7.0, || format!("seven orders are paid: {text}"))?;
    for (query, failed) in [("orders", 0.0), ("typo", 1.0), ("unknown", 1.0)] {
        let line = format!("pgherd_query_failed{{source=\"ConfigMap own, key queries.yaml\",query=\"{query}\"}}");
        claim(value(&text, &line)? == failed, || format!("{query}: {text}"))?;
    }
    Ok(())
}
