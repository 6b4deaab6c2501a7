//! PgBouncer between an application and the primary, with a certificate of the user's own on all servers.

mod clients;
mod flaw;
mod secrets;
mod settings;

use k8s_openapi::api::apps::v1::Deployment;
use kube::Api;
use pgherd_e2e::{
    Result,
    certificates::put_certificate,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

use crate::{checks::claim, in_namespace, manifests};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn behind_the_pooler_a_planned_switchover_is_a_pause_and_no_error() -> Result<()> {
    in_namespace("e2e-pooler", async |client, namespace| {
        let hosts = ["*.c-pods", "c-rw", "c-ro", "c-pooler"].map(|name| format!("{name}.{namespace}.svc"));
        put_certificate(client, namespace, "own", &hosts).await?;
        let more =
            "  tls: {secretRef: {name: own}}\n  pooler: {mode: Transaction, parameters: {default_pool_size: 10}}\n";
        apply(namespace, &manifests::cluster_accepting_pooler_flaw("c", 3, &format!("{}{more}", manifests::REQUIRED)))
            .await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(3).await?;
        let selector = format!("--selector={}", cluster.status().await?.selector.unwrap_or_default());
        let scaled = kubectl(namespace, &["get", "pods", &selector, "-o=name"]).await?;
        claim(scaled == "pod/c-0\npod/c-1\npod/c-2\n", || format!("an autoscaler would count {scaled}"))?;
        let primary = cluster.primary().await?;
        let clients = clients::Clients { namespace, primary: &primary };
        clients.check_sessions().await?;
        clients.check_names_and_plans().await?;
        clients.check_slow_reset_is_reported().await?;
        clients.check_cancels().await?;

        let writer = WriterPod::start_pooled(client, namespace, "c").await?;
        let before = writer.wait_progress(100).await?;
        writer.reset_gap().await?;
        for _ in 0..3 {
            let primary = cluster.primary().await?;
            kubectl(namespace, &["annotate", "pgc/c", "pgherd.dev/switchover=any"]).await?;
            wait_other_primary(&cluster, &primary).await?;
            cluster.wait_ready(3).await?;
        }
        let after = writer.wait_progress(100).await?;
        println!("the pooler's client waited for {} ms at most", after.longest_gap_ms);
        claim((after.failed, after.unknown) == (before.failed, before.unknown), || format!("errors: {after:?}"))?;

        // Without a plan what is under way fails, and clients go on at the next primary.
        let primary = cluster.primary().await?;
        kubectl(namespace, &["delete", "pod", &primary, "--grace-period=0", "--force"]).await?;
        wait_other_primary(&cluster, &primary).await?;
        writer.wait_progress(100).await?;
        writer.set_paused(true).await?;
        let verified = writer.verify().await?;
        claim(verified.lost + verified.phantom == 0, || format!("{verified:?}"))?;

        cluster.scale(0).await?;
        kubectl(namespace, &["wait", "deployment/c-pooler", "--for=jsonpath={.spec.replicas}=0", "--timeout=5m"])
            .await?;
        cluster.patch(json!({"spec": {"pooler": {"resetAfterTransaction": false}}})).await?;
        cluster.scale(3).await?;
        kubectl(namespace, &["wait", "deployment/c-pooler", "--for=jsonpath={.spec.replicas}=2", "--timeout=5m"])
            .await?;
        cluster.wait_ready(3).await?;
        clients::Clients { namespace, primary: &cluster.primary().await? }.wait_reset_is_off().await?;

        cluster.patch(json!({"spec": {"pooler": null}})).await?;
        let deployments: Api<Deployment> = Api::namespaced(client.clone(), namespace);
        until("the poolers to be gone", TIMEOUT, async || {
            Ok(match deployments.get_opt("c-pooler").await? {
                None => Polled::Done(()),
                Some(_) => Polled::NotYet("the Deployment is still there".into()),
            })
        })
        .await
    })
    .await
}

async fn wait_other_primary(cluster: &Cluster, before: &str) -> Result<()> {
    until("another primary", TIMEOUT, async || {
        let primary = cluster.status().await?.primary.unwrap_or_default();
        Ok(if primary.is_empty() || primary == before { Polled::NotYet(primary) } else { Polled::Done(()) })
    })
    .await
}
