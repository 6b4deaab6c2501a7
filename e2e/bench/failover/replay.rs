//! The replay of a restore in a real pod of 2 GiB, on a disk of 125 MB/s. The control is the same pod with the `max_wal_size` that it has
//! in ordinary service. `make bench-backup` compares the same work with pgBackRest's.

use std::{
    fs,
    path::{Path, PathBuf},
};

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    containers,
    kubectl::{apply, kubectl, run, script},
    namespace::with_namespace,
    postgres::psql,
    store,
    wait::{Polled, until},
};
use serde_json::{Value, json};

use crate::restore::{await_archive, observe_replay};

pub(crate) const NAME: &str = "replay";
const NAMESPACE: &str = "bench-replay";
const BLKIO: &str = "/sys/fs/cgroup/blkio";
const LIMITS: [(&str, u32); 2] = [("bps", 125_000_000), ("iops", 3_000)];
const BACKUP: &str =
    "apiVersion: pgherd.dev/v1alpha1\nkind: Backup\nmetadata: {name: base}\nspec: {clusterRef: {name: source}}\n";
/// Writes 1.4 GiB of WAL, as the recovery of the backup benchmark does.
const LOAD: &str = "DO $$ DECLARE start pg_lsn := pg_current_wal_insert_lsn(); BEGIN
    WHILE pg_current_wal_insert_lsn() - start < 1.4 * 2 ^ 30 LOOP
    WITH changed AS (UPDATE pgbench_accounts SET abalance = abalance + 1
      WHERE aid = ANY (ARRAY(SELECT (random() * 2500000)::int FROM generate_series(1, 1000))) RETURNING aid, bid)
    INSERT INTO pgbench_history SELECT 1, bid, aid, 1, now() FROM changed; COMMIT; END LOOP; END $$";
const DIGEST: &str = "SELECT sum(hashint8(aid * 1000::int8 + abalance)) FROM pgbench_accounts";

pub(crate) async fn measure(client: &kube::Client, runs: u32) -> Result<()> {
    if !Path::new(BLKIO).exists() {
        println!("{NAME}: skipped, because the disk's limit needs cgroup v1");
        return Ok(());
    }
    script("disks.sh", &[]).await?;
    let outcome = with_namespace(NAMESPACE, async |_| {
        let digest = fill_store(client).await?;
        for run in 0..runs {
            let own = restore(client, &format!("own{run}"), json!({}), &digest).await?;
            let control = restore(client, &format!("control{run}"), json!({"max_wal_size": "1GB"}), &digest).await?;
            println!(
                "{NAME}: {own:.1} s, and {control:.1} s with the usual max_wal_size, a ratio of {:.2}",
                own / control
            );
        }
        Ok(())
    })
    .await;
    outcome.and(store::forget(NAMESPACE).await)
}

fn build_manifest(name: &str) -> Value {
    json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": {"name": name}, "spec": {
        "version": 17, "instances": 1, "storage": {"size": "10Gi"}, "resources": {"limits": {"memory": "2Gi"}},
        "deletionPolicy": "Delete"}})
}

/// Returns the digest of the rows.
async fn fill_store(client: &kube::Client) -> Result<String> {
    store::forget(NAMESPACE).await?;
    store::provide_credentials(client, NAMESPACE).await?;
    let mut manifest = build_manifest("source");
    manifest["spec"]["backup"] = yaml_serde::from_str(&store::object_store_yaml(0))?;
    apply(NAMESPACE, &manifest.to_string()).await?;
    let source = Cluster::new(client, NAMESPACE, "source");
    source.wait_ready(1).await?;
    kubectl(NAMESPACE, &["exec", "source-0", "-c", "postgres", "--", "pgbench", "-iq", "-s25", "app"]).await?;
    apply(NAMESPACE, BACKUP).await?;
    wait_backup(client, NAMESPACE, "base", |_| ()).await?;
    psql(NAMESPACE, "source-0", "app", LOAD).await?;
    let digest = psql(NAMESPACE, "source-0", "app", DIGEST).await?;
    psql(NAMESPACE, "source-0", "app", "SELECT pg_switch_wal()").await?;
    await_archive(NAMESPACE, "source-0").await?;
    // Its autovacuum would give each later restore more WAL.
    source.scale(0).await?;
    source.wait_hibernated().await.map(|_| digest)
}

/// Returns the seconds of the replay.
async fn restore(client: &kube::Client, name: &str, parameters: Value, digest: &str) -> Result<f64> {
    let (mut manifest, pod) = (build_manifest(name), format!("{name}-0"));
    let mut from: Value = yaml_serde::from_str(&store::object_store_yaml(0))?;
    from["cluster"] = json!("source");
    let spec = &mut manifest["spec"];
    (spec["bootstrap"], spec["postgresql"]) = (json!({"recovery": {"from": from}}), json!({"parameters": parameters}));
    spec["storage"]["storageClassName"] = json!("disk-ext4");
    apply(NAMESPACE, &manifest.to_string()).await?;
    let limit = DiskLimit::set(&pod).await?;
    Cluster::new(client, NAMESPACE, name).wait_ready(1).await?;
    drop(limit);
    if psql(NAMESPACE, &pod, "app", DIGEST).await? != digest {
        return Err(format!("{name} has other rows than the source").into());
    }
    let seconds = observe_replay(NAMESPACE, &pod).await?.as_secs_f64();
    kubectl(NAMESPACE, &["delete", "pgc", name, "--cascade=foreground"]).await.map(|_| seconds)
}

/// The limit of the device with this number. It ends when this is dropped, because another volume gets that number later.
struct DiskLimit(String);

impl DiskLimit {
    /// The kernel's own writes belong to the root group, so the limit is set there, and the pod's processes join that group.
    async fn set(pod: &str) -> Result<Self> {
        let container = until("the pod to start", TIMEOUT, async || {
            let found = containers::of_pod(NAMESPACE, pod).ok().filter(|it| it.processes.len() > 1);
            Ok(found.map_or_else(|| Polled::NotYet("it has no agent".to_owned()), Polled::Done))
        })
        .await?;
        let volume = container.pgdata()?.parent().map(PathBuf::from).ok_or("the data directory has no parent")?;
        let limit = Self(run("stat", &["--format=%Hd:%Ld", &volume.to_string_lossy()], None).await?.trim().to_owned());
        for process in &container.processes {
            let moved = fs::write(Path::new(BLKIO).join("cgroup.procs"), process.pid.to_string());
            // A process that has ended meanwhile needs no limit.
            if Path::new(&format!("/proc/{}", process.pid)).exists() {
                moved?;
            }
        }
        limit.write(LIMITS)?;
        Ok(limit)
    }

    fn write(&self, limits: [(&str, u32); 2]) -> std::io::Result<()> {
        let mut files = limits.iter().flat_map(|(unit, most)| ["read", "write"].map(|way| (way, unit, most)));
        files.try_for_each(|(way, unit, most)| {
            fs::write(format!("{BLKIO}/blkio.throttle.{way}_{unit}_device"), format!("{} {most}", self.0))
        })
    }
}

impl Drop for DiskLimit {
    fn drop(&mut self) {
        if let Err(error) = self.write(LIMITS.map(|(unit, _)| (unit, 0))) {
            println!("{NAME}: failed to lift the limit of the device {}: {error}", self.0);
        }
    }
}
