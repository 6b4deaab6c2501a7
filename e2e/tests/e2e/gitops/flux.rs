//! The conditions that Flux reads. Flux itself takes too long to build, but `helm --wait` judges objects with the same library, kstatus.

use std::fs;

use pgherd_e2e::{
    Result,
    kubectl::{apply, kubectl, run},
};
use serde_json::json;

use super::shop::Manifests;
use crate::in_namespace;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e-gitops"]
async fn objects_wait_for_their_cluster_and_are_ready_while_it_hibernates() -> Result<()> {
    in_namespace("e2e-gitops-flux", async |_, namespace| {
        let Manifests { mut cluster, schedule, role, .. } = Manifests::read()?;
        let early = format!("---\n{schedule}\n---\n{role}\n");
        apply(namespace, &early).await?;
        for condition in ["--for=condition=Reconciling", "--for=condition=Stalled"] {
            kubectl(namespace, &["wait", "pgbs/shop-nightly", "pgr/web", condition, "--timeout=5m"]).await?;
        }
        kubectl(namespace, &["delete", "pgbs/shop-nightly", "pgr/web"]).await?;

        cluster["spec"]["instances"] = json!(0);
        install_and_wait(namespace, &format!("{early}---\n{cluster}\n")).await
    })
    .await
}

async fn install_and_wait(namespace: &str, manifests: &str) -> Result<()> {
    let chart = tempfile::tempdir()?;
    fs::create_dir(chart.path().join("templates"))?;
    fs::write(chart.path().join("templates/objects.yaml"), manifests)?;
    fs::write(chart.path().join("Chart.yaml"), "{apiVersion: v2, name: shop, version: 0.1.0}")?;
    let folder = chart.path().to_string_lossy();
    run("helm", &["install", "shop", &folder, "--namespace", namespace, "--wait=watcher"], None).await.map(drop)
}
