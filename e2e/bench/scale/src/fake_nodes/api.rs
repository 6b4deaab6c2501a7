//! An agent's HTTPS API, as far as the operator uses it for a cluster without backups.

use std::{error::Error as _, io, sync::Arc};

use axum::{
    Json, Router,
    extract::{Request, State},
    http::{StatusCode, Uri},
    middleware::{Next, from_fn_with_state},
    response::Response,
    routing::{get, post},
};
use hyper::server::conn::http1;
use hyper_util::{rt::TokioIo, service::TowerToHyperService};
use pgherd_core::{
    agent_api::{HEARTBEAT, InstanceStatus, SealReport, SealRequest},
    postgres::roles::{RolesReport, RolesRequest},
};
use tokio::{
    net::{TcpListener, TcpStream},
    time::{Instant, sleep},
};
use tokio_rustls::TlsAcceptor;

use super::{Agent, accept_all};
use crate::error::Error;

pub(super) async fn serve(agent: Arc<Agent>, listener: TcpListener, tls: TlsAcceptor) {
    let mut router = Router::new()
        .route("/v1/status", get(show_status))
        .route("/v1/seal", post(seal))
        .route("/v1/wake", post(wake))
        .route("/v1/roles", post(apply_roles));
    if !agent.fleet.args.released_agents {
        router = router.route("/v1/changes", post(await_change));
    }
    let fleet = Arc::clone(&agent.fleet);
    let router = router.fallback(refuse).layer(from_fn_with_state(Arc::clone(&agent), pass)).with_state(agent.clone());
    accept_all(fleet, listener, move |stream| converse(Arc::clone(&agent), stream, tls.clone(), router.clone())).await;
}

async fn converse(agent: Arc<Agent>, stream: TcpStream, tls: TlsAcceptor, router: Router) -> io::Result<()> {
    agent.wait_for(|instance| !instance.is_silent()).await;
    let stream = TokioIo::new(tls.accept(stream).await?);
    http1::Builder::new().serve_connection(stream, TowerToHyperService::new(router)).await.map_err(|error| {
        let kind = match error.source().and_then(|source| source.downcast_ref::<io::Error>()) {
            Some(source) => source.kind(),
            None if error.is_incomplete_message() => io::ErrorKind::UnexpectedEof,
            None => io::ErrorKind::Other,
        };
        io::Error::new(kind, error)
    })
}

/// A node that is cut off closes no connection: requests and answers just don't arrive.
async fn pass(State(agent): State<Arc<Agent>>, request: Request, next: Next) -> Response {
    agent.wait_for(|instance| !instance.is_silent()).await;
    agent.cluster.seen().note_request(agent.ordinal);
    let answer = next.run(request).await;
    agent.wait_for(|instance| !instance.is_silent()).await;
    answer
}

async fn show_status(State(agent): State<Arc<Agent>>) -> Json<InstanceStatus> {
    let has_digest = !agent.fleet.args.released_agents;
    Json(agent.look(|own| InstanceStatus { digest: has_digest.then_some(own.digest), ..own.status.clone() }))
}

async fn await_change(State(agent): State<Arc<Agent>>, Json(known): Json<u64>) -> Json<u64> {
    tokio::select! {
        () = agent.wait_for(|instance| instance.digest != known) => {}
        () = sleep(HEARTBEAT) => {}
    }
    Json(agent.look(|instance| instance.digest))
}

async fn seal(
    State(agent): State<Arc<Agent>>,
    Json(request): Json<SealRequest>,
) -> Result<Json<SealReport>, StatusCode> {
    agent.cluster.seen().tally.sealed_at.get_or_insert_with(Instant::now);
    let mut report = None;
    agent.change(|instance| report = instance.seal(request.term));
    report.map(Json).ok_or(StatusCode::CONFLICT)
}

async fn wake(State(agent): State<Arc<Agent>>) -> StatusCode {
    agent.wake.notify_one();
    StatusCode::NO_CONTENT
}

async fn refuse(State(agent): State<Arc<Agent>>, path: Uri) -> StatusCode {
    agent.fleet.complain(&agent.cluster.name, &Error::Missing(format!("the fake agent's {path}")));
    StatusCode::NOT_FOUND
}

/// The request is read, or its connection could not be used again.
async fn apply_roles(Json(_): Json<RolesRequest>) -> Json<RolesReport> {
    Json(RolesReport { replaced: Some(Vec::new()), ..RolesReport::default() })
}
