//! Archives that released agents get stuck on go on under this operator, with no step by hand.

use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe},
    kubectl::{apply, kubectl},
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    object_store::{count_waiting, end_segment, single, take_backup, wait_archived},
    scene::claim,
};

pub(super) const NAMESPACE: &str = "stuck-archives";

/// Under the earlier operator: `forked` is restored to before a switchover; `expired` loses `owner.json` and its histories.
pub(super) async fn prepare(client: &Client) -> Result<[Cluster; 2]> {
    store::forget(&format!("{NAMESPACE}/")).await?;
    store::provide_credentials(client, NAMESPACE).await?;
    let backup = format!("  backup:\n{}", store::object_store_yaml(4));
    let [forked, expired] = ["forked", "expired"].map(|name| Cluster::new(client, NAMESPACE, name));
    apply(NAMESPACE, &single("forked", &backup).replace("instances: 1", "instances: 2")).await?;
    let before = forked.wait_ready(2).await?;
    take_backup(&forked, "first").await?;
    sql(&forked, "CREATE TABLE orders AS SELECT 1 n").await?;
    wait_archived(&forked).await?;

    let recovery = format!("{backup}  bootstrap: {{recovery: {{from: {{backupRef: {{name: first}}}}}}}}\n");
    apply(NAMESPACE, &single("expired", &recovery)).await?;
    let term = expired.wait_ready(1).await?.term;
    take_backup(&expired, "own").await?;
    let place = format!("local/{}/{NAMESPACE}/expired/", store::BUCKET);
    for object in store::mc(&["find", &place, "--regex", r"owner\.json|\.history"]).await?.lines() {
        store::mc(&["rm", object]).await?;
    }
    kubectl(NAMESPACE, &["delete", "pod", "expired-0"]).await?;

    let time = now(&forked).await?;
    sql(&forked, "DROP TABLE orders").await?;
    forked.patch(json!({"metadata": {"annotations": {"pgherd.dev/switchover": "any"}}})).await?;
    forked.wait_successor(&before).await?;
    forked.wait_ready(2).await?;
    restore(&forked, "first", &time).await?;
    claim(expired.wait_ready(1).await?.term > term, || "expired-0 has not restarted".to_owned())?;
    for cluster in [&forked, &expired] {
        println!("the archive of {} under the earlier operator: {}", cluster.name, try_archive(cluster).await?);
    }
    Ok([forked, expired])
}

/// Under this operator: it archives, and the next mistake can be undone.
pub(super) async fn check(cluster: &Cluster) -> Result<()> {
    cluster.wait_condition("Archiving", "True").await?;
    cluster.wait_ready(cluster.object().await?.spec.instances).await?;
    sql(cluster, "INSERT INTO orders VALUES (2)").await?;
    let time = now(cluster).await?;
    sql(cluster, "DROP TABLE orders").await?;
    restore(cluster, "second", &time).await?;
    let sum = sql(cluster, "SELECT sum(n) FROM orders").await?;
    claim(sum == "3", || format!("the rows of {} add up to {sum} instead of 3", cluster.name))?;
    wait_archived(cluster).await?;
    println!("{} archives, and was restored in place", cluster.name);
    Ok(())
}

/// What comes of the next segment.
async fn try_archive(cluster: &Cluster) -> Result<String> {
    let primary = cluster.primary().await?;
    end_segment(NAMESPACE, &primary).await?;
    until("a segment to be archived or refused", TIMEOUT, async || {
        let status = cluster.status().await?;
        Ok(match status.conditions.iter().find(|known| known.type_ == "Archiving" && known.status == "False") {
            Some(failing) => Polled::Done(failing.message.clone()),
            None if count_waiting(NAMESPACE, &primary).await? == 0 => Polled::Done("it works".to_owned()),
            None => Polled::NotYet(describe(&status)),
        })
    })
    .await
}

async fn restore(cluster: &Cluster, id: &str, time: &str) -> Result<()> {
    cluster.patch(json!({"spec": {"restore": {"id": id, "target": {"time": time}}}})).await?;
    until(&format!("the {id} restore of {}", cluster.name), TIMEOUT, async || {
        let restore = cluster.status().await?.restore.unwrap_or_default();
        Ok(if restore.id == id && restore.phase.as_str() == "Completed" {
            Polled::Done(())
        } else {
            Polled::NotYet(format!("{restore:?}"))
        })
    })
    .await?;
    cluster.wait_ready(cluster.object().await?.spec.instances).await.map(drop)
}

async fn now(cluster: &Cluster) -> Result<String> {
    sql(cluster, "SELECT to_json(clock_timestamp()) #>> '{}'").await
}

async fn sql(cluster: &Cluster, statement: &str) -> Result<String> {
    psql(NAMESPACE, &cluster.primary().await?, "app", statement).await
}
