//! PgBouncer between readers and the replicas.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    toolbox::Toolbox,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{checks::claim, in_namespace, manifests};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn readers_leave_a_replica_that_was_promoted() -> Result<()> {
    in_namespace("e2e-replica-pooler", async |client, namespace| {
        // With this lifetime, only pgherd can end the pooled connection.
        let more = "  pooler: {instances: 1}\n  replicaPooler: {instances: 1, mode: Transaction, parameters: {server_lifetime: 3600, server_idle_timeout: 3600}}\n";
        apply(namespace, &manifests::cluster_accepting_pooler_flaw("c", 2, &(manifests::backup_to_store() + more))).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let before = cluster.wait_ready(2).await?;
        let refusals = "--field-selector=reason=FailedCreate,involvedObject.kind=ReplicaSet";
        let refused = kubectl(namespace, &["get", "events", refusals, "-o=jsonpath={.items[*].message}"]).await?;
        claim(refused.is_empty(), || format!("Kubernetes refused the pods of a new pooler: {refused}"))?;
        let toolbox = Toolbox::start(namespace, "c").await?;
        let wait_recovery = async |service: &str, expected: &str| {
            until(&format!("pg_is_in_recovery() to be {expected} behind {service}"), TIMEOUT, async || {
                Ok(match toolbox.app_psql(service, "sslmode=require", "SELECT pg_is_in_recovery()").await {
                    Ok(answer) if answer == expected => Polled::Done(()),
                    other => Polled::NotYet(format!("{other:?}")),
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

/// Cancels sixteen queries as Ctrl-C does, each once its notice shows that it runs, and prints how many of them ended for that.
const CANCEL: &str = r#"
export PGPASSWORD=$(cat /etc/app/password)
for _ in $(seq 16); do
  exec 3< <(exec psql -X -h c-pooler-ro -U app -c "DO 'BEGIN RAISE NOTICE ''running''; PERFORM pg_sleep(20); END'" app 2>&1 </dev/null)
  read -r -u 3
  kill -INT $!
  cat <&3
done | grep -c 'due to user request'
"#;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn cancel_requests_arrive_and_readers_leave_a_replica_that_is_behind() -> Result<()> {
    in_namespace("e2e-replica-pooler-lag", async |client, namespace| {
        // With this lifetime, only pgherd can end the pooled connections.
        let more = "  services: {maxReplicaLag: 10s}\n  replicaPooler: {instances: 2, mode: Transaction, parameters: {server_lifetime: 3600}}\n";
        apply(namespace, &manifests::cluster_accepting_pooler_flaw("c", 3, more)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(3).await?;
        // The first primary is the instance that answered first, which need not be c-0.
        let primary = cluster.primary().await?;
        let replicas: Vec<&str> = ["c-0", "c-1", "c-2"].into_iter().filter(|pod| *pod != primary).collect();
        let toolbox = Toolbox::start(namespace, "c").await?;
        until("each pooler to keep to a replica of its own", TIMEOUT, async || {
            let logs = kubectl(namespace, &["logs", "-l", "app.kubernetes.io/name=pgbouncer-ro", "-c", "pgbouncer", "--tail=-1"]).await?;
            Ok(if replicas.iter().all(|pod| logs.contains(&format!("\"{pod}\""))) { Polled::Done(()) } else { Polled::NotYet(logs) })
        })
        .await?;
        let cancelled = toolbox.bash(CANCEL).await?;
        claim(cancelled.trim() == "16", || format!("{} of 16 queries were cancelled", cancelled.trim()))?;

        // Without a serving replica, the poolers must give no old rows either.
        for (replica, expected) in replicas.into_iter().zip(["f", "refused"]) {
            psql(namespace, replica, "postgres", "SELECT pg_wal_replay_pause()").await?;
            psql(namespace, &primary, "app", "CREATE TABLE IF NOT EXISTS marks (); INSERT INTO marks DEFAULT VALUES").await?;
            let script = "export PGPASSWORD=$(cat /etc/app/password); for _ in $(seq 8); do \
                timeout 3 psql -XAt -h c-pooler-ro -U app -c 'SELECT pg_is_wal_replay_paused()' app 2>/dev/null || echo refused; done | sort -u";
            until(&format!("readers to leave {replica}"), TIMEOUT, async || {
                let answers = toolbox.bash(script).await?;
                Ok(if answers.trim() == expected { Polled::Done(()) } else { Polled::NotYet(answers) })
            })
            .await?;
        }
        Ok(())
    })
    .await
}
