//! Instances that are slow but alive: pgherd must not stop any of them. Number 62.

use std::time::Duration;

use futures::future::try_join_all;
use pgherd_crds::v1alpha1::conditions::{PRIMARY_AVAILABLE, RESPONSIVE};
use pgherd_e2e::{Result, advice::Advice, kubectl::kubectl, postgres::psql};

use crate::{
    scene::{Scene, claim},
    volumes,
};

/// Longer than the fence and the default timeout of a stall together.
const STALL: Duration = Duration::from_secs(25);

/// Eighty sessions compute without pause on a primary that may use a quarter of a processor.
pub(crate) async fn busy_primary(scene: &Scene) -> Result<()> {
    scene.nothing_moves(async || overload(scene, &scene.primary()?, 25, 80).await).await
}

/// Every instance is short of processor time at once, as on nodes that other pods keep busy.
pub(crate) async fn all_starved(scene: &Scene) -> Result<()> {
    let pods: Vec<String> = scene.before.members.iter().map(|member| member.pod.clone()).collect();
    let all = async || try_join_all(pods.iter().map(|pod| overload(scene, pod, 15, 30))).await.map(drop);
    scene.nothing_moves(all).await
}

/// Limits a container to `percent` of a processor, and keeps that many sessions busy in it for 45 seconds.
async fn overload(scene: &Scene, pod: &str, percent: u32, sessions: u32) -> Result<()> {
    let busy = "DO $$ BEGIN WHILE clock_timestamp() < statement_timestamp() + '45 s' LOOP PERFORM md5(random()::text); END LOOP; END $$";
    let script = format!("pgbench -n -U postgres -c {sessions} -t 1 -f - app <<'SQL'\n{busy}\nSQL");
    let container = scene.container(pod)?;
    container.limit_cpu(Some(percent))?;
    let outcome = kubectl(scene.namespace(), &["exec", pod, "-c", "postgres", "--", "sh", "-c", &script]).await;
    container.limit_cpu(None)?;
    outcome.map(drop)
}

/// The disks of all instances stand still. The status says so, and an unlogged table, which a crash would empty, keeps its row.
pub(crate) async fn all_disks_stall(scene: &Scene) -> Result<()> {
    let (namespace, primary) = (scene.namespace(), scene.primary()?);
    psql(namespace, &primary, "app", "DROP TABLE IF EXISTS cache; CREATE UNLOGGED TABLE cache AS SELECT 1").await?;
    let watch = async || {
        scene.watch_no_failover(STALL).await?;
        for (condition, wanted) in [(RESPONSIVE, "SlowDisk"), (PRIMARY_AVAILABLE, "PrimaryStalled")] {
            let (reason, message) = scene.cluster.wait_condition(condition, "False").await?;
            scene.note(format!("{condition}: {message}"));
            claim(reason == wanted, || format!("{condition} gives the reason {reason}, and not {wanted}"))?;
        }
        Advice::read(&scene.cluster, "PrimaryStalled", "check its storage").await?.expect_cause(&primary).await
    };
    scene.nothing_moves(async || volumes::while_all_frozen(scene, watch).await).await?;
    let rows = psql(namespace, &primary, "app", "SELECT count(*) FROM cache").await?;
    claim(rows == "1", || format!("the unlogged table has {rows} rows"))
}
