//! Takes primaries away, and times what the operator does. No PostgreSQL is promoted, so a real failover takes longer.

use std::{sync::Arc, time::Duration};

use futures::future::try_join_all;
use tokio::time::{Instant, sleep};

use crate::{
    clusters::{wait_at_rest, wait_recovered},
    error::{Error, Result, until},
    fake_nodes::database::{Database, Loss},
    fleet::{Cluster, Fleet, INSTANCES},
    report::Report,
};

/// Between two losses. No divisor of a second, so that they meet every phase of reconciles and renewals.
const APART: Duration = Duration::from_millis(530);

/// Counted from the loss.
pub(crate) struct Reaction {
    /// Until the first agent is asked to seal.
    sealed: Duration,
    /// Until another pod is primary and has the label that leads clients to it.
    replaced: Duration,
}

/// Loses `count` primaries one shortly after the other, going through the clusters again where they are fewer.
pub(crate) async fn lose_in_turn(
    fleet: &Fleet,
    clusters: &[Arc<Cluster>],
    count: usize,
    loss: Loss,
) -> Result<Vec<Reaction>> {
    let mut reactions = Vec::new();
    for done in (0..count).step_by(clusters.len().max(1)) {
        let victims = &clusters[..clusters.len().min(count - done)];
        wait_at_rest(fleet, victims).await?;
        // Else each pass would begin in the same phase.
        sleep(APART * (done % 4) as u32).await;
        reactions.extend(lose_all(victims, loss, APART).await?);
    }
    Ok(reactions)
}

/// Returns when all of them have settled again.
pub(crate) async fn lose_all(victims: &[Arc<Cluster>], loss: Loss, apart: Duration) -> Result<Vec<Reaction>> {
    try_join_all(victims.iter().zip(0..).map(|(cluster, turn)| async move {
        sleep(apart * turn).await;
        lose(cluster, loss).await
    }))
    .await
}

/// The zone stays away until all its primaries are replaced.
pub(crate) async fn lose_zone(clusters: &[Arc<Cluster>]) -> Result<Vec<Reaction>> {
    for (index, cluster) in clusters.iter().enumerate().filter(|(index, _)| index % INSTANCES != 0) {
        cluster.change(|database| database.silence_replica(index % INSTANCES - 1));
    }
    let reactions =
        try_join_all(clusters.iter().step_by(INSTANCES).map(|cluster| replace(cluster, Loss::Silent))).await?;
    clusters.iter().for_each(|cluster| cluster.change(Database::bring_back));
    try_join_all(clusters.iter().map(|cluster| wait_recovered(cluster))).await?;
    Ok(reactions)
}

async fn lose(cluster: &Cluster, loss: Loss) -> Result<Reaction> {
    let reaction = replace(cluster, loss).await?;
    cluster.change(Database::bring_back);
    wait_recovered(cluster).await.map(|()| reaction)
}

/// Takes the primary away, and waits until there is another one.
async fn replace(cluster: &Cluster, loss: Loss) -> Result<Reaction> {
    let find_primary = || cluster.database.borrow().primary().map(|primary| primary.status.pod.clone());
    let what = format!("a primary of {}", cluster.name);
    until(&what, async || Ok(find_primary())).await?;
    cluster.seen().tally.is_victim = true;
    cluster.seen().tally.sealed_at = None;
    let lost_at = Instant::now();
    cluster.change(|database| database.lose_primary(loss));
    let replaced_at = until(&what, async || {
        // The replicas' silence grows.
        cluster.change(|_| {});
        let labelled_at = find_primary().and_then(|pod| cluster.seen().labelled.get(&pod).copied());
        Ok(labelled_at.zip(cluster.database.borrow().promoted_at).map(|(labelled, promoted)| labelled.max(promoted)))
    })
    .await?;
    let sealed_at = cluster.seen().tally.sealed_at.ok_or_else(|| Error::Missing(format!("the seal before {what}")))?;
    Ok(Reaction { sealed: sealed_at - lost_at, replaced: replaced_at - lost_at })
}

pub(crate) fn report_reactions(report: &mut Report, reactions: &[Reaction]) {
    report.count("primaries lost", reactions.len() as u64);
    report.percentiles("until the first seal", reactions.iter().map(|reaction| reaction.sealed).collect());
    report
        .percentiles("until a new primary has its label", reactions.iter().map(|reaction| reaction.replaced).collect());
}
