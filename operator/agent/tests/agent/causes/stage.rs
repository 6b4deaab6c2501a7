//! The cluster of one run, with what the workload keeps open: sessions, a pooler, and a replica that stalls.

use std::{fs, path::Path, time::Duration};

use jiff::Timestamp;
use nix::{
    sys::{
        signal::{Signal, kill},
        statvfs::statvfs,
    },
    unistd::Pid,
};
use pgherd_agent::{lease::store::MemoryRegister, postgres::pooler_reset::render_reset};
use pgherd_core::{
    agent_api::PoolName,
    cluster::register::{Register, VoterSet},
};
use pgherd_test_kit::{free_port, wait_until};
use tokio::{process::Child, time::sleep};
use tokio_postgres::{Client, Config, SimpleQueryMessage};
use tokio_util::task::AbortOnDropHandle;

use super::{clients::connect, workload::Workload};
use crate::support::{
    Cluster, Instance,
    takeover::{bring_up, first_register},
};

/// Only the workloads about a replica wait for one.
const LOCAL_COMMITS: &str = "ALTER DATABASE app SET synchronous_commit = local";

/// A pool counts as full when a client has waited so long. The pooler's minute would make each run too long.
const FULL_SECONDS: u32 = 10;

pub(super) struct WorkloadSetup {
    pub(super) primary: Instance,
    replica: Option<Instance>,
    sessions: Vec<Client>,
    stalling: Option<AbortOnDropHandle<()>>,
    /// PgBouncer, and a session on its console.
    pooler: Option<(Child, Client)>,
    cluster: Cluster,
}

/// Lets the process go on, however the test ends.
struct Paused(Pid);

impl Drop for Paused {
    fn drop(&mut self) {
        let _has_ended = kill(self.0, Signal::SIGCONT);
    }
}

fn reach(instance: &Instance, application: &str) -> Config {
    let (layout, mut config) = (&instance.agent.layout, Config::new());
    config.host_path(&layout.socket_dir).port(layout.postgres_port).user("postgres").dbname("app");
    config.application_name(application);
    config
}

impl WorkloadSetup {
    /// The data is in memory where that is possible, because a disk that other tests keep busy would be a true cause.
    pub(super) async fn build(workload: &Workload) -> Self {
        let memory = Some(Path::new("/dev/shm")).filter(|path| {
            statvfs(*path)
                .is_ok_and(|room| u128::from(room.blocks_available()) * u128::from(room.fragment_size()) > 2 << 30)
        });
        let (instances, quorum) = match workload.find("replica") {
            Some(_) => (2, first_register().quorum),
            None => (1, VoterSet::default()),
        };
        let register = MemoryRegister::new(Register { quorum, ..first_register() });
        let mut cluster = Cluster::within(memory.unwrap_or(Path::new("/tmp")), register, instances);
        for setting in ["shared_buffers=64MB", "jit=off"].into_iter().chain(workload.list("set")) {
            let (name, value) = setting.split_once('=').unwrap();
            cluster.config.parameters.insert(name.into(), value.into());
        }
        let mut all = bring_up(&cluster, instances as usize).await.into_iter();
        let (primary, replica) = (all.next().unwrap(), all.next());
        primary.psql("app", LOCAL_COMMITS).await;
        Self { primary, replica, sessions: Vec::new(), stalling: None, pooler: None, cluster }
    }

    pub(super) fn reach(&self, application: &str) -> Config {
        reach(&self.primary, application)
    }

    async fn hold(&mut self, config: Config, statements: &str) {
        let session = connect(&config).await.unwrap();
        session.batch_execute(statements).await.unwrap();
        self.sessions.push(session);
    }

    /// Does what comes before the clients.
    pub(super) async fn prepare(&mut self, workload: &Workload) {
        for (word, rest) in workload.lines() {
            match word {
                "run" => drop(self.primary.psql("app", &format!("SET search_path = public;\n{rest}")).await),
                "await" => wait_until(rest, async || self.primary.psql("app", rest).await == "t").await,
                "hold" => self.hold(self.reach("forgotten"), rest).await,
                "hold-on-replica" => self.hold(reach(self.replica.as_ref().unwrap(), "forgotten"), rest).await,
                "stop-replica" => self.replica.take().unwrap().terminate().await,
                "expect" | "hidden" | "sizes" | "timeout" | "pool" | "set" | "replica" | "leave" | "stall"
                | "clients" => {}
                other => panic!("a workload has no word {other}"),
            }
        }
    }

    /// Does what begins with the clients.
    pub(super) async fn begin(&mut self, workload: &Workload) {
        for statements in workload.list("leave") {
            self.hold(self.reach("harmless"), statements).await;
        }
        let Some(ms) = workload.find("stall").map(|ms| ms.parse().unwrap()) else { return };
        let receiver = self.replica.as_ref().unwrap().psql("postgres", "SELECT pid FROM pg_stat_wal_receiver").await;
        let receiver = Pid::from_raw(receiver.parse().unwrap());
        self.stalling = Some(AbortOnDropHandle::new(tokio::spawn(async move {
            while kill(receiver, Signal::SIGSTOP).is_ok() {
                let paused = Paused(receiver);
                sleep(Duration::from_millis(ms)).await;
                drop(paused);
                sleep(Duration::from_millis(2)).await;
            }
        })));
    }

    /// Starts PgBouncer in the mode `Transaction` with pgherd's reset, and returns the way to it.
    pub(super) async fn start_pooler(&mut self, pool_size: &str) -> Config {
        let (layout, port, file) =
            (&self.primary.agent.layout, free_port(), self.cluster.root.path().join("pooler.ini"));
        let (sockets, reset) = (layout.socket_dir.display(), render_reset(false, None, ""));
        let settings = format!(
            "[databases]\napp = host={sockets} port={} user=postgres\n[pgbouncer]\nunix_socket_dir = {sockets}\nlisten_port = {port}\n\
            auth_type = any\npool_mode = transaction\ndefault_pool_size = {pool_size}\nserver_reset_query_always = 1\n\
            server_reset_query = {reset}\n",
            layout.postgres_port
        );
        fs::write(&file, settings).unwrap();
        let program = tokio::process::Command::new("pgbouncer").arg("--quiet").arg(&file).kill_on_drop(true).spawn();
        let program = program.expect("pgbouncer is not on PATH: run this test with e2e/with/pgbouncer.sh");
        let mut config = Config::new();
        config.host_path(&layout.socket_dir).port(port).user("postgres").dbname("pgbouncer").application_name("web");
        wait_until("the pooler listens", async || connect(&config).await.is_ok()).await;
        self.pooler = Some((program, connect(&config).await.unwrap()));
        config.dbname("app");
        config
    }

    /// Tells the agent that the pool is full, as the operator does.
    pub(super) async fn report_pool(&self) {
        let Some((_, console)) = &self.pooler else { return };
        let is_full = |message: &SimpleQueryMessage| matches!(message, SimpleQueryMessage::Row(row) if row.get("maxwait").unwrap().parse::<u32>().unwrap() >= FULL_SECONDS);
        if console.simple_query("SHOW POOLS").await.unwrap().iter().any(is_full) {
            let pool = PoolName { database: "app".to_owned(), role: "postgres".to_owned() };
            self.primary.agent.load.recorder().note_full_pools([pool].into(), Timestamp::now().as_millisecond());
        }
    }

    pub(super) async fn end(self) {
        drop((self.stalling, self.pooler, self.sessions));
        self.primary.terminate().await;
        if let Some(replica) = self.replica {
            replica.terminate().await;
        }
    }
}
