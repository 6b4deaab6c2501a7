//! A parent Application holds the two of applications.yaml. They read the charts from Git instead of a registry, and the first takes over
//! the operator that the tests have installed.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, OPERATOR_NAMESPACE},
    kubectl::{apply, kubectl, run},
};
use serde_json::json;

use super::{
    application::{ARGOCD, Application},
    read_example,
    repository::Repository,
};
use crate::{checks::claim, in_namespace};

#[tokio::test]
#[ignore = "needs Argo CD: make e2e-gitops"]
async fn a_parent_waits_for_its_children_and_neither_chart_drifts() -> Result<()> {
    in_namespace("e2e-gitops-charts", async |client, namespace| {
        // Argo CD syncs the operator only if something differs from Git.
        kubectl(OPERATOR_NAMESPACE, &["label", "configmap/pgherd-postgres-images", "app.kubernetes.io/name-"]).await?;
        let repository = Repository::create().await?;
        commit_children(&repository, namespace).await?;
        let [mut parent] = read_example("from-git.yaml")?;
        parent["metadata"]["name"] = json!("parent");
        parent["spec"]["source"] = json!({"repoURL": repository.url(), "path": "children"});
        parent["spec"]["destination"]["namespace"] = json!(ARGOCD);
        apply(ARGOCD, &parent.to_string()).await?;

        let applications = ["parent", "pgherd", "shop"].map(|name| Application::new(client, name));
        let outcome = check(&applications, &repository.head().await?, &Cluster::new(client, namespace, "shop")).await;
        for application in applications {
            application.delete().await?;
        }
        outcome
    })
    .await
}

async fn commit_children(repository: &Repository, namespace: &str) -> Result<()> {
    let [mut operator, mut database] = read_example("applications.yaml")?;
    // With the same values, the operator's pods keep running for the other tests.
    let values =
        run("helm", &["get", "values", "pgherd", "--namespace", OPERATOR_NAMESPACE, "--output=yaml"], None).await?;
    operator["spec"]["source"]["helm"] = json!({"values": values});
    database["spec"]["source"]["helm"]["valuesObject"]["cluster"]["instances"] = json!(1);
    database["spec"]["destination"]["namespace"] = json!(namespace);
    for application in [&mut operator, &mut database] {
        let source = &mut application["spec"]["source"];
        let path = format!("charts/{}", source["chart"].as_str().ok_or("an Application names no chart")?);
        *source = json!({"repoURL": repository.url(), "path": path, "helm": source["helm"]});
    }
    repository.copy("charts").await?;
    repository.commit("children", &[&operator, &database]).await
}

async fn check([parent, operator, database]: &[Application; 3], commit: &str, cluster: &Cluster) -> Result<()> {
    parent.wait_synced(commit).await?;
    claim(cluster.status().await?.is_true("Ready"), || "the parent is Healthy before the database".to_owned())?;
    operator.wait_synced(commit).await?;
    database.wait_synced(commit).await
}
