//! Faults during a planned move to another region. Number 65. The move has a source, a standby and a ledger of its own, beside the scene's.

use pgherd_e2e::{
    Result,
    containers::{self, Kind},
    kubectl::kubectl,
    operators,
    regions::{NAME, Regions, Way, with_regions},
};

use crate::scene::{Scene, claim};

/// The operators die while the source is being demoted. They die again, together with the chosen follower, while that one is promoted.
pub(crate) async fn operators_and_holder_killed(scene: &Scene) -> Result<()> {
    with_regions(&scene.cluster.client, "faults", Way::Archive, async |mut regions| {
        regions.writer.reset_gap().await?;
        let (_, (holder, kills)) = tokio::try_join!(regions.take_over(), kill_at_each_step(&regions))?;
        let gap_ms = regions.writer.wait_progress(50).await?.longest_gap_ms;
        operators::wait_available().await?;
        regions.bring_back().await?;
        let rows = regions.check_rows().await?;
        scene.note(format!(
            "{holder} and {kills} operators killed; the move took {gap_ms} ms, and kept all {rows} rows"
        ));
        Ok(())
    })
    .await
}

/// Returns the follower that was killed, and the number of operators.
async fn kill_at_each_step(regions: &Regions) -> Result<(String, u32)> {
    let (source, standby) = (&regions.source.cluster.namespace, &regions.standby.cluster.namespace);
    kubectl(source, &["wait", "pgc", NAME, "--for=jsonpath={.spec.retired}=true", "--timeout=5m"]).await?;
    let kills = operators::kill_after_each(&[500]).await?;
    kubectl(standby, &["wait", "lease", NAME, "--for=jsonpath={.spec.holderIdentity}", "--timeout=5m"]).await?;
    let identity = kubectl(standby, &["get", "lease", NAME, "-o=jsonpath={.spec.holderIdentity}"]).await?;
    let holder = identity.split_once('/').ok_or("the Lease names no holder any more")?.0.to_owned();
    containers::of_pod(standby, &holder)?.signal("KILL", &[Kind::Supervisor]).await?;
    let kills = kills + operators::kill_after_each(&[0]).await?;
    claim(kills >= 2, || format!("only {kills} operators were killed"))?;
    Ok((holder, kills))
}
