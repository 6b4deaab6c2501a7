//! A ServiceAccount, files and secret variables that the user gives to the pods.

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    postgres::psql,
};
use serde_json::json;

use super::verification::{verify, wait_verified};
use crate::{
    checks::{claim, fail_over, take_backup, wait_answer, wait_complaint, wait_new_term},
    in_namespace, manifests,
};

const FILE: &str = "pg_read_file('/etc/pgherd/files/keys/key')";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_running_cluster_moves_to_an_existing_account_and_gets_files_and_variables() -> Result<()> {
    in_namespace("e2e-given", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        let list = async |field: &str| {
            let format = format!("-o=jsonpath={{.items[*].{field}}}");
            kubectl(namespace, &["get", "pods", "--selector=app.kubernetes.io/name=postgresql", &format]).await
        };
        let pods = list("metadata.uid").await?;
        cluster
            .patch(json!({"spec": {
                "serviceAccount": {"name": "database"},
                "files": [{"name": "keys", "secretRef": {"name": "keys"}}],
                "env": [{"name": "TOKEN", "secretKeyRef": {"name": "keys", "key": "token"}}],
            }}))
            .await?;
        wait_complaint(&cluster, "Ready", "spec.serviceAccount.name: the ServiceAccount database does not exist")
            .await?;
        // Such an account often has no token by default.
        let account =
            "{apiVersion: v1, kind: ServiceAccount, metadata: {name: database}, automountServiceAccountToken: false}";
        apply(namespace, account).await?;
        apply(namespace, "{apiVersion: v1, kind: Secret, metadata: {name: keys}, stringData: {key: plum}}").await?;
        wait_complaint(&cluster, "Ready", "spec.env[0].secretKeyRef: the Secret keys has no key token").await?;
        claim(!pods.is_empty() && list("metadata.uid").await? == pods, || "a pod ended for what is missing".into())?;

        kubectl(namespace, &["patch", "secret", "keys", "-p", r#"{"stringData": {"token": "a$(b)"}}"#]).await?;
        wait_answer(&cluster, &format!("SELECT {FILE}"), "plum").await?;
        cluster.wait_ready(2).await?;
        let accounts = list("spec.serviceAccountName").await?;
        claim(accounts == "database database", || format!("the pods run as {accounts}"))?;
        fail_over(&cluster, 2).await?;
        let token = "CREATE TEMP TABLE said (line text); COPY said FROM PROGRAM 'printenv TOKEN'; TABLE said";
        wait_answer(&cluster, token, "a$(b)").await?;
        // The statements of a test restore don't run as the superuser.
        let function = format!("CREATE FUNCTION read_key() RETURNS text SECURITY DEFINER RETURN {FILE}");
        psql(namespace, &cluster.primary().await?, "app", &function).await?;
        take_backup(client, namespace, "b", "c").await?;
        verify(namespace, "SELECT read_key() = 'plum'").await?;
        wait_verified(client, namespace, "True").await?;

        kubectl(namespace, &["delete", "pgc", "c", "--cascade=foreground", "--timeout=5m"]).await?;
        let owners =
            kubectl(namespace, &["get", "serviceaccount", "database", "-o=jsonpath={.metadata.ownerReferences}"])
                .await?;
        claim(owners.is_empty(), || format!("the user's account belongs to {owners}"))
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn pods_whose_account_was_created_again_are_replaced_without_a_loss() -> Result<()> {
    in_namespace("e2e-account-replaced", async |client, namespace| {
        kubectl(namespace, &["create", "serviceaccount", "database"]).await?;
        apply(namespace, &manifests::cluster("c", 2, "  serviceAccount: {name: database}\n")).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        psql(namespace, &cluster.primary().await?, "app", "CREATE TABLE orders AS SELECT generate_series(1, 1000)")
            .await?;

        for is_missed in [false, true] {
            let before = cluster.status().await?;
            kubectl(namespace, &["delete", "serviceaccount", "database"]).await?;
            if is_missed {
                let (reason, message) = cluster.wait_condition("Stalled", "True").await?;
                claim(reason == "AccountMissing" && message.contains("ServiceAccount database"), || message.clone())?;
                Advice::read(&cluster, "AccountMissing", "create serviceaccount database").await?.follow(&[]).await?;
            } else {
                kubectl(namespace, &["create", "serviceaccount", "database"]).await?;
            }
            wait_new_term(&cluster, before.term).await?;
            cluster.wait_ready(2).await?;
            wait_answer(&cluster, "SELECT count(*) FROM orders", "1000").await?;
        }
        Ok(())
    })
    .await
}
