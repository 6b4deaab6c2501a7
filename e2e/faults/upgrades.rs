//! Faults while the primary brings its data to another major version, and nobody serves. Number 58.

use std::time::Duration;

use pgherd_e2e::{
    Result,
    cluster::{TIMEOUT, describe},
    control_plane, loss_consent, nodes, operators,
    wait::{Polled, until},
};
use serde_json::json;

use crate::scene::{Scene, claim};

/// Asks for the next version, and waits until the primary has stopped for it. It accepts the loss of the rough workload's unlogged rows.
async fn begin(scene: &Scene) -> Result<()> {
    scene.cluster.patch(json!({"spec": {"version": 17, "updates": {"majorVersion": "InPlace"}}})).await?;
    if wait_phase(scene, &["Refused", "Upgrading", "Starting", "Completed"]).await? == "Refused" {
        loss_consent::run_command(&scene.cluster, &loss_consent::wait_command(&scene.cluster).await?).await?;
    }
    wait_phase(scene, &["Upgrading", "Starting", "Completed"]).await.map(drop)
}

async fn wait_phase(scene: &Scene, phases: &[&str]) -> Result<String> {
    until(&format!("the upgrade to be {}", phases.join(" or ")), TIMEOUT * 2, async || {
        let status = scene.cluster.status().await?;
        let phase = status.upgrade.as_ref().map(|upgrade| upgrade.phase.to_string()).unwrap_or_default();
        Ok(if phases.contains(&phase.as_str()) { Polled::Done(phase) } else { Polled::NotYet(describe(&status)) })
    })
    .await
}

/// Clients write again, and all instances follow.
async fn finish(scene: &Scene) -> Result<()> {
    wait_phase(scene, &["Completed"]).await?;
    scene.writer.wait_progress(50).await?;
    scene.cluster.patch(json!({"metadata": {"annotations": {"pgherd.dev/upgrade": "accept"}}})).await
}

/// Nothing else happens.
pub(crate) async fn alone(scene: &Scene) -> Result<()> {
    begin(scene).await?;
    finish(scene).await
}

/// Both operators die every few seconds until all is done.
pub(crate) async fn operators_killed(scene: &Scene) -> Result<()> {
    begin(scene).await?;
    let kills = operators::kill_after_each(&[100, 900, 2_300, 3_100, 5_300, 1_700]).await?;
    scene.note(format!("{kills} operators killed"));
    operators::wait_available().await?;
    finish(scene).await
}

/// The API server hangs while the data is upgraded.
pub(crate) async fn api_stopped(scene: &Scene) -> Result<()> {
    begin(scene).await?;
    control_plane::stop_for(Duration::from_secs(20)).await?;
    let phase = wait_phase(scene, &["Completed", "Failed"]).await?;
    scene.note(format!("the upgrade is {phase}"));
    if phase == "Completed" { finish(scene).await } else { goes_on_as_before(scene).await }
}

/// The primary's node is cut off while the data is upgraded: a replica goes on with the version of before.
pub(crate) async fn primary_cut(scene: &Scene) -> Result<()> {
    let node = scene.cluster.node_of(&scene.primary()?).await?;
    begin(scene).await?;
    nodes::while_cut(&node, async || scene.writer.wait_progress(50).await.map(drop)).await?;
    goes_on_as_before(scene).await
}

async fn goes_on_as_before(scene: &Scene) -> Result<()> {
    scene.writer.wait_progress(50).await?;
    let version = scene.cluster.status().await?.version.unwrap_or_default();
    claim(version.starts_with("15."), || format!("the version is {version}"))?;
    scene.cluster.patch(json!({"spec": {"version": 15}})).await
}
