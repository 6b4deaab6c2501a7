//! Each test causes an incident, reads the first advice from the output of `explain`, and follows it.

mod pods;
mod volumes;

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    postgres::psql,
};

use crate::{
    checks::{claim, take_backup, wait_answer},
    in_namespace, manifests,
    together::old_data::{PUT_SNAPSHOT_BACK, TAKE_SNAPSHOT, begin, hibernate_and_run},
};

const MORE_ROWS: &str = "INSERT INTO t SELECT generate_series(2, 100)";

/// Starts a cluster of one instance with 100 rows.
async fn begin_with_rows(cluster: &Cluster, more: &str) -> Result<()> {
    begin(cluster, 1, more).await?;
    psql(&cluster.namespace, "c-0", "app", MORE_ROWS).await.map(drop)
}

/// Waits until the cluster takes writes, and has all 100 rows.
async fn expect_writes(cluster: &Cluster) -> Result<()> {
    wait_answer(cluster, "WITH written AS (UPDATE t SET n = n RETURNING n) SELECT count(*) FROM written", "100")
        .await?;
    cluster.wait_ready(1).await.map(drop)
}

/// The copy is the only database now, and it has no backups. So its volume must outlive it.
async fn expect_lasting_copy(copy: &Cluster) -> Result<()> {
    expect_writes(copy).await?;
    kubectl(&copy.namespace, &["delete", "pgc", &copy.name, "--cascade=foreground"]).await?;
    let fields = "-o=jsonpath={.status.phase}{.metadata.deletionTimestamp}{.metadata.ownerReferences}";
    let left = kubectl(&copy.namespace, &["get", "pvc", &format!("data-{}-0", copy.name), fields]).await?;
    claim(left == "Bound", || format!("the copy's volume does not stay: {left}"))
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn old_data_behind_a_gap_in_the_archive_is_restored_with_every_row() -> Result<()> {
    in_namespace("e2e-advice-gap", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        begin(&cluster, 1, "").await?;
        hibernate_and_run(&cluster, 1, TAKE_SNAPSHOT).await?;
        cluster.scale(1).await?;
        cluster.wait_ready(1).await?;
        // The archive begins later than these rows.
        for sql in [MORE_ROWS, "SELECT pg_switch_wal()", "CHECKPOINT"] {
            psql(namespace, "c-0", "app", sql).await?;
        }
        cluster.scale(0).await?;
        cluster.wait_hibernated().await?;
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        cluster.wait_ready(1).await?;
        take_backup(client, namespace, "first", "c").await?;
        hibernate_and_run(&cluster, 1, PUT_SNAPSHOT_BACK).await?;
        cluster.scale(1).await?;

        let advice = Advice::read(&cluster, "FailoverBlocked", "kubectl pgherd restore c --to latest").await?;
        print!("{}", advice.follow(&["--into", "copy", "--yes"]).await?);
        expect_lasting_copy(&Cluster::new(client, namespace, "copy")).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_applications_dropped_database_comes_back_with_every_row() -> Result<()> {
    in_namespace("e2e-advice-drop", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        begin_with_rows(&cluster, &manifests::backup_to_store()).await?;
        take_backup(client, namespace, "first", "c").await?;
        psql(namespace, "c-0", "postgres", "DROP DATABASE app WITH (FORCE)").await?;
        kubectl(namespace, &["delete", "pod/c-0"]).await?;

        let advice = Advice::read(&cluster, "DatabaseDropped", "kubectl pgherd look c").await?;
        advice.expect_cause("app").await?;
        cluster.wait_ready(1).await?;
        claim(psql(namespace, "c-0", "app", "SELECT").await.is_err(), || {
            "the new pod has created it again".to_owned()
        })?;
        advice.follow(&["--undo", "last", "--yes"]).await?;
        expect_writes(&cluster).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_that_has_lost_its_volume_for_good_is_restored_from_the_archive() -> Result<()> {
    in_namespace("e2e-advice-lost", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        begin_with_rows(&cluster, &manifests::backup_to_store()).await?;
        take_backup(client, namespace, "first", "c").await?;
        kubectl(namespace, &["delete", "pvc/data-c-0", "--wait=false"]).await?;
        kubectl(namespace, &["delete", "pod/c-0"]).await?;

        let advice = Advice::read(&cluster, "DataLost", "put the volumes back").await?;
        print!("{}", advice.last_resort()?.follow(&["--into", "copy", "--yes"]).await?);
        expect_lasting_copy(&Cluster::new(client, namespace, "copy")).await
    })
    .await
}
