//! One table of workloads runs with and without the memory guard. The guard must never make an outcome worse.

mod workloads;

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use self::workloads::{Workload, WorkloadHost, WorkloadOutcome};
use crate::{alone_in_namespace, checks::claim, together::examples::read};

/// A session that holds 10 MB, and does nothing wrong.
const BYSTANDER: &str = "PGAPPNAME=bystander psql app -c 'CALL hold(10, 3600)' >/dev/null 2>&1 &";
const FIND_BYSTANDER: &str =
    "SELECT pid FROM pg_stat_activity WHERE application_name = 'bystander' AND wait_event = 'PgSleep'";
/// With a lower limit, the reserve is smaller than the code of the unoptimised agent. The kernel then sometimes acts before the guard.
const RELIABLE_FROM_MIB: u32 = 512;
/// A guard that is too slow still holds most crowds, so one crowd would show little.
const FURTHER_CROWDS: u32 = 10;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn with_256_mib_the_guard_is_never_worse_than_no_guard() -> Result<()> {
    compare(256).await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn with_512_mib_the_guard_is_never_worse_than_no_guard() -> Result<()> {
    compare(512).await
}

/// With cgroup v2 the kernel kills a whole container at once, so a comparison without the guard would show nothing.
#[tokio::test]
#[ignore = "needs a Kubernetes: make test-parts PARTS=cgroup-v2"]
async fn on_request_the_guard_holds_with_cgroup_v2() -> Result<()> {
    alone_in_namespace("e2e-runaway-v2", async |client, namespace| {
        let cluster = start(Cluster::new(client, namespace, "guarded"), 1, RELIABLE_FROM_MIB, "Enabled").await?;
        shell(&cluster, "guarded-0", "grep -qx 1 /sys/fs/cgroup/memory.oom.group").await?;
        // The other statements that fit handle millions of rows, which takes too long under emulation.
        let is_short = |it: &Workload| ["one large", "twelve"].iter().any(|start| it.name.starts_with(start));
        let fitting = workloads::list_fitting(RELIABLE_FROM_MIB).into_iter().filter(is_short);
        let all = fitting.chain(workloads::list_excessive(RELIABLE_FROM_MIB));
        let mut wrong = Vec::new();
        for workload in all.filter(|workload| workload.place == WorkloadHost::Primary) {
            let (outcome, said) = run(&cluster, &workload).await?;
            println!("{}: {outcome:?}", workload.name);
            wrong.extend((outcome != workload.guarded).then(|| format!("{}: {outcome:?}: {said}", workload.name)));
        }
        claim(wrong.is_empty(), || format!("{wrong:#?}"))?;
        expect_reports(&cluster).await
    })
    .await
}

async fn compare(limit_mib: u32) -> Result<()> {
    alone_in_namespace(&format!("e2e-runaway-{limit_mib}"), async |client, namespace| {
        let guarded = start(Cluster::new(client, namespace, "guarded"), 2, limit_mib, "Enabled").await?;
        let plain = start(Cluster::new(client, namespace, "plain"), 2, limit_mib, "Disabled").await?;
        let mut wrong = Vec::new();
        for workload in workloads::list_fitting(limit_mib) {
            wrong.extend(run_in_both(&guarded, &plain, &workload, true).await?);
        }
        let alarm = guarded.status().await?.condition("MemorySufficient").cloned();
        wrong.extend(alarm.map(|alarm| format!("a false alarm: {alarm:?}")));
        let is_reliable = limit_mib >= RELIABLE_FROM_MIB;
        for workload in workloads::list_excessive(limit_mib) {
            wrong.extend(run_in_both(&guarded, &plain, &workload, is_reliable).await?);
        }
        if is_reliable {
            wrong.extend(repeat_crowd(&guarded, limit_mib).await?);
        }
        claim(wrong.is_empty(), || format!("with {limit_mib} MiB: {wrong:#?}"))?;
        if is_reliable { expect_reports(&guarded).await } else { Ok(()) }
    })
    .await
}

async fn start(cluster: Cluster, instances: u32, limit_mib: u32, guard: &str) -> Result<Cluster> {
    let mut manifest = read("reporting")?.pop().ok_or("the example is empty")?;
    manifest["metadata"]["name"] = json!(cluster.name);
    let (spec, memory) = (&mut manifest["spec"], format!("{limit_mib}Mi"));
    spec["instances"] = json!(instances);
    if let Ok(node) = std::env::var("PGHERD_E2E_NODE") {
        spec["nodeSelector"] = json!({"kubernetes.io/hostname": node});
        spec["tolerations"] = json!([{"key": "emulated", "operator": "Exists"}]);
    }
    spec["resources"] = json!({"requests": {"cpu": "10m", "memory": memory}, "limits": {"memory": memory}});
    spec["postgresql"] = json!({"memoryGuard": guard, "parameters": {"wal_level": "logical"}});
    apply(&cluster.namespace, &manifest.to_string()).await?;
    cluster.wait_ready(instances).await?;
    psql(&cluster.namespace, &cluster.primary().await?, "app", workloads::SETUP).await?;
    Ok(cluster)
}

/// Prints one row of the comparison, and returns it if the guard has made the outcome worse. With `is_strict`, the outcome must also be the
/// one that the workload names.
async fn run_in_both(
    guarded: &Cluster,
    plain: &Cluster,
    workload: &Workload,
    is_strict: bool,
) -> Result<Option<String>> {
    let ((with, said), (without, _)) = (run(guarded, workload).await?, run(plain, workload).await?);
    let row = format!("{}: {with:?} with the guard, {without:?} without it", workload.name);
    println!("{row}");
    Ok(((is_strict && with != workload.guarded) || with > without).then(|| format!("{row}: {said}")))
}

/// Returns the first crowd that the guard has not held.
async fn repeat_crowd(cluster: &Cluster, limit_mib: u32) -> Result<Option<String>> {
    let crowd = workloads::build_crowd(limit_mib);
    for round in 1..=FURTHER_CROWDS {
        let (outcome, said) = run(cluster, &crowd).await?;
        if outcome != crowd.guarded {
            return Ok(Some(format!("{}, round {round}: {outcome:?}: {said}", crowd.name)));
        }
    }
    Ok(None)
}

/// The guard must continue every session that it has paused.
async fn await_nobody_paused(cluster: &Cluster, pod: &str) -> Result<()> {
    until("the paused sessions to continue", TIMEOUT, async || {
        let stopped = shell(cluster, pod, "grep -ls '^State:.T' /proc/[0-9]*/status || true").await?;
        Ok(if stopped.trim().is_empty() { Polled::Done(()) } else { Polled::NotYet(stopped) })
    })
    .await
}

/// Returns the outcome, and the workload's error.
async fn run(cluster: &Cluster, workload: &Workload) -> Result<(WorkloadOutcome, String)> {
    let instances = cluster.object().await?.spec.instances;
    let (pod, bystander) = until("a bystander in a ready cluster", TIMEOUT, async || {
        let role = if workload.place == WorkloadHost::Replica { "replica" } else { "primary" };
        let member = cluster.wait_ready(instances).await?.members.into_iter().find(|member| member.role == role);
        let pod = member.ok_or("no instance has that role")?.pod;
        let is_replica = psql(&cluster.namespace, &pod, "app", "SELECT pg_is_in_recovery()").await? == "t";
        let found = psql(&cluster.namespace, &pod, "app", FIND_BYSTANDER).await?;
        if !found.is_empty() && is_replica == (workload.place == WorkloadHost::Replica) {
            return Ok(Polled::Done((pod, found)));
        }
        shell(cluster, &pod, &format!("exec 9>/tmp/bystander; flock -n 9 || exit 0; {BYSTANDER}"))
            .await
            .map(Polled::NotYet)
    })
    .await?;
    let result = shell(cluster, &pod, &workload.script).await;
    let survives = psql(&cluster.namespace, &pod, "app", FIND_BYSTANDER).await.is_ok_and(|found| found == bystander);
    if survives {
        await_nobody_paused(cluster, &pod).await?;
    }
    let outcome = match (&result, survives) {
        (_, false) => WorkloadOutcome::EndsOthers,
        (Ok(_), true) => WorkloadOutcome::Completes,
        (Err(_), true) => WorkloadOutcome::FailsAlone,
    };
    Ok((outcome, result.err().map(|error| error.to_string()).unwrap_or_default()))
}

async fn shell(cluster: &Cluster, pod: &str, script: &str) -> Result<String> {
    kubectl(&cluster.namespace, &["exec", pod, "-c", "postgres", "--", "bash", "-ec", script]).await
}

async fn expect_reports(cluster: &Cluster) -> Result<()> {
    let (reason, message) = cluster.wait_condition("MemorySufficient", "False").await?;
    println!("{reason}: {message}");
    let status = cluster.status().await?;
    claim(status.term == Some(1), || format!("the primary has lost its Lease: {:?}", status.last_failover))?;
    let events = kubectl(&cluster.namespace, &["events", "--for", &format!("pgc/{}", cluster.name)]).await?;
    claim(events.contains("MemoryShort"), || events.clone())?;
    let scrape = r"exec 3<>/dev/tcp/localhost/9187; printf 'GET /metrics HTTP/1.0\r\nhost: x\r\n\r\n' >&3; cat <&3";
    let metrics = shell(cluster, &cluster.primary().await?, scrape).await?;
    let counter = r#"pgherd_memory_guard_interventions_total{action="terminated"} "#;
    let count = metrics.lines().find_map(|line| line.strip_prefix(counter));
    claim(count.is_some_and(|count| count != "0"), || format!("the metric counts {count:?}"))
}
