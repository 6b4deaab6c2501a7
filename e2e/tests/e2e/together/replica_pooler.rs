//! PgBouncer between readers and the replicas.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, PATIENCE},
    kubectl::{apply, kubectl},
    toolbox::Toolbox,
    wait::{Look, until},
};
use serde_json::json;

use crate::{checks::claim, in_namespace, manifests};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn readers_leave_a_replica_that_was_promoted() -> Result<()> {
    in_namespace("e2e-replica-pooler", async |client, namespace| {
        // With this lifetime, only pgherd can end the pooled connection.
        let more = "  pooler: {instances: 1}\n  replicaPooler: {instances: 1, mode: Transaction, parameters: {server_lifetime: 3600, server_idle_timeout: 3600}}\n";
        apply(namespace, &manifests::cluster("c", 2, &(manifests::backup_to_store() + more))).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let before = cluster.wait_ready(2).await?;
        let toolbox = Toolbox::start(namespace, "c").await?;
        let wait_recovery = async |service: &str, expected: &str| {
            until(&format!("pg_is_in_recovery() to be {expected} behind {service}"), PATIENCE, async || {
                Ok(match toolbox.app_psql(service, "sslmode=require", "SELECT pg_is_in_recovery()").await {
                    Ok(answer) if answer == expected => Look::Done(()),
                    other => Look::NotYet(format!("{other:?}")),
                })
            })
            .await
        };
        wait_recovery("pooler-ro", "t").await?;
        wait_recovery("pooler", "f").await?;
        let (_, said) = cluster.wait_condition("PoolerSecure", "False").await?;
        claim(said.starts_with("spec.replicaPooler runs PgBouncer 1."), || said.clone())?;

        kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/switchover=any"]).await?;
        cluster.wait_successor(&before).await?;
        cluster.wait_ready(2).await?;
        wait_recovery("pooler-ro", "t").await?;

        for (instances, pods) in [(0, 0), (2, 1)] {
            cluster.scale(instances).await?;
            let scaled = format!("--for=jsonpath={{.spec.replicas}}={pods}");
            kubectl(namespace, &["wait", "deployment/c-pooler-ro", &scaled, "--timeout=5m"]).await?;
        }
        wait_recovery("pooler-ro", "t").await?;
        cluster.patch(json!({"spec": {"replicaPooler": null}})).await?;
        kubectl(namespace, &["wait", "deployment/c-pooler-ro", "--for=delete", "--timeout=5m"]).await?;
        wait_recovery("pooler", "f").await
    })
    .await
}
