//! One archive belongs to one history: a restore that is done twice is refused in the place of the first, and a recovery in the manifest of a
//! cluster whose volumes are there serves no other data as its result.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};

use crate::{
    checks::{archive_segment, claim, take_backup},
    in_namespace, manifests,
};

/// The part of a spec that archives below a folder of the namespace's own.
fn backup_to(namespace: &str, folder: &str) -> String {
    let bucket = "bucket: backups\n";
    manifests::backup_to_store().replace(bucket, &format!("{bucket}      prefix: {namespace}/{folder}\n"))
}

async fn delete(namespace: &str, with_claims: bool) -> Result<()> {
    kubectl(namespace, &["delete", "pgc/app", "--timeout=120s"]).await?;
    kubectl(namespace, &["wait", "--for=delete", "pod/app-0", "--timeout=120s"]).await?;
    if with_claims {
        kubectl(namespace, &["delete", "pvc/data-app-0", "--timeout=120s"]).await?;
    }
    Ok(())
}

/// Whether a client on the network gets as far as its password.
async fn admits_clients(namespace: &str) -> Result<bool> {
    match psql(namespace, "app-0", "host=localhost dbname=app user=app password=wrong", "SELECT").await {
        Err(error) if error.to_string().contains("password authentication failed") => Ok(true),
        Err(error) if error.to_string().contains("pg_hba.conf rejects") => Ok(false),
        other => Err(format!("a wrong password got the answer {other:?}").into()),
    }
}

async fn rows(namespace: &str) -> Result<String> {
    psql(namespace, "app-0", "app", "SELECT string_agg(x, ',' ORDER BY x) FROM t").await
}

/// What `kubectl get` shows in the column of that name.
async fn column(namespace: &str, wanted: &str) -> Result<()> {
    until(&format!("kubectl get pgc to show {wanted}"), TIMEOUT, async || {
        let table = kubectl(namespace, &["get", "pgc", "app"]).await?;
        Ok(if table.contains(wanted) { Polled::Done(()) } else { Polled::NotYet(table) })
    })
    .await
}

async fn events(namespace: &str) -> Result<String> {
    let path = "jsonpath={range .items[*]}{.reason}: {.note}{.message}{\"\\n\"}{end}";
    kubectl(namespace, &["get", "events", "-o", path]).await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_restore_that_is_done_twice_is_refused_in_the_place_of_the_first() -> Result<()> {
    in_namespace("e2e-restored-twice", async |client, namespace| {
        let app = Cluster::new(client, namespace, "app");
        apply(namespace, &manifests::cluster("app", 1, &manifests::backup_to_store())).await?;
        app.wait_ready(1).await?;
        psql(namespace, "app-0", "app", "CREATE TABLE t AS SELECT 'before' AS x").await?;
        take_backup(client, namespace, "b1", "app").await?;
        delete(namespace, true).await?;

        // By the Backup's own status, under the name of the cluster that it was taken of.
        let copy = |folder: &str| {
            manifests::cluster(
                "app",
                1,
                &format!("{}{}", backup_to(namespace, folder), manifests::recovery_from_object("b1")),
            )
        };
        apply(namespace, &copy("copy")).await?;
        app.wait_ready(1).await?;
        claim(rows(namespace).await? == "before", || "the first copy lacks rows".to_owned())?;
        archive_segment(namespace, "app-0").await?;
        let (reason, _) = app.wait_condition("InstancesCurrent", "True").await?;
        println!("after a recovery: InstancesCurrent is True: {reason}");
        // The only backup is of another place, so pgherd makes one here.
        app.wait_condition("BackupHealthy", "True").await?;
        delete(namespace, true).await?;

        apply(namespace, &copy("copy")).await?;
        let (reason, message) = app.wait_condition("Stalled", "True").await?;
        println!("the second time: {reason}: {message}");
        claim(message.contains("set another spec.backup.objectStore.prefix"), || message.clone())?;
        apply(namespace, &copy("another-copy")).await?;
        app.wait_ready(1).await?;
        archive_segment(namespace, "app-0").await?;

        // A cluster that runs is told as well, and what waits is archived where it can be.
        apply(namespace, &copy("copy")).await?;
        psql(namespace, "app-0", "app", "INSERT INTO t VALUES ('later')").await?;
        until("WAL to be refused", TIMEOUT, async || {
            psql(namespace, "app-0", "postgres", "SELECT pg_switch_wal()").await?;
            let status = app.status().await?;
            let found = status.conditions.iter().find(|found| found.type_ == "Archiving");
            let refused = found.is_some_and(|found| found.reason == "ArchiveRefused");
            Ok(if refused { Polled::Done(()) } else { Polled::NotYet(format!("{found:?}")) })
        })
        .await?;
        column(namespace, "ArchiveRefused").await?;
        app.wait_condition("BackupHealthy", "False").await?;
        apply(namespace, &copy("another-copy")).await?;
        app.wait_condition("Archiving", "True").await?;
        archive_segment(namespace, "app-0").await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_recovery_over_volumes_that_were_kept_says_what_was_done_instead() -> Result<()> {
    in_namespace("e2e-kept-volumes", async |client, namespace| {
        let app = Cluster::new(client, namespace, "app");
        apply(namespace, &manifests::cluster("app", 1, &manifests::backup_to_store())).await?;
        app.wait_ready(1).await?;
        psql(namespace, "app-0", "app", "CREATE TABLE t AS SELECT 'before' AS x").await?;
        take_backup(client, namespace, "b1", "app").await?;
        psql(namespace, "app-0", "app", "INSERT INTO t VALUES ('after')").await?;
        delete(namespace, false).await?;

        let place = backup_to(namespace, "copy");
        // To the end of the archive there may be more than the backup has.
        let recovery = format!("{}      target: {{immediate: true}}\n", manifests::recovery_from_object("b1"));
        let with = manifests::cluster("app", 1, &format!("{place}{recovery}"));
        apply(namespace, &with).await?;
        let (reason, message) = app.wait_condition("RecoverySkipped", "True").await?;
        app.wait_condition("PrimaryAvailable", "True").await?;
        claim(rows(namespace).await? == "after,before", || "the newest data is lost".to_owned())?;
        claim(!admits_clients(namespace).await? && !app.status().await?.is_true("Ready"), || {
            "the old data serves".to_owned()
        })?;
        println!("{reason}: {message}");
        claim(message.contains("data-app-0"), || message.clone())?;
        column(namespace, "RecoverySkipped").await?;
        let told = events(namespace).await?;
        let wrong = ["app-0 took over from app-0", "does not say why"];
        claim(wrong.iter().all(|wrong| !told.contains(wrong)), || told.clone())?;
        claim(told.contains("RecoverySkipped: ") && told.matches("Bootstrapped: ").count() == 1, || told.clone())?;

        // Whoever keeps what is there removes it from the manifest, and can't add it again.
        apply(namespace, &manifests::cluster("app", 1, &place)).await?;
        column(namespace, " Ready ").await?;
        claim(admits_clients(namespace).await?, || "the cluster is Ready, but refuses clients".to_owned())?;
        archive_segment(namespace, "app-0").await?;
        let refused = apply(namespace, &with).await.err().map(|error| error.to_string()).unwrap_or_default();
        claim(refused.contains("once the cluster has its database"), || refused.clone())?;

        // Whoever wants to go back does as the message says.
        delete(namespace, true).await?;
        let again = with.replace(&format!("{namespace}/copy"), &format!("{namespace}/copy-2"));
        apply(namespace, &again).await?;
        app.wait_ready(1).await?;
        claim(rows(namespace).await? == "before", || "the recovery was not carried out".to_owned())?;

        // The same manifest serves again after an accidental deletion, with what was written since.
        psql(namespace, "app-0", "app", "INSERT INTO t VALUES ('later')").await?;
        let noted = r"--for=jsonpath={.metadata.annotations.pgherd\.dev/recovery}";
        kubectl(namespace, &["wait", "pvc/data-app-0", noted, "--timeout=120s"]).await?;
        delete(namespace, false).await?;
        apply(namespace, &again).await?;
        app.wait_ready(1).await?;
        claim(rows(namespace).await? == "before,later" && admits_clients(namespace).await?, || {
            "it does not serve".to_owned()
        })
    })
    .await
}
