//! Carries out the events of a plan. An event undoes only its own change, and repairs nothing that follows from it.

use std::time::Duration;

use futures::future::join_all;
use jiff::Timestamp;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, OPERATOR_NAMESPACE, TIMEOUT},
    jobs::{self, JobKind},
    kubectl::{kubectl, run},
    operators,
    store_faults::{Rule, StoreFault},
    wait::{Polled, until},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, sleep_until};

use crate::{
    plan::{Event, Plan},
    runs::RECURRING,
    scene::{INSTANCES, SCHEDULE, Scene},
};

/// How long an outage of the store and a pause of the writers last, and how long an added field stays.
const SPAN: Duration = Duration::from_secs(60);

/// Waits until each kind of Job has run, so that no process uses a feature for the first time after the first quiet period.
///
/// The first test restore is evicted, because the next one is an hour away.
pub(crate) async fn warm_up(scene: &Scene) -> Result<()> {
    scene.note("both clusters are Ready; waiting for the first Job of each kind");
    evict(scene, JobKind::TestRestore).await?;
    until("a Job of each kind to end", TIMEOUT * 2, async || {
        let history = scene.history.borrow();
        let has_run = |kind: &JobKind| history.jobs.iter().any(|job| job.kind == *kind && job.ended().is_some());
        let missing = RECURRING.into_iter().find(|kind| !has_run(kind));
        Ok(missing.map_or(Polled::Done(()), |kind| Polled::NotYet(format!("no {kind:?} Job has ended"))))
    })
    .await
}

/// Returns the events that failed. An eviction may wait minutes for its Job, so the other events go on meanwhile.
pub(crate) async fn run_all(scene: &Scene, plan: &Plan) -> Vec<String> {
    let begun = Instant::now();
    let at_its_time = async |(number, event): (u32, &Event)| {
        sleep_until(begun + plan.spacing * number).await;
        scene.note(&format!("{event:?}"));
        run_event(scene, *event).await.err().map(|error| format!("{event:?}: {error}"))
    };
    let (waiting, others): (Vec<_>, Vec<_>) =
        (0..).zip(&plan.events).partition(|(_, event)| matches!(event, Event::Evict(kind) if *kind != JobKind::Dump));
    let in_turn = async {
        let mut failures = Vec::new();
        for event in others {
            failures.push(at_its_time(event).await);
        }
        failures
    };
    let (beside, in_turn) = tokio::join!(join_all(waiting.into_iter().map(&at_its_time)), in_turn);
    beside.into_iter().chain(in_turn).flatten().collect()
}

async fn run_event(scene: &Scene, event: Event) -> Result<()> {
    match event {
        // Only a change of its settings starts a dump within the hour.
        Event::Evict(JobKind::Dump) => {
            let (evicted, edited) = tokio::join!(evict(scene, JobKind::Dump), edit_dump(scene));
            evicted.and(edited)
        }
        Event::Evict(kind) => evict(scene, kind).await,
        Event::RestartOperator => {
            kubectl(OPERATOR_NAMESPACE, &["delete", "pod", &operators::leader().await?]).await?;
            operators::wait_available().await
        }
        Event::Drain(which) => disrupt(scene, drain(scene, scene.cluster(which))).await,
        Event::EditDump => edit_dump(scene).await,
        Event::EditParameter(which) => {
            let set = async |parameters: Value| {
                scene.cluster(which).patch(json!({"spec": {"postgresql": {"parameters": parameters}}})).await
            };
            for_a_while(set(json!({"work_mem": "5MB"})), set(Value::Null)).await
        }
        Event::StoreOutage => {
            let down = [Rule::always(StoreFault::Down)];
            disrupt(scene, for_a_while(scene.proxy.inject(&down), scene.proxy.heal())).await
        }
        Event::Idle => for_a_while(scene.set_idle(true), scene.set_idle(false)).await,
    }
}

async fn for_a_while(begin: impl Future<Output = Result<()>>, end: impl Future<Output = Result<()>>) -> Result<()> {
    begin.await?;
    sleep(SPAN).await;
    end.await
}

/// Records the time in which Jobs may fail because of this work.
async fn disrupt(scene: &Scene, work: impl Future<Output = Result<()>>) -> Result<()> {
    let begun = Timestamp::now();
    let outcome = work.await;
    scene.history.borrow_mut().disruptions.push(begun..Timestamp::now());
    outcome
}

async fn evict(scene: &Scene, kind: JobKind) -> Result<()> {
    // The two short Jobs may end before anybody sees them run.
    let phase = if matches!(kind, JobKind::Retention | JobKind::Mirror) { "Pending" } else { "Running" };
    let job = jobs::evict_next(&scene.backed.client, &scene.backed.namespace, kind, phase).await?;
    scene.note(&format!("the pod of the {kind:?} Job {job} is evicted"));
    scene.history.borrow_mut().evicted.push(job);
    Ok(())
}

async fn edit_dump(scene: &Scene) -> Result<()> {
    let set = async |databases: Value| {
        scene.history.borrow_mut().dump_edits.push(Timestamp::now());
        let patch = json!({"spec": {"dump": {"databases": databases}}}).to_string();
        kubectl(&scene.backed.namespace, &["patch", "pgbs", SCHEDULE, "--type=merge", "-p", &patch]).await.map(drop)
    };
    for_a_while(set(json!(["app"])), set(Value::Null)).await
}

/// The drain takes the instances of both clusters. It spares the store and the writers, which stand for things outside of Kubernetes.
async fn drain(scene: &Scene, cluster: &Cluster) -> Result<()> {
    let node = cluster.node_of(&cluster.primary().await?).await?;
    let instances = format!("--pod-selector=pgherd.dev/cluster in ({},{})", scene.plain.name, scene.backed.name);
    let drained = run("kubectl", &["drain", &node, &instances, "--delete-emptydir-data", "--timeout=5m"], None).await;
    run("kubectl", &["uncordon", &node], None).await?;
    drained?;
    for cluster in scene.clusters() {
        cluster.wait_ready(INSTANCES).await?;
    }
    Ok(())
}
