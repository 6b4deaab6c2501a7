//! One manifest with `restoreOnCreate`: after the loss of its namespace, and in a second namespace by mistake.

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    namespace::{recreate, with_namespace},
    postgres::psql,
    store,
    wait::{Polled, until},
};

use crate::{
    checks::{archive_segment, claim, wait_answer},
    in_namespace, manifests,
};

const COUNT: &str = "SELECT count(*) FROM t";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_database_returns_twice_while_its_standby_follows_and_its_retention_goes_on() -> Result<()> {
    in_namespace("e2e-returning", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let schedule = manifests::schedule("yearly", "c", "@yearly") + "  retention: {keepLast: 1}\n";
        let manifest = format!("{}{}---\n{schedule}", build_manifest(namespace, 2), manifests::REQUIRED);
        begin(&cluster, &manifest).await?;
        with_namespace("e2e-returning-standby", async |region| {
            store::provide_credentials(client, region).await?;
            let source = manifests::recovery_from_bucket("c")
                + &format!("          prefix: {namespace}\n      target: {{standby: {{}}}}\n");
            apply(region, &manifests::cluster("north", 1, &source)).await?;
            Cluster::new(client, region, "north").wait_ready(1).await?;
            for rows in ["1", "2"] {
                archive_row(&cluster).await?;
                recreate(namespace).await?;
                store::provide_credentials(client, namespace).await?;
                apply(namespace, &manifest).await?;
                let restored = wait_restored(&cluster, 2).await?;
                wait_answer(&cluster, COUNT, rows).await?;
                wait_pruned(namespace, &restored).await?;
            }
            archive_row(&cluster).await?;
            until("the standby to have the row of the third cluster", TIMEOUT, async || {
                let found = psql(region, "north-0", "app", COUNT).await;
                Ok(if found.as_ref().is_ok_and(|rows| rows == "3") {
                    Polled::Done(())
                } else {
                    Polled::NotYet(format!("{found:?}"))
                })
            })
            .await
        })
        .await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_second_cluster_displaces_only_a_hibernated_one_and_only_if_the_user_says_so() -> Result<()> {
    in_namespace("e2e-living", async |client, namespace| {
        let (first, manifest) = (Cluster::new(client, namespace, "c"), build_manifest(namespace, 1));
        begin(&first, &manifest).await?;
        archive_row(&first).await?;
        with_namespace("e2e-living-rival", async |other| {
            let second = Cluster::new(client, other, "c");
            store::provide_credentials(client, other).await?;
            apply(other, &manifest).await?;
            expect(&second, ("Stalled", "True"), "ArchiveInUse").await?;
            Advice::read(&second, "ArchiveInUse", "delete this one and create it again").await?;
            kubectl(other, &["delete", "pgc/c", "--cascade=foreground"]).await?;

            first.scale(0).await?;
            first.wait_hibernated().await?;
            expect(&first, ("RestoredOnCreate", "True"), "RestNoted").await?;
            apply(other, &manifest).await?;
            let message = expect(&second, ("Stalled", "True"), "RestoreInDoubt").await?;
            Advice::read(&second, "RestoreInDoubt", "set the annotation pgherd.dev/restore-anyway").await?;
            let (_, command) = message.split_once("kubectl ").ok_or("the message has no command")?;
            kubectl(other, &command.split(' ').collect::<Vec<_>>()).await?;
            wait_restored(&second, 1).await?;
            wait_answer(&second, COUNT, "1").await?;

            first.scale(1).await?;
            expect(&first, ("FailoverBlocked", "True"), "OldData").await?;
            archive_row(&second).await
        })
        .await
    })
    .await
}

fn build_manifest(prefix: &str, instances: u32) -> String {
    let backup = manifests::backup_to_store() + &format!("      prefix: {prefix}\n    restoreOnCreate: IfFound\n");
    manifests::cluster("c", instances, &backup)
}

/// The cluster makes its first backup by itself.
async fn begin(cluster: &Cluster, manifest: &str) -> Result<()> {
    apply(&cluster.namespace, manifest).await?;
    cluster.wait_condition("Ready", "True").await?;
    cluster.wait_condition("RestoredOnCreate", "True").await?;
    psql(&cluster.namespace, &cluster.primary().await?, "app", "CREATE TABLE t (n int)").await.map(drop)
}

async fn archive_row(cluster: &Cluster) -> Result<()> {
    let primary = cluster.primary().await?;
    psql(&cluster.namespace, &primary, "app", "INSERT INTO t VALUES (1)").await?;
    archive_segment(&cluster.namespace, &primary).await.map(drop)
}

/// Returns the id of the backup that was restored.
async fn wait_restored(cluster: &Cluster, instances: u32) -> Result<String> {
    // The wait for the former cluster alone takes three minutes.
    kubectl(&cluster.namespace, &["wait", "pgc/c", "--for=condition=PrimaryAvailable", "--timeout=10m"]).await?;
    Ok(cluster.wait_ready(instances).await?.recovery.ok_or("status.recovery is empty")?.from)
}

async fn wait_pruned(prefix: &str, id: &str) -> Result<()> {
    until("the lost cluster's backup to be replaced by a new one", TIMEOUT, async || {
        let mut records = store::keys(&format!("{prefix}/")).await?;
        records.retain(|key| key.ends_with("/backup.json"));
        Ok(if matches!(&records[..], [only] if !only.contains(id)) {
            Polled::Done(())
        } else {
            Polled::NotYet(records.join(", "))
        })
    })
    .await
}

/// Waits for the condition, and returns its message.
async fn expect(cluster: &Cluster, (type_, status): (&str, &str), expected: &str) -> Result<String> {
    let (reason, message) = cluster.wait_condition(type_, status).await?;
    println!("{reason}: {message}");
    claim(reason == expected, || format!("{type_} has the reason {reason}: {message}")).map(|()| message)
}
