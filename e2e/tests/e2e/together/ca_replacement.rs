//! The CA is replaced while clients verify the server, and a copied certificate stops working.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    toolbox::Toolbox,
    wait::{Polled, until},
};

use super::plugin::call::Plugin;
use crate::{checks::claim, in_namespace, manifests};

const SCRIPT: &str = include_str!("ca_replacement.sh");
const THIEVES: &str = "SELECT count(*) FROM pg_stat_replication WHERE application_name = 'pg_receivewal'";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_ca_is_replaced_under_writers_and_again_across_a_failover_and_a_hibernation() -> Result<()> {
    in_namespace("e2e-replace-ca", async |client, namespace| {
        apply(
            namespace,
            &manifests::cluster_accepting_pooler_flaw(
                "c",
                3,
                &format!("{}  pooler: {{mode: Transaction}}\n", manifests::REQUIRED),
            ),
        )
        .await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(3).await?;
        let (toolbox, plugin) = (Toolbox::start(namespace, "c").await?, Plugin::with_role(namespace, "edit").await?);
        toolbox.app_psql("rw", "", "CREATE TABLE rows (name text)").await?;
        copy_key(namespace, "c-app", "ca.crt").await?;
        toolbox.bash(&format!("ROLE=clients\n{SCRIPT}")).await?;
        plugin.expect("replace-ca c --finish --yes", 5, "no replacement").await?;

        plugin.expect("replace-ca c --yes", 0, "both CAs are trusted").await?;
        finish(&cluster, &toolbox, &plugin).await?;
        kubectl(namespace, &["delete", "secret", "c-tls"]).await?;
        kubectl(namespace, &["wait", "secret/c-tls", "--for=create", "--timeout=5m"]).await?;
        let failed = toolbox.bash("cat /work/failed").await?;
        claim(failed.is_empty(), || format!("writes have failed: {failed}"))?;

        plugin.expect("replace-ca c --yes", 0, "both CAs are trusted").await?;
        let before = cluster.status().await?;
        kubectl(namespace, &["delete", "pod", &cluster.primary().await?, "--grace-period=0", "--force"]).await?;
        cluster.wait_successor(&before).await?;
        cluster.wait_ready(3).await?;
        finish(&cluster, &toolbox, &plugin).await?;
        let acknowledged = toolbox.bash("touch /work/stop; cat /work/acknowledged").await?;

        plugin.expect("replace-ca c --yes", 0, "both CAs are trusted").await?;
        cluster.scale(0).await?;
        cluster.wait_hibernated().await?;
        plugin.expect("replace-ca c --finish --yes", 0, "is withdrawn").await?;
        cluster.scale(3).await?;
        cluster.wait_ready(3).await?;
        let rows = psql(namespace, &cluster.primary().await?, "app", "TABLE rows").await?;
        let lost: Vec<&str> = acknowledged.lines().filter(|row| rows.lines().all(|found| found != *row)).collect();
        println!("{} commits were acknowledged", acknowledged.lines().count());
        claim(lost.is_empty() && acknowledged.contains("c-pooler"), || format!("these commits are lost: {lost:?}"))
    })
    .await
}

/// Gives the bundle to the clients and the old certificate to a thief, and then confirms.
async fn finish(cluster: &Cluster, toolbox: &Toolbox, plugin: &Plugin) -> Result<()> {
    let (namespace, primary) = (&cluster.namespace, cluster.primary().await?);
    for (secret, key) in [("c-app", "ca.crt"), ("c-tls", "replication.crt"), ("c-tls", "replication.key")] {
        copy_key(namespace, secret, key).await?;
    }
    toolbox.bash(&format!("rm -rf /work/wal; ROLE=thief\n{SCRIPT}")).await?;
    until("the thief to stream", TIMEOUT, async || {
        let count = psql(namespace, &primary, "postgres", THIEVES).await?;
        claim(count == "1", || count.clone()).map(Polled::Done)
    })
    .await?;

    plugin.expect("replace-ca c --finish --yes", 0, "is withdrawn").await?;
    claim(psql(namespace, &primary, "postgres", THIEVES).await? == "0", || "the thief still streams".into())?;
    let refusal = toolbox.bash(&format!("ROLE=thief\n{SCRIPT}\nwait; cat thief.log")).await?;
    claim(refusal.contains("unknown ca") || refusal.contains("SSL"), || refusal.clone())?;
    let bundle = copy_key(namespace, "c-app", "ca.crt").await?;
    claim(bundle.matches("BEGIN").count() == 1, || bundle.clone())?;
    cluster.wait_ready(3).await?;
    claim(cluster.primary().await? == primary, || "the primary has changed".into())
}

/// Replaces the toolbox's file of this name at once, and returns its text.
async fn copy_key(namespace: &str, secret: &str, key: &str) -> Result<String> {
    let template = format!("-o=go-template={{{{index .data \"{key}\"|base64decode}}}}");
    let text = kubectl(namespace, &["get", "secret", secret, &template]).await?;
    let write = format!("umask 077; cat >/work/next && mv /work/next /work/{key}");
    run("kubectl", &["-n", namespace, "exec", "-i", "toolbox", "--", "sh", "-c", &write], Some(&text)).await?;
    Ok(text)
}
