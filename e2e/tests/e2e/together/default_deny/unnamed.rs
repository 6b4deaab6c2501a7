//! Clusters that name no clients, in a namespace that denies ingress.

use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::{apply, kubectl},
    toolbox::Toolbox,
};
use serde_json::json;

use super::{METRICS, POSTGRES, PROBES, Pod, find_address};
use crate::{in_namespace, manifests};

const DENY: &str = "{apiVersion: networking.k8s.io/v1, kind: NetworkPolicy, metadata: {name: deny}, \
                    spec: {podSelector: {}, policyTypes: [Ingress]}}";
const SPEC: &str = "  monitoring: {}\n  pooler: {instances: 1}\n";
const CONDITION: &str = "ClientsChosen";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_new_cluster_stays_closed_and_an_existing_one_keeps_its_clients() -> Result<()> {
    in_namespace("e2e-deny-unnamed", async |client, namespace| {
        let (old, new) = (Cluster::new(client, namespace, "old"), Cluster::new(client, namespace, "new"));
        apply(namespace, &manifests::cluster("old", 1, SPEC)).await?;
        Toolbox::start(namespace, "old").await?;
        old.wait_ready(1).await?;

        // The policy comes right after the second cluster, as it may from Git.
        apply(namespace, &format!("{}---\n{DENY}", manifests::cluster("new", 2, SPEC))).await?;
        new.wait_ready(2).await?;
        expect_closed(&new).await?;
        expect_open(&old).await?;

        for cluster in [&old, &new] {
            lose_status_and_policy(cluster).await?;
        }
        expect_closed(&new).await?;
        expect_open(&old).await?;

        kubectl(namespace, &["delete", "pgc/old", "--cascade=foreground"]).await?;
        apply(namespace, &manifests::cluster("old", 1, SPEC)).await?;
        old.wait_ready(1).await?;
        expect_open(&old).await?;

        new.patch(json!({"spec": {"networkPolicy": {"clients": [{"podSelector": {}}]}}})).await?;
        let (stranger, [primary, pooler]) = (Pod { namespace, name: "toolbox" }, find_servers(&new).await?);
        stranger.wait_admitted(&primary, POSTGRES).await?;
        stranger.wait_admitted(&pooler, POSTGRES).await?;
        stranger.wait_refused(&primary, METRICS).await
    })
    .await
}

async fn lose_status_and_policy(cluster: &Cluster) -> Result<()> {
    let (namespace, name) = (&cluster.namespace, &cluster.name);
    let remove = r#"[{"op": "remove", "path": "/status"}]"#;
    kubectl(namespace, &["patch", "pgc", name, "--subresource=status", "--type=json", "-p", remove]).await?;
    let policy = format!("networkpolicy/{name}-pods");
    kubectl(namespace, &["delete", &policy]).await?;
    kubectl(namespace, &["wait", "--for=create", &policy, "--timeout=2m"]).await.map(drop)
}

async fn expect_closed(cluster: &Cluster) -> Result<()> {
    cluster.wait_reason(CONDITION, "NoClientAdmitted").await?;
    let (stranger, [primary, pooler]) =
        (Pod { namespace: &cluster.namespace, name: "toolbox" }, find_servers(cluster).await?);
    // Only pgherd's policy admits anybody to this port, so the node knows that policy.
    stranger.wait_admitted(&primary, PROBES).await?;
    for (address, port) in [(&primary, POSTGRES), (&pooler, POSTGRES), (&primary, METRICS)] {
        stranger.wait_refused(address, port).await?;
    }
    Ok(())
}

async fn expect_open(cluster: &Cluster) -> Result<()> {
    cluster.wait_reason(CONDITION, "OpenDespitePolicy").await?;
    let (stranger, [primary, pooler]) =
        (Pod { namespace: &cluster.namespace, name: "toolbox" }, find_servers(cluster).await?);
    for (address, port) in [(&primary, POSTGRES), (&pooler, POSTGRES), (&primary, METRICS)] {
        stranger.wait_admitted(address, port).await?;
    }
    Ok(())
}

/// The addresses of the primary and of the pooler.
async fn find_servers(cluster: &Cluster) -> Result<[String; 2]> {
    let find =
        async |label| find_address(&cluster.namespace, &format!("pgherd.dev/cluster={},{label}", cluster.name)).await;
    Ok([find("pgherd.dev/role=primary").await?, find(super::POOLER).await?])
}
