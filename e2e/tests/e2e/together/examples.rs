//! The files of examples/ that need nothing from a cloud give a ready cluster. Only the store, the keys and the CPU request are replaced.
//! `manual` gives all examples a dry run.

use std::fs;

use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl, root, run},
    postgres::psql,
    store,
};
use serde_json::{Value, json};

use super::manual::parse_documents;
use crate::{checks::claim, in_namespace};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_examples_without_backups_become_ready() -> Result<()> {
    for name in [
        "smallest",
        "pooler",
        "change-capture",
        "code-forge",
        "shared-platform",
        "scripts",
        "existing-account",
        "with-policies",
        "timeouts",
    ] {
        in_namespace(&format!("e2e-example-{name}"), async |client, namespace| {
            start(client, namespace, &read(name)?).await
        })
        .await?;
    }
    Ok(())
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_staging_copy_has_the_data_of_the_production_example() -> Result<()> {
    in_namespace("e2e-example-production", async |client, namespace| {
        start(client, namespace, &read("production")?).await?;
        let primary = Cluster::new(client, namespace, "shop").primary().await?;
        psql(namespace, &primary, "app", "CREATE TABLE orders AS SELECT 'from production' AS state").await?;
        // The example masks as the database's owner, so the table must belong to that role.
        let customers = "SET ROLE app; \
                         CREATE TABLE customers AS SELECT 1 AS id, 'real@example.org' AS email, '1234' AS phone";
        psql(namespace, &primary, "app", customers).await?;
        back_up(namespace, "shop").await?;
        start(client, namespace, &read("staging-copy")?).await?;
        let state = psql(namespace, "shop-staging-0", "app", "TABLE orders").await?;
        claim(state == "from production", || format!("the copy has {state:?}"))?;
        start(client, namespace, &read("masked-copy")?).await?;
        let email = psql(namespace, "shop-masked-0", "app", "SELECT email FROM customers").await?;
        claim(email == "customer-1@example.com", || format!("the masked copy has {email:?}"))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_other_examples_with_a_store_can_be_backed_up() -> Result<()> {
    in_namespace("e2e-example-backups", async |client, namespace| {
        let identity = run("age-keygen", &[], None).await?;
        let recipient = run("age-keygen", &["-y"], Some(&identity)).await?;
        apply(namespace, &build_secret("shop-age", "identity", &identity)).await?;
        let mut encrypted = read("encrypted-backups")?;
        encrypted[0]["spec"]["backup"]["encryption"]["recipients"][0] = json!(recipient.trim());
        for (objects, cluster) in [(encrypted, "shop"), (read("login-service")?, "login")] {
            start(client, namespace, &objects).await?;
            back_up(namespace, cluster).await?;
        }
        Ok(())
    })
    .await
}

pub(crate) fn read(name: &str) -> Result<Vec<Value>> {
    parse_documents(&fs::read_to_string(root().join(format!("examples/{name}.yaml")))?)
}

/// Applies the objects with the Secrets that they ask the reader for, and waits until clusters and roles are ready.
pub(super) async fn start(client: &Client, namespace: &str, objects: &[Value]) -> Result<()> {
    for object in objects {
        let spec = &object["spec"];
        let roles = spec["roles"].as_array().into_iter().flatten().chain([spec]);
        for secret in roles.filter_map(|role| role["passwordSecretRef"]["name"].as_str()) {
            if !objects.iter().any(|object| object["kind"] == "Secret" && object["metadata"]["name"] == secret) {
                apply(namespace, &build_secret(secret, "password", "example")).await?;
            }
        }
        apply(namespace, &adapt(object.clone(), namespace).to_string()).await?;
    }
    for object in objects {
        let name = object["metadata"]["name"].as_str().ok_or("an object has no name")?;
        if object["kind"] == "PostgresCluster" {
            let instances = serde_json::from_value(object["spec"]["instances"].clone())?;
            Cluster::new(client, namespace, name).wait_ready(instances).await?;
        } else if object["kind"] == "PostgresRole" {
            kubectl(namespace, &["wait", "--for=condition=Ready", "postgresrole", name, "--timeout=5m"]).await?;
        }
    }
    Ok(())
}

fn adapt(mut object: Value, namespace: &str) -> Value {
    let store = json!({
        "endpoint": store::ENDPOINT, "bucket": store::BUCKET, "prefix": namespace,
        "credentialsSecretRef": {"name": "minio"}, "caSecretRef": {"name": "minio-ca"},
    });
    for (field, value) in [
        ("/spec/backup/objectStore", &store),
        ("/spec/bootstrap/recovery/from/objectStore", &store),
        ("/spec/resources/requests/cpu", &json!("10m")),
    ] {
        if let Some(given) = object.pointer_mut(field) {
            given.clone_from(value);
        }
    }
    object
}

fn build_secret(name: &str, key: &str, value: &str) -> String {
    json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}, "stringData": {key: value}}).to_string()
}

/// The plugin waits until the backup is restorable.
async fn back_up(namespace: &str, cluster: &str) -> Result<()> {
    run("kubectl", &["pgherd", "backup", cluster, "-n", namespace, "--yes", "--timeout=5m"], None).await.map(drop)
}
