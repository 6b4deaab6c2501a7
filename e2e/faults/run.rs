//! The part that all faults have in common: a cluster under load, the fault, and then the invariants.

use std::{collections::BTreeSet, os::unix::fs::PermissionsExt, path::PathBuf};

use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client};
use pgherd_crds::{PostgresCluster, PostgresClusterSpec};
use pgherd_e2e::{
    Result,
    cluster::{self, Cluster, TIMEOUT},
    control_plane,
    kubectl::{apply, root},
    ledger::Verification,
    namespace, operators,
    postgres::quick_psql,
    probes::{ProbeFiles, Probes},
    replicas::compare_replicas,
    rest::wait_rest,
    rough::RoughWorkload,
    wait::{Polled, until},
    writer::{
        self, WriterPod,
        feed::{Feed, FeedEnd},
    },
};

use crate::{
    disk,
    events::Events,
    fault::{Fault, Inject, Plan, Property, Skipped},
    healing::{heal_everything, remove_cluster},
    mode::{Mode, NAMESPACE},
    object_store,
    phases::Phases,
    report::{self, FaultResult, FaultVerdict},
    scene::{Scene, claim, count_restarts},
    shortages,
};

/// What runs beside the ledger.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Workload {
    /// Long transactions, a prepared transaction, uncommitted DDL and a long query on a replica.
    Rough,
    /// Nothing.
    Tidy,
}

/// Clients that append to lists.
const APPENDERS: u32 = 3;
/// Rows that must be acknowledged before and after a fault.
const ROWS: u64 = 100;
/// After so many restarts, the kubelet delays the next one by 40 seconds or more. A new cluster takes less time.
const MAX_RESTARTS: i32 = 3;

/// A Kubernetes without faults, with the operator.
pub(crate) async fn prepare() -> Result<()> {
    heal_everything().await;
    control_plane::wait_api().await?;
    control_plane::api_server().map_err(|error| format!("faults need the embedded Kubernetes: {error}"))?;
    cluster::install_operator().await
}

/// Runs the faults one after the other. A fault that fails does not keep the others from being tried.
pub(crate) async fn run_all(chosen: &[&Fault], runs: u32, workload: Workload, events: &Events) -> Result<()> {
    let client = cluster::connect().await?;
    if chosen.iter().any(|fault| matches!(fault.plan, Plan::Inject { .. })) {
        prepare().await?;
        namespace::recreate(NAMESPACE).await?;
    }
    let mut results = Vec::new();
    for fault in chosen {
        let mut result = FaultResult::new(fault);
        if let Plan::Inject { mode, inject, .. } = &fault.plan {
            println!("\n== {} {}: {} (mode {mode:?})", fault.number, fault.name, fault.title);
            events.start(fault.name)?;
            for _ in 0..runs {
                run_once(&client, fault, *mode, workload, *inject, &mut result).await;
            }
            println!("   {:?}, {}", result.verdict, result.note);
            events.end(fault.name, result.verdict, &result.note)?;
        }
        results.push(result);
        report::keep(&results)?;
    }
    if chosen.iter().any(|fault| matches!(fault.plan, Plan::Inject { .. })) {
        namespace::remove(NAMESPACE).await?;
        shortages::forget_class().await?;
    }
    println!("{}", report::render_table(&results));
    println!("results: target/faults.json");
    let failed: Vec<_> = results
        .iter()
        .filter(|result| result.verdict == FaultVerdict::Fail)
        .map(|result| result.fault.clone())
        .collect();
    if failed.is_empty() { Ok(()) } else { Err(format!("these faults did not pass: {}", failed.join(", ")).into()) }
}

async fn run_once(
    client: &Client,
    fault: &Fault,
    mode: Mode,
    workload: Workload,
    inject: Inject,
    result: &mut FaultResult,
) {
    result.runs += 1;
    let mut phases = Phases::begin();
    let outcome = match begin(client, fault, mode, workload, &mut phases).await {
        Ok((scene, rough, feed)) => {
            let injected = match inject(&scene).await {
                Err(error) if error.is::<Skipped>() => {
                    result.note_skipped(&error.to_string());
                    Ok(())
                }
                other => other,
            };
            phases.end("fault");
            heal_everything().await;
            if let Some(backed) = &scene.backed {
                drop(backed.proxy.heal().await);
            }
            phases.end("healing");
            let ended = match rough.filter(|_| !fault.has(Property::LeavesNothing)) {
                Some(rough) => rough.end(&scene.cluster).await.map(Some),
                None => Ok(None),
            };
            phases.end("recovery");
            let checked = check(&scene, mode, fault, feed, result, &mut phases).await;
            // This reads the primary, so it comes after the comparison of the replicas.
            let finished = match ended {
                Ok(Some(ended)) => ended.check(&scene.cluster).await,
                other => other.map(drop),
            };
            for note in scene.notes() {
                result.add_note(&note);
            }
            injected.and(finished).and(checked)
        }
        Err(error) => Err(format!("there was no cluster to begin with: {error}").into()),
    };
    println!("   {phases}");
    if let Err(error) = outcome {
        result.verdict = FaultVerdict::Fail;
        result.note = format!("{error}{}{}", if result.note.is_empty() { "" } else { "; " }, result.note);
        println!("   FAILED: {error}");
        let folder = namespace::keep_evidence(NAMESPACE).await;
        let kept = root().join("target/e2e-logs").join(format!("fault-{}", fault.name));
        drop(std::fs::remove_dir_all(&kept));
        drop(std::fs::rename(&folder, &kept));
        // The next fault must not suffer from this one.
        drop(remove_cluster(&Cluster::new(client, NAMESPACE, mode.cluster())).await);
    }
}

/// A cluster of the mode that is Ready, with clients.
async fn begin(
    client: &Client,
    fault: &Fault,
    mode: Mode,
    workload: Workload,
    phases: &mut Phases,
) -> Result<(Scene, Option<RoughWorkload>, Option<Feed>)> {
    let cluster = Cluster::new(client, NAMESPACE, mode.cluster());
    for other in Mode::ALL.iter().filter(|other| other.cluster() != mode.cluster()) {
        let other = Cluster::new(client, NAMESPACE, other.cluster());
        if other.status().await.is_ok() {
            remove_cluster(&other).await?;
        }
    }
    // Neither an upgrade nor the growth of a volume can be taken back.
    if let Ok(PostgresCluster { spec: PostgresClusterSpec { storage, .. }, .. }) = cluster.object().await
        && (mode == Mode::Former || storage.auto_grow.is_some() || storage.size != mode.size())
    {
        remove_cluster(&cluster).await?;
    }
    if count_restarts(&cluster).await?.iter().any(|(_, count)| *count >= MAX_RESTARTS) {
        remove_cluster(&cluster).await?;
    }
    if mode.disks().is_some() {
        disk::provide_classes().await?;
    }
    let proxy = if mode.has_store() { Some(object_store::provide(client).await?) } else { None };
    let manifest = mode.manifest();
    tokio::try_join!(writer::remove(NAMESPACE), apply(NAMESPACE, &manifest), operators::wait_available())?;
    let before = cluster.wait_ready(mode.instances()).await?;
    phases.end("cluster");
    let primary = cluster.primary().await?;
    let table = "DROP TABLE IF EXISTS ledger, lists, probe; \
                 CREATE TABLE probe (pod text, row bigint, at timestamptz DEFAULT clock_timestamp()); \
                 GRANT ALL ON probe TO PUBLIC";
    quick_psql(NAMESPACE, &primary, "app", table).await?;
    let backed = match proxy {
        Some(proxy) => Some(object_store::begin(&cluster, proxy).await?),
        None => None,
    };
    let files = ProbeFiles { program: program()?, secrets: provide_secrets(&cluster).await? };
    let probes = Probes::start(NAMESPACE, &cluster.name, &files);
    let away = cluster.node_of(&primary).await?;
    let writer = WriterPod::start_with(client, NAMESPACE, &cluster.name, &away, APPENDERS).await?;
    // The slot can't be created once the rough transactions are open.
    let start_feed =
        async { if mode.has_consumer() { Feed::start(&cluster, &writer).await.map(Some) } else { Ok(None) } };
    let (_, feed) = tokio::try_join!(writer.wait_progress(ROWS), start_feed)?;
    until("the primary to be asked by a client in its network", TIMEOUT, async || {
        Ok(Polled::done_if(probes.last_acknowledged(&primary, 0).is_some(), || "it acknowledged nothing".to_owned()))
    })
    .await?;
    phases.end("clients");
    let scene = Scene::new(cluster, writer, probes, files.program, before, backed).await?;
    // A migration waits for the open transactions of its source, so it could not begin. A small disk has no room for their WAL.
    let is_rough = workload == Workload::Rough
        && !matches!(mode, Mode::Logical | Mode::SmallDisks | Mode::SmallDisksAlone | Mode::SingleDisk);
    // pg_upgrade refuses data with a prepared transaction.
    let has_prepared = mode != Mode::Former && !fault.has(Property::RebuildsAllReplicas);
    let rough = if is_rough {
        Some(RoughWorkload::start(NAMESPACE, &primary, &scene.replicas(), has_prepared).await?)
    } else {
        None
    };
    scene.writer.reset_gap().await?;
    phases.end("workload");
    Ok((scene, rough, feed))
}

fn program() -> Result<String> {
    let own = std::env::current_exe()?;
    let program = own.parent().ok_or("this program is in no folder")?.join("pgherd-e2e");
    claim(program.exists(), || format!("{} is missing: make build", program.display()))?;
    Ok(program.to_string_lossy().into_owned())
}

/// Each local Kubernetes has its own folder, so that faults can run on several of them at the same time.
pub(crate) fn secrets_folder() -> PathBuf {
    control_plane::state_folder().join("faults-secrets")
}

/// The application's credentials and the CA as files that only this user can read.
async fn provide_secrets(cluster: &Cluster) -> Result<PathBuf> {
    let folder = secrets_folder();
    std::fs::create_dir_all(&folder)?;
    std::fs::set_permissions(&folder, std::fs::Permissions::from_mode(0o700))?;
    let secrets: Api<Secret> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let wanted = [("app", &["username", "password", "dbname"][..]), ("tls", &["ca.crt"][..])];
    for (suffix, keys) in wanted {
        let secret = secrets.get(&format!("{}-{suffix}", cluster.name)).await?;
        for key in keys {
            let value = secret.data.as_ref().and_then(|data| data.get(*key)).ok_or("a Secret lacks a key")?;
            std::fs::write(folder.join(key), &value.0)?;
        }
    }
    Ok(folder)
}

/// The invariants, once the fault is over.
async fn check(
    scene: &Scene,
    mode: Mode,
    fault: &Fault,
    feed: Option<Feed>,
    result: &mut FaultResult,
    phases: &mut Phases,
) -> Result<()> {
    if fault.has(Property::LeavesNothing) {
        return Ok(());
    }
    let instances = *scene.instances.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    let settled = settle(scene, instances).await;
    phases.end("streaming");
    let ledger = scene.writer.ledger().await?;
    result.gap_ms.push(ledger.longest_gap_ms);
    if let Some(goal) = fault.goal_ms().filter(|goal| ledger.longest_gap_ms > *goal) {
        scene.note(format!("above the goal of {goal} ms"));
    }
    result.unknown += ledger.unknown;
    let overlap = scene.probes.overlap_ms();
    result.overlap_ms += overlap;
    let promised = scene.probes.promised();
    scene.writer.pause_and_settle().await?;
    // The probes go on writing.
    let compared = if settled.is_ok() { compare_replicas(&scene.cluster, &["public.probe"]).await } else { Ok(()) };
    phases.end("replicas");
    let verified = scene.writer.verify().await?;
    result.acked += verified.acknowledged + verified.lists.acknowledged;
    result.lost += verified.lost + verified.lists.lost;
    result.unknown += verified.lists.unknown;
    println!(
        "   gap {} ms, {} rows and {} appends acknowledged, {} lost, overlap {overlap} ms",
        ledger.longest_gap_ms,
        verified.acknowledged,
        verified.lists.acknowledged,
        verified.lost + verified.lists.lost
    );
    settled.and(compared)?;
    if ledger.refused_logins > 0 {
        let refusals = format!("{} connections failed with an error of class 28", ledger.refused_logins);
        claim(!fault.has(Property::PlannedChange), || refusals.clone())?;
        scene.note(refusals);
    }
    claim(overlap == 0 || fault.has(Property::MayOverlap), || {
        format!("two instances took writes at once for {overlap} ms")
    })?;
    check_promises(scene, mode.may_lose_commits() && !fault.has(Property::MustLoseNothing), &verified, &promised)
        .await?;
    phases.end("ledger");
    if let Some(feed) = feed {
        check_feed(scene, feed).await?;
    }
    phases.end("feed");
    wait_rest(&scene.cluster.client, NAMESPACE).await?;
    phases.end("rest");
    Ok(())
}

async fn check_feed(scene: &Scene, feed: Feed) -> Result<()> {
    match feed.finish(&scene.cluster, &scene.writer).await? {
        FeedEnd::SawAll(rows) => println!("   the consumer has seen all {rows} rows since its start"),
        FeedEnd::SlotLost => scene.note("the consumer's slot was reported as lost".to_owned()),
        FeedEnd::ClusterReplaced => scene.note("the consumer's slot went with the cluster".to_owned()),
    }
    Ok(())
}

/// Writes go on, the cluster is Ready and every replica streams.
async fn settle(scene: &Scene, instances: u32) -> Result<()> {
    scene.writer.wait_progress(ROWS).await?;
    let status = scene.cluster.wait_ready(instances).await?;
    let primary = status.primary.ok_or("Ready without a primary")?;
    until("all replicas to stream", TIMEOUT, async || {
        let count =
            "SELECT count(*) FROM pg_stat_replication WHERE state = 'streaming' AND usename = 'pgherd_replication'";
        let streaming = quick_psql(NAMESPACE, &primary, "postgres", count).await?;
        let all = streaming == (instances - 1).to_string();
        Ok(if all { Polled::Done(()) } else { Polled::NotYet(format!("{streaming} stream")) })
    })
    .await
}

async fn check_promises(
    scene: &Scene,
    may_lose: bool,
    verified: &Verification,
    promised: &BTreeSet<(String, i64)>,
) -> Result<()> {
    let impossible = verified.lists.impossible() + verified.phantom + verified.failed_present;
    claim(impossible == 0, || format!("what can't be: {verified:?}"))?;
    let primary = scene.cluster.primary().await?;
    let rows = quick_psql(NAMESPACE, &primary, "app", "SELECT pod || ' ' || row FROM probe").await?;
    let there: BTreeSet<&str> = rows.lines().collect();
    let missing = promised.iter().filter(|(pod, row)| !there.contains(format!("{pod} {row}").as_str())).count();
    let gone =
        verified.lost + verified.vanished + verified.lists.lost + verified.lists.vanished + verified.lists.forked;
    if may_lose {
        let bytes = scene.cluster.status().await?.last_failover.map_or(0, |failover| failover.possible_loss_bytes);
        scene.note(format!("{gone} promises and {missing} probes gone, up to {bytes} bytes of WAL reported"));
        claim(gone == 0 || bytes > 0, || format!("{gone} promises are gone, and no loss was reported"))?;
    } else {
        claim(gone == 0, || format!("commits are lost that had to be kept: {verified:?}"))?;
        claim(missing == 0, || format!("{missing} rows that were acknowledged to clients of single pods are missing"))?;
    }
    if scene.backed.is_some() { object_store::check(scene).await } else { Ok(()) }
}
