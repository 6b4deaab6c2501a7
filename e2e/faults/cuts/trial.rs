//! One seed: prepares its operation, begins it, cuts the power, and checks what has returned.

use std::time::{Duration, Instant};

use kube::Client;
use pgherd_core::backup::chain::warn_of_increment;
use pgherd_crds::v1alpha1::{backup::BackupKind, postgres_cluster::UpgradePhase};
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe, wait_backup},
    containers,
    kubectl::{apply, kubectl},
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use super::draw::{COPY, Draw, Operation, SOURCE, Sign};
use crate::{
    disk::{Disk, XFS},
    object_store::{end_segment, render_backup, take_backup, wait_archived},
    power::Cut,
    scene::claim,
};

const CREATE: &str =
    "CREATE EXTENSION amcheck; CREATE TABLE goods (id serial PRIMARY KEY, name text); CREATE INDEX ON goods (name)";
const INSERT: &str = "INSERT INTO goods (name) SELECT md5(n::text) FROM generate_series(1, 30000) n";
const MASK: &str = "UPDATE goods SET name = 'x' || name";
const DIGEST: &str = "SELECT count(*) || ' ' || sum(hashtext(g::text)::bigint) FROM goods g";
/// Some signs last only for a few milliseconds.
const LOOK_EVERY: Duration = Duration::from_millis(2);

pub(super) struct Trial {
    draw: Draw,
    source: Cluster,
    /// The source, or a cluster that is made from its backups.
    target: Cluster,
}

impl Trial {
    pub(super) fn new(client: &Client, namespace: &str, draw: Draw) -> Self {
        let [source, target] = [SOURCE, draw.operation.target().0].map(|name| Cluster::new(client, namespace, name));
        Self { draw, source, target }
    }

    pub(super) async fn run(&self) -> Result<()> {
        let operation = self.draw.operation;
        let expected = if operation == Operation::Initdb { None } else { Some(self.prepare().await?) };
        let ((), cut) = tokio::try_join!(self.begin(), self.cut_at_moment())?;
        self.wait_end().await?;
        let expected = match expected {
            Some(expected) => expected,
            None => self.ask(&format!("{CREATE}; {INSERT}; {DIGEST}")).await?,
        };
        cut.check_cache_was_lost()?;
        self.check(&expected).await
    }

    fn namespace(&self) -> &str {
        &self.source.namespace
    }

    fn pod(&self) -> String {
        format!("{}-{}", self.target.name, self.draw.operation.target().1)
    }

    /// Runs statements on the source, and returns the last line of the result.
    async fn ask(&self, sql: &str) -> Result<String> {
        let answer = psql(self.namespace(), &self.source.primary().await?, "app", sql).await?;
        Ok(answer.lines().last().unwrap_or_default().to_owned())
    }

    /// Applies a cluster with the default settings, except for the fields in `spec`.
    async fn create(&self, name: &str, mut spec: Value) -> Result<()> {
        let fields = spec.as_object_mut().ok_or("a spec is an object")?;
        fields.entry("version").or_insert(json!(17));
        fields.entry("instances").or_insert(json!(1));
        spec["storage"] = json!({"size": "1Gi", "storageClassName": XFS});
        spec["backup"] = yaml_serde::from_str(&store::object_store_yaml(0))?;
        let object = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name}, "spec": spec});
        apply(self.namespace(), &object.to_string()).await.map(drop)
    }

    async fn create_standby(&self) -> Result<()> {
        let mut from: Value = yaml_serde::from_str(&store::object_store_yaml(0))?;
        from["cluster"] = json!(SOURCE);
        self.create(COPY, json!({"bootstrap": {"recovery": {"from": from, "target": {"standby": {}}}}})).await
    }

    /// Makes the source, with rows before and after a backup. Returns the digest of the rows that the target must have in the end.
    async fn prepare(&self) -> Result<String> {
        let operation = self.draw.operation;
        let instances = if matches!(operation, Operation::UpgradeOfReplica | Operation::Rewind) { 2 } else { 1 };
        let spec = match operation {
            Operation::Upgrade | Operation::UpgradeOfReplica => json!({"version": 15}),
            _ => json!({"postgresql": {"parameters": {"summarize_wal": "on"}}}),
        };
        self.create(SOURCE, spec).await?;
        // The first instance is the primary only if it begins alone.
        self.source.wait_ready(1).await?;
        self.source.scale(instances).await?;
        self.ask(&format!("{CREATE}; {INSERT}")).await?;
        take_backup(&self.source, "full").await?;
        self.ask(INSERT).await?;
        let expected = self.ask(&format!("SELECT pg_create_restore_point('good'); {DIGEST}")).await?;
        self.source.wait_ready(instances).await?;
        wait_archived(&self.source).await?;
        match operation {
            Operation::MaskedCopy => return self.ask(&format!("BEGIN; {MASK}; {DIGEST}")).await,
            Operation::RestoreInPlace => drop(self.ask("DROP TABLE goods").await?),
            Operation::Rewind => self.wait_rows(&format!("{SOURCE}-1"), &expected).await?,
            Operation::IncrementalCopy => {
                apply(self.namespace(), &render_backup(SOURCE, "changes", ", incremental: {}")).await?;
                let status = wait_backup(&self.source.client, self.namespace(), "changes", |_| ()).await?.status;
                let kind = status.as_ref().and_then(|status| status.kind);
                let is_trusted = warn_of_increment(self.ask("SHOW server_version_num").await?.parse()?).is_none();
                let expected = if is_trusted { BackupKind::Incremental } else { BackupKind::Full };
                claim(kind == Some(expected), || format!("the backup has the wrong kind: {status:?}"))?;
            }
            Operation::StandbyPromotion => {
                self.create_standby().await?;
                self.wait_rows(&self.pod(), &expected).await?;
            }
            _ => {}
        }
        Ok(expected)
    }

    async fn begin(&self) -> Result<()> {
        let change = async |spec: Value| self.target.patch(json!({"spec": spec})).await;
        let from = |backup: &str| json!({"recovery": {"from": {"backupRef": {"name": backup}}}});
        match self.draw.operation {
            Operation::Upgrade | Operation::UpgradeOfReplica => {
                change(json!({"version": 17, "updates": {"majorVersion": "InPlace"}})).await
            }
            Operation::Initdb => {
                self.create(SOURCE, json!({"walStorage": {"size": "1Gi", "storageClassName": XFS}})).await
            }
            Operation::ReplicaFromPrimary => change(json!({"instances": 2, "replicaSource": "Instance"})).await,
            Operation::ReplicaFromBackup => change(json!({"instances": 2, "replicaSource": "Backup"})).await,
            Operation::Rewind => self.diverge().await,
            Operation::RestoreInPlace => change(json!({"restore": {"id": "cut", "target": {"name": "good"}}})).await,
            Operation::IncrementalCopy => self.create(COPY, json!({"bootstrap": from("changes")})).await,
            Operation::MaskedCopy => {
                kubectl(self.namespace(), &["create", "configmap", "mask", &format!("--from-literal=sql={MASK}")])
                    .await?;
                let script = json!({"name": "mask", "run": "EachCopy", "database": "app", "role": "postgres", "configMapKeyRef": {"name": "mask", "key": "sql"}});
                self.create(COPY, json!({"bootstrap": from("full"), "scripts": [script]})).await
            }
            Operation::StandbyCopy => self.create_standby().await,
            Operation::StandbyPromotion => {
                let standby = json!({"promote": {"reached": "2020-01-01T00:00:00Z"}});
                change(json!({"bootstrap": {"recovery": {"target": {"standby": standby}}}})).await
            }
            Operation::FullVolume => {
                Disk::of_pod(self.namespace(), &self.pod()).await?.mount()?.fill()?;
                // The statement fails once the volume has no room for another segment.
                let has_stopped = async || match end_segment(self.namespace(), &self.pod()).await {
                    Ok(segment) => Ok(Polled::NotYet(format!("{segment} was written"))),
                    Err(_) => Ok(Polled::Done(())),
                };
                until("the full instance to stop", TIMEOUT, has_stopped).await
            }
        }
    }

    /// The primary hangs with WAL that its replica lacks, and goes on after the failover.
    async fn diverge(&self) -> Result<()> {
        // This keeps the next checkpoint short. A primary that goes on without its stopped replica would block the failover.
        self.ask("CHECKPOINT").await?;
        let (before, primary) = (self.source.status().await?, containers::of_pod(self.namespace(), &self.pod())?);
        let senders = primary.processes.iter().filter(|process| process.title.contains("walsender"));
        containers::send("STOP", &senders.map(|process| process.pid).collect::<Vec<_>>()).await?;
        self.ask("BEGIN; DELETE FROM goods WHERE id < 100; ROLLBACK; CHECKPOINT").await?;
        primary.set_frozen(true)?;
        let outcome = self.source.wait_successor(&before).await;
        primary.set_frozen(false)?;
        outcome.map(drop)
    }

    async fn cut_at_moment(&self) -> Result<Cut> {
        let disk = Disk::of_pod(self.namespace(), &self.pod()).await?;
        let cut = Cut::prepare(&self.target).await?;
        let signs = self.draw.signs;
        tokio::task::spawn_blocking(move || signs.iter().try_for_each(|sign| wait_sign(&disk, *sign))).await??;
        // The time that the draw is defined by.
        tokio::time::sleep(self.draw.delay).await;
        cut.strike().await?;
        // This must not wait for `begin`, whose last command may hang in the stopped container.
        cut.restore_power().await?;
        Ok(cut)
    }

    async fn wait_end(&self) -> Result<()> {
        match self.draw.operation {
            Operation::Upgrade | Operation::UpgradeOfReplica => {
                // An upgrade that is cut before its point of no return ends with the old version.
                let has_ended = async || {
                    let status = self.target.status().await?;
                    Ok(match status.upgrade.as_ref().map(|upgrade| &upgrade.phase) {
                        Some(UpgradePhase::Completed | UpgradePhase::Failed) => Polled::Done(()),
                        _ => Polled::NotYet(describe(&status)),
                    })
                };
                until("the upgrade to end", TIMEOUT, has_ended).await?;
            }
            Operation::FullVolume => self.target.patch(json!({"spec": {"storage": {"size": "2Gi"}}})).await?,
            _ => {}
        }
        // The status may still be that from before the cut.
        let answers = async || psql(self.namespace(), &self.pod(), "app", "SELECT").await.map(Polled::Done);
        until("the instance to answer", TIMEOUT, answers).await?;
        self.target.wait_ready(self.target.object().await?.spec.instances).await.map(drop)
    }

    async fn wait_rows(&self, pod: &str, expected: &str) -> Result<()> {
        until(&format!("{pod} to have the rows {expected}"), TIMEOUT, async || {
            let found = psql(self.namespace(), pod, "app", DIGEST).await?;
            Ok(if found == expected { Polled::Done(()) } else { Polled::NotYet(found) })
        })
        .await
    }

    async fn check(&self, expected: &str) -> Result<()> {
        for member in self.target.status().await?.members {
            self.wait_rows(&member.pod, expected).await?;
            let amcheck = ["exec", &member.pod, "-c", "postgres", "--", "pg_amcheck", "--heapallindexed", "app"];
            kubectl(self.namespace(), &amcheck).await?;
        }
        if self.draw.operation != Operation::StandbyCopy {
            return wait_archived(&self.target).await;
        }
        let later = self.ask(&format!("{INSERT}; {DIGEST}")).await?;
        wait_archived(&self.source).await?;
        self.wait_rows(&self.pod(), &later).await
    }
}

fn wait_sign(disk: &Disk, sign: Sign) -> Result<()> {
    let (Sign::Appears(path) | Sign::Disappears(path)) = sign;
    let (begun, mut mount) = (Instant::now(), None);
    while begun.elapsed() < TIMEOUT {
        // The operation may replace the pod, and the mount with it.
        if mount.is_none() {
            mount = disk.find_mount()?;
        }
        match mount.as_ref().and_then(|mount| mount.has(path)) {
            Some(is_there) if is_there == matches!(sign, Sign::Appears(_)) => return Ok(()),
            Some(_) => {}
            None => mount = None,
        }
        std::thread::sleep(if mount.is_some() { LOOK_EVERY } else { LOOK_EVERY * 25 });
    }
    Err(format!("the volume never showed {sign:?}").into())
}
