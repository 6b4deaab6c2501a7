//! Metrics of PostgreSQL for a Prometheus, over plain HTTP at `/metrics`, while `spec.monitoring` is set. Nothing else waits for any of
//! it: it has sessions of its own, which are short, and only one scrape is under way at a time.

mod custom;
mod questions;
pub(crate) mod role;
mod scrape;
mod server;
mod statement;
mod statistics;
pub(crate) mod text;
#[cfg(test)]
mod with_postgres;

use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    extract::State,
    http::header::CONTENT_TYPE,
    response::{IntoResponse, Response},
    routing::get,
};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use tokio::{
    net::TcpStream,
    task::JoinSet,
    time::{sleep, timeout},
};

use self::scrape::Scraper;
use crate::{network::plain::bind_any, state::agent::Agent};

/// Connections at a time; further ones wait.
const MAX_CONNECTIONS: usize = 8;
/// From the connection to the end of the answer. Longer than a scrape that waits for another one.
const LONGEST: Duration = Duration::from_secs(25);

/// Serves the metrics on this port whenever the configuration asks for them, and has it closed otherwise; never ends.
pub async fn serve(agent: Arc<Agent>, port: u16) {
    tokio::join!(role::keep_role(Arc::clone(&agent)), keep_port(agent, port));
}

async fn keep_port(agent: Arc<Agent>, port: u16) {
    let mut config = agent.config_changes();
    let router = Router::new().route("/metrics", get(show)).with_state(Arc::new(Scraper::new(agent)));
    loop {
        // The sender ends with the process.
        if config.wait_for(|config| config.monitoring.is_some()).await.is_err() {
            return;
        }
        let off = async { config.wait_for(|config| config.monitoring.is_none()).await.is_ok() };
        tokio::select! {
            () = listen(&router, port) => {}
            _ = off => tracing::info!(port, "the metrics are off"),
        }
        // The port may be somebody else's for a moment.
        sleep(Duration::from_secs(1)).await;
    }
}

/// Serves until the listener fails. Connections end with it.
pub(crate) async fn listen(router: &Router, port: u16) {
    let listener = match bind_any(port).await {
        Ok(listener) => listener,
        Err(error) => {
            tracing::warn!(error = %error, port, "the port of the metrics can't be opened");
            return;
        }
    };
    tracing::info!(port, "the metrics are served");
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if connections.len() < MAX_CONNECTIONS => match accepted {
                Ok((stream, _)) => drop(connections.spawn(serve_connection(stream, router.clone()))),
                Err(error) => {
                    tracing::warn!(error = %error, "failed to accept a connection");
                    return;
                }
            },
            Some(_) = connections.join_next() => {}
        }
    }
}

/// One answer a connection, so that nobody keeps a place.
async fn serve_connection(stream: TcpStream, router: Router) {
    let service = TowerToHyperService::new(router);
    let connection = http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service);
    if let Ok(Err(error)) = timeout(LONGEST, connection).await {
        tracing::debug!(error = %error, "a connection ended early");
    }
}

async fn show(State(scraper): State<Arc<Scraper>>) -> Response {
    ([(CONTENT_TYPE, text::MEDIA_TYPE)], scraper.scrape().await.to_string()).into_response()
}
