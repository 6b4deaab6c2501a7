//! The guard on a real Kubernetes: no pod ends and no volume goes while that would cost data, and a pod is replaced where only that helps.

use std::time::Duration;

use pgherd_e2e::{
    Error, Result,
    cluster::{Cluster, describe},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{checks::claim, in_namespace, manifests};

async fn wait_for(namespace: &str, object: &str, field: &str, value: &str) -> Result<()> {
    let wanted = format!("--for=jsonpath={{{field}}}={value}");
    kubectl(namespace, &["wait", object, &wanted, "--timeout=240s"]).await.map(drop)
}

/// Asks the eviction API as a drain does, but evicts nothing.
async fn try_eviction(namespace: &str, pod: &str) -> Result<String> {
    let path = format!("/api/v1/namespaces/{namespace}/pods/{pod}/eviction?dryRun=All");
    let eviction = json!({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}});
    run("kubectl", &["create", "--raw", &path, "-f", "-"], Some(&eviction.to_string())).await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn hibernation_and_evictions_wait_until_another_instance_has_the_data() -> Result<()> {
    in_namespace("e2e-deleted-claim", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        psql(namespace, "c-0", "app", "CREATE TABLE t AS SELECT 1 AS x").await?;
        wait_for(namespace, "pdb/c-primary", ".status.disruptionsAllowed", "1").await?;
        try_eviction(namespace, "c-0").await?;

        kubectl(namespace, &["delete", "pvc", "data-c-0", "--wait=false"]).await?;
        cluster.scale(0).await?;
        let (reason, message) = cluster.wait_condition("VolumesStay", "False").await?;
        println!("{reason}: {message}");
        claim(reason == "ClaimDeleted" && message.contains("set spec.instances to 2"), || message.clone())?;
        let (_, message) = cluster.wait_condition("Ready", "False").await?;
        claim(message.contains("no instance is stopped yet"), || message.clone())?;
        wait_for(namespace, "pdb/c-primary", ".status.disruptionsAllowed", "0").await?;
        let refusal = try_eviction(namespace, "c-0").await.err().ok_or("the pod can be evicted")?;
        claim(refusal.to_string().contains("disruption budget"), || refusal.to_string())?;

        cluster.scale(2).await?;
        wait_for(namespace, "pgc/c", ".status.primary", "c-1").await?;
        cluster.scale(0).await?;
        cluster.wait_hibernated().await?;
        cluster.scale(2).await?;
        cluster.wait_ready(2).await?;
        let rows = psql(namespace, "c-0", "app", "SELECT count(*) FROM t").await?;
        claim(rows == "1", || format!("{rows} rows are left"))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_status_says_data_lost_when_a_user_deletes_the_pod_too() -> Result<()> {
    in_namespace("e2e-data-lost", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        kubectl(namespace, &["delete", "pvc", "data-c-0", "--wait=false"]).await?;
        kubectl(namespace, &["delete", "pod", "c-0"]).await?;
        let (reason, message) = cluster.wait_condition("Stalled", "True").await?;
        claim(reason == "DataLost", || message.clone())
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn volumes_with_unarchived_wal_go_only_when_the_user_gives_that_wal_up() -> Result<()> {
    in_namespace("e2e-unarchived-wal", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let former = cluster.primary().await?;
        cluster.patch(json!({"spec": {"backup": {"objectStore": {"bucket": "no-such-bucket"}}}})).await?;
        until("the archive to fail", Duration::from_secs(180), async || {
            psql(namespace, &former, "app", "SELECT pg_logical_emit_message(true, 'a', 'b'), pg_switch_wal()").await?;
            let status = cluster.status().await?;
            let fails = status.condition("Archiving").is_some_and(|said| said.status == "False");
            Ok(if fails { Polled::Done(()) } else { Polled::NotYet(describe(&status)) })
        })
        .await?;
        kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/switchover=any"]).await?;
        // The list can name the new primary too.
        until(&format!("the advice to keep the volumes of {former}"), Duration::from_secs(180), async || {
            let (_, message) = cluster.wait_condition("Archiving", "False").await?;
            let is_named = message.split_once("keep the volumes of").is_some_and(|(_, pods)| pods.contains(&former));
            Ok(if is_named { Polled::Done(()) } else { Polled::NotYet(message) })
        })
        .await?;
        cluster.wait_ready(2).await?;

        let request = format!("pgherd.dev/rebuild={former}:delete-volumes");
        kubectl(namespace, &["annotate", "pgc/c", &request]).await?;
        wait_for_words(&cluster, &format!("{former} keeps its volume for now: it holds WAL that is not archived"))
            .await?;
        kubectl(namespace, &["annotate", "pgc/c", &format!("{request}:discard-wal")]).await?;
        wait_for_words(&cluster, "Its WAL that was not archived is lost").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn an_instance_whose_dev_shm_is_full_gets_a_new_pod() -> Result<()> {
    in_namespace("e2e-full-shm", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "  resources: {limits: {memory: 256Mi}}\n")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        let uid = async || Ok::<_, Error>(cluster.pods().await?.pop().and_then(|pod| pod.metadata.uid));
        let before = uid().await?;
        let fill =
            ["exec", "c-0", "-c", "postgres", "--", "dd", "if=/dev/zero", "of=/dev/shm/fill", "bs=1M", "count=300"];
        claim(kubectl(namespace, &fill).await.is_err(), || "300 MiB fit into a limit of 256 MiB".to_owned())?;
        until("a new pod", Duration::from_secs(240), async || {
            let is_new = uid().await?.is_some_and(|now| Some(now) != before);
            Ok(if is_new { Polled::Done(()) } else { Polled::NotYet(describe(&cluster.status().await?)) })
        })
        .await?;
        cluster.wait_ready(1).await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_that_is_created_again_at_once_does_not_take_up_the_deleted_database() -> Result<()> {
    in_namespace("e2e-created-at-once", async |client, namespace| {
        let (manifest, cluster) = (manifests::cluster("c", 1, ""), Cluster::new(client, namespace, "c"));
        apply(namespace, &manifest).await?;
        let former = cluster.wait_ready(1).await?.system_id;
        // A finalizer stands for a slow garbage collector.
        let hold_lease = async |finalizers: &[&str]| {
            let patch = json!({"metadata": {"finalizers": finalizers}}).to_string();
            kubectl(namespace, &["patch", "lease/c", "--type=merge", "-p", &patch]).await
        };
        hold_lease(&["example.org/hold"]).await?;
        kubectl(namespace, &["delete", "pvc/data-c-0", "pgc/c", "--wait=false"]).await?;
        apply(namespace, &manifest).await?;
        let waited = cluster.wait_reason("Ready", "VolumesGoing").await;
        hold_lease(&[]).await?;
        waited?;
        claim(cluster.wait_ready(1).await?.system_id != former, || "it has the former system identifier".to_owned())
    })
    .await
}

/// Waits until the status has these words anywhere.
async fn wait_for_words(cluster: &Cluster, words: &str) -> Result<()> {
    until(words, Duration::from_secs(180), async || {
        let status = serde_json::to_string(&cluster.status().await?)?;
        Ok(if status.contains(words) { Polled::Done(()) } else { Polled::NotYet(status) })
    })
    .await
}
