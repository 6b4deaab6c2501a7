//! Tells the operator which certificates PgBouncer has loaded. The answer is only a hash, so it needs no client certificate.

use std::{error::Error, path::Path, time::Duration};

use axum::{Json, Router, routing::get};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use pgherd_core::agent_api::{AGENT_PORT, paths};
use pgherd_protocol::trust::CERTIFICATES_PATH;
use tokio::{net::TcpStream, sync::watch, time::timeout};
use tokio_rustls::TlsAcceptor;

use crate::network::{plain::bind_any, tls::build_open_server_config};

/// One client is served at a time, for this long at most.
const TIMEOUT: Duration = Duration::from_secs(1);

/// Ends only after an error of its port.
pub(super) async fn serve(loaded: watch::Receiver<String>) {
    let listener = match bind_any(AGENT_PORT).await {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "the pooler's management port can't be opened"),
    };
    while let Ok((stream, _)) = listener.accept().await {
        let fingerprint = loaded.borrow().clone();
        if let Ok(Err(error)) = timeout(TIMEOUT, answer(stream, fingerprint)).await {
            tracing::debug!(%error, "a connection ended early");
        }
    }
}

async fn answer(stream: TcpStream, fingerprint: String) -> Result<(), Box<dyn Error + Send + Sync>> {
    let stream = TlsAcceptor::from(build_open_server_config(Path::new(paths::TLS))?).accept(stream).await?;
    let service = TowerToHyperService::new(Router::new().route(CERTIFICATES_PATH, get(Json(fingerprint))));
    Ok(http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), service).await?)
}
