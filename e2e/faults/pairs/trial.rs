//! The cluster of one seed: how it is made, and what is noted while the steps run.

use std::{
    cell::{Cell, RefCell},
    convert::Infallible,
    time::{Duration, Instant},
};

use kube::Client;
use pgherd_crds::PostgresClusterStatus;
use pgherd_e2e::{
    Result,
    cluster::Cluster,
    kubectl::apply,
    postgres::{commit_asynchronously, major, psql},
    store,
    store_faults::StoreProxy,
    writer::WriterPod,
};
use serde_json::{Value, json};

use super::draw::{Change, Draw, Fault, Step};
use crate::object_store::take_backup;

/// The cluster that gets the changes and the fault.
pub(super) const NAME: &str = "c";
/// The cluster that a migration comes from.
const SOURCE: &str = "source";
const WATCH_EVERY: Duration = Duration::from_millis(400);

/// The target of a restore.
#[derive(Default)]
pub(super) struct RestorePoint {
    pub(super) time: String,
    /// The newest row at that time.
    pub(super) row: i64,
}

pub(super) struct Trial {
    pub(super) draw: Draw,
    pub(super) cluster: Cluster,
    pub(super) writer: WriterPod,
    pub(super) proxy: Option<StoreProxy>,
    pub(super) point: RestorePoint,
    /// The changes that were asked for and not taken back.
    pub(super) wanted: RefCell<Vec<Change>>,
    /// The newest row when the primary had stopped for a restore.
    pub(super) restored_at_row: Cell<Option<i64>>,
    /// The last primary that the status named; in the middle of a change it may name none.
    pub(super) primary: RefCell<String>,
    /// Steps and changes of the status, for the report of a failure.
    pub(super) history: RefCell<Vec<String>>,
    begun: Instant,
}

impl Trial {
    /// Makes only what the draw needs.
    pub(super) async fn begin(client: &Client, namespace: &str, draw: Draw) -> Result<Self> {
        let version: u32 = if draw.asks(Change::Upgrade) { 15 } else { major().parse()? };
        let mut spec = json!({"version": version, "instances": 1, "storage": {"size": "1Gi"}});
        let migrates = draw.asks(Change::Migration);
        if migrates {
            spec["postgresql"] = json!({"parameters": {"wal_level": "logical"}});
            create(client, namespace, SOURCE, &spec).await?.wait_ready(1).await?;
            // It makes its table now: a migration refuses changes of the schema.
            WriterPod::start_slow(client, namespace, SOURCE).await?;
            spec["migration"] = json!({"from": {"clusterRef": {"name": SOURCE}}});
        }
        spec["instances"] = draw.instances.into();
        if draw.instances > 1 {
            spec["synchronous"] = json!({"mode": "Required", "replicas": 1});
        }
        let proxy = provide_store(client, namespace, &draw, &mut spec).await?;
        let cluster = create(client, namespace, NAME, &spec).await?;
        let primary = cluster.wait_ready(draw.instances).await?.primary.ok_or("Ready without a primary")?;
        let writer = WriterPod::start_slow(client, namespace, if migrates { SOURCE } else { NAME }).await?;
        let mut point = RestorePoint::default();
        if draw.asks(Change::Restore) {
            if migrates {
                cluster.wait_migration("Following").await?;
            }
            point = make_point(&cluster, &writer).await?;
        }
        let (wanted, restored_at_row, history) = Default::default();
        let (primary, begun) = (primary.into(), Instant::now());
        Ok(Self { draw, cluster, writer, proxy, point, wanted, restored_at_row, primary, history, begun })
    }

    /// Runs the steps and checks the claims; returns what came of it.
    pub(super) async fn run(&self) -> Result<String> {
        let work = async {
            tokio::select! {
                taken = self.take_steps() => taken?,
                never = self.keep_committing(), if self.draw.has_asynchronous_client => match never {},
            }
            self.check().await
        };
        tokio::select! {
            outcome = work => outcome,
            never = self.watch() => match never {},
        }
    }

    async fn take_steps(&self) -> Result<()> {
        for (pause_ms, step) in &self.draw.steps {
            tokio::time::sleep(Duration::from_millis(*pause_ms)).await;
            self.note(&format!("== {step:?}"));
            self.take(*step).await?;
        }
        Ok(())
    }

    async fn keep_committing(&self) -> Infallible {
        loop {
            let primary = self.primary.borrow().clone();
            // The steps take the primary away on purpose, and the client then connects again.
            if commit_asynchronously(&self.cluster.namespace, &primary, 5).await.is_err() {
                tokio::time::sleep(WATCH_EVERY).await;
            }
        }
    }

    pub(super) fn wants(&self, change: Change) -> bool {
        self.wanted.borrow().contains(&change)
    }

    pub(super) fn note(&self, text: &str) {
        self.history.borrow_mut().push(format!("{:6.1} s {text}", self.begun.elapsed().as_secs_f64()));
    }

    async fn watch(&self) -> Infallible {
        let mut last = String::new();
        loop {
            let seen = self.observe().await.unwrap_or_else(|error| error.to_string());
            if seen != last {
                self.note(&seen);
                last = seen;
            }
            tokio::time::sleep(WATCH_EVERY).await;
        }
    }

    async fn observe(&self) -> Result<String> {
        let status = self.cluster.status().await?;
        if let Some(primary) = &status.primary {
            self.primary.replace(primary.clone());
        }
        if self.restored_at_row.get().is_none()
            && matches!(phase_of(&status, Change::Restore).0, "Restoring" | "Completed")
        {
            // Rows are numbered from 1, and each has one outcome.
            let ledger = self.writer.ledger().await?;
            self.restored_at_row.set(Some((ledger.acknowledged + ledger.failed + ledger.unknown).try_into()?));
        }
        let ready = status.conditions.iter().find(|condition| condition.type_ == "Ready");
        let ready = ready.map(|ready| format!("{}: {}", ready.reason, ready.message)).unwrap_or_default();
        let phases = self.draw.steps.iter().filter_map(|(_, step)| match step {
            Step::Ask(change) => Some(format!("{change:?} {}; ", phase_of(&status, *change).0)),
            _ => None,
        });
        Ok(format!("{}{ready}", phases.collect::<String>()))
    }
}

/// Phase and message of the part of the status that is about a change; empty where there is none.
pub(super) fn phase_of(status: &PostgresClusterStatus, change: Change) -> (&str, &str) {
    let found = match change {
        Change::Upgrade => status.upgrade.as_ref().map(|it| (it.phase.as_str(), &it.message)),
        Change::Migration => status.migration.as_ref().map(|it| (it.phase.as_str(), &it.message)),
        Change::Restore => status.restore.as_ref().map(|it| (it.phase.as_str(), &it.message)),
        Change::Hibernation => {
            status.conditions.iter().find(|it| it.type_ == "Ready").map(|it| (it.reason.as_str(), &None))
        }
        _ => status.rollout.as_ref().map(|it| (it.phase.as_str(), &it.message)),
    };
    found.map(|(phase, message)| (phase, message.as_deref().unwrap_or_default())).unwrap_or_default()
}

pub(super) async fn create(client: &Client, namespace: &str, name: &str, spec: &Value) -> Result<Cluster> {
    let object = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name}, "spec": spec});
    apply(namespace, &object.to_string()).await?;
    Ok(Cluster::new(client, namespace, name))
}

async fn provide_store(client: &Client, namespace: &str, draw: &Draw, spec: &mut Value) -> Result<Option<StoreProxy>> {
    let fails = draw.has(Step::Inject(Fault::NoStore)) || draw.has(Step::Demote);
    if !fails && draw.loss.is_none() && !draw.asks(Change::Restore) {
        return Ok(None);
    }
    store::forget(&format!("{namespace}/")).await?;
    store::provide_credentials(client, namespace).await?;
    let schedule = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "BackupSchedule", "metadata": {"name": "yearly"},
        "spec": {"clusterRef": {"name": NAME}, "schedule": "@yearly"}});
    apply(namespace, &schedule.to_string()).await?;
    let store = if fails { StoreProxy::object_store_yaml(namespace, 0) } else { store::object_store_yaml(0) };
    spec["backup"] = yaml_serde::from_str(&store)?;
    Ok(if fails { Some(StoreProxy::start(client, namespace).await?) } else { None })
}

/// A time after a backup, with rows that only the WAL has before it, and rows after it.
async fn make_point(cluster: &Cluster, writer: &WriterPod) -> Result<RestorePoint> {
    take_backup(cluster, "before").await?;
    writer.wait_progress(10).await?;
    let sql = "SELECT max(id), to_json(clock_timestamp()) #>> '{}' FROM ledger";
    let found = psql(&cluster.namespace, &cluster.primary().await?, "app", sql).await?;
    let (row, time) = found.split_once('|').ok_or_else(|| format!("{found} is not a row and a time"))?;
    writer.wait_progress(5).await?;
    Ok(RestorePoint { time: time.to_owned(), row: row.parse()? })
}
