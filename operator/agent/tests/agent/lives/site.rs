//! One cluster of a life, and the operator's part in what it does. Its replica is started when a step needs one.

use std::{fs, sync::Arc};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_agent::{archive::store_access::own_location, lease::store::MemoryRegister};
use pgherd_core::{
    agent_api::{Bootstrap, InstanceStatus, Phase, RecoveryTarget},
    backup::record::{ClusterLocation, StoreConfig},
    cluster::{
        register::{Register, VoterSet},
        transitions::{register_handed_over, register_regranted},
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use super::{
    ledger::connect,
    stage::{MUTANT_FILE, SharedSetup},
};
use crate::{
    support::{
        Cluster, Instance,
        restoring::{operate, request},
        rough::assert_same_rows,
        takeover::{claim, first_register, seal_all, streams, wait_for, wait_released, wake, written},
    },
    wal_breaks::await_failure,
};

pub(super) struct Site {
    pub(super) primary: Instance,
    replica: Option<Instance>,
    cluster: Cluster,
}

/// A life that fails leaves no server behind.
impl Drop for Site {
    fn drop(&mut self) {
        for instance in self.replica.iter().chain([&self.primary]).filter(|_| std::thread::panicking()) {
            instance.task.abort();
            let lock = fs::read_to_string(instance.agent.layout.pgdata.join("postmaster.pid")).unwrap_or_default();
            if let Some(pid) = lock.lines().next().and_then(|pid| pid.parse().ok()).filter(|pid| *pid > 0) {
                let _ = kill(Pid::from_raw(pid), Signal::SIGQUIT);
            }
        }
    }
}

impl Site {
    /// `mutation` is the content of [`MUTANT_FILE`].
    pub(super) async fn start(
        stage: &SharedSetup,
        store: Option<StoreConfig>,
        bootstrap: Bootstrap,
        mutation: &str,
    ) -> Self {
        let site = Self::launch(stage, store, bootstrap, mutation);
        site.await_primary().await;
        site
    }

    /// Returns the message of a recovery that must not open.
    pub(super) async fn fail_to_start(stage: &SharedSetup, bootstrap: Bootstrap) -> String {
        let mut site = Self::launch(stage, None, bootstrap, "");
        let message = await_failure(&site.primary).await;
        site.stop().await;
        message
    }

    fn launch(stage: &SharedSetup, store: Option<StoreConfig>, bootstrap: Bootstrap, mutation: &str) -> Self {
        let register = MemoryRegister::new(Register { quorum: VoterSet::default(), ..first_register() });
        let mut cluster = Cluster::within(stage.folder.path(), register, 2);
        let mut parameters =
            vec![("shared_buffers", "2MB"), ("autovacuum", "off"), ("archive_timeout", "0"), ("wal_keep_size", "0")];
        parameters.extend((stage.has_summaries && store.is_some()).then_some(("summarize_wal", "on")));
        cluster.config.parameters = parameters.into_iter().map(|(name, value)| (name.into(), value.into())).collect();
        (cluster.config.store, cluster.config.bootstrap, cluster.executable) = (store, bootstrap, stage.client.clone());
        fs::write(cluster.root.path().join(MUTANT_FILE), mutation).unwrap();
        Self { primary: cluster.start("c-0", "uid-0"), replica: None, cluster }
    }

    pub(super) fn location(&self) -> ClusterLocation {
        own_location(&self.primary.agent).unwrap()
    }

    pub(super) fn timeline(&self) -> TimelineId {
        self.primary.agent.board.status().history.unwrap().timeline
    }

    async fn await_primary(&self) {
        let term = self.cluster.register.view().register.term;
        let leads = |status: &InstanceStatus| {
            assert!(status.phase != Phase::Failed, "{}", status.message);
            status.phase == Phase::Primary && status.term == term && status.is_primary && status.history.is_some()
        };
        let status = wait_for(&self.primary, "primary", leads).await;
        self.cluster.register.edit(|register| {
            register.system_id = status.system_id.clone();
            register.holder.as_mut().unwrap().member = status.member.clone();
        });
        let history = self.primary.agent.layout.pgdata.join(format!("pg_wal/{}.history", self.timeline()));
        let history = fs::read_to_string(history).unwrap_or_default();
        let switches = history.lines().filter_map(|line| line.split('\t').nth(1)?.parse::<Lsn>().ok());
        assert!(switches.is_sorted(), "the history goes back: {history:?}");
    }

    /// After a switchover, only the former primary may have its last segment, because `wal_keep_size` is 0 here.
    /// The operator waits for the same count before it deletes a volume.
    async fn await_replicas_uploads(&self) {
        let Some(replica) = &self.replica else { return };
        let term = Some(self.cluster.register.view().register.term);
        wait_for(replica, "without unarchived WAL", |status| {
            status.archive.left_over_term == term && status.archive.left_over == 0
        })
        .await;
    }

    /// Closes the segment, as archive_timeout does, and waits until the store has all WAL.
    pub(super) async fn archive(&self) {
        self.await_replicas_uploads().await;
        let session = connect(&self.primary, "postgres").await;
        session.execute("SELECT pg_switch_wal()").await.unwrap();
        let pg_wal = self.primary.agent.layout.pgdata.join("pg_wal");
        wait_for(&self.primary, "archived", |status| {
            assert!(status.archive.last_error.is_none(), "archiving fails: {:?}", status.archive.last_error);
            pgherd_agent::archive::upload::retained_wal::observe_ready(&pg_wal).unwrap().next().is_none()
        })
        .await;
    }

    pub(super) fn archive_to(&mut self, store: StoreConfig) {
        self.cluster.config.store = Some(store);
        for instance in self.replica.iter().chain([&self.primary]) {
            instance.config.send_replace(Arc::new(self.cluster.config.clone()));
        }
    }

    /// The replica, once it has replayed everything.
    pub(super) async fn replica(&mut self) -> &Instance {
        let (position, timeline) = (written(&self.primary).await, self.timeline());
        let (pod, uid) = if self.primary.agent.identity.pod == "c-0" { ("c-1", "uid-1") } else { ("c-0", "uid-0") };
        let replica = self.replica.get_or_insert_with(|| self.cluster.start(pod, uid));
        wait_for(replica, "caught up", |status| {
            let is_there = status.history.as_ref().is_some_and(|history| history.timeline == timeline);
            streams(status) && is_there && status.replayed_lsn >= position
        })
        .await;
        replica
    }

    /// Reads the replica, if there is one, and then the primary.
    pub(super) async fn compare_replica(&self) {
        if let Some(replica) = &self.replica {
            assert_same_rows(&[replica], &self.primary).await;
        }
    }

    pub(super) async fn switch_over(&mut self) {
        self.replica().await;
        let (next, register) = (self.replica.take().unwrap(), &self.cluster.register);
        register.edit(|it| *it = register_handed_over(it, Some(&next.agent.identity.pod), "drawn").unwrap());
        wake(&[&self.primary]).await;
        wait_released(&self.cluster).await;
        let term = register.view().register.term.0 + 1;
        seal_all(&self.cluster, &[&next], term).await;
        claim(&self.cluster, &next, &[&self.primary], term, 0).await;
        self.replica = Some(std::mem::replace(&mut self.primary, next));
        self.await_primary().await;
    }

    pub(super) async fn restart(&mut self) {
        self.stop().await;
        let identity = &self.primary.agent.identity;
        self.cluster.register.edit(|it| *it = register_regranted(it, &identity.pod, &identity.pod_uid));
        self.primary = self.cluster.start(&identity.pod, &identity.pod_uid);
        self.await_primary().await;
    }

    /// Restores in place. Without a timeline, the product chooses one. A replica stays, and has to rejoin.
    pub(super) async fn restore(&mut self, target: RecoveryTarget, timeline: Option<TimelineId>, mutation: &str) {
        self.await_replicas_uploads().await;
        fs::write(self.cluster.root.path().join(MUTANT_FILE), mutation).unwrap();
        let mut request = request(&format!("in-term-{}", self.cluster.register.view().register.term), target);
        request.question.timeline = timeline;
        let has_begun = |it: &Register| it.restore_of_term().is_some() && it.restore.as_ref().unwrap().id == request.id;
        let begun = operate(&self.cluster, &[&self.primary], Some(&request), has_begun).await;
        begun.unwrap_or_else(|why| panic!("the restore in place is not possible: {why}"));
        self.await_primary().await;
    }

    async fn remove_replica(&mut self) {
        self.await_replicas_uploads().await;
        if let Some(replica) = self.replica.take() {
            let volume = replica.agent.layout.volume.clone();
            replica.terminate().await;
            fs::remove_dir_all(volume).unwrap();
        }
    }

    pub(super) async fn stop(&mut self) {
        self.remove_replica().await;
        self.primary.agent.shutdown.cancel();
        (&mut self.primary.task).await.unwrap();
    }
}
