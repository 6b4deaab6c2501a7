//! One object that the operator can't read stops nobody: the others are served, and its own instances are watched over.
//!
//! The definitions refuse such an object, so one of them is loosened for the time of the test, as an older one would be.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, OPERATOR_NAMESPACE, TIMEOUT},
    kubectl::{apply, kubectl, run},
    operators,
    wait::{Polled, until},
};

use crate::{alone_in_namespace, checks::claim, manifests};

const DEFINITION: &str = "crd/postgresclusters.pgherd.dev";
const BOUND: &str =
    "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/restore/properties/timeline/maximum";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn one_object_that_cannot_be_read_stops_nobody() -> Result<()> {
    alone_in_namespace("e2e-unreadable", async |client, namespace| {
        for (name, instances) in [("good", 1), ("typo", 2)] {
            apply(namespace, &manifests::cluster(name, instances, &manifests::backup_to_store())).await?;
        }
        let good = Cluster::new(client, namespace, "good");
        good.wait_ready(1).await?;
        Cluster::new(client, namespace, "typo").wait_ready(2).await?;
        change_definition(&format!(r#"[{{"op": "remove", "path": "{BOUND}"}}]"#)).await?;
        let outcome = with_an_unreadable_object(namespace, &good).await;
        // Also after a failure: other tests need it.
        kubectl(namespace, &["delete", "postgrescluster", "typo", "--ignore-not-found"]).await?;
        change_definition(&format!(r#"[{{"op": "add", "path": "{BOUND}", "value": 4294967295}}]"#)).await?;
        outcome
    })
    .await
}

async fn change_definition(patch: &str) -> Result<()> {
    run("kubectl", &["patch", DEFINITION, "--type=json", "-p", patch], None).await.map(drop)
}

async fn with_an_unreadable_object(namespace: &str, good: &Cluster) -> Result<()> {
    let patch = r#"{"spec": {"restore": {"id": "typo", "timeline": 4294967296}}}"#;
    until("the loosened definition to be in force", TIMEOUT, async || {
        kubectl(namespace, &["patch", "postgrescluster", "typo", "--type=merge", "-p", patch]).await?;
        Ok(Polled::Done(()))
    })
    .await?;
    // What has never read the object otherwise.
    kubectl(OPERATOR_NAMESPACE, &["rollout", "restart", "deployment/pgherd"]).await?;
    operators::wait_available().await?;
    good.scale(2).await?;
    good.wait_ready(2).await?;

    let stalled = r#"jsonpath={.status.conditions[?(@.type=="Stalled")].message}"#;
    let message = wait_said(namespace, stalled, |said| said.contains("spec.restore.timeline")).await?;
    println!("Stalled: {message}");
    let primary = "jsonpath={.status.primary}";
    let before = kubectl(namespace, &["get", "postgrescluster", "typo", "-o", primary]).await?;
    claim(!before.is_empty(), || "typo has no primary".to_owned())?;
    kubectl(namespace, &["delete", "pod", &before, "--wait=false"]).await?;
    let after = wait_said(namespace, primary, |said| !said.is_empty() && said != before).await?;
    println!("{after} took over from {before}");
    Ok(())
}

/// Waits until this part of the unreadable object is as it should be; kubectl does not mind what the rest is.
async fn wait_said(namespace: &str, path: &str, good: impl Fn(&str) -> bool) -> Result<String> {
    until(&format!("{path} of typo"), TIMEOUT, async || {
        let said = kubectl(namespace, &["get", "postgrescluster", "typo", "-o", path]).await?;
        Ok(if good(&said) { Polled::Done(said) } else { Polled::NotYet(said) })
    })
    .await
}
