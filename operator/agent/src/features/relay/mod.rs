//! `pgherd relay`: forwards the connections of the clients on one node to the primary or to its poolers. It copies bytes, and knows
//! neither PostgreSQL's protocol nor any credentials. It can be lost only together with its clients, so it can always tell them that
//! their server is gone.

mod endpoints;
mod forward;

use std::{convert::Infallible, io, process::ExitCode, time::Duration};

use axum::{Router, http::StatusCode, routing::get, serve::Listener};
use kube::{Api, Client, Config};
use pgherd_core::{
    agent_api::{GRACE_PERIOD_SECONDS, POSTGRES_PORT, PROBE_PORT},
    relay::POOLED_PORT,
};
use tokio::{net::TcpListener, time::timeout};
use tokio_util::task::TaskTracker;

use self::{
    endpoints::watch_endpoints,
    forward::{Target, forward},
};
use crate::{
    base::{
        causes::describe_chain,
        end_signals::{EndSignals, await_no_clients},
        os::raise_file_limit,
        runtime::start_log,
    },
    network::plain::{bind_any, serve_plain},
};

/// The API server's address can still lead to a lost node, and the next attempt may reach another one.
const API_CONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A relay that is being deleted ends once it has had no client for so long. Its successor starts in that time.
const IDLE_BEFORE_END: Duration = Duration::from_secs(10);
/// It ends after this time in any case. A longer grace period would delay the deletion of its namespace by half of that period.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(GRACE_PERIOD_SECONDS as u64 - 5);

/// Runs until the pod ends. `primary` and `pooler` are the names of the Services that it stands in for.
#[must_use]
pub fn run(primary: &str, pooler: &str) -> ExitCode {
    start_log();
    // With one thread, no message has to wake a second one.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    match runtime.and_then(|runtime| runtime.block_on(serve(primary, pooler))) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            tracing::error!(error = %describe_chain(&error), "the relay ended");
            ExitCode::FAILURE
        }
    }
}

async fn serve(primary: &str, pooler: &str) -> io::Result<()> {
    let signals = EndSignals::listen()?;
    raise_file_limit()?;
    let mut config = Config::incluster().map_err(io::Error::other)?;
    config.connect_timeout = Some(API_CONNECT_TIMEOUT);
    let targets = [primary, pooler].map(|service| Target::new(service, &config.default_namespace, POSTGRES_PORT));
    let slices = Api::default_namespaced(Client::try_from(config).map_err(io::Error::other)?);
    let (direct, pooled) = (bind_any(POSTGRES_PORT).await?, bind_any(POOLED_PORT).await?);
    let (probes, clients) = (bind_any(PROBE_PORT).await?, TaskTracker::new());
    tokio::select! {
        () = watch_endpoints(slices, &targets) => {}
        () = accept(direct, &targets[0], &clients) => {}
        () = accept(pooled, &targets[1], &clients) => {}
        () = serve_plain(probes, build_probes(&targets[0])) => {}
        () = await_end(signals, &clients) => {}
    }
    Ok(())
}

async fn accept(mut listener: TcpListener, target: &Target, clients: &TaskTracker) {
    loop {
        // axum's accept waits and tries again after an error.
        let (client, _) = Listener::accept(&mut listener).await;
        clients.spawn(forward(client, target.clone()));
    }
}

/// A new relay is ready once it has read the endpoints. It then stays ready without the API server, because its clients have no other.
fn build_probes(target: &Target) -> Router {
    let listed = target.endpoints.subscribe();
    let ready = move || {
        let has_read = listed.has_changed().is_ok_and(|has_changed| has_changed);
        std::future::ready(if has_read { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE })
    };
    Router::new().route("/livez", get(async || StatusCode::OK)).route("/readyz", get(ready))
}

/// The relay goes on accepting clients meanwhile, because Kubernetes sends them here until a successor is ready.
async fn await_end(mut signals: EndSignals, clients: &TaskTracker) {
    signals.recv().await;
    tracing::info!(clients = clients.len(), "the relay ends when its clients have disconnected");
    let idle = await_no_clients(IDLE_BEFORE_END, || async { Ok::<_, Infallible>(!clients.is_empty()) });
    if timeout(DRAIN_TIMEOUT, idle).await.is_err() {
        tracing::warn!(clients = clients.len(), "the relay resets the connections of its last clients");
    }
}
