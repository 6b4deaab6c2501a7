//! `pgherd operator`: wires the client, the watches, the leader election, the server and the controllers. No decision.
//!
//! A process that lost the lead becomes a new one in its place: an API server that comes and goes is no fault of this program,
//! and the kubelet, which waits longer before each start of a container, would leave clusters without failover for minutes.

use std::{
    env,
    error::Error,
    io,
    os::unix::process::CommandExt,
    process::{Command, ExitCode},
    sync::Arc,
};

use futures::{FutureExt, future::join_all};
use pgherd_agent::network::plain::bind_any;
use pgherd_controllers::{
    crd_check::warn_of_old_crds,
    kubernetes::connection::connect,
    leader::{Elector, Leadership},
    settings::{OperatorArgs, Settings},
    start::{run_controllers, start_contexts, stopped},
    telemetry::{logs, metrics::Metrics},
};
use prometheus_client::registry::Registry;
use tokio::{
    net::TcpListener,
    signal::unix::{SignalKind, signal},
    sync::watch,
};
use tokio_util::task::AbortOnDropHandle;

use crate::server::{self, Readiness};

/// Why it does not run any more.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum End {
    /// It was told to stop.
    Stopped,
    /// Somebody else may lead now.
    LeadLost,
}

/// Runs until a signal comes. When leadership is lost, it begins anew.
///
/// # Errors
/// If it can't start, also anew.
pub fn run(args: OperatorArgs) -> Result<ExitCode, Box<dyn Error>> {
    logs::start();
    tracing::info!(version = crate::VERSION, commit = crate::COMMIT, "pgherd is starting");
    let settings = Settings::load(args)?;
    // What is not optimised needs more than two MiB; what is not used costs nothing.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().thread_stack_size(8 << 20).build()?;
    let end = runtime.block_on(run_async(settings))?;
    // Not waited for: a look-up of a name may take its time.
    runtime.shutdown_background();
    match end {
        End::Stopped => Ok(ExitCode::SUCCESS),
        End::LeadLost => Err(begin_anew().into()),
    }
}

/// Makes this process a new one of the same program and arguments. Nothing that it knew, held open or had under way outlasts
/// that, as if the container had been started again. Returns only if it can't be done.
fn begin_anew() -> io::Error {
    tracing::warn!("leadership was lost; starting again");
    let mut arguments = env::args_os();
    let name = arguments.next().unwrap_or_default();
    Command::new("/proc/self/exe").arg0(name).args(arguments).exec()
}

async fn run_async(settings: Settings) -> Result<End, Box<dyn Error>> {
    // First: process 1 of a container gets no signal that it does not handle.
    let mut stop = stop_signal()?;
    let client = connect().await?;
    let mut registry = Registry::default();
    let metrics = Metrics::registered(&mut registry, crate::COMMIT);
    let readiness = Readiness::default();
    let listener = match settings.listen {
        Some(address) => TcpListener::bind(address).await?,
        None => bind_any(server::PORT).await?,
    };
    let server = tokio::spawn(server::serve(listener, readiness.clone(), Arc::new(registry)));
    let leadership = Leadership::default();
    let (contexts, watches) = start_contexts(&leadership.guard_writes(&client), &settings, &leadership, &metrics);
    // Also on the pod that does not lead, so that it takes over at once.
    tokio::select! {
        () = join_all(contexts.iter().map(|context| context.stores.wait_until_ready())).map(|_| ()) => {}
        () = stopped(&mut stop) => return Ok(End::Stopped),
    }
    readiness.set(true);
    let identity = format!("{}/{}", settings.pod_name, uuid::Uuid::new_v4());
    tracing::info!(identity, namespaces = ?settings.namespaces, "waiting to lead");
    let mut elector = Elector::new(client, &settings.pod_namespace, &settings.leader_lease, identity, leadership);
    let leads = tokio::select! {
        biased;
        () = stopped(&mut stop) => false,
        () = elector.acquire() => true,
    };
    if !leads {
        // Its last request may have taken the Lease.
        elector.release().await;
        return Ok(End::Stopped);
    }
    metrics.leader.set(1);
    tracing::info!("leading");
    let first = contexts.first().cloned();
    let _crd_check =
        first.map(|context| AbortOnDropHandle::new(tokio::spawn(async move { warn_of_old_crds(&context).await })));
    let controllers = join_all(contexts.iter().map(|context| run_controllers(Arc::clone(context), stop.clone())));
    let outcome = tokio::select! {
        () = elector.hold() => Ok(End::LeadLost),
        _ = controllers => Ok(End::Stopped),
        _ = server => Err("the HTTP server ended".into()),
    };
    readiness.set(false);
    elector.release().await;
    drop(watches);
    match outcome {
        Ok(End::LeadLost) if *stop.borrow() => Ok(End::Stopped),
        outcome => outcome,
    }
}

/// Becomes true on SIGTERM or SIGINT.
fn stop_signal() -> io::Result<watch::Receiver<bool>> {
    let (sender, receiver) = watch::channel(false);
    let (mut terminate, mut interrupt) = (signal(SignalKind::terminate())?, signal(SignalKind::interrupt())?);
    tokio::spawn(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
        tracing::info!("stopping");
        // Nobody listens any more when the process is ending anyway.
        let _ = sender.send(true);
    });
    Ok(receiver)
}
