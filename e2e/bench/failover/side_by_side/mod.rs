//! pgherd beside the CloudNativePG that somebody has installed. Both have a cluster of the same name, with the same image and memory,
//! and take turns.

pub(crate) mod day;
pub(crate) mod failovers;

use pgherd_e2e::{
    Result,
    cloudnative_pg::{OPERATOR, PeerCluster},
    cluster::Cluster,
    kubectl::{apply, kubectl, run},
    namespace::with_two_namespaces,
};
use serde_json::{Value, json};

use crate::{manifest::render_cluster, ways};

const CLUSTER: &str = "b";
const NAMESPACES: [&str; 2] = ["bench-pgherd", "bench-peer"];

/// The cluster of one operator.
enum Side {
    Pgherd { cluster: Box<Cluster>, instances: u32 },
    Peer(PeerCluster),
}

/// Runs the work on two new clusters. `specs` has the further fields of pgherd's cluster, and then those of CloudNativePG's.
async fn with_sides(
    client: &kube::Client,
    instances: u32,
    mut specs: [Value; 2],
    work: impl AsyncFnOnce(&[Side; 2]) -> Result<()>,
) -> Result<()> {
    if run("kubectl", &["get", "deployments", "--all-namespaces", OPERATOR, "-o=name"], None).await?.trim().is_empty() {
        println!("skipped: no operator of CloudNativePG runs in this Kubernetes");
        return Ok(());
    }
    for spec in &mut specs {
        (spec["instances"], spec["storage"]) = (json!(instances), json!({"size": "10Gi"}));
        spec["resources"] = json!({"limits": {"memory": "1Gi"}});
    }
    let [ours, theirs] = specs;
    with_two_namespaces(NAMESPACES, async || {
        work(&[Side::create_ours(client, instances, ours).await?, Side::create_theirs(theirs).await?]).await
    })
    .await
}

impl Side {
    async fn create_ours(client: &kube::Client, instances: u32, spec: Value) -> Result<Self> {
        apply(NAMESPACES[0], &render_cluster(CLUSTER, spec)?).await?;
        let side = Self::Pgherd { cluster: Box::new(Cluster::new(client, NAMESPACES[0], CLUSTER)), instances };
        side.wait_ready().await.map(|()| side)
    }

    async fn create_theirs(spec: Value) -> Result<Self> {
        let namespace = NAMESPACES[1];
        let cluster = PeerCluster::create(namespace, CLUSTER, spec).await?;
        // The writer expects the CA beside the password.
        let ca = kubectl(namespace, &["get", "secret", "b-ca", r"-o=jsonpath={.data.ca\.crt}"]).await?;
        let patch = json!({"data": {"ca.crt": ca}}).to_string();
        kubectl(namespace, &["patch", "secret", "b-app", "-p", &patch]).await?;
        Ok(Self::Peer(cluster))
    }

    fn name(&self) -> &'static str {
        match self {
            Self::Pgherd { .. } => "pgherd",
            Self::Peer(_) => "CloudNativePG",
        }
    }

    fn namespace(&self) -> &str {
        match self {
            Self::Pgherd { cluster, .. } => &cluster.namespace,
            Self::Peer(cluster) => &cluster.namespace,
        }
    }

    async fn primary(&self) -> Result<String> {
        match self {
            Self::Pgherd { cluster, .. } => cluster.primary().await,
            Self::Peer(cluster) => cluster.primary().await,
        }
    }

    async fn wait_ready(&self) -> Result<()> {
        match self {
            Self::Pgherd { cluster, instances } => cluster.wait_ready(*instances).await.map(drop),
            Self::Peer(cluster) => cluster.wait_healthy(|_| true).await,
        }
    }

    async fn switch_over(&self) -> Result<()> {
        match self {
            Self::Pgherd { cluster, .. } => ways::switch_over(cluster).await.map(drop),
            Self::Peer(cluster) => cluster.switch_over().await,
        }
    }
}
