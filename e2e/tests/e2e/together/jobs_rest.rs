//! Each kind of Job goes through a failure and a success, and then rests. That also holds if another program has written the failure.

use std::time::Duration;

use futures::future::try_join_all;
use jiff::{SignedDuration, Timestamp};
use kube::Client;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    jobs::{self, JobKind, JobRun},
    kubectl::{apply, kubectl},
    rest::{observe_unrest, wait_rest},
    store,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::retention::wait_schedule;
use crate::{checks::claim, in_namespace, manifests};

/// A loop starts its next Job two minutes after the last one. So a rest must be watched for longer than that.
const WATCH: Duration = Duration::from_secs(150);
/// The pods of Jobs wait until the nodes have this label. So none can finish before it is evicted.
const GATE: &str = "example.com/runs-jobs";
const OF_SCHEDULE: [JobKind; 3] = [JobKind::Retention, JobKind::TestRestore, JobKind::Dump];

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn each_kind_of_job_rests_after_a_failure_and_a_success() -> Result<()> {
    in_namespace("e2e-jobs-rest", async |client, namespace| {
        let outcome = fail_and_succeed(client, namespace).await;
        outcome.and(set_gate(false).await)
    })
    .await
}

async fn fail_and_succeed(client: &Client, namespace: &str) -> Result<()> {
    let cluster = start_cluster(client, namespace, &format!("  jobs: {{nodeSelector: {{{GATE}: open}}}}\n")).await?;
    let first_backup = async || apply(namespace, &manifests::backup_with_data("old", "c")).await.map(drop);
    evict_first_jobs(&cluster, &[JobKind::Backup], first_backup).await?;
    wait_backup(client, namespace, "old", |_| ()).await?;
    take_scheduled_backup(&cluster).await?;

    let others = [&OF_SCHEDULE[..], &[JobKind::Mirror, JobKind::Deletion]].concat();
    evict_first_jobs(&cluster, &others, async || {
        let mut mirror: Value = yaml_serde::from_str(&store::object_store_yaml(0))?;
        mirror["objectStore"]["prefix"] = json!(format!("{namespace}/mirror"));
        mirror["every"] = json!("24h");
        cluster.patch(json!({"spec": {"backup": {"mirror": mirror}}})).await?;
        kubectl(namespace, &["delete", "pgb/old", "--wait=false"]).await?;
        apply_schedule(namespace).await
    })
    .await?;
    for (object, task) in
        [("pgbs/s", "retention"), ("pgbs/s", "verification"), ("pgbs/s", "dump"), ("pgc/c", "backup.mirror")]
    {
        let counted = format!("--for=jsonpath={{.status.{task}.failures}}=1");
        kubectl(namespace, &["wait", object, &counted, "--timeout=5m"]).await?;
    }
    wait_schedule_succeeded(&cluster).await?;
    cluster.wait_condition("MirrorCurrent", "True").await?;

    // Each kind has one failure and one success. The second Backup adds a success.
    let mut expected: Vec<_> = JobKind::ALL.into_iter().flat_map(|kind| [(kind, false), (kind, true)]).collect();
    expected.insert(0, (JobKind::Backup, false));
    watch_no_further_job(&cluster, &expected).await?;
    // A deletion is retried only after five minutes.
    kubectl(namespace, &["wait", "pgb/old", "--for=delete", "--timeout=10m"]).await?;
    wait_rest(client, namespace).await?;
    let found = tally(&jobs::observe(client, namespace).await?);
    // The Jobs of a Backup are deleted with it.
    let is_lasting = |(kind, _): &&(JobKind, bool)| *kind != JobKind::Backup;
    claim(found.iter().filter(is_lasting).eq(expected.iter().filter(is_lasting)), || {
        format!("the Jobs, and whether they failed, are {found:?}")
    })
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_failure_that_another_program_has_written_ends_with_one_retry() -> Result<()> {
    in_namespace("e2e-jobs-stuck", async |client, namespace| {
        let cluster = start_cluster(client, namespace, "").await?;
        take_scheduled_backup(&cluster).await?;
        apply_schedule(namespace).await?;
        wait_schedule_succeeded(&cluster).await?;
        wait_rest(client, namespace).await?;
        let mut expected = tally(&jobs::observe(client, namespace).await?);
        expected.push((JobKind::Retention, false));

        // A tool that restores objects writes such a status. That tool then manages these fields, so the operator's server-side
        // apply does not remove them.
        let retry = Timestamp::from_second((Timestamp::now() - SignedDuration::from_mins(10)).as_second())?;
        let stuck = json!({"status": {"retention": {"failures": 1, "nextRunTime": retry}}});
        let patch = ["patch", "pgbs/s", "--subresource=status", "--type=merge", "-p", &stuck.to_string()];
        kubectl(namespace, &patch).await?;

        watch_no_further_job(&cluster, &expected).await?;
        let unrest = observe_unrest(namespace).await?;
        claim(unrest.is_empty(), || unrest.join("; "))?;
        wait_rest(client, namespace).await
    })
    .await
}

async fn start_cluster(client: &Client, namespace: &str, more: &str) -> Result<Cluster> {
    // The tests count every Job.
    apply(namespace, &manifests::no_backups("c")).await?;
    apply(namespace, &manifests::cluster("c", 1, &format!("{more}{}", manifests::backup_to_store()))).await?;
    let cluster = Cluster::new(client, namespace, "c");
    cluster.wait_ready(1).await?;
    Ok(cluster)
}

/// Retention runs only once its schedule has a backup, and that schedule makes none during a test.
async fn take_scheduled_backup(cluster: &Cluster) -> Result<()> {
    let labelled =
        manifests::backup("new", "c").replace("{name: new}", "{name: new, labels: {pgherd.dev/schedule: s}}");
    apply(&cluster.namespace, &labelled).await?;
    let is_checked = "--for=jsonpath={.status.pitrReady}=true";
    kubectl(&cluster.namespace, &["wait", "pgb/new", is_checked, "--timeout=5m"]).await.map(drop)
}

async fn apply_schedule(namespace: &str) -> Result<()> {
    let tasks = "  retention: {keepLast: 2}\n  verify: {every: 7d}\n  dump: {every: 7d, keepLast: 2}\n";
    apply(namespace, &format!("{}{tasks}", manifests::schedule("s", "c", "0 0 29 2 *"))).await.map(drop)
}

async fn set_gate(is_open: bool) -> Result<()> {
    let label = if is_open { format!("{GATE}=open") } else { format!("{GATE}-") };
    kubectl("default", &["label", "nodes", "--all", "--overwrite", &label]).await.map(drop)
}

/// Evicts the first Job of each kind that `start` brings about.
async fn evict_first_jobs(cluster: &Cluster, kinds: &[JobKind], start: impl AsyncFnOnce() -> Result<()>) -> Result<()> {
    set_gate(false).await?;
    start().await?;
    try_join_all(kinds.iter().map(|kind| jobs::evict_next(&cluster.client, &cluster.namespace, *kind, "Pending")))
        .await?;
    set_gate(true).await
}

async fn wait_schedule_succeeded(cluster: &Cluster) -> Result<()> {
    wait_schedule(&cluster.client, &cluster.namespace, TIMEOUT * 2, "a success of each task", |status| {
        let holds = |type_: &&str| status.conditions.iter().any(|it| it.type_ == *type_ && it.status == "True");
        ["RetentionHealthy", "Verified", "Dumped"].iter().all(holds)
    })
    .await?;
    // Kubernetes notes the end of a Job later than the operator does.
    until("the schedule's Jobs to end", TIMEOUT, async || {
        let runs = jobs::observe(&cluster.client, &cluster.namespace).await?;
        let active = runs.iter().find(|run| OF_SCHEDULE.contains(&run.kind) && run.ended().is_none());
        Ok(active.map_or(Polled::Done(()), |run| Polled::NotYet(run.name.clone())))
    })
    .await
}

/// The kind of each Job and whether it failed, sorted.
fn tally(runs: &[JobRun]) -> Vec<(JobKind, bool)> {
    let mut tally: Vec<_> = runs.iter().map(|run| (run.kind, run.has_failed())).collect();
    tally.sort();
    tally
}

/// Fails as soon as a kind has more Jobs than `expected` has.
async fn watch_no_further_job(cluster: &Cluster, expected: &[(JobKind, bool)]) -> Result<()> {
    let begun = std::time::Instant::now();
    while begun.elapsed() < WATCH {
        let found = tally(&jobs::observe(&cluster.client, &cluster.namespace).await?);
        let count = |all: &[(JobKind, bool)], kind| all.iter().filter(|(of, _)| *of == kind).count();
        if let Some(kind) = JobKind::ALL.into_iter().find(|kind| count(&found, *kind) > count(expected, *kind)) {
            let unrest = observe_unrest(&cluster.namespace).await?.join("; ");
            return Err(format!("a further {kind:?} Job began after the success: {unrest}").into());
        }
        // A span to watch, not a wait for something.
        tokio::time::sleep(Duration::from_secs(2)).await;
    }
    Ok(())
}
