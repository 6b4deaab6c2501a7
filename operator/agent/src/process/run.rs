//! `pgherd agent-main`: starts the parts, then the control loop: look, decide, act, again on every change, until SIGTERM.

use std::{fs::File, os::fd::AsFd, path::Path, process::ExitCode, sync::Arc, time::Duration};

use futures::future::BoxFuture;
use nix::sys::signal::SigSet;
use pgherd_core::agent_api::{InstanceConfig, METRICS_PORT, Phase, paths};
use tokio::{
    runtime::Handle,
    signal::unix::{SignalKind, signal},
    sync::watch,
    time::{sleep, timeout},
};

use crate::{
    api::{probes, server},
    archive::{
        commands::socket,
        divergent,
        restorability::recovery_window,
        upload::{backlog, backlog_count, current_cluster},
    },
    base::{
        causes::describe_chain,
        identity::{Identity, observe_identity},
        layout::Layout,
        runtime::{build_runtime, start_log},
        status_board::Board,
        tasks::Tasks,
    },
    features::{certificates::keep_certificates, memory_guard, warming},
    leadership::{
        admission::watch::keep_admission,
        keep::{keep_renewing, watch_register},
    },
    lease::{
        failsafe_acks::FailsafeAcks,
        fencer::Fencer,
        holding::Lease,
        isolated::{self, IsolatedRegister},
        peers::TlsPeers,
        store::RegisterStore,
    },
    network::tls::apply_certificates,
    observe::{
        catalog, health, load, metrics,
        postmaster_watch::keep_connecting,
        sampling::{keep_proving_the_disk, keep_sampling},
        slowness, work,
    },
    postgres::{local::LocalPostgres, parameters::accept_parameters},
    process::control_loop,
    state::{
        agent::{Agent, Readers},
        server::Server,
        settings::{read_config, watch_config},
    },
    steps::{
        bootstrap::show_recovery,
        catch_up::OwnArchive,
        reindex,
        standby::{departure, source_server, stream, token},
        stop,
    },
};

/// Runs the agent until SIGTERM; the supervisor has started it.
#[must_use]
pub fn run_main() -> ExitCode {
    // The supervisor blocks every signal for itself, and a child inherits that.
    let _ = SigSet::all().thread_unblock();
    start_log();
    match build_runtime().and_then(|runtime| Ok((runtime, isolated::build_runtime()?))) {
        Ok((runtime, isolated)) => runtime.block_on(serve(isolated.handle())),
        Err(error) => {
            tracing::error!(error = %error, "failed to start the runtime");
            ExitCode::FAILURE
        }
    }
}

async fn serve(isolated: &Handle) -> ExitCode {
    let wal_volume = Path::new(paths::WAL_VOLUME);
    let layout = Layout { wal_volume: wal_volume.is_dir().then(|| wal_volume.to_owned()), ..Layout::pod() };
    let identity = match observe_identity() {
        Ok(identity) => identity,
        Err(error) => {
            tracing::error!(error = %error, "failed to start");
            return ExitCode::FAILURE;
        }
    };
    let Ok(mut terminate) = signal(SignalKind::terminate()) else { return ExitCode::FAILURE };
    let board = Board::new(&identity);
    tokio::select! {
        agent = prepare(layout, identity, board, isolated) => match agent {
            Some((agent, certificates)) => {
                let on_term = Arc::clone(&agent);
                drop(tokio::spawn(async move {
                    terminate.recv().await;
                    tracing::info!("SIGTERM");
                    on_term.shutdown.cancel();
                }));
                memory_guard::start(Arc::clone(&agent));
                Box::pin(run_tasks(agent, certificates, isolated.clone())).await;
                ExitCode::SUCCESS
            }
            None => ExitCode::FAILURE,
        },
        _ = terminate.recv() => ExitCode::SUCCESS,
    }
}

/// Waits for what the agent can't do without: certificates, a configuration, a client for the API server.
async fn prepare(
    layout: Layout,
    identity: Identity,
    board: Board,
    isolated: &Handle,
) -> Option<(Arc<Agent>, watch::Receiver<u64>)> {
    while let Err(error) = apply_certificates(&layout.tls_source, &layout.tls()) {
        tracing::warn!(error = %describe_chain(&error), "waiting for the certificates");
        sleep(Duration::from_secs(1)).await;
    }
    let config = loop {
        match read_config(&layout.config) {
            Ok(config) => break config,
            Err(error) => {
                board.set_phase(Phase::Failed, describe_chain(&error));
                sleep(Duration::from_secs(1)).await;
            }
        }
    };
    board.set_phase(Phase::Waiting, "");
    let store = IsolatedRegister::open(isolated, &identity.namespace, &config.cluster, &board.restarts)
        .await
        .inspect_err(|error| tracing::error!(error = %error, "no client for the API server"))
        .ok()?;
    let accepted = accept_parameters(&layout, &board, config.clone()).await;
    let (sender, receiver) = watch::channel(Arc::new(accepted));
    let mut tasks = Tasks::on(&Handle::current(), &board.restarts);
    // After a restart it is not known which file was published last.
    let mut read = Some(config);
    tasks.keep("configuration", &(layout.clone(), board.clone(), sender), move |(layout, board, sender)| {
        watch_config(layout, board, read.take(), sender)
    });
    let fencer = Fencer::at(&layout.fencer_socket());
    let agent = Arc::new(assemble(identity, layout, receiver, Box::new(store), fencer, board));
    let (changed, certificates) = watch::channel(0);
    tasks.keep("certificates", &agent, move |agent| keep_certificates(agent, changed.clone()));
    tasks.detach();
    Some((agent, certificates))
}

/// An agent with the PostgreSQL of this machine.
#[must_use]
pub fn assemble(
    identity: Identity,
    layout: Layout,
    config: watch::Receiver<Arc<InstanceConfig>>,
    store: Box<dyn RegisterStore>,
    fencer: Fencer,
    board: Board,
) -> Agent {
    let peers = TlsPeers::new(layout.clone(), &config.borrow().cluster, &identity.namespace);
    let failsafe_acks = FailsafeAcks::open(&layout.volume);
    let lease = Lease::new(&identity, &config, store, failsafe_acks, Arc::new(peers), fencer);
    let postgres = LocalPostgres::new(layout.clone(), &identity.pod, config.clone());
    let readers = Readers { archive: Box::new(OwnArchive), tails: Box::new(divergent::TailFiles) };
    Agent::new(identity, layout, config, board, lease, Server::new(Arc::new(postgres)), readers)
}

/// Starts the agent's tasks and runs the control loop until the agent is told to end.
pub fn run_agent(agent: Arc<Agent>, certificates: watch::Receiver<u64>) -> BoxFuture<'static, ()> {
    Box::pin(run_tasks(agent, certificates, Handle::current()))
}

async fn run_tasks(agent: Arc<Agent>, certificates: watch::Receiver<u64>, isolated: Handle) {
    let _vital = start_vital_tasks(&agent, &isolated);
    let _others = start_other_tasks(&agent, certificates);
    let _volume = tokio::select! {
        lock = lock_volume(&agent) => lock,
        () = agent.shutdown.cancelled() => None,
    };
    show_recovery(&agent);
    let mut settling = Tasks::on(&Handle::current(), &agent.board.restarts);
    settling.keep("owed-wal", &agent, backlog::keep_settling);
    Box::pin(control_loop::run(&agent)).await;
    stop::shut_down(&agent).await;
    load::saving::save_last(&agent).await;
}

/// The tasks that keep a primary alive run on `isolated`; see [`isolated`]. Only a renewal that succeeds moves the fence, so it still
/// ends a primary whose renewals keep panicking.
fn start_vital_tasks(agent: &Arc<Agent>, isolated: &Handle) -> Tasks {
    let mut tasks = Tasks::on(isolated, &agent.board.restarts);
    tasks.keep("register", agent, watch_register);
    tasks.keep("lease-renewal", agent, keep_renewing);
    tasks.keep("slowness", agent, slowness::keep_watching);
    tasks.keep("probes", agent, probes::serve);
    tasks
}

fn start_other_tasks(agent: &Arc<Agent>, certificates: watch::Receiver<u64>) -> Tasks {
    let mut tasks = Tasks::on(&Handle::current(), &agent.board.restarts);
    tasks.keep("sampling", agent, keep_sampling);
    tasks.keep("progress", agent, work::keep_showing);
    tasks.keep("postmaster-check", agent, keep_connecting);
    tasks.keep("admission", agent, keep_admission);
    tasks.keep("disk-check", agent, keep_proving_the_disk);
    tasks.keep("api", agent, move |agent| server::serve(agent, certificates.clone()));
    let state = Arc::new(socket::State::default());
    tasks.keep("archive-socket", agent, move |agent| socket::serve(agent, Arc::clone(&state)));
    tasks.keep("child-signals", agent, wake_on_ended_child);
    tasks.keep("backup-window", agent, recovery_window::keep_window);
    tasks.keep("left-over-count", agent, |agent| async move { backlog_count::keep_counting(&agent).await });
    tasks.keep("presence", agent, |agent| async move {
        current_cluster::keep_present(agent).await;
        // Its work is done when the pod is told to end, which is no failure.
        std::future::pending().await
    });
    tasks.keep("store-change", agent, departure::keep_noting);
    tasks.keep("token-withdrawal", agent, token::keep_withdrawing);
    tasks.keep("source-link", agent, source_server::link::keep_linked);
    tasks.keep("source-stream", agent, stream::keep_streaming);
    tasks.keep("take-over-checks", agent, source_server::readiness::keep_checking);
    tasks.keep("catalog", agent, catalog::keep_looking);
    tasks.keep("reindex", agent, reindex::keep_repairing);
    tasks.keep("health", agent, health::keep_checking);
    tasks.keep("load-history", agent, load::saving::keep_saving);
    tasks.keep("load-socket", agent, load::socket::serve);
    tasks.keep("table-statistics", agent, load::tables::keep_looking);
    tasks.keep("cache-warming", agent, warming::keep_warm);
    tasks.keep("metrics", agent, |agent| metrics::serve(agent, METRICS_PORT));
    tasks
}

/// The volume's lock, on the file that the supervisor handed over as stdin; waits while another container has it. Without
/// such a file (tests) there is no lock.
async fn lock_volume(agent: &Agent) -> Option<File> {
    let file = File::from(std::io::stdin().as_fd().try_clone_to_owned().ok()?);
    if !file.metadata().is_ok_and(|metadata| metadata.is_file()) {
        return None;
    }
    loop {
        match file.try_lock() {
            Ok(()) => return Some(file),
            Err(std::fs::TryLockError::WouldBlock) => {
                agent.board.set_phase(Phase::Waiting, "another container still uses the volume")
            }
            Err(std::fs::TryLockError::Error(error)) => {
                tracing::warn!(error = %error, "the volume's file system does not support file locks");
                return None;
            }
        }
        agent.beat();
        sleep(Duration::from_millis(500)).await;
    }
}

/// A server that dies is noticed at once and not at the next turn; never ends.
async fn wake_on_ended_child(agent: Arc<Agent>) {
    let Ok(mut ended) = signal(SignalKind::child()) else { return };
    while ended.recv().await.is_some() {
        agent.wake.notify_one();
    }
}

/// Waits until `agent` shows a phase, for tests.
///
/// # Errors
/// The last status, when it does not within `time_limit`.
pub async fn wait_for_phase(agent: &Agent, phase: Phase, time_limit: Duration) -> Result<(), String> {
    let reached = async {
        while agent.board.status().phase != phase {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(time_limit, reached).await.map_err(|_| format!("{:?}", agent.board.status()))
}
