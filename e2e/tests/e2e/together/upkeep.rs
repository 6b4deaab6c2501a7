//! What people do by hand, also where pgherd would do it by itself: it works in the way that conditions and docs tell.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use super::roles::read_key;
use crate::{
    checks::{claim, wait_follows},
    in_namespace, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn pods_are_restarted_by_hand_and_the_cluster_sleeps_over_night() -> Result<()> {
    in_namespace("e2e-upkeep", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, "  updates: {strategy: OnDelete}\n")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let rows = "CREATE TABLE t AS SELECT 'evening' AS x; ALTER TABLE t OWNER TO app";
        psql(namespace, &cluster.primary().await?, "app", rows).await?;
        change_password(&cluster).await?;
        restart(&cluster).await?;
        dump_from_replica(namespace).await?;
        psql(namespace, &cluster.primary().await?, "app", "INSERT INTO t VALUES ('late')").await?;
        sleep_over_night(&cluster).await?;
        let found =
            psql(namespace, &cluster.primary().await?, "app", "SELECT string_agg(x, ' ' ORDER BY x) FROM t").await?;
        claim(found == "evening late", || format!("after the night there is \"{found}\""))
    })
    .await
}

/// The operator reads the Secrets of a cluster at rest less often than this test waits, so the agents must tell it.
async fn change_password(cluster: &Cluster) -> Result<()> {
    let namespace = &cluster.namespace;
    // Rest begins 5 s after the last thing to do, and nothing shows it.
    for (password, quiet) in [("first-one", Duration::ZERO), ("second-one", Duration::from_secs(10))] {
        tokio::time::sleep(quiet).await;
        let patch = json!({"stringData": {"password": password}}).to_string();
        kubectl(namespace, &["patch", "secret", "c-app", "--patch", &patch]).await?;
        until("the Secret's uri to follow its password", TIMEOUT, async || {
            let follows = read_key(namespace, "c-app", "uri").await?.contains(password);
            Ok(if follows { Polled::Done(()) } else { Polled::NotYet("it has another one".to_owned()) })
        })
        .await?;
    }
    Ok(())
}

/// Pods are deleted in the order that the condition gives.
async fn restart(cluster: &Cluster) -> Result<()> {
    let namespace = &cluster.namespace;
    let resources = json!({"requests": {"memory": "300Mi"}});
    let parameters = json!({"max_connections": 130, "hot_standby_feedback": "on"});
    cluster.patch(json!({"spec": {"resources": resources, "postgresql": {"parameters": parameters}}})).await?;
    let message = wait_outdated(cluster, &["c-0", "c-1"]).await?;
    println!("{message}");
    claim(message.contains("one at a time") && message.ends_with("the primary's last"), || message.clone())?;
    let primary = cluster.primary().await?;
    let replica = if primary == "c-0" { "c-1" } else { "c-0" };
    kubectl(namespace, &["delete", "pod", replica, "--timeout=120s"]).await?;
    wait_follows(cluster, replica).await?;
    wait_outdated(cluster, &[&primary]).await?;
    cluster.wait_ready(2).await?;
    kubectl(namespace, &["delete", "pod", &primary, "--timeout=120s"]).await?;
    until(&format!("{replica} to be primary"), TIMEOUT, async || {
        let now = cluster.primary().await?;
        Ok(if now == replica { Polled::Done(()) } else { Polled::NotYet(now) })
    })
    .await?;
    wait_follows(cluster, &primary).await?;
    cluster.wait_condition("InstancesCurrent", "True").await?;
    for pod in ["c-0", "c-1"] {
        let shown = psql(namespace, pod, "postgres", "SHOW max_connections").await?;
        claim(shown == "130", || format!("{pod} has {shown} connections"))?;
    }
    cluster.wait_ready(2).await.map(drop)
}

/// Waits until the condition names these pods and no others; returns its message.
async fn wait_outdated(cluster: &Cluster, pods: &[&str]) -> Result<String> {
    until(&format!("InstancesCurrent to name {pods:?}"), TIMEOUT, async || {
        let (_, message) = cluster.wait_condition("InstancesCurrent", "False").await?;
        let is_named = |pod: &&str| message.contains(*pod);
        let named: Vec<&str> = ["c-0", "c-1"].into_iter().filter(is_named).collect();
        Ok(if named == pods { Polled::Done(message) } else { Polled::NotYet(message) })
    })
    .await
}

/// As an application's user, through the Service that leads to replicas.
async fn dump_from_replica(namespace: &str) -> Result<()> {
    let uri = read_key(namespace, "c-app", "uri-ro").await?;
    until("a dump from a replica", TIMEOUT, async || {
        let dump = ["exec", "c-0", "-c", "postgres", "--", "pg_dump", "-t", "t", "-d", &uri];
        let dump = kubectl(namespace, &dump).await?;
        Ok(if dump.contains("\nevening\n") { Polled::Done(()) } else { Polled::NotYet(dump) })
    })
    .await
}

/// No pod is left over the night, and all come back.
async fn sleep_over_night(cluster: &Cluster) -> Result<()> {
    let namespace = &cluster.namespace;
    kubectl(namespace, &["scale", "pgc/c", "--replicas=0"]).await?;
    cluster.wait_hibernated().await?;
    let left = cluster.pods().await?.len();
    claim(left == 0, || format!("{left} pods are left"))?;
    kubectl(namespace, &["scale", "pgc/c", "--replicas=2"]).await?;
    cluster.wait_ready(2).await.map(drop)
}
