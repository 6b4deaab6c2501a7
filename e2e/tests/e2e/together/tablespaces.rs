//! A backup with tablespaces, for which an instance has no place, is not called restorable, and everybody who says so names them.
//! A copy from an earlier backup gets the tablespace through the WAL.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, wait_backup},
    kubectl::{apply, kubectl},
    postgres::psql,
};

use crate::{
    checks::{claim, take_backup, wait_answer, wait_complaint},
    in_namespace, manifests,
};

/// Beside the data directory, on the instance's volume.
const PLACE: &str = "/var/lib/pgherd/data/space";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_backup_with_tablespaces_is_restorable_by_hand_only_and_says_so() -> Result<()> {
    in_namespace("e2e-tablespaces", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        take_backup(client, namespace, "early", "c").await?;
        let script =
            format!("mkdir {PLACE} && psql -v ON_ERROR_STOP=1 -c \"CREATE TABLESPACE space LOCATION '{PLACE}'\"");
        kubectl(namespace, &["exec", "c-0", "-c", "postgres", "--", "bash", "-c", &script]).await?;
        psql(namespace, "c-0", "app", "CREATE TABLE there TABLESPACE space AS SELECT 7").await?;
        cluster.wait_reason("BackupHealthy", "TablespaceFound").await?;
        apply(namespace, &manifests::cluster("replayed", 1, &manifests::recovery_from_object("early"))).await?;
        wait_answer(&Cluster::new(client, namespace, "replayed"), "TABLE there", "7").await?;

        apply(namespace, &manifests::backup("b", "c")).await?;
        let status = wait_backup(client, namespace, "b", |_| ()).await?.status.unwrap_or_default();
        claim(status.restorable == Some(false), || format!("restorable: {:?}", status.restorable))?;
        let why = status.by_hand_reason.unwrap_or_default();
        println!("{why}");
        claim(why.contains(PLACE), || format!("the tablespace is not named: {why}"))?;
        let reason = wait_complaint(&cluster, "BackupHealthy", "by hand only").await?;
        claim(reason == "NotRestorable", || format!("BackupHealthy says {reason}"))?;

        // Not begun, as it could not be done.
        apply(namespace, &manifests::cluster("copy", 1, &manifests::recovery_from_object("b"))).await?;
        let (_, message) = Cluster::new(client, namespace, "copy").wait_condition("Stalled", "True").await?;
        claim(message.contains(PLACE), || format!("the refusal does not name the tablespace: {message}"))
    })
    .await
}
