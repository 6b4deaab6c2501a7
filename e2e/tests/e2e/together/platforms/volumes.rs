//! A cluster on a platform that keeps deleted volumes, and wants its own user and no budgets.

use std::path::Path;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use crate::{
    checks::{claim, take_backup},
    in_namespace, manifests,
    together::retention::wait_schedule,
};

async fn wait_output(namespace: &str, arguments: &[&str], expected: &str) -> Result<()> {
    until(&format!("kubectl {} to print {expected:?}", arguments.join(" ")), TIMEOUT, async || {
        let found = kubectl(namespace, arguments).await?;
        Ok(if found.trim() == expected { Polled::Done(()) } else { Polled::NotYet(found) })
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_settings_for_claims_and_budgets_reach_a_running_cluster_without_a_restart() -> Result<()> {
    in_namespace("e2e-settings", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, "  runAs: {user: 20000, group: 30000}\n")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        wait_output(namespace, &["exec", "c-0", "--", "sh", "-c", "echo $(id -u) $(id -g)"], "20000 30000").await?;
        let uid = ["get", "pod", "c-0", "-o=jsonpath={.metadata.uid}"];
        let before = kubectl(namespace, &uid).await?;
        for (tier, mode, budgets) in
            [("gold", "None", ""), ("", "Replicas", "c-pods"), ("tin", "Primary", "c-pods c-primary")]
        {
            let labels = json!({"tier": Some(tier).filter(|tier| !tier.is_empty())});
            cluster.patch(json!({"spec": {"disruptionBudget": mode, "storage": {"labels": labels}}})).await?;
            wait_output(namespace, &["get", "pvc", "data-c-0", "-o=jsonpath={.metadata.labels.tier}"], tier).await?;
            wait_output(namespace, &["get", "pdb", "-o=jsonpath={.items[*].metadata.name}"], budgets).await?;
        }
        cluster.wait_ready(1).await?;
        claim(kubectl(namespace, &uid).await? == before, || "the instance has restarted".to_owned())
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_test_restore_leaves_no_data_on_a_volume_that_is_kept() -> Result<()> {
    in_namespace("e2e-kept-scratch", async |client, namespace| {
        let class = json!({"apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": namespace},
            "provisioner": "rancher.io/local-path", "volumeBindingMode": "WaitForFirstConsumer", "reclaimPolicy": "Retain"});
        apply(namespace, &class.to_string()).await?;
        let manifest = manifests::cluster("c", 1, &manifests::backup_to_store());
        let outcome = async {
            apply(namespace, &manifest.replace("size: 1Gi", &format!("size: 1Gi, storageClassName: {namespace}"))).await?;
            Cluster::new(client, namespace, "c").wait_ready(1).await?;
            psql(namespace, "c-0", "app", "CREATE TABLE orders AS SELECT 1").await?;
            take_backup(client, namespace, "first", "c").await?;
            apply(namespace, &format!("{}  verify: {{every: 7d}}\n", manifests::schedule("s", "c", "0 0 1 1 *"))).await?;
            wait_schedule(client, namespace, TIMEOUT, "a test restore", |status| {
                status.verification.as_ref().is_some_and(|verification| verification.last_success_time.is_some())
            })
            .await?;
            check_erased(namespace).await?;
            let events = kubectl(namespace, &["get", "events", "--field-selector=reason=ScratchVolumeKept"]).await?;
            claim(events.contains("verify.storageClassName"), || format!("no Event warns of the kept volume: {events}"))
        };
        let outcome = outcome.await;
        for volume in list_volumes(namespace).await? {
            let name = volume["metadata"]["name"].as_str().unwrap_or_default();
            kubectl(namespace, &["patch", "pv", name, "-p", r#"{"spec":{"persistentVolumeReclaimPolicy":"Delete"}}"#]).await?;
        }
        run("kubectl", &["delete", "storageclass", namespace], None).await.and(outcome)
    })
    .await
}

/// The volumes of the class with this name.
async fn list_volumes(class: &str) -> Result<Vec<Value>> {
    let all: Value = serde_json::from_str(&run("kubectl", &["get", "pv", "-o", "json"], None).await?)?;
    Ok(all["items"]
        .as_array()
        .into_iter()
        .flatten()
        .filter(|it| it["spec"]["storageClassName"] == class)
        .cloned()
        .collect())
}

/// The embedded nodes keep their volumes in folders of this machine.
async fn check_erased(class: &str) -> Result<()> {
    let volumes = list_volumes(class).await?;
    let is_scratch =
        |volume: &&Value| volume["spec"]["claimRef"]["name"].as_str().is_some_and(|it| it.ends_with("-scratch"));
    let spec = &volumes.iter().find(is_scratch).ok_or("the test restore had no volume")?["spec"];
    let folder =
        spec["hostPath"]["path"].as_str().or(spec["local"]["path"].as_str()).ok_or("the volume has no folder")?;
    claim(Path::new(folder).is_dir(), || format!("{folder} is not on this machine"))?;
    let files = run("find", &[folder, "-type", "f"], None).await?;
    claim(files.is_empty(), || format!("the test restore has left {} files", files.lines().count()))
}
