//! A new pooler does not pool transactions on the tests' PgBouncer, which has the same flaw as the default image.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    toolbox::Toolbox,
    wait::{Polled, until},
};

use crate::{checks::claim, in_namespace, manifests};

/// Only in mode `Transaction` is the setting reset between the two statements.
const PROBE: &str = "PGPASSWORD=$(cat /etc/app/password) psql -XAtq 'host=c-pooler user=app dbname=app connect_timeout=10' \
                     -c \"SET work_mem = '77MB'\" -c \"SELECT CASE current_setting('work_mem') WHEN '77MB' THEN 'Session' ELSE 'Transaction' END\"";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_new_pooler_refuses_the_flawed_mode_and_an_existing_one_keeps_it() -> Result<()> {
    in_namespace("e2e-pooler-flaw", async |client, namespace| {
        let manifest = manifests::cluster("c", 1, "  pooler: {mode: Transaction, instances: 1}\n");
        apply(namespace, &manifest).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(1).await?;
        let toolbox = Toolbox::start(namespace, "c").await?;
        cluster.wait_reason("SpecFollowed", "PoolModeRefused").await?;
        wait_mode(&toolbox, "Session").await?;

        let (_, message) = cluster.wait_condition("SpecFollowed", "False").await?;
        claim(message.contains("PgBouncer 1.26.2 or later"), || message.clone())?;
        let (_, command) = message.split_once("kubectl ").ok_or("the message has no command")?;
        kubectl(namespace, &Vec::from_iter(command.split(' '))).await?;
        wait_mode(&toolbox, "Transaction").await?;
        cluster.wait_reason("PoolerSecure", "PoolerVulnerable").await?;

        // The manifest does not accept the flaw, but the cluster goes on with its volume and its clients.
        kubectl(namespace, &["delete", "pgc/c", "--cascade=foreground"]).await?;
        apply(namespace, &manifest).await?;
        cluster.wait_ready(1).await?;
        wait_mode(&toolbox, "Transaction").await?;
        kubectl(namespace, &["delete", "deployment/c-pooler", "--cascade=foreground"]).await?;
        wait_mode(&toolbox, "Transaction").await
    })
    .await
}

async fn wait_mode(toolbox: &Toolbox, expected: &str) -> Result<()> {
    until(&format!("the pooler to run in mode {expected}"), TIMEOUT, async || {
        Ok(match toolbox.bash(PROBE).await {
            Ok(mode) if mode.trim() == expected => Polled::Done(()),
            other => Polled::NotYet(format!("{other:?}")),
        })
    })
    .await
}
