//! Faults while databases move to another cluster and back. Number 59.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    control_plane,
    kubectl::apply,
    migration::WritesGo,
    nodes, operators,
    postgres::{major, psql, wait_copied_slots},
};
use serde_json::json;

use crate::{healing::remove_cluster, mode::NAMESPACE, scene::Scene};

/// Another cluster, which follows that of the scene.
async fn begin(scene: &Scene) -> Result<Cluster> {
    // A row that changes has to be found on the other server.
    psql(NAMESPACE, &scene.primary()?, "app", "ALTER TABLE probe REPLICA IDENTITY FULL").await?;
    let manifest = format!(
        "apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {{name: moved}}\nspec:\n  version: {}\n  instances: 3\n  \
         storage: {{size: 1Gi}}\n  postgresql: {{parameters: {{wal_level: logical}}}}\n  \
         migration: {{from: {{clusterRef: {{name: {}}}}}}}\n",
        major(),
        scene.cluster.name
    );
    let moved = Cluster::new(&scene.cluster.client, NAMESPACE, "moved");
    // Of a fault that failed.
    remove_cluster(&moved).await?;
    apply(NAMESPACE, &manifest).await?;
    moved.wait_ready(3).await?;
    moved.wait_migration("Following").await?;
    // Before that a failover loses them.
    for replica in scene.replicas() {
        wait_copied_slots(NAMESPACE, &scene.primary()?, &replica).await?;
    }
    scene.writer.reset_gap().await?;
    Ok(moved)
}

/// The writes go to the other cluster and come back, which has everything then, and the move is given up.
async fn finish(scene: &Scene, moved: &Cluster) -> Result<()> {
    for writes in [WritesGo::Here, WritesGo::Source] {
        moved.cut_over(writes).await?;
        scene.writer.wait_progress(50).await?;
    }
    moved.patch(json!({"spec": {"migration": null}})).await?;
    moved.wait_migration("Cancelled").await?;
    remove_cluster(moved).await
}

/// Nothing else happens.
pub(crate) async fn alone(scene: &Scene) -> Result<()> {
    let moved = begin(scene).await?;
    finish(scene, &moved).await
}

/// Both operators die every few seconds during the cutover.
pub(crate) async fn operators_killed(scene: &Scene) -> Result<()> {
    let moved = begin(scene).await?;
    moved.request_writes(WritesGo::Here).await?;
    let kills = operators::kill_after_each(&[50, 700, 1_900, 300, 2_900]).await?;
    scene.note(format!("{kills} operators killed"));
    operators::wait_available().await?;
    moved.wait_migration("Leading").await?;
    finish(scene, &moved).await
}

/// The API server hangs as soon as the cutover is requested.
pub(crate) async fn api_stopped(scene: &Scene) -> Result<()> {
    let moved = begin(scene).await?;
    moved.request_writes(WritesGo::Here).await?;
    control_plane::stop_for(Duration::from_secs(20)).await?;
    moved.wait_migration("Leading").await?;
    finish(scene, &moved).await
}

/// The node of the primary that is followed is cut off: its successor is followed.
pub(crate) async fn source_cut(scene: &Scene) -> Result<()> {
    let moved = begin(scene).await?;
    cut_primary(scene, &scene.cluster).await?;
    finish(scene, &moved).await
}

/// The node of the primary that follows is cut off: its successor follows.
pub(crate) async fn follower_cut(scene: &Scene) -> Result<()> {
    let moved = begin(scene).await?;
    cut_primary(scene, &moved).await?;
    finish(scene, &moved).await
}

/// Another instance becomes its primary, and takes the cut one back.
async fn cut_primary(scene: &Scene, cluster: &Cluster) -> Result<()> {
    let (primary, term) = (cluster.primary().await?, cluster.status().await?.term);
    nodes::while_cut(&cluster.node_of(&primary).await?, async || {
        cluster.wait_term_after(term, TIMEOUT).await?;
        scene.writer.wait_progress(50).await.map(drop)
    })
    .await?;
    cluster.wait_ready(3).await.map(drop)
}
