//! Restores whose agent or server is killed: the next attempt keeps the work that is done.

use std::{fs, iter::repeat};

use pgherd_agent::{archive::store_access::own_location, lease::store::MemoryRegister, postgres::stray};
use pgherd_backup::restore::{INCOMPLETE_MARKER, JOURNAL_NAME};
use pgherd_core::{
    agent_api::{Bootstrap, InstanceConfig, InstanceStatus, Phase, RecoveryTarget, ReplicaSourcePolicy, WalJudge},
    backup::record::BackupLocation,
    cluster::register::{Register, VoterSet},
};
use pgherd_test_kit::server::Server;
use tokio::{
    io::{AsyncReadExt, copy},
    net::{TcpListener, TcpStream},
};

use crate::{
    restores::back_up,
    support::{
        Cluster, Instance,
        archive::CLIENT,
        takeover::{bring_up, first_register, session, streams, wait_for, wait_write},
    },
};

/// The client waits before it asks for a segment that a file beside it is named after, and shows that by the file `executable.waits`.
/// It ends with the startup process, which leads its process group.
const HOLD: &str = r#"
while ($ARGV[0] eq 'restore-wal' && -e "$0.$ARGV[1]") {
    open(my $sign, '>', "$0.waits");
    select(undef, undef, undef, 0.05);
    exit 255 unless -e '/proc/' . getpgrp() . '/cwd';
}
"#;
/// A file that no backup has. It is gone if the data directory was made anew.
const SENTINEL: &str = "sentinel";

fn prepare(instances: u32) -> Cluster {
    let quorum = VoterSet { voters: Vec::new(), acks: 0 };
    let mut cluster = Cluster::new(MemoryRegister::new(Register { quorum, ..first_register() }), instances);
    cluster.fake_program(&CLIENT.replacen('\n', HOLD, 1));
    cluster.config.initdb.wal_segment_size = Some(1);
    cluster
}

/// A cluster whose archive has a backup, and then a segment with a row, a restore point and a checkpoint for each of 1 to 5.
struct Source {
    primary: Instance,
    segments: Vec<String>,
    minio: Server,
    _cluster: Cluster,
}

impl Source {
    async fn start() -> Self {
        let mut cluster = prepare(1);
        let minio = Server::start_minio(cluster.root.path()).await;
        cluster.config.store = Some(minio.config.clone());
        let primary = bring_up(&cluster, 1).await.pop().unwrap();
        wait_write(&primary, "CREATE TABLE public.rows (id int)").await;
        back_up(&primary).await;
        let (open, mut segments) = (session(&primary, "app").await, Vec::<String>::new());
        for id in 1..=5 {
            open.execute(&format!("INSERT INTO public.rows VALUES ({id})")).await.unwrap();
            open.execute(&format!("SELECT pg_create_restore_point('{id}'); CHECKPOINT")).await.unwrap();
            segments.push(open.query("SELECT pg_walfile_name(pg_switch_wal())", &[]).await.unwrap()[0].get(0));
        }
        let status = primary.agent.layout.pgdata.join("pg_wal/archive_status");
        wait_for(&primary, "archived", |_| status.join(format!("{}.done", segments[4])).exists()).await;
        Self { primary, segments, minio, _cluster: cluster }
    }

    fn ask_for(&self, point: &str) -> Bootstrap {
        let from = BackupLocation { cluster: own_location(&self.primary.agent).unwrap(), backup_id: String::new() };
        Bootstrap::Recovery {
            from,
            target: RecoveryTarget::Name(point.to_owned()),
            timeline: None,
            judge: WalJudge::default(),
        }
    }

    /// A copy that recovers to the restore point 4, and whose replay waits for the segment of the row `id`.
    async fn begin_copy(&self, id: usize) -> (Cluster, Instance) {
        let mut copy = prepare(1);
        (copy.config.store, copy.config.bootstrap) = (None, self.ask_for("4"));
        self.hold(&copy, Some(id));
        let instance = copy.start("c-0", "uid-0");
        await_held(&copy, &instance).await;
        fs::write(instance.agent.layout.pgdata.join(SENTINEL), "").unwrap();
        (copy, instance)
    }

    /// From now on the replay waits for the segment of this row, and for no other.
    fn hold(&self, copy: &Cluster, id: Option<usize>) {
        let file = |id: usize| copy.executable.with_extension(&self.segments[id - 1]);
        id.into_iter().for_each(|id| fs::write(file(id), "").unwrap());
        for other in (1..=5).filter(|other| Some(*other) != id && file(*other).exists()) {
            fs::remove_file(file(other)).unwrap();
        }
    }
}

async fn await_held(copy: &Cluster, instance: &Instance) {
    let sign = copy.executable.with_extension("waits");
    wait_for(instance, "waiting for WAL", |_| sign.exists()).await;
}

/// The next pod of the copy, to which the operator gives the role that the last one has released.
fn start_again(copy: &Cluster) -> Instance {
    copy.register.edit(|register| register.released = false);
    copy.start("c-0", "uid-0")
}

/// The number of rows in the finished copy, and whether it has kept its first download.
async fn finish(instance: Instance) -> (i64, bool) {
    wait_for(&instance, "open", |status| status.phase == Phase::Primary).await;
    let outcome = (instance.count_rows().await, instance.agent.layout.pgdata.join(SENTINEL).exists());
    instance.terminate().await;
    outcome
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_kill_during_the_replay_the_backup_is_not_fetched_again_although_a_newer_one_has_come() {
    let source = Source::start().await;
    let (copy, instance) = source.begin_copy(4).await;
    let shows_progress = |done, total| done > 0 && Some(done) < total;
    wait_for(&instance, "showing how far it is", |it| {
        it.progress.is_some_and(|it| shows_progress(it.bytes_done, it.bytes_total))
    })
    .await;
    instance.lose_power().await;
    back_up(&source.primary).await;
    source.hold(&copy, None);
    assert_eq!(finish(start_again(&copy)).await, (4, true));
    source.primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replay_begins_anew_for_another_target_or_without_its_signal_file() {
    let source = Source::start().await;
    for (point, loses_signal, rows) in [("1", false, 1), ("4", true, 4)] {
        let (mut copy, instance) = source.begin_copy(4).await;
        let signal = instance.agent.layout.pgdata.join("recovery.signal");
        instance.terminate().await;
        if loses_signal {
            fs::remove_file(signal).unwrap();
        }
        copy.config.bootstrap = source.ask_for(point);
        source.hold(&copy, None);
        assert_eq!(finish(start_again(&copy)).await, (rows, false));
    }
    source.primary.terminate().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_server_that_keeps_getting_killed_and_a_store_that_is_away_cost_no_download() {
    let mut source = Source::start().await;
    let (copy, instance) = source.begin_copy(2).await;
    let pgdata = instance.agent.layout.pgdata.clone();
    let has_failed = |status: &InstanceStatus| status.message.starts_with("recovery failed");
    // The first three kills come further and further on. Only those that follow at the same place end the attempt.
    for (kills, id) in [2, 3].into_iter().chain(repeat(4)).enumerate() {
        source.hold(&copy, Some(id));
        let is_held =
            || stray::of_kind(&pgdata, "startup").iter().any(|pid| waits_for(pid.as_raw(), &source.segments[id - 1]));
        if has_failed(&wait_for(&instance, "waiting for WAL", |status| has_failed(status) || is_held()).await) {
            assert!(kills >= 5, "it was given up after {kills} kills");
            break;
        }
        let postgres = &instance.agent.server.postgres;
        let generation = postgres.generation();
        stray::kill_all(&pgdata);
        wait_for(&instance, "past the kill", |_| postgres.generation() > generation).await;
    }
    instance.terminate().await;
    source.minio.stop();
    let instance = start_again(&copy);
    wait_for(&instance, "without the store", |status| status.message.starts_with("this recovery is not possible"))
        .await;
    source.hold(&copy, None);
    source.minio.start_again().await;
    assert_eq!(finish(instance).await, (4, true));
    source.primary.terminate().await;
}

/// PostgreSQL's startup process names the segment in its title.
fn waits_for(pid: i32, segment: &str) -> bool {
    fs::read_to_string(format!("/proc/{pid}/cmdline"))
        .is_ok_and(|title| title.contains(&format!("waiting for {segment}")))
}

/// Passes on less of each connection's answers than a backup's data has, and then falls silent. Returns its endpoint.
async fn start_stalling_proxy(endpoint: &str) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (store, own) = (endpoint.replace("http://", ""), format!("http://{}", listener.local_addr().unwrap()));
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let mut store = TcpStream::connect(&store).await.unwrap();
            tokio::spawn(async move {
                let ((mut requests, mut to_client), (answers, mut to_store)) = (client.split(), store.split());
                let mut answers = answers.take(600_000);
                tokio::try_join!(copy(&mut requests, &mut to_store), copy(&mut answers, &mut to_client))
            });
        }
    });
    own
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_replica_continues_the_download_of_its_backup_although_a_newer_one_has_come() {
    let mut cluster = prepare(2);
    let minio = Server::start_minio(cluster.root.path()).await;
    cluster.config = InstanceConfig {
        store: Some(minio.config.clone()),
        replica_source: ReplicaSourcePolicy::Backup,
        ..cluster.config
    };
    let primary = bring_up(&cluster, 1).await.pop().unwrap();
    back_up(&primary).await;
    cluster.config.store.as_mut().unwrap().endpoint = start_stalling_proxy(&minio.config.endpoint).await;
    let (replica, pgdata) = (cluster.start("c-1", "uid-1"), cluster.layout("c-1").pgdata);
    wait_for(&replica, "downloading", |status| status.progress.is_some_and(|it| it.bytes_done > 0)).await;
    replica.terminate().await;
    assert!(pgdata.join(INCOMPLETE_MARKER).exists() && pgdata.join(JOURNAL_NAME).exists());
    fs::write(pgdata.join(SENTINEL), "").unwrap();
    back_up(&primary).await;
    cluster.config.store = Some(minio.config.clone());
    let replica = cluster.start("c-1", "uid-1");
    let source = wait_for(&replica, "streaming", streams).await.source.unwrap();
    assert!(source.reason.starts_with("an interrupted download") && pgdata.join(SENTINEL).exists(), "{source:?}");
    assert!(!pgdata.join(JOURNAL_NAME).exists());
    replica.terminate().await;
    primary.terminate().await;
}
