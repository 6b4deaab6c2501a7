//! A background task that panics is counted and started again. While the renewals panic, nothing moves the fence.

use std::{
    os::unix::net::UnixDatagram,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
};

use futures::future::BoxFuture;
use pgherd_agent::{
    lease::{
        fencer::Fencer,
        store::{MemoryRegister, RegisterStore},
    },
    observe::metrics,
};
use pgherd_core::{
    agent_api::{InstanceConfig, MonitoringConfig, Phase},
    cluster::register::{LeaseView, Position, Register},
};
use pgherd_protocol::lease::RegisterError;

use crate::{
    metrics::wait,
    support::{
        Cluster, free_port,
        takeover::{first_register, wait_for},
    },
};

const RESTARTS: &str = "pgherd_agent_task_restarts_total";

/// A register whose writes panic on request.
struct Panicking {
    register: Arc<MemoryRegister>,
    is_broken: Arc<AtomicBool>,
}

impl RegisterStore for Panicking {
    fn read(&self) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        self.register.read()
    }

    fn replace(
        &self,
        version: String,
        register: Register,
        position: Option<Position>,
    ) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
        assert!(!self.is_broken.load(Ordering::SeqCst), "this panic is part of the test");
        self.register.replace(version, register, position)
    }

    fn changed(&self) -> BoxFuture<'_, ()> {
        self.register.changed()
    }
}

/// Plays the supervisor's socket, and counts the messages that it gets.
fn count_heartbeats(socket: UnixDatagram) -> Arc<AtomicUsize> {
    let count = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&count);
    std::thread::spawn(move || {
        while socket.recv(&mut [0; 64]).is_ok() {
            counted.fetch_add(1, Ordering::SeqCst);
        }
    });
    count
}

/// The labels and the count of each task that was started again.
fn list_restarted(metrics: &str) -> Vec<(&str, u32)> {
    let series = metrics.lines().filter_map(|line| line.strip_prefix(RESTARTS)?.split_once(' '));
    series.map(|(labels, count)| (labels, count.parse().unwrap())).filter(|(_, count)| *count > 0).collect()
}

async fn await_restarts(port: u16, count: u32) {
    let has_count = |text: &str| list_restarted(text).iter().any(|(_, restarts)| *restarts >= count);
    wait(port, "started again", |answer| answer.is_some_and(has_count)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn renewals_that_panic_are_started_again_and_move_the_fence_only_when_they_succeed() {
    let cluster = Cluster::new(MemoryRegister::new(first_register()), 1);
    let (socket, is_broken) = (cluster.root.path().join("fencer"), Arc::new(AtomicBool::new(false)));
    let heartbeats = count_heartbeats(UnixDatagram::bind(&socket).unwrap());
    let store = Panicking { register: Arc::clone(&cluster.register), is_broken: Arc::clone(&is_broken) };
    let primary = cluster.start_on("c-0", "uid-0", Fencer::at(&socket), Box::new(store));
    wait_for(&primary, "the primary", |status| status.phase == Phase::Primary && status.is_primary).await;
    let port = free_port();
    let server = tokio::spawn(metrics::serve(Arc::clone(&primary.agent), port));
    let monitoring = Some(MonitoringConfig { queries: Vec::new() });
    primary.config.send_replace(Arc::new(InstanceConfig { monitoring, ..cluster.config.clone() }));

    is_broken.store(true, Ordering::SeqCst);
    await_restarts(port, 2).await;
    let before = heartbeats.load(Ordering::SeqCst);
    await_restarts(port, 3).await;
    assert_eq!(heartbeats.load(Ordering::SeqCst), before, "a restart is no renewal");
    let version = cluster.register.view().version;
    is_broken.store(false, Ordering::SeqCst);
    let is_renewed = || cluster.register.view().version != version && heartbeats.load(Ordering::SeqCst) > before;
    wait_for(&primary, "renewing again", |_| is_renewed()).await;

    // Tasks that end with the pod have not failed.
    let (agent, _config) = (Arc::clone(&primary.agent), primary.config.clone());
    primary.terminate().await;
    let last = wait(port, "stopped", |answer| answer.is_some_and(|text| text.contains("\npg_up 0\n"))).await.unwrap();
    let restarted: Vec<&str> = list_restarted(&last).into_iter().map(|(labels, _)| labels).collect();
    assert_eq!(restarted, [r#"{task="lease-renewal"}"#], "{:?}", agent.board.status());
    assert!(last.contains(&format!("\n{RESTARTS}{{task=\"presence\"}} 0\n")), "{last}");
    server.abort();
}
