//! A server from Debian's packages moves in by streaming, and takes the writes back later.

mod warnings;

use pgherd_crds::v1alpha1::postgres_cluster::{FormerServerState, OutsideReplicaState};
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    moving_in::{Move, OLD, with_move},
    postgres::psql,
    wait::{Polled, until},
};

use crate::{
    alone_in_namespace,
    checks::{claim, source_of, take_backup, wait_answer, wait_complaint},
    manifests,
};

const LATE_CHANGE: &str = "CREATE TABLE late AS SELECT lo_from_bytea(0, 'a large object') AS id";
const LATE_VALUE: &str = "SELECT encode(lo_get(id), 'escape') FROM late";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn the_fixture_moves_in_under_a_writer_and_moves_back() -> Result<()> {
    alone_in_namespace("e2e-move", async |client, name| with_move(client, name, 3, move_in_and_back).await).await
}

async fn move_in_and_back(both: Move) -> Result<()> {
    let Move { old, cluster, writer, fixture } = &both;
    let namespace = cluster.namespace.as_str();
    println!(
        "{}{:#?}",
        run("kubectl", &["pgherd", "status", "c", "-n", namespace], None).await?,
        cluster.status().await?.standby
    );
    let bare = run("kubectl", &["pgherd", "take-over", "c", "-n", namespace, "--confirm", "c"], None).await;
    claim(bare.is_err_and(|error| error.to_string().contains("--control-data")), || {
        "a bare take-over was not refused".to_owned()
    })?;
    check_other_version(cluster).await?;
    psql(old, OLD, "app", LATE_CHANGE).await?;
    let list_pods = async || Result::Ok(Vec::from_iter(cluster.pods().await?.into_iter().map(|pod| pod.metadata.uid)));
    let pods = list_pods().await?;

    writer.reset_gap().await?;
    print!("{}", both.take_over().await?);
    println!("{} ms without a write", writer.wait_progress(20).await?.longest_gap_ms);
    both.follow_back().await?;
    cluster.wait_ready(3).await?;
    for pod in ["c-0", "c-1", "c-2"] {
        let source = source_of(cluster, pod).await?;
        claim(source.source == "recovery" || source.source == "standby", || {
            format!("{pod} has copied again: {source:?}")
        })?;
        let log = kubectl(namespace, &["logs", pod, "-c", "postgres"]).await?;
        claim(!log.contains("of-the-mover"), || format!("the log of {pod} has the password"))?;
    }
    fixture.check(namespace, &cluster.primary().await?).await?;
    both.check_rows().await?;
    claim(list_pods().await? == pods, || "the promotion has restarted a pod".to_owned())?;

    // After a crash, the old server could be ahead of the successor, and would need a new copy.
    let before = cluster.status().await?;
    kubectl(namespace, &["delete", "pod", &cluster.primary().await?]).await?;
    cluster.wait_successor(&before).await?;
    cluster.wait_ready(3).await?;
    take_backup(&cluster.client, namespace, "moved", "c").await?;
    apply(namespace, &manifests::cluster("restored", 1, &manifests::recovery_from_object("moved"))).await?;
    wait_answer(&Cluster::new(&cluster.client, namespace, "restored"), LATE_VALUE, "a large object").await?;
    fixture.check(namespace, "restored-0").await?;

    check_failback(cluster).await?;
    both.hand_back().await?;
    let attention = cluster.status().await?.attention.unwrap_or_default();
    claim(!attention.contains("FormerServer") && !attention.contains("OutsideReplica"), || attention.clone())?;
    println!("the old server has all {} acknowledged rows", both.check_rows().await?);
    fixture.check(old, OLD).await
}

async fn check_failback(cluster: &Cluster) -> Result<()> {
    warnings::wait_former(cluster, FormerServerState::Replica).await?;
    let before = cluster.status().await?.outside_replica.and_then(|replica| replica.replay_lsn);
    until("the outside replica to advance", TIMEOUT, async || {
        let replica = cluster.status().await?.outside_replica;
        let advances =
            replica.as_ref().is_some_and(|it| it.state == OutsideReplicaState::Streaming && it.replay_lsn != before);
        Ok(Polled::done_if(advances, || format!("{replica:?}")))
    })
    .await?;
    warnings::show(cluster).await
}

async fn check_other_version(Cluster { client, namespace, .. }: &Cluster) -> Result<()> {
    let bootstrap =
        "  bootstrap: {recovery: {from: {connectionSecretRef: {name: old-server}}, target: {standby: {}}}}\n";
    apply(namespace, &manifests::cluster("older", 1, bootstrap).replace(&manifests::version(), "version: 15")).await?;
    let reason = wait_complaint(&Cluster::new(client, namespace, "older"), "Standby", "spec.version").await?;
    claim(reason == "SourceUnusable", || reason.clone())?;
    kubectl(namespace, &["delete", "pgc", "older"]).await.map(drop)
}
