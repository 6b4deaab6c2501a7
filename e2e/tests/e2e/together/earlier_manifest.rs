//! A cluster is deleted, and is created again on its volumes from a manifest that lacks `walStorage`.

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};

use crate::{checks::claim, in_namespace, manifests};

const VOLUME: &str = "/var/lib/pgherd/data";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_without_its_wal_volumes_stalls_and_returns_with_its_rows() -> Result<()> {
    in_namespace("e2e-earlier-manifest", async |client, namespace| {
        let (cluster, newest) =
            (Cluster::new(client, namespace, "c"), manifests::cluster("c", 2, "  walStorage: {size: 1Gi}\n"));
        apply(namespace, &newest).await?;
        cluster.wait_ready(2).await?;
        psql(namespace, &cluster.primary().await?, "app", "CREATE TABLE t AS SELECT generate_series(1, 100)").await?;

        // A forced sync does not wait for the old pods either.
        kubectl(namespace, &["delete", "pgc/c"]).await?;
        apply(namespace, &manifests::cluster("c", 2, "")).await?;
        println!("{}", wait_stalled(&cluster).await?);
        Advice::read(&cluster, "WalVolumeMissing", "add spec.walStorage again").await?;
        for pod in ["c-0", "c-1"] {
            let names = kubectl(namespace, &["exec", pod, "-c", "postgres", "--", "ls", VOLUME]).await?;
            let is_untouched = names.lines().filter(|name| name.starts_with("pgdata")).eq(["pgdata"]);
            claim(is_untouched, || format!("the volume of {pod} holds {names}"))?;
        }

        apply(namespace, &newest).await?;
        cluster.wait_ready(2).await?;
        for pod in ["c-0", "c-1"] {
            let rows = psql(namespace, pod, "app", "SELECT count(*) FROM t").await?;
            claim(rows == "100", || format!("{pod} has {rows} rows"))?;
        }
        Ok(())
    })
    .await
}

/// Returns the message, once it names both claims.
async fn wait_stalled(cluster: &Cluster) -> Result<String> {
    until("the status to name the WAL claims", TIMEOUT, async || {
        let (reason, message) = cluster.wait_condition("Stalled", "True").await?;
        let is_told = reason == "WalVolumeMissing" && message.contains("wal-c-0, wal-c-1");
        Ok(if is_told { Polled::Done(message) } else { Polled::NotYet(format!("{reason}: {message}")) })
    })
    .await
}
