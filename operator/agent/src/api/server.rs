//! The agent's HTTPS API. Every client shows a certificate of the cluster's CA; only the operator's may change anything.
//! The status is a copy of what is known, so it is answered at once even when PostgreSQL is frozen.

use std::{collections::BTreeSet, convert::Infallible, sync::Arc, time::Duration};

use axum::{
    Json, Router,
    body::{Body, Bytes},
    extract::{DefaultBodyLimit, Extension, State},
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use hyper_util::{
    rt::{TokioExecutor, TokioIo},
    server::conn::auto,
    service::TowerToHyperService,
};
use pgherd_backup::os::set_user_timeout;
use pgherd_core::{
    agent_api::{
        AgentError, ArchiveBarrier, BackupCheck, CLIENTS_PATH, ClientsQuestion, ClientsReport, FORMER_SERVER_PATH,
        FailsafeRequest, FormerHost, FormerServerQuestion, HEARTBEAT, InstanceStatus, MAX_SCRIPT_BYTES,
        MIGRATION_WITH_OPTIONS_PATH, MigrationReport, MigrationRequest, OPERATOR_CN, PagesRequest, PoolName,
        REPLICATION_ROLE, RestoreAnswer, RestoreQuestion, ScriptRecord, ScriptsReport, ScriptsRequest, SealRequest,
        UpgradeAnswer, UpgradeQuestion,
    },
    backup::local::{LOCAL_BACKUP_PATH, LocalBackupRequest},
    cluster::failsafe::PeerAck,
    load::FULL_POOLS_PATH,
    postgres::roles::{RolesReport, RolesRequest, tenants},
};
use pgherd_protocol::trust::CERTIFICATES_PATH;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::watch,
    time::timeout,
};
use tokio_rustls::TlsAcceptor;

use crate::{
    api::{
        local_backup::{LocalBackupError, begin},
        restore_check,
        roles::{RolesUnavailable, apply_roles},
    },
    archive::{
        restorability::recovery_window::check_backups,
        upload::barrier::{BarrierError, pass_archive_barrier},
    },
    base::{causes::describe_chain, clock::wall_time},
    features::{migration::migrate, scripts, upgrade, warming},
    leadership::failsafe::give::give_failsafe_ack,
    lease::failsafe_acks::FailsafeAckError,
    network::{
        plain::bind_any,
        tls::{build_server_config, parse_common_name, parse_issuer, read_withdrawn_issuer},
    },
    state::agent::Agent,
    steps::{
        rebuild::{RebuildError, rebuild},
        seal::{SealError, seal},
        standby::source_server::{QuestionError, clients::observe_clients, former::observe_former_server},
    },
};

/// A TLS handshake may take this long.
const HANDSHAKE: Duration = Duration::from_secs(5);

/// A client that acknowledges nothing for this long is gone, and with it what lasts as long as its connection.
const USER_TIMEOUT_MS: u32 = 30_000;

/// Common name of the client's certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ClientName(String);

/// Serves the API; never ends. Certificates that changed are used from the next connection on.
pub async fn serve(agent: Arc<Agent>, mut certificates: watch::Receiver<u64>) {
    loop {
        match bind_any(agent.layout.api_port).await {
            Ok(listener) => serve_on(Arc::clone(&agent), listener, &mut certificates).await,
            Err(error) => {
                tracing::error!(error = %error, port = agent.layout.api_port, "the agent's port can't be opened")
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// Serves on a listener until it fails.
pub async fn serve_on(agent: Arc<Agent>, listener: TcpListener, certificates: &mut watch::Receiver<u64>) {
    let folder = agent.layout.tls();
    let mut acceptor = None;
    loop {
        let (stream, _) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(error = %error, "failed to accept a connection");
                return;
            }
        };
        if acceptor.is_none() || certificates.has_changed().unwrap_or_default() {
            certificates.mark_unchanged();
            match build_server_config(&folder) {
                Ok(config) => acceptor = Some(TlsAcceptor::from(config)),
                Err(error) => {
                    tracing::error!(error = %describe_chain(&error), "failed to load the new server certificate; keeping the last one")
                }
            }
        }
        if let Err(error) = set_user_timeout(&stream, USER_TIMEOUT_MS) {
            tracing::debug!(error = %error, "no bound for what a client does not acknowledge");
        }
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(error = %error, "answers may wait for the client's acknowledgement");
        }
        let Some(acceptor) = acceptor.clone() else { continue };
        drop(tokio::spawn(serve_connection(acceptor, stream, Arc::clone(&agent), certificates.clone())));
    }
}

async fn serve_connection(
    acceptor: TlsAcceptor,
    stream: TcpStream,
    agent: Arc<Agent>,
    mut certificates: watch::Receiver<u64>,
) {
    let Ok(Ok(stream)) = timeout(HANDSHAKE, acceptor.accept(stream)).await else { return };
    let chain = stream.get_ref().1.peer_certificates();
    let Some(name) = chain.and_then(|chain| chain.first()).and_then(parse_common_name) else { return };
    let (issuer, folder) = (chain.and_then(|chain| chain.first()).and_then(parse_issuer), agent.layout.tls());
    let is_withdrawn =
        |_: &u64| issuer.is_some() && read_withdrawn_issuer(&folder).is_ok_and(|withdrawn| withdrawn == issuer);
    let service = TowerToHyperService::new(build_router(agent, name));
    let connection = auto::Builder::new(TokioExecutor::new()).http1_only();
    tokio::select! {
        served = connection.serve_connection(TokioIo::new(stream), service) => if let Err(error) = served {
            tracing::debug!(error = %error, "a connection ended early");
        },
        true = async { certificates.wait_for(is_withdrawn).await.is_ok() } => tracing::info!("closed a connection of the withdrawn CA"),
    }
}

/// The API's paths, for whoever showed a certificate of this name.
pub fn build_router(agent: Arc<Agent>, client: String) -> Router {
    Router::new()
        .route("/v1/status", get(show_status))
        .route(
            CERTIFICATES_PATH,
            get(async |State(agent): State<Arc<Agent>>| Json(agent.certificates.borrow().clone())),
        )
        .route("/v1/changes", post(await_change))
        .route("/v1/seal", post(post_seal))
        .route("/v1/vouch", post(post_failsafe_ack))
        .route("/v1/archive-barrier", post(post_barrier))
        .route("/v1/backup-check", post(post_backup_check))
        .route("/v1/rebuild", post(post_rebuild))
        .route("/v1/restore-check", post(post_restore_check))
        .route("/v2/upgrade-check", post(post_upgrade_check))
        .route(MIGRATION_WITH_OPTIONS_PATH, post(post_migration))
        .route(CLIENTS_PATH, post(post_clients))
        .route(FORMER_SERVER_PATH, post(post_former_server))
        .route("/v1/wake", post(post_wake))
        .route("/v1/warm", post(post_warm))
        .route(FULL_POOLS_PATH, post(post_full_pools))
        .route("/v1/buffered-pages", post(post_buffered_pages))
        .route("/v1/roles", post(post_roles))
        .route(tenants::PATH, post(post_roles))
        // JSON needs up to six bytes for a character.
        .route("/v1/scripts", post(post_scripts).layer(DefaultBodyLimit::max(6 * MAX_SCRIPT_BYTES)))
        .route("/v1/script-records", post(post_script_records))
        .route(LOCAL_BACKUP_PATH, post(post_backup))
        .layer(Extension(ClientName(client)))
        .with_state(agent)
}

/// An error answer.
struct Refusal(StatusCode, String);

impl IntoResponse for Refusal {
    fn into_response(self) -> Response {
        (self.0, Json(AgentError { error: self.1 })).into_response()
    }
}

fn check_operator(client: &ClientName) -> Result<(), Refusal> {
    if client.0 == OPERATOR_CN {
        Ok(())
    } else {
        Err(Refusal(StatusCode::FORBIDDEN, "only the operator may do this".to_owned()))
    }
}

fn check_instance(client: &ClientName) -> Result<(), Refusal> {
    if [OPERATOR_CN, REPLICATION_ROLE].contains(&client.0.as_str()) {
        Ok(())
    } else {
        Err(Refusal(StatusCode::FORBIDDEN, "only the cluster's own instances may do this".to_owned()))
    }
}

async fn show_status(State(agent): State<Arc<Agent>>) -> Json<InstanceStatus> {
    let mut status = agent.board.status();
    status.failsafe_ack = agent.lease.failsafe_acks.show(status.member.as_ref());
    status.digest = Some(status.digest());
    Json(status)
}

async fn await_change(State(agent): State<Arc<Agent>>, Json(known): Json<u64>) -> Json<u64> {
    Json(timeout(HEARTBEAT, agent.board.await_change(known)).await.unwrap_or(known))
}

async fn post_seal(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(request): Json<SealRequest>,
) -> Result<Response, Refusal> {
    check_operator(&client)?;
    let report = seal(&agent, request.clone()).await.map_err(|error| {
        let code = match &error {
            SealError::Promised { .. } | SealError::Leads(_) | SealError::AckInForce(_) => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        tracing::warn!(error = %error, term = %request.term, "failed to seal for a failover");
        Refusal(code, error.to_string())
    })?;
    Ok(Json(report).into_response())
}

/// Any instance of the cluster may ask for a failsafe acknowledgement.
async fn post_failsafe_ack(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(request): Json<FailsafeRequest>,
) -> Result<Json<PeerAck>, Refusal> {
    check_instance(&client)?;
    let failsafe_ack = give_failsafe_ack(&agent, &request).await.map_err(|error| {
        let code = match &error {
            FailsafeAckError::Malformed(_) => StatusCode::BAD_REQUEST,
            FailsafeAckError::Refused(_) => StatusCode::CONFLICT,
            FailsafeAckError::Write { .. } | FailsafeAckError::Unreadable => StatusCode::SERVICE_UNAVAILABLE,
        };
        tracing::warn!(error = %describe_chain(&error), term = %request.term, pod = request.pod, "refused to confirm the primary");
        Refusal(code, describe_chain(&error))
    })?;
    Ok(Json(failsafe_ack))
}

async fn post_barrier(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
) -> Result<Json<ArchiveBarrier>, Refusal> {
    check_operator(&client)?;
    pass_archive_barrier(&agent).await.map(Json).map_err(|error| {
        let code = match &error {
            BarrierError::NotPrimary | BarrierError::NoStore => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        Refusal(code, describe_chain(&error))
    })
}

async fn post_backup_check(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(ids): Json<Vec<String>>,
) -> Result<Json<BackupCheck>, Refusal> {
    check_operator(&client)?;
    let check = check_backups(&agent, ids.into_iter().collect()).await;
    check.map(Json).map_err(|why| Refusal(StatusCode::SERVICE_UNAVAILABLE, why))
}

async fn post_rebuild(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
) -> Result<StatusCode, Refusal> {
    check_operator(&client)?;
    rebuild(&agent).await.map_err(|error| {
        let code = match &error {
            RebuildError::Refused(_) => StatusCode::CONFLICT,
            _ => StatusCode::SERVICE_UNAVAILABLE,
        };
        tracing::warn!(error = %describe_chain(&error), "failed to begin a rebuild");
        Refusal(code, describe_chain(&error))
    })?;
    Ok(StatusCode::NO_CONTENT)
}

async fn post_restore_check(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(question): Json<RestoreQuestion>,
) -> Result<Json<RestoreAnswer>, Refusal> {
    check_operator(&client)?;
    Ok(Json(restore_check::answer(&agent, question).await))
}

async fn post_upgrade_check(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(question): Json<UpgradeQuestion>,
) -> Result<Json<UpgradeAnswer>, Refusal> {
    check_operator(&client)?;
    Ok(Json(upgrade::answer(&agent, question).await))
}

async fn post_scripts(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(request): Json<ScriptsRequest>,
) -> Result<Json<ScriptsReport>, Refusal> {
    check_operator(&client)?;
    Ok(Json(scripts::answer(&agent, request).await))
}

async fn post_script_records(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
) -> Result<Json<Vec<ScriptRecord>>, Refusal> {
    check_operator(&client)?;
    scripts::list_records(&agent).await.map(Json).map_err(|error| Refusal(StatusCode::CONFLICT, error.to_string()))
}

async fn post_migration(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(request): Json<MigrationRequest>,
) -> Result<Json<MigrationReport>, Refusal> {
    check_operator(&client)?;
    let report = agent.migrator.await_or_explain(migrate(&agent, request)).await.map_err(|error| {
        let code = if error.needs_user() { StatusCode::CONFLICT } else { StatusCode::SERVICE_UNAVAILABLE };
        Refusal(code, describe_chain(&error))
    })?;
    Ok(Json(report))
}

async fn post_clients(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(question): Json<ClientsQuestion>,
) -> Result<Json<ClientsReport>, Refusal> {
    check_operator(&client)?;
    observe_clients(&agent, question).await.map(Json).map_err(refuse_question)
}

async fn post_former_server(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(question): Json<FormerServerQuestion>,
) -> Result<Json<Vec<FormerHost>>, Refusal> {
    check_operator(&client)?;
    observe_former_server(&agent, question).await.map(Json).map_err(refuse_question)
}

fn refuse_question(error: QuestionError) -> Refusal {
    let is_lasting = matches!(error, QuestionError::Source(_));
    Refusal(if is_lasting { StatusCode::CONFLICT } else { StatusCode::SERVICE_UNAVAILABLE }, describe_chain(&error))
}

async fn post_wake(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
) -> Result<StatusCode, Refusal> {
    check_operator(&client)?;
    let read = agent.lease.refresh().await;
    read.map_err(|error| Refusal(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?;
    agent.wake.notify_one();
    Ok(StatusCode::NO_CONTENT)
}

async fn post_warm(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
) -> Result<StatusCode, Refusal> {
    check_operator(&client)?;
    warming::begin(&agent).await;
    Ok(StatusCode::NO_CONTENT)
}

async fn post_full_pools(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(pools): Json<BTreeSet<PoolName>>,
) -> Result<StatusCode, Refusal> {
    check_operator(&client)?;
    agent.load.recorder().note_full_pools(pools, wall_time().as_millisecond());
    Ok(StatusCode::NO_CONTENT)
}

async fn post_buffered_pages(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(request): Json<PagesRequest>,
) -> Result<Bytes, Refusal> {
    check_instance(&client)?;
    let list = warming::answer_replica(&agent, request).await;
    list.map_err(|error| Refusal(StatusCode::SERVICE_UNAVAILABLE, describe_chain(&error)))
}

async fn post_roles(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(request): Json<RolesRequest>,
) -> Result<Json<RolesReport>, Refusal> {
    check_operator(&client)?;
    let report = apply_roles(&agent, &request).await.map_err(|error| {
        let code = match &error {
            RolesUnavailable::NotPrimary => StatusCode::CONFLICT,
            RolesUnavailable::Sql(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        Refusal(code, describe_chain(&error))
    })?;
    Ok(Json(report))
}

/// The Jobs that make backups show the certificate that replicas show; what they may read by replication they may have read here.
async fn post_backup(
    State(agent): State<Arc<Agent>>,
    Extension(client): Extension<ClientName>,
    Json(request): Json<LocalBackupRequest>,
) -> Result<Response, Refusal> {
    if client.0 != REPLICATION_ROLE {
        return Err(Refusal(StatusCode::FORBIDDEN, "only a backup's Job may do this".to_owned()));
    }
    let lines = begin(&agent, request).await.map_err(|error| {
        let code = match &error {
            LocalBackupError::Refused(_) | LocalBackupError::Busy => StatusCode::CONFLICT,
            LocalBackupError::Start(_) => StatusCode::SERVICE_UNAVAILABLE,
        };
        tracing::warn!(error = %describe_chain(&error), "failed to begin a backup from local files");
        Refusal(code, describe_chain(&error))
    })?;
    let pieces = futures::stream::unfold(lines, |mut lines| async move {
        lines.recv().await.map(|piece| (Ok::<_, Infallible>(piece), lines))
    });
    Ok(Body::from_stream(pieces).into_response())
}
