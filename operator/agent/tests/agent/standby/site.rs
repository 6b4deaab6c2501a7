//! A source and its standby, each with an object store of its own.

use std::{fs, sync::Arc, time::Duration};

use pgherd_agent::{
    archive::store_access::own_location,
    lease::store::MemoryRegister,
    postgres::{process::StopMode, sql::Session},
};
use pgherd_core::{
    agent_api::{
        Bootstrap, FollowerStatus, InstanceStatus, Phase, PromotionTarget, PromotionVerdict, Reached, RecoveryTarget,
        StandbyConfig, WalJudge,
    },
    backup::record::{BackupLocation, ClusterLocation},
    cluster::{
        register::{Register, Term, VoterSet},
        standby::choice::{Choice, choose_follower, register_taken_over},
        transitions::register_observed,
    },
};
use pgherd_test_kit::server::Server;
use tempfile::TempDir;

use crate::{
    origins::write_and_archive,
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        takeover::{TIMEOUT, bring_up, first_register, streams, wait_for, wait_write, wake, written},
    },
};

/// A cluster and its object store.
pub(super) struct Site {
    pub(super) cluster: Cluster,
    pub(super) minio: Server,
    _store: TempDir,
}

impl Site {
    pub(super) async fn new(register: Register, instances: u32) -> Self {
        let store = tempfile::tempdir_in("/tmp").unwrap();
        let (minio, mut cluster) =
            (Server::start_minio(store.path()).await, Cluster::new(MemoryRegister::new(register), instances));
        cluster.fake_program(CLIENT);
        cluster.config.store = Some(minio.config.clone());
        cluster.config.initdb.wal_segment_size = Some(1);
        Self { cluster, minio, _store: store }
    }

    /// A cluster that serves, with the empty table `rows` and a backup. Its first instance is the primary.
    pub(super) async fn source(instances: u32) -> (Self, Vec<Instance>) {
        let site = Self::new(Register { quorum: VoterSet::default(), ..first_register() }, instances).await;
        let all = bring_up(&site.cluster, instances as usize).await;
        wait_write(&all[0], "CREATE TABLE public.rows (id int)").await;
        back_up(&all[0]).await;
        (site, all)
    }

    /// A standby of this primary's archive. No instance runs yet.
    pub(super) async fn standby_of(primary: &Instance, instances: u32) -> Self {
        let mut site = Self::new(Register::default(), instances).await;
        site.follow(primary);
        site
    }

    /// From the next start on, the instances are those of a standby of this primary's archive.
    pub(super) fn follow(&mut self, primary: &Instance) {
        let cluster = ClusterLocation { system_id: String::new(), ..own_location(&primary.agent).unwrap() };
        let from = BackupLocation { cluster, backup_id: String::new() };
        self.cluster.config.bootstrap =
            Bootstrap::Recovery { from, target: RecoveryTarget::Latest, timeline: None, judge: WalJudge::default() };
        self.cluster.config.standby = Some(StandbyConfig::default());
    }

    /// Sets `promote` for these instances.
    pub(super) fn target(&mut self, instances: &[&Instance], target: PromotionTarget) {
        self.cluster.config.standby.get_or_insert_default().promote = Some(target);
        self.deliver(instances);
    }

    /// The operator's part of a promotion, up to the choice. Returns the index of the holder.
    pub(super) async fn choose(&self, instances: &[&Instance]) -> usize {
        for instance in instances {
            wait_verdict(instance, |verdict| *verdict == PromotionVerdict::Met).await;
        }
        let statuses: Vec<InstanceStatus> = instances.iter().map(|instance| instance.agent.board.status()).collect();
        let target = self.cluster.config.standby.clone().unwrap().promote.unwrap();
        let choice = choose_follower(&target, &statuses.iter().map(Some).collect::<Vec<_>>());
        let Choice::Best { status, .. } = choice else { panic!("{choice:?}") };
        self.cluster.register.edit(|register| *register = register_taken_over(register, status, Term(0), 0));
        wake(instances).await;
        statuses.iter().position(|other| other == status).unwrap()
    }

    /// The operator's part once the holder serves. The other instances stream when this returns.
    pub(super) async fn record(&mut self, primary: &Instance, instances: &[&Instance]) {
        let status = wait_for(primary, "promoted", |status| status.phase == Phase::Primary && status.is_primary).await;
        self.cluster.register.edit(|register| *register = register_observed(register, &status).unwrap());
        self.cluster.config.standby = None;
        self.deliver(instances);
        for other in instances.iter().filter(|other| other.agent.identity.pod != status.pod) {
            wait_for(other, "streaming", streams).await;
        }
    }

    /// Promotes one of the instances, and returns it.
    pub(super) async fn take_over<'a>(&mut self, instances: &[&'a Instance], target: PromotionTarget) -> &'a Instance {
        self.target(instances, target);
        let primary = instances[self.choose(instances).await];
        self.record(primary, instances).await;
        primary
    }

    /// Changes the Secret of `connectionSecretRef`.
    pub(super) fn set_key(&self, key: &str, text: &str) {
        let secret = self.cluster.root.path();
        fs::write(secret.join("next"), text).unwrap();
        fs::rename(secret.join("next"), secret.join(key)).unwrap();
    }

    pub(super) fn start(&self, ordinal: u32) -> Instance {
        self.cluster.start(&format!("c-{ordinal}"), &format!("uid-{ordinal}"))
    }

    /// Gives the present configuration to instances that run.
    pub(super) fn deliver(&self, instances: &[&Instance]) {
        for instance in instances {
            instance.config.send_replace(Arc::new(self.cluster.config.clone()));
        }
    }
}

pub(super) fn follower(status: &InstanceStatus) -> FollowerStatus {
    status.follower.clone().unwrap_or_default()
}

/// Inserts so many rows, and waits until the archive has them.
pub(super) async fn insert(primary: &Instance, rows: u32) {
    wait_write(primary, &format!("INSERT INTO public.rows SELECT generate_series(1, {rows})")).await;
    write_and_archive(primary).await;
}

/// Waits until the follower serves reads, and has all that the primary has written so far.
pub(super) async fn catch_up(instance: &Instance, primary: &Instance) -> Reached {
    let end = written(primary).await;
    write_and_archive(primary).await;
    let timeline = primary.agent.board.status().history.unwrap().timeline;
    let is_level = |status: &InstanceStatus| {
        let has_reached = follower(status).reached.is_some_and(|it| it.timeline == timeline && it.lsn > end);
        has_reached && status.phase == Phase::Replica && status.postgres_up && status.replayed_lsn > end
    };
    follower(&wait_for(instance, "level", is_level).await).reached.unwrap()
}

pub(super) async fn count(instance: &Instance) -> i64 {
    let layout = &instance.agent.layout;
    let session = Session::connect(&layout.socket_dir, layout.postgres_port, "app", TIMEOUT).await.unwrap();
    session.query("SELECT count(*) FROM public.rows", &[]).await.unwrap()[0].get(0)
}

/// Waits until the instance has judged its present promotion target in this way.
pub(super) async fn wait_verdict(instance: &Instance, check: impl Fn(&PromotionVerdict) -> bool) {
    let target = instance.agent.config().standby.clone().unwrap().promote.unwrap();
    let has_judged =
        |status: &InstanceStatus| follower(status).answer.is_some_and(|(asked, it)| asked == target && check(&it));
    wait_for(instance, "judged", has_judged).await;
}

/// Ends the agent and its PostgreSQL as a lost node does.
pub(super) async fn kill(instance: Instance) {
    instance.task.abort();
    instance.agent.server.postgres.kill();
    assert!(instance.task.await.unwrap_err().is_cancelled());
    instance.agent.server.postgres.stop(StopMode::Immediate, Duration::ZERO).await;
}

/// The folders beside the data directory that pgherd never deletes.
pub(super) fn count_former(instance: &Instance) -> usize {
    let entries = fs::read_dir(&instance.agent.layout.volume).unwrap().flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with("pgdata.former-")).count()
}
