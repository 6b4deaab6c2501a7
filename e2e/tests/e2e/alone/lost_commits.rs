//! Commits that an asynchronous failover has lost, and that come back with the former primary.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::apply,
    nodes,
    postgres::{psql, stop_receiving},
};

use crate::{
    alone_in_namespace,
    checks::{claim, take_backup, wait_answer},
    manifests,
};

const COUNT: &str = "SELECT count(*) FROM t";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn commits_that_only_a_returning_primary_has_are_reported_and_can_be_opened_in_a_copy() -> Result<()> {
    alone_in_namespace("e2e-lost-commits", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, &(manifests::backup_to_store() + manifests::ASYNCHRONOUS)))
            .await?;
        let cluster = Cluster::new(client, namespace, "c");
        let before = cluster.wait_ready(2).await?;
        psql(namespace, "c-0", "app", "CREATE TABLE t AS SELECT 1 AS n").await?;
        take_backup(client, namespace, "first", "c").await?;

        stop_receiving(namespace, "c-1").await?;
        psql(namespace, "c-0", "app", "INSERT INTO t SELECT generate_series(2, 100)").await?;
        nodes::while_cut(&cluster.node_of("c-0").await?, async || cluster.wait_successor(&before).await).await?;
        let (_, message) = cluster.wait_condition("HistoryComplete", "False").await?;
        println!("{message}");
        claim(message.contains("kubectl pgherd restore c --to latest --timeline 1"), || message.clone())?;
        wait_answer(&cluster, COUNT, "1").await?;

        let system_id = before.system_id.ok_or("status.systemId is empty")?;
        let from = manifests::recovery_from_bucket("c");
        let source = format!("{from}        systemId: \"{system_id}\"\n      timeline: 1\n");
        apply(namespace, &manifests::cluster("lost", 1, &source)).await?;
        let copy = Cluster::new(client, namespace, "lost");
        copy.wait_ready(1).await?;
        wait_answer(&copy, COUNT, "100").await
    })
    .await
}
