//! What happens to nodes: their cable is pulled and plugged in again. Whatever a test does meanwhile, the node comes back.

use futures::future::join_all;

use crate::{Result, kubectl::script};

/// The taint by which a user tells Kubernetes that a node is switched off.
pub const OUT_OF_SERVICE: &str = "node.kubernetes.io/out-of-service";

/// Plugs every node in again: what an interrupted run left cut off would fail everything after it. Errors count for
/// nothing: kind refuses to thaw a node that is not frozen.
pub async fn heal_all() {
    let nodes = script("node.sh", &["list"]).await.unwrap_or_default();
    join_all(nodes.lines().map(|node| async move {
        drop(script("node.sh", &["thaw", node]).await);
        drop(script("node.sh", &["heal", node]).await);
    }))
    .await;
}

/// Cuts a node off, does the work, and heals the node whatever came of the work.
///
/// # Errors
/// The node can't be cut or healed, or the work's error.
pub async fn while_cut<T>(node: &str, work: impl AsyncFnOnce() -> Result<T>) -> Result<T> {
    script("node.sh", &["cut", node]).await?;
    let outcome = work().await;
    script("node.sh", &["heal", node]).await?;
    outcome
}

/// Stops everything on a node, as if the machine hung, does the work, and lets the node go on whatever came of the work.
///
/// # Errors
/// The node can't be frozen or thawed, or the work's error.
pub async fn while_frozen<T>(node: &str, work: impl AsyncFnOnce() -> Result<T>) -> Result<T> {
    script("node.sh", &["freeze", node]).await?;
    let outcome = work().await;
    script("node.sh", &["thaw", node]).await?;
    outcome
}
