//! A cluster with a schedule gets its first backup at once. Brought back from a copy of its objects, as Velero does it, it goes on with
//! its newest data and its backups.

use kube::{Api, ResourceExt, api::ListParams};
use pgherd_crds::Backup;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::retention::wait_schedule;
use crate::{
    checks::{claim, take_backup},
    in_namespace, manifests,
};

/// What goes with the cluster, in Velero's order.
const OWNED: &str = "sa,cm,leases,netpol,pdb,rolebindings,roles,svc,sts";
const OF_CLUSTER: &str = "-lpgherd.dev/cluster=c";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_namespace_from_a_copy_goes_on_with_its_data_and_backups() -> Result<()> {
    in_namespace("e2e-made-anew", async |client, namespace| {
        let (cluster, backups) = (Cluster::new(client, namespace, "c"), Api::namespaced(client.clone(), namespace));
        let more = format!("{}  services: {{rw: {{annotations: {{note: old}}}}}}\n", manifests::backup_to_store());
        apply(namespace, &manifests::cluster("c", 2, &more)).await?;
        apply(namespace, &format!("{}  retention: {{keepLast: 1}}\n", manifests::schedule("s", "c", "@yearly")))
            .await?;
        wait_schedule(client, namespace, TIMEOUT, "the first backup", |it| it.retention.is_some()).await?;
        let before = cluster.wait_ready(2).await?;
        let source = take_backup(client, namespace, "manual", "c").await?.status.and_then(|it| it.source_pod);
        claim(source != before.primary, || "the replica was not found to be current".to_owned())?;
        let ids = list_ids(&backups).await?;
        let copies = [save(namespace, &[OWNED, OF_CLUSTER]).await?, save(namespace, &["pgb,pgbs,pgc"]).await?];

        // The copy knows neither this primary, nor this row, nor this backup.
        kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/switchover=any"]).await?;
        cluster.wait_successor(&before).await?;
        cluster.wait_ready(2).await?;
        write_and_back_up(&cluster).await?;
        kubectl(namespace, &["delete", "pgb,pgbs,pgc", "--all"]).await?;
        wait_none(namespace, &format!("{OWNED},pods"), "{.items[*].metadata.name}").await?;
        for copy in &copies {
            run("kubectl", &["-n", namespace, "create", "-f", "-"], Some(copy)).await?;
        }

        cluster.wait_ready(2).await?;
        let row = psql(namespace, &cluster.primary().await?, "app", "SELECT x FROM t").await?;
        claim(row == "newest", || format!("the table holds {row}"))?;
        let found = list_ids(&backups).await?;
        claim(found == ids && ids.len() == 2, || format!("the Backups were {ids:?}, and are {found:?}"))?;
        take_backup(client, namespace, "after", "c").await?;
        wait_schedule(client, namespace, TIMEOUT, "retention", |it| {
            it.retention.as_ref().is_some_and(|it| it.kept.is_some())
        })
        .await?;
        let mut records = store::keys(&format!("{namespace}/")).await?;
        records.retain(|key| key.ends_with("/backup.json"));
        claim(records.len() == 4, || format!("four backups were made; the store holds {records:?}"))?;

        cluster.patch(json!({"spec": {"services": null}})).await?;
        wait_none(namespace, "svc", "{.items[*].metadata.annotations.note}").await?;
        kubectl(namespace, &["delete", "pgc/c"]).await?;
        wait_none(namespace, OWNED, "{.items[*].metadata.name}").await
    })
    .await
}

/// The replica does not replay the new row, so the backup reads the primary.
async fn write_and_back_up(cluster: &Cluster) -> Result<()> {
    let (namespace, primary) = (&cluster.namespace, cluster.primary().await?);
    psql(namespace, if primary == "c-0" { "c-1" } else { "c-0" }, "app", "SELECT pg_wal_replay_pause()").await?;
    psql(namespace, &primary, "app", "CREATE TABLE t AS SELECT 'newest' AS x").await?;
    let source = take_backup(&cluster.client, namespace, "later", "c").await?.status.and_then(|it| it.source_pod);
    claim(source == Some(primary), || format!("the backup read {source:?}, which lacks a commit"))
}

async fn list_ids(backups: &Api<Backup>) -> Result<Vec<(String, Option<String>)>> {
    let all = backups.list(&ListParams::default()).await?;
    Ok(all.into_iter().map(|backup| (backup.name_any(), backup.status.and_then(|status| status.id))).collect())
}

/// The objects without status, UID and owners.
async fn save(namespace: &str, which: &[&str]) -> Result<String> {
    let mut list: Value = serde_json::from_str(&kubectl(namespace, &[&["get", "-ojson"], which].concat()).await?)?;
    for item in list["items"].as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut) {
        item.remove("status");
        if let Some(metadata) = item["metadata"].as_object_mut() {
            metadata.retain(|key, _| ["name", "labels", "annotations"].contains(&key.as_str()));
        }
        if let Some(spec) = item.get_mut("spec").and_then(Value::as_object_mut) {
            spec.retain(|key, value| !key.starts_with("clusterIP") || value == "None");
        }
    }
    Ok(list.to_string())
}

/// Waits until the cluster's objects of these kinds have nothing at this JSONPath.
async fn wait_none(namespace: &str, kinds: &str, path: &str) -> Result<()> {
    until(&format!("{path} of {kinds} to go"), TIMEOUT, async || {
        let left = kubectl(namespace, &["get", kinds, OF_CLUSTER, &format!("-ojsonpath={path}")]).await?;
        Ok(if left.trim().is_empty() { Polled::Done(()) } else { Polled::NotYet(left) })
    })
    .await
}
