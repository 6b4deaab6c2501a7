//! One object store, and the clusters that one manifest creates on it.

use std::sync::Arc;

use pgherd_agent::lease::store::MemoryRegister;
use pgherd_backup::catalog::ClusterFolder;
use pgherd_core::{
    agent_api::{InstanceConfig, InstanceStatus, ResumeConfig, Standing},
    backup::resume::{CurrentDatabase, ResumeBlocker},
    cluster::register::{Register, VoterSet},
};
use pgherd_test_kit::{Polled, server::Server, wait_found};

use crate::{
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        takeover::{bring_up, first_register, wait_for, wait_write},
    },
};

pub(super) struct Site {
    pub(super) minio: Server,
    pub(super) folder: ClusterFolder,
    _root: tempfile::TempDir,
}

impl Site {
    pub(super) async fn new() -> Self {
        let root = tempfile::tempdir_in("/tmp").unwrap();
        let minio = Server::start_minio(root.path()).await;
        Self { folder: ClusterFolder::connect(&minio.config, "c").await.unwrap(), minio, _root: root }
    }

    /// A PostgresCluster with this UID, and without volumes.
    pub(super) fn cluster(&self, uid: &str) -> Cluster {
        let mut cluster =
            Cluster::new(MemoryRegister::new(Register { quorum: VoterSet::default(), ..first_register() }), 2);
        cluster.fake_program(CLIENT);
        cluster.config.initdb.wal_segment_size = Some(1);
        cluster.config.store = Some(self.minio.config.clone());
        cluster.config.uid = uid.to_owned();
        cluster.config.resume = Some(ResumeConfig { interval_ms: 600, ..ResumeConfig::default() });
        cluster
    }

    pub(super) async fn wait_record(&self, is_wanted: impl Fn(Option<&CurrentDatabase>) -> bool) {
        wait_found("current.json is not as wanted", async || {
            let record = self.folder.read_current().await.unwrap();
            Polled::done_if(is_wanted(record.as_ref()), || format!("{record:?}"))
        })
        .await;
    }
}

/// Starts the primary, and waits until the store names it.
pub(super) async fn serve(cluster: &Cluster) -> Instance {
    let primary = bring_up(cluster, 1).await.remove(0);
    wait_standing(&primary, Standing::Serving).await;
    primary
}

/// Starts an empty cluster, makes a backup, and archives one row after it.
pub(super) async fn first_day(cluster: &Cluster) -> Instance {
    let primary = serve(cluster).await;
    wait_write(&primary, "CREATE TABLE public.rows (n int)").await;
    back_up(&primary).await;
    archive_row(&primary).await;
    primary
}

pub(super) async fn archive_row(primary: &Instance) {
    wait_write(primary, "INSERT INTO public.rows VALUES (1)").await;
    write_and_archive(primary).await;
}

pub(super) fn reconfigure(instance: &Instance, change: impl FnOnce(&mut InstanceConfig)) {
    instance.config.send_modify(|config| change(Arc::make_mut(config)));
}

pub(super) async fn wait_standing(instance: &Instance, standing: Standing) -> InstanceStatus {
    wait_for(instance, &format!("{standing:?}"), |status| {
        status.resume.as_ref().unwrap().standing.as_ref() == Some(&standing)
    })
    .await
}

/// The instance stalls with such a blocker, and has no database.
pub(super) async fn wait_blocker(instance: &Instance, is_expected: impl Fn(&ResumeBlocker) -> bool) {
    wait_for(instance, "stalled", |status| {
        assert_eq!(status.member, None, "it has started");
        status.resume.as_ref().unwrap().blocker.as_ref().is_some_and(&is_expected)
    })
    .await;
}
