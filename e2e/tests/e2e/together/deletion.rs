//! What a deleted cluster leaves, by its deletionPolicy: applications go on with what they have once it is applied again; or nothing is left; or it is
//! not deleted.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    toolbox::Toolbox,
    wait::{Polled, until},
};

use crate::{checks::claim, in_namespace, manifests};

const ROLES: &str =
    "  roles:\n  - {name: app, databases: [{name: app}]}\n  - {name: wiki, databases: [{name: wiki}]}\n";

/// With this policy, and `more` of its spec.
fn with_policy(policy: &str, more: &str) -> String {
    manifests::cluster("c", 1, &format!("{more}  deletionPolicy: {policy}\n"))
}

async fn delete(namespace: &str) -> Result<()> {
    kubectl(namespace, &["delete", "pgc/c", "--timeout=120s"]).await?;
    kubectl(namespace, &["wait", "--for=delete", "pod", "-l", "pgherd.dev/cluster=c", "--timeout=120s"]).await.map(drop)
}

/// Volume claims and Secrets of the cluster, as kubectl names them.
async fn left(namespace: &str) -> Result<Vec<String>> {
    let names = kubectl(namespace, &["get", "pvc,secret", "-l", "pgherd.dev/cluster=c", "-o", "name"]).await?;
    Ok(names.lines().map(str::to_owned).collect())
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_leaves_what_its_deletion_policy_says() -> Result<()> {
    in_namespace("e2e-deletion", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        apply(namespace, &with_policy("Forbid", ROLES)).await?;
        cluster.wait_ready(1).await?;
        let refused = kubectl(namespace, &["delete", "pgc/c"]).await.err().map(|error| error.to_string());
        let refused = refused.unwrap_or_default();
        println!("Forbid: {refused}");
        claim(refused.contains("spec.deletionPolicy") && refused.contains("Retain"), || {
            format!("the refusal does not say what to do: {refused:?}")
        })?;

        // An application that reads no Secret again: the pod keeps its files as they were, in a copy.
        let client_pod = Toolbox::start(namespace, "c").await?;
        let copy = "cp /etc/app/password /etc/app/ca.crt /work/";
        client_pod.bash(copy).await?;
        let ask = "PGPASSWORD=$(cat /work/password) psql -XAtq -c \"SELECT string_agg(x, ',') FROM t\" \
                   \"host=c-rw dbname=app user=app sslmode=verify-full sslrootcert=/work/ca.crt connect_timeout=10\"";
        psql(namespace, "c-0", "app", "CREATE TABLE t AS SELECT 'before' AS x; ALTER TABLE t OWNER TO app").await?;
        claim(client_pod.bash(ask).await?.trim() == "before", || "the application can't connect".to_owned())?;
        let password =
            async || kubectl(namespace, &["get", "secret", "c-wiki-app", "-o", "jsonpath={.data.password}"]).await;
        let of_wiki = password().await?;

        apply(namespace, &with_policy("Retain", ROLES)).await?;
        delete(namespace).await?;
        let stayed = left(namespace).await?;
        println!("Retain leaves {}", stayed.join(" "));
        for wanted in ["data-c-0", "secret/c-app", "secret/c-ca", "secret/c-wiki-app"] {
            claim(stayed.iter().any(|name| name.ends_with(wanted)), || format!("{wanted} is not there: {stayed:?}"))?;
        }
        apply(namespace, &with_policy("Retain", ROLES)).await?;
        cluster.wait_ready(1).await?;
        until("the application to go on with what it has", TIMEOUT, async || {
            Ok(match client_pod.bash(ask).await {
                Ok(rows) if rows.trim() == "before" => Polled::Done(()),
                Ok(rows) => Polled::NotYet(rows),
                Err(error) => Polled::NotYet(error.to_string()),
            })
        })
        .await?;
        claim(password().await? == of_wiki, || "the role of the spec has another password".to_owned())?;
        let events = kubectl(namespace, &["get", "events", "-o", "jsonpath={.items[*].reason}"]).await?;
        claim(events.contains("SecretsKept"), || format!("no Event tells of the Secrets: {events}"))?;

        apply(namespace, &with_policy("Delete", ROLES)).await?;
        until("every volume and Secret to belong to the cluster", TIMEOUT, async || {
            let path = "jsonpath={range .items[*]}{.metadata.name}:{.metadata.ownerReferences[*].kind} {end}";
            let owners = kubectl(namespace, &["get", "pvc,secret", "-l", "pgherd.dev/cluster=c", "-o", path]).await?;
            let all = owners.split_whitespace().all(|each| each.ends_with(":PostgresCluster"));
            Ok(if all { Polled::Done(()) } else { Polled::NotYet(owners) })
        })
        .await?;
        delete(namespace).await?;
        until("volumes and Secrets to go", TIMEOUT, async || {
            let left = left(namespace).await?;
            Ok(if left.is_empty() { Polled::Done(()) } else { Polled::NotYet(left.join(" ")) })
        })
        .await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_that_is_made_again_with_fewer_instances_finds_the_newest_data() -> Result<()> {
    in_namespace("e2e-fewer", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        apply(namespace, &manifests::cluster("c", 2, "")).await?;
        cluster.wait_ready(2).await?;
        psql(namespace, &cluster.primary().await?, "app", "CREATE TABLE t AS SELECT 'before' AS x").await?;
        kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/switchover=c-1"]).await?;
        until("c-1 to be the primary", TIMEOUT, async || {
            let primary = cluster.primary().await?;
            Ok(if primary == "c-1" { Polled::Done(()) } else { Polled::NotYet(primary) })
        })
        .await?;
        cluster.wait_ready(2).await?;
        psql(namespace, "c-1", "app", "INSERT INTO t VALUES ('after')").await?;
        delete(namespace).await?;
        // Only the volume beyond the new number of instances has the data.
        kubectl(namespace, &["delete", "pvc/data-c-0", "--timeout=120s"]).await?;

        apply(namespace, &manifests::cluster("c", 1, "")).await?;
        let status = cluster.wait_ready(1).await?;
        claim(status.primary.as_deref() == Some("c-0"), || format!("the primary is {:?}", status.primary))?;
        let rows = psql(namespace, "c-0", "app", "SELECT string_agg(x, ',' ORDER BY x) FROM t").await?;
        claim(rows == "after,before", || format!("the newest data is lost: {rows}"))
    })
    .await
}
