//! Faults while instances restart one after the other for a change of the spec. Number 57.

use std::{
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use pgherd_e2e::{
    Result,
    cluster::{TIMEOUT, describe},
    control_plane, nodes, operators,
    postgres::quick_psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::scene::{Scene, claim};

/// Makes each change of the spec another one.
static CHANGES: AtomicU32 = AtomicU32::new(1);

/// Begins a rollout that ends with a switchover. Rows in an unlogged table, as the rough workload has, would prevent that.
async fn begin(scene: &Scene) -> Result<String> {
    let empty =
        "SELECT format('TRUNCATE %s', oid::regclass) FROM pg_class WHERE relpersistence = 'u' AND relkind = 'r'";
    let primary = scene.primary()?;
    for statement in quick_psql(scene.namespace(), &primary, "app", empty).await?.lines() {
        quick_psql(scene.namespace(), &primary, "app", statement).await?;
    }
    change_spec(scene).await
}

/// Changes what only a restart brings, and waits until the first instance restarts.
async fn change_spec(scene: &Scene) -> Result<String> {
    let change = CHANGES.fetch_add(1, Ordering::Relaxed).to_string();
    let env = json!([{"name": "CHANGE", "value": change}]);
    let uids = async || -> Result<Vec<(String, String)>> {
        let pods = scene.cluster.pods().await?.into_iter();
        Ok(pods.filter_map(|pod| Some((pod.metadata.name?, pod.metadata.uid?))).collect())
    };
    let before = uids().await?;
    scene.cluster.patch(json!({"spec": {"env": env}})).await?;
    until("the first instance to restart", TIMEOUT, async || {
        let now = uids().await?;
        let gone = before.iter().find(|known| !now.contains(known));
        Ok(gone
            .map_or_else(|| Polled::NotYet("all pods are as before".to_owned()), |(pod, _)| Polled::Done(pod.clone())))
    })
    .await
}

/// All run with the change in the end, and clients write.
async fn finish(scene: &Scene) -> Result<()> {
    until("the rollout to be complete", TIMEOUT * 2, async || {
        let status = scene.cluster.status().await?;
        let phase = status.rollout.as_ref().map(|rollout| rollout.phase.to_string()).unwrap_or_default();
        Ok(if phase == "Completed" { Polled::Done(()) } else { Polled::NotYet(describe(&status)) })
    })
    .await?;
    scene.writer.wait_progress(50).await.map(drop)
}

/// Nothing else happens.
pub(crate) async fn alone(scene: &Scene) -> Result<()> {
    begin(scene).await?;
    finish(scene).await?;
    let primary = scene.cluster.primary().await?;
    claim(primary != scene.primary()?, || format!("{primary} has restarted without a switchover"))
}

/// The primary has rows in an unlogged table, and keeps them.
pub(crate) async fn in_place(scene: &Scene) -> Result<()> {
    let primary = scene.primary()?;
    let ask = async |statement: &str| quick_psql(scene.namespace(), &primary, "app", statement).await;
    ask("DROP TABLE IF EXISTS cache; CREATE UNLOGGED TABLE cache AS SELECT generate_series(1, 100)").await?;
    change_spec(scene).await?;
    finish(scene).await?;
    let now = scene.cluster.primary().await?;
    claim(now == primary, || format!("{now} has taken over from {primary}"))?;
    let rows = ask("SELECT count(*) FROM cache").await?;
    ask("DROP TABLE cache").await?;
    claim(rows == "100", || format!("the unlogged table has {rows} rows"))
}

/// Both operators die every few seconds until all is done.
pub(crate) async fn operators_killed(scene: &Scene) -> Result<()> {
    begin(scene).await?;
    let kills = operators::kill_after_each(&[900, 2_300, 3_100, 5_300, 1_700, 7_900, 4_300, 6_100]).await?;
    scene.note(format!("{kills} operators killed"));
    operators::wait_available().await?;
    finish(scene).await
}

/// The API server hangs while an instance restarts.
pub(crate) async fn api_stopped(scene: &Scene) -> Result<()> {
    begin(scene).await?;
    control_plane::stop_for(Duration::from_secs(20)).await?;
    finish(scene).await
}

/// The primary's node is cut off while the first replica restarts: the other replica is all that is left.
pub(crate) async fn primary_cut(scene: &Scene) -> Result<()> {
    let node = scene.cluster.node_of(&scene.primary()?).await?;
    let restarting = begin(scene).await?;
    nodes::while_cut(&node, async || {
        scene.wait_failover().await?;
        scene.writer.wait_progress(50).await.map(drop)
    })
    .await?;
    scene.note(format!("{restarting} was restarting"));
    finish(scene).await
}
