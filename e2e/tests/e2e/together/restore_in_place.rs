//! A running cluster is restored in place: refused while it can't be, to a time, and back again. One that fails is rolled back.

use pgherd_crds::v1alpha1::postgres_cluster::RestoreStatus;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    kubectl::{apply, kubectl, script},
    postgres::psql,
    store,
    wait::{Polled, until},
};

use crate::{
    checks::{DIGEST, NOW, claim, fill, take_backup, wait_follows},
    in_namespace, manifests,
};

const MARKS: &str = "SELECT string_agg(name, ' ' ORDER BY name) FROM marks";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_running_cluster_is_restored_in_place_and_back() -> Result<()> {
    in_namespace("e2e-in-place", async |client, namespace| {
        let spec = format!("{}{}", manifests::REQUIRED, manifests::backup_to_store());
        apply(namespace, &manifests::cluster("c", 3, &spec)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(3).await?;
        let sql = async |text: &str| psql(namespace, &cluster.primary().await?, "app", text).await;
        sql(&fill(50_000)).await?;
        let expected = sql(DIGEST).await?;
        take_backup(client, namespace, "before", "c").await?;
        let before_the_mark = sql(NOW).await?;
        sql("CREATE TABLE marks (name text); INSERT INTO marks VALUES ('kept')").await?;
        let before_the_mistake = sql(NOW).await?;
        sql("DROP TABLE goods; INSERT INTO marks VALUES ('late')").await?;

        ask(namespace, r#"{"id":"too-late","target":{"time":"2100-01-01T00:00:00Z"}}"#).await?;
        let refused = wait_phase(&cluster, "too-late", "Refused").await?;
        claim(refused.message.as_deref().is_some_and(|text| text.contains("future")), || format!("{refused:?}"))?;
        sql("INSERT INTO marks VALUES ('later')").await?;
        // The target now lies on an older timeline, in a segment that only the newer one archives.
        move_primary(&cluster).await?;

        ask(namespace, &format!(r#"{{"id":"undo-drop","target":{{"time":"{before_the_mistake}"}}}}"#)).await?;
        let restored = wait_phase(&cluster, "undo-drop", "Completed").await?;
        println!("restored: {restored:?}");
        claim(restored.timeline == Some(3) && restored.lsn.is_some(), || format!("{restored:?}"))?;
        cluster.wait_ready(3).await?;
        let last = restored.last_transaction.unwrap_or_default();
        let is_mark =
            sql(&format!("SELECT '{last}'::timestamptz BETWEEN '{before_the_mark}' AND '{before_the_mistake}'"))
                .await?;
        claim(is_mark == "t", || format!("the last transaction is said to be of {last}"))?;
        check(&cluster, "kept", Some(&expected)).await?;
        let backup = until("the Backup of the restored cluster", TIMEOUT, async || {
            let backup = cluster.status().await?.restore.and_then(|restore| restore.backup);
            Ok(backup.map_or(Polled::NotYet("there is none".to_owned()), Polled::Done))
        })
        .await?;
        wait_backup(client, namespace, &backup, |_| ()).await?;

        // What the restore left is still in the archive, on the timeline that was left.
        ask(namespace, r#"{"id":"back","target":null,"timeline":1}"#).await?;
        let back = wait_phase(&cluster, "back", "Completed").await?;
        println!("and back: {back:?}");
        claim(back.timeline == Some(4), || format!("{back:?}"))?;
        cluster.wait_ready(3).await?;
        check(&cluster, "kept late later", None).await?;

        // The restored cluster fails over as any other, and nothing is restored again.
        move_primary(&cluster).await?;
        check(&cluster, "kept late later", None).await?;
        let last = cluster.status().await?.restore;
        claim(
            last == Some(RestoreStatus { backup: last.as_ref().and_then(|last| last.backup.clone()), ..back }),
            || format!("{last:?}"),
        )
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_volume_that_is_too_full_grows_for_the_restore_if_it_may() -> Result<()> {
    in_namespace("e2e-in-place-room", async |client, namespace| {
        script("disks.sh", &[]).await?;
        let manifest = manifests::cluster("c", 1, &manifests::backup_to_store());
        apply(namespace, &manifest.replace("size: 1Gi", "size: 1Gi, storageClassName: disk-xfs")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        let sql = async |text: &str| psql(namespace, "c-0", "app", text).await;
        sql("CREATE TABLE wide WITH (fillfactor = 10) AS SELECT n, repeat('x', 500) FROM generate_series(1, 45000) n")
            .await?;
        take_backup(client, namespace, "before", "c").await?;
        let target = format!(r#""target":{{"time":"{}"}}"#, sql(NOW).await?);
        sql("DELETE FROM wide WHERE n = 1").await?;

        ask(namespace, &format!(r#"{{"id":"too-full",{target}}}"#)).await?;
        let refusal = wait_phase(&cluster, "too-full", "Refused").await?.message.unwrap_or_default();
        claim(refusal.ends_with(r#"--type=merge -p '{"spec":{"storage":{"size":"2Gi"}}}'"#), || refusal.clone())?;

        cluster.patch(serde_json::json!({"spec": {"storage": {"autoGrow": {"maxSize": "9Gi"}}}})).await?;
        ask(namespace, &format!(r#"{{"id":"grown",{target}}}"#)).await?;
        wait_phase(&cluster, "grown", "Completed").await?;
        cluster.wait_ready(1).await?;
        let size = kubectl(namespace, &["get", "pvc", "data-c-0", "-o=jsonpath={.status.capacity.storage}"]).await?;
        let rows = sql("SELECT count(*) FROM wide").await?;
        claim((size.as_str(), rows.as_str()) == ("2Gi", "45000"), || format!("{rows} rows on a volume of {size}"))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_restore_in_place_that_fails_is_rolled_back() -> Result<()> {
    in_namespace("e2e-rolled-back", async |client, namespace| {
        let spec = format!("{}{}", manifests::REQUIRED, manifests::backup_to_store());
        apply(namespace, &manifests::cluster("c", 2, &spec)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let sql = async |text: &str| psql(namespace, &cluster.primary().await?, "app", text).await;
        let backup = take_backup(client, namespace, "before", "c").await?.status.unwrap_or_default();
        sql("CREATE TABLE marks (name text); INSERT INTO marks VALUES ('a')").await?;
        // No check before the stop reads the backup's index.
        let folder = backup.destination.unwrap_or_default().replace("s3://", "local/");
        store::mc(&["cp", &format!("{folder}backup_manifest"), &format!("{folder}index.json.zst")]).await?;

        ask(namespace, r#"{"id":"removed","target":{"immediate":true}}"#).await?;
        until("an attempt to fail", TIMEOUT, async || {
            let found = cluster.status().await?.restore.unwrap_or_default();
            Ok(if found.last_error.is_some() { Polled::Done(()) } else { Polled::NotYet(format!("{found:?}")) })
        })
        .await?;
        ask(namespace, "null").await?;
        println!("removed: {:?}", wait_phase(&cluster, "removed", "Failed").await?);
        cluster.wait_ready(2).await?;
        sql("INSERT INTO marks VALUES ('b')").await?;

        ask(namespace, r#"{"id":"left-alone","target":{"immediate":true}}"#).await?;
        let failed = wait_phase(&cluster, "left-alone", "Failed").await?;
        println!("left alone: {failed:?}");
        claim(failed.message.as_deref().is_some_and(|text| text.contains("index")), || format!("{failed:?}"))?;
        let (reason, _) = cluster.wait_condition("ChangesProceed", "False").await?;
        claim(reason == "RestoreRolledBack", || reason.clone())?;
        cluster.wait_ready(2).await?;
        let marks = sql(MARKS).await?;
        claim(marks == "a b", || format!("the marks are {marks:?}"))
    })
    .await
}

async fn move_primary(cluster: &Cluster) -> Result<()> {
    let primary = cluster.primary().await?;
    kubectl(&cluster.namespace, &["delete", "pod", &primary, "--wait=false"]).await?;
    until("another primary", TIMEOUT, async || {
        let status = cluster.status().await?;
        let moved = status.primary.as_ref().is_some_and(|now| *now != primary);
        Ok(if moved { Polled::Done(()) } else { Polled::NotYet(format!("{:?}", status.primary)) })
    })
    .await?;
    cluster.wait_ready(3).await.map(drop)
}

async fn ask(namespace: &str, restore: &str) -> Result<()> {
    let patch = format!(r#"{{"spec":{{"restore":{restore}}}}}"#);
    kubectl(namespace, &["patch", "pgc/c", "--type=merge", "-p", &patch]).await.map(drop)
}

async fn wait_phase(cluster: &Cluster, id: &str, phase: &str) -> Result<RestoreStatus> {
    until(&format!("restore {id} to be {phase}"), TIMEOUT, async || {
        let found = cluster.status().await?.restore.unwrap_or_default();
        Ok(if found.id == id && found.phase.as_str() == phase {
            Polled::Done(found)
        } else {
            Polled::NotYet(format!("{found:?}"))
        })
    })
    .await
}

/// On the primary and on both replicas.
async fn check(cluster: &Cluster, marks: &str, digest: Option<&str>) -> Result<()> {
    let (namespace, primary) = (&cluster.namespace, cluster.primary().await?);
    for pod in (0..3).map(|ordinal| format!("{}-{ordinal}", cluster.name)) {
        if pod != primary {
            wait_follows(cluster, &pod).await?;
        }
        let found = psql(namespace, &pod, "app", MARKS).await?;
        claim(found == marks, || format!("{pod} has the marks {found:?} instead of {marks:?}"))?;
        let goods = psql(namespace, &pod, "app", "SELECT to_regclass('goods') IS NOT NULL").await?;
        match digest {
            Some(digest) => {
                let found = psql(namespace, &pod, "app", DIGEST).await?;
                claim(found == digest, || format!("{pod} has {found} instead of {digest}"))?;
            }
            None => claim(goods == "f", || format!("{pod} has goods, which was dropped"))?,
        }
    }
    Ok(())
}
