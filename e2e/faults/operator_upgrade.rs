//! `make e2e-upgrade`: this operator takes over a cluster and its backups from an earlier one, while a client writes. Then the
//! earlier operator returns, and this one takes over again. A pooler and a migration have clients of their own meanwhile.

mod following;
mod pooled;
mod records;
mod stuck_archives;

use std::{path::Path, time::Duration};

use kube::{Client, ResourceExt};
use pgherd_e2e::{
    Result,
    cluster::{self, Cluster, OPERATOR_NAMESPACE, TIMEOUT, describe},
    kubectl::{apply, kubectl, run},
    namespace::with_namespace,
    operators,
    postgres::psql,
    rules::Rules,
    store,
    wait::{Polled, until},
    writer::WriterPod,
};
use serde_json::json;

use self::{following::Following, pooled::Pooled, records::Records};
use crate::{
    object_store::{single, take_backup, wait_archived},
    scene::{claim, postmasters},
};

const NAMESPACE: &str = "operator-upgrade";
const NAMESPACES: [&str; 5] =
    [NAMESPACE, stuck_archives::NAMESPACE, pooled::NAMESPACE, following::NAMESPACE, records::NAMESPACE];
const DIGEST: &str = "SELECT count(*) || ' ' || sum(hashtext(l::text)::bigint) FROM ledger l";
/// For so long the new operator is watched for a restart that it must not make.
const WATCH: Duration = Duration::from_secs(15);

/// `earlier` is the folder that `e2e/images/pgherd/earlier.sh` made. This checkout's operator runs afterwards, also after a failure.
pub(crate) async fn run_from(earlier: &Path) -> Result<()> {
    let client = cluster::connect().await?;
    uninstall().await?;
    let outcome = upgrade_within(&NAMESPACES, &client, earlier).await;
    outcome.and(cluster::install_operator_of(None).await)
}

async fn upgrade_within(namespaces: &[&str], client: &Client, earlier: &Path) -> Result<()> {
    let [first, rest @ ..] = namespaces else { return upgrade(client, earlier).await };
    with_namespace(first, async |_| Box::pin(upgrade_within(rest, client, earlier)).await).await
}

/// The earlier version must find none of today's definitions or rights.
async fn uninstall() -> Result<()> {
    for namespace in NAMESPACES {
        pgherd_e2e::namespace::remove(namespace).await?;
    }
    let all = run("kubectl", &["get", "crd", "-o", "jsonpath={.items[*].metadata.name}"], None).await?;
    let ours: Vec<&str> = all.split_whitespace().filter(|name| name.ends_with(".pgherd.dev")).collect();
    for kind in &ours {
        let used = run("kubectl", &["get", kind, "-A", "-o", "jsonpath={.items[*].metadata.namespace}"], None).await?;
        claim(used.is_empty(), || format!("this test replaces the CRDs: first delete the {kind} in: {used}"))?;
    }
    run("helm", &["uninstall", "pgherd", "-n", OPERATOR_NAMESPACE, "--ignore-not-found", "--wait"], None).await?;
    for kind in ours {
        run("kubectl", &["delete", "crd", kind, "--ignore-not-found"], None).await?;
    }
    Ok(())
}

async fn upgrade(client: &Client, earlier: &Path) -> Result<()> {
    println!("the earlier operator makes a cluster and a backup");
    for namespace in NAMESPACES {
        Rules::Off.enforce(namespace).await?;
    }
    cluster::install_operator_of(Some(earlier)).await?;
    store::forget(&format!("{NAMESPACE}/")).await?;
    store::provide_credentials(client, NAMESPACE).await?;
    let more = format!("  backup:\n{}", store::object_store_yaml(4));
    apply(NAMESPACE, &single("c", &more).replace("instances: 1", "instances: 3")).await?;
    let cluster = Cluster::new(client, NAMESPACE, "c");
    let [forked, expired] = stuck_archives::prepare(client).await?;
    cluster.wait_ready(3).await?;
    let writer = WriterPod::start_slow(client, NAMESPACE, "c").await?;
    let backup_id = take_backup(&cluster, "earlier").await?;
    wait_archived(&cluster).await?;

    let (pooled, following, records) =
        tokio::try_join!(Pooled::prepare(client), Following::prepare(client), Records::prepare(client))?;

    let check_after = async |what: &str| check_rows(&writer, what).await;
    writer.reset_gap().await?;
    for (step, version) in [("upgrade", None), ("rollback", Some(earlier)), ("second-upgrade", None)] {
        let former_poolers = pooled.list_pods().await?;
        replace_operator(&cluster, version, step).await?;
        if step == "upgrade" {
            restore_database(&cluster).await?;
        }
        check_after(&format!("{step} of the operator")).await?;
        fail_over(&cluster).await?;
        check_after("failover among the other version's agents").await?;
        restart(&cluster).await?;
        check_after("restart of all instances").await?;
        tokio::try_join!(pooled.check(&former_poolers), following.check(), records.check(step))?;
        if step == "upgrade" {
            tokio::try_join!(stuck_archives::check(&forked), stuck_archives::check(&expired))?;
        }
    }
    writer.stop().await?;
    following.finish().await?;
    restore(&cluster, &backup_id).await?;
    for namespace in [stuck_archives::NAMESPACE, records::NAMESPACE] {
        store::forget(&format!("{namespace}/")).await?;
    }
    store::forget(&format!("{NAMESPACE}/")).await
}

/// The instances still have the earlier program, which may lack today's runner.
async fn restore_database(cluster: &Cluster) -> Result<()> {
    let primary = cluster.primary().await?;
    psql(NAMESPACE, &primary, "postgres", "CREATE DATABASE spare").await?;
    psql(NAMESPACE, &primary, "spare", "CREATE TABLE kept AS SELECT 42").await?;
    let moment = psql(NAMESPACE, &primary, "spare", "SELECT now()").await?;
    psql(NAMESPACE, &primary, "spare", "DELETE FROM kept").await?;
    let plugin = async |words: &[&str]| run("kubectl", &[&["pgherd", "-n", NAMESPACE], words].concat(), None).await;
    plugin(&["restore", "c", "--to", &moment, "--database=spare", "--confirm=c"]).await?;
    plugin(&["look", "c", "--end"]).await?;
    let rows = psql(NAMESPACE, &primary, "spare", "TABLE kept").await?;
    claim(rows == "42", || format!("the database that was restored has the rows {rows:?}"))
}

/// The writer still gets its rows acknowledged, and none is lost.
async fn check_rows(writer: &WriterPod, what: &str) -> Result<()> {
    let gap_ms = writer.wait_progress(10).await?.longest_gap_ms;
    let found = writer.verify().await?;
    println!("{what}: {} rows acknowledged, {} lost, longest gap {gap_ms} ms", found.acknowledged, found.lost);
    claim(found.lost + found.phantom + found.failed_present == 0, || format!("after the {what}: {found:?}"))?;
    writer.reset_gap().await
}

/// No instance restarts for it, and a backup can be made of the other version's agents.
async fn replace_operator(cluster: &Cluster, version: Option<&Path>, step: &str) -> Result<()> {
    let list_schedules = async || kubectl(NAMESPACE, &["get", "pgbs", "-o=name"]).await;
    let (before, known) = ((postmasters(NAMESPACE)?, cluster.status().await?.term), list_schedules().await?);
    cluster::install_operator_of(version).await?;
    operators::wait_available().await?;
    let (reason, message) = cluster.wait_condition("InstancesCurrent", "False").await?;
    claim(reason == "RestartNeeded", || format!("InstancesCurrent says {reason}: {message}"))?;
    tokio::join!(take_backup(cluster, step), tokio::time::sleep(WATCH)).0?;
    let schedules = list_schedules().await?;
    claim(schedules == known, || format!("the schedules were {known}, and are {schedules}"))?;
    until("commits to wait for a replica", TIMEOUT, async || {
        let found = cluster.status().await?.synchronous.map_or(0, |synchronous| synchronous.effective);
        Ok(Polled::done_if(found == 1, || format!("they wait for {found}")))
    })
    .await?;
    let after = (postmasters(NAMESPACE)?, cluster.wait_ready(3).await?.term);
    claim(before.0.len() == 3 && after == before, || format!("postmasters and term were {before:?}, and are {after:?}"))
}

/// The primary hangs, so it is replaced without its help, and rejoins with the same agent.
async fn fail_over(cluster: &Cluster) -> Result<()> {
    let before = cluster.status().await?;
    let primary = pgherd_e2e::containers::of_pod(NAMESPACE, &cluster.primary().await?)?;
    primary.set_frozen(true)?;
    let outcome = cluster.wait_successor(&before).await;
    primary.set_frozen(false)?;
    outcome?;
    cluster.wait_ready(3).await.map(drop)
}

async fn restart(cluster: &Cluster) -> Result<()> {
    let before: Vec<_> = cluster.pods().await?.iter().map(ResourceExt::uid).collect();
    cluster.patch(json!({"metadata": {"annotations": {"pgherd.dev/restart": "now"}}})).await?;
    until("all pods to be new", TIMEOUT, async || {
        let is_left = cluster.pods().await?.iter().any(|pod| before.contains(&pod.uid()));
        Ok(if is_left { Polled::NotYet(describe(&cluster.status().await?)) } else { Polled::Done(()) })
    })
    .await?;
    cluster.wait_condition("InstancesCurrent", "True").await?;
    cluster.wait_ready(cluster.object().await?.spec.instances).await.map(drop)
}

/// The earlier version's backup, with the WAL that both versions archived, gives every row.
async fn restore(cluster: &Cluster, backup_id: &str) -> Result<()> {
    let expected = psql(NAMESPACE, &cluster.primary().await?, "app", DIGEST).await?;
    wait_archived(cluster).await?;
    apply(NAMESPACE, &single("copy", "  bootstrap: {recovery: {from: {backupRef: {name: earlier}}}}\n")).await?;
    let copy = Cluster::new(&cluster.client, NAMESPACE, "copy");
    let from = copy.wait_ready(1).await?.recovery.map(|recovery| recovery.from);
    claim(from.as_deref() == Some(backup_id), || format!("{from:?} was restored instead of {backup_id}"))?;
    let found = psql(NAMESPACE, &copy.primary().await?, "app", DIGEST).await?;
    claim(found == expected, || format!("the restored cluster has {found} instead of {expected}"))?;
    println!("restore of the earlier backup: the same rows");
    Ok(())
}
