//! Checks that the primaries have every acknowledged row, and that a restore from each of the two stores has them too.

use futures::future::join_all;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::json;

use crate::scene::{self, PREFIXES, Scene};

const DIGEST: &str = "SELECT count(*) || ' rows with the hash ' || sum(hashtext(l::text)::bigint) FROM ledger l";

/// Writes rows after the newest backup, so that a restore needs the archive too. Returns the name of their WAL segment.
pub(crate) async fn write_last_rows(scene: &Scene) -> Result<String> {
    scene.set_idle(false).await?;
    for writer in &scene.writers {
        writer.wait_progress(20).await?;
    }
    scene.set_idle(true).await?;
    // The lock waits for a row that is still under way.
    let sql = "BEGIN; LOCK ledger; COMMIT; SELECT pg_walfile_name(pg_switch_wal() - 1)";
    psql(&scene.backed.namespace, &scene.backed.primary().await?, "app", sql).await
}

pub(crate) async fn check_ledgers(scene: &Scene) -> Result<Vec<String>> {
    let mut problems = Vec::new();
    for (cluster, writer) in scene.clusters().into_iter().zip(&scene.writers) {
        let (found, term) = (writer.verify().await?, cluster.status().await?.term.unwrap_or_default());
        let (name, acknowledged) = (&cluster.name, found.acknowledged);
        scene.note(&format!(
            "{name} is in term {term}, and has lost {} of {acknowledged} acknowledged rows",
            found.lost
        ));
        if found.lost + found.phantom + found.failed_present > 0 {
            problems.push(format!("the rows of {name} differ from the ledger: {found:?}"));
        }
    }
    for (cluster, fixture) in scene.clusters().into_iter().zip(&scene.fixtures) {
        let checked = fixture.check(&cluster.namespace, &cluster.primary().await?).await;
        problems.extend(checked.err().map(|error| error.to_string()));
    }
    Ok(problems)
}

pub(crate) async fn check_restores(scene: &Scene, segment: &str) -> Result<Vec<String>> {
    let expected = observe_digest(&scene.backed).await?;
    let check = async |prefix| match restore(scene, prefix, segment).await {
        Ok(found) if found == expected => {
            scene.note(&format!("the restore from {prefix} has all {found}"));
            None
        }
        Ok(found) => Some(format!("the restore from {prefix} has {found}, and the primary has {expected}")),
        Err(error) => Some(format!("the restore from {prefix} failed: {error}")),
    };
    Ok(join_all(PREFIXES.map(&check)).await.into_iter().flatten().collect())
}

async fn restore(scene: &Scene, prefix: &str, segment: &str) -> Result<String> {
    until(&format!("the WAL segment {segment} to arrive"), TIMEOUT * 2, async || {
        let (keys, file) = (store::keys(&format!("{prefix}/")).await?, format!("/{segment}.zst"));
        let has_arrived = keys.iter().any(|key| key.ends_with(&file));
        Ok(if has_arrived { Polled::Done(()) } else { Polled::NotYet(format!("the last key is {:?}", keys.last())) })
    })
    .await?;
    let copy = Cluster::new(&scene.backed.client, &scene.backed.namespace, &format!("from-{prefix}"));
    let from = json!({"cluster": scene.backed.name, "objectStore": scene::build_store(prefix)?});
    scene::create(&copy, 1, json!({"bootstrap": {"recovery": {"from": from}}})).await?;
    let [_, of_backed] = &scene.fixtures;
    of_backed.check(&copy.namespace, &copy.primary().await?).await?;
    observe_digest(&copy).await
}

async fn observe_digest(cluster: &Cluster) -> Result<String> {
    psql(&cluster.namespace, &cluster.primary().await?, "app", DIGEST).await
}
