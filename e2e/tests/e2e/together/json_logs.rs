//! A cluster whose log is JSON fails over and is restored like any other.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::Value;

use crate::{
    checks::{archive_segment, claim, source_of, take_backup},
    in_namespace, manifests,
};

const FAILING: &str = "SELECT\n1 / 0";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn every_line_of_the_log_is_json_after_a_failover_and_a_restore() -> Result<()> {
    in_namespace("e2e-json-logs", async |client, namespace| {
        let settings = format!("  postgresql: {{logFormat: JSON}}\n{}", manifests::backup_to_store());
        apply(namespace, &manifests::cluster("c", 2, &settings)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let before = cluster.wait_ready(2).await?;
        take_backup(client, namespace, "first", "c").await?;
        kubectl(namespace, &["delete", "pod", &cluster.primary().await?]).await?;
        let primary = cluster.wait_successor(&before).await?.to;
        cluster.wait_ready(2).await?;
        check_log(namespace, &primary).await?;

        psql(namespace, &primary, "app", "CREATE TABLE kept AS SELECT 7").await?;
        archive_segment(namespace, &primary).await?;
        let recovery = manifests::recovery_from_object("first");
        apply(namespace, &manifests::cluster("copy", 1, &format!("{recovery}{settings}"))).await?;
        let copy = Cluster::new(client, namespace, "copy");
        copy.wait_ready(1).await?;
        let (rows, source) = (psql(namespace, "copy-0", "app", "TABLE kept").await?, source_of(&copy, "copy-0").await?);
        claim(rows == "7", || format!("the copy has {rows}, after {}", source.reason))?;
        check_log(namespace, "copy-0").await
    })
    .await
}

async fn check_log(namespace: &str, pod: &str) -> Result<()> {
    claim(psql(namespace, pod, "app", FAILING).await.is_err(), || "the division has not failed".to_owned())?;
    let record = until("the record of the error", TIMEOUT, async || {
        let log = kubectl(namespace, &["logs", pod, "-c", "postgres"]).await?;
        let parse = |line| serde_json::from_str::<Value>(line).map_err(|error| format!("{error}: {line}").into());
        let records = log.lines().map(parse).collect::<Result<Vec<_>>>()?;
        claim(records.iter().all(|record| record["message"].is_string()), || format!("a line has no message: {log}"))?;
        Ok(Polled::Done(records.into_iter().find(|record| record["state_code"] == "22012").ok_or("it is not logged")?))
    })
    .await?;
    let fields = ["error_severity", "user", "dbname", "statement"].map(|key| record[key].as_str().unwrap_or_default());
    claim(fields == ["ERROR", "postgres", "app", FAILING], || format!("the record is {record}"))
}
