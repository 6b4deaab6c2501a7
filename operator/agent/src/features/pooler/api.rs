//! The pooler's HTTPS API for the operator. Every client shows a certificate of the cluster's CA. No request changes anything.

use std::{error::Error, path::Path, time::Duration};

use axum::{
    Json, Router,
    extract::State,
    routing::{get, post},
    serve::Listener,
};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use pgherd_core::agent_api::{AGENT_PORT, POOLER_STATUS_PATH, REACH_PATH, paths};
use pgherd_protocol::trust::CERTIFICATES_PATH;
use tokio::{net::TcpStream, time::timeout};
use tokio_rustls::TlsAcceptor;

use super::{Shared, reachability::reach};
use crate::network::{plain::bind_any, tls::build_server_config};

const HANDSHAKE: Duration = Duration::from_secs(5);
/// A connection is closed after this time, so that none outlasts a withdrawn CA or a lost operator for long.
const LONGEST: Duration = Duration::from_secs(120);

/// Ends only if its port can't be opened.
pub(super) async fn serve(shared: Shared) {
    let mut listener = match bind_any(AGENT_PORT).await {
        Ok(listener) => listener,
        Err(error) => return tracing::error!(%error, "the pooler's management port can't be opened"),
    };
    let router = Router::new()
        .route(CERTIFICATES_PATH, get(async |State(shared): State<Shared>| Json(shared.loaded.borrow().clone())))
        .route(POOLER_STATUS_PATH, get(async |State(shared): State<Shared>| Json(shared.status.borrow().clone())))
        .route(
            REACH_PATH,
            post(async |State(shared): State<Shared>, Json(pod): Json<String>| Json(reach(&shared, &pod).await)),
        )
        .with_state(shared);
    loop {
        // axum's accept waits and tries again after an error.
        let (stream, _) = Listener::accept(&mut listener).await;
        let router = router.clone();
        drop(tokio::spawn(async move {
            if let Ok(Err(error)) = timeout(LONGEST, answer(stream, router)).await {
                tracing::debug!(%error, "a connection ended early");
            }
        }));
    }
}

async fn answer(stream: TcpStream, router: Router) -> Result<(), Box<dyn Error + Send + Sync>> {
    stream.set_nodelay(true)?;
    let acceptor = TlsAcceptor::from(build_server_config(Path::new(paths::TLS))?);
    let stream = timeout(HANDSHAKE, acceptor.accept(stream)).await??;
    Ok(http1::Builder::new().serve_connection(TokioIo::new(stream), TowerToHyperService::new(router)).await?)
}
