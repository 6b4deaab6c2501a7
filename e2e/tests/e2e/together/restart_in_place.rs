//! A change of the spec keeps the rows of an unlogged table, and a logical slot that no replica copies. A requested switchover reports both.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use crate::{checks::claim, in_namespace, manifests};

const KEPT: &str = "SELECT (SELECT count(*) FROM cache), count(*) FROM pg_replication_slots WHERE slot_name = 'feed'";

/// Returns once the change has reached all instances.
async fn roll_out(cluster: &Cluster, spec: Value) -> Result<()> {
    let before = cluster.status().await?.rollout.map(|rollout| rollout.generation);
    cluster.patch(json!({"spec": spec})).await?;
    until("the rollout to complete", TIMEOUT, async || {
        let status = cluster.status().await?;
        let rollout = status.rollout.as_ref().filter(|rollout| Some(rollout.generation) > before);
        Ok(Polled::done_if(rollout.is_some_and(|rollout| rollout.phase.as_str() == "Completed"), || describe(&status)))
    })
    .await?;
    cluster.wait_ready(2).await.map(drop)
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_rollout_keeps_unlogged_rows_and_a_logical_slot_and_a_requested_switchover_reports_their_loss() -> Result<()>
{
    in_namespace("e2e-restart-in-place", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, "  postgresql: {parameters: {wal_level: logical}}\n")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let primary = cluster.primary().await?;
        let ask = async |statement: &str| psql(namespace, &primary, "app", statement).await;
        ask("CREATE UNLOGGED TABLE cache AS SELECT generate_series(1, 100)").await?;
        ask("SELECT pg_create_logical_replication_slot('feed', 'pgoutput')").await?;

        // The first change restarts only PostgreSQL, and the second one needs a new pod.
        let parameters = json!({"postgresql": {"parameters": {"max_connections": 130}}});
        for change in [parameters, json!({"env": [{"name": "TZ", "value": "UTC"}]})] {
            roll_out(&cluster, change).await?;
            let (now, kept) = (cluster.primary().await?, ask(KEPT).await?);
            claim(now == primary && kept == "100|1", || format!("{now} is the primary, and {primary} has {kept}"))?;
        }
        let connections = ask("SHOW max_connections").await?;
        claim(connections == "130", || format!("the primary has {connections} connections"))?;
        let zone = kubectl(namespace, &["exec", &primary, "-c", "postgres", "--", "printenv", "TZ"]).await?;
        claim(zone.trim() == "UTC", || format!("the primary has the zone {zone}"))?;

        kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/switchover=any"]).await?;
        until("the losses to be reported", TIMEOUT, async || {
            let status = cluster.status().await?;
            let emptied = status.last_failover.as_ref().and_then(|failover| failover.emptied.clone());
            let is_lost = status.logical_slots.iter().any(|slot| slot.name == "feed" && slot.lost);
            Ok(Polled::done_if(is_lost && emptied.is_some_and(|it| it == ["app.public.cache"]), || describe(&status)))
        })
        .await?;

        // The table is empty now, so nothing is left to lose.
        cluster.wait_ready(2).await?;
        roll_out(&cluster, json!({"postgresql": {"parameters": {"max_connections": 140}}})).await?;
        let now = cluster.primary().await?;
        claim(now == primary, || format!("the rollout has not switched over from {now}"))
    })
    .await
}
