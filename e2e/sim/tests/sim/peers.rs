//! The way to an agent's API, for the operator and for other agents. What is answered is the agent's own.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use http::{Method, Request, StatusCode, header::CONTENT_TYPE};
use http_body_util::{BodyExt, Full};
use pgherd_agent::{
    api::server::build_router,
    lease::peers::{PeerError, PeerTransport},
};
use pgherd_core::{
    agent_api::{AgentError, FailsafeRequest, InstanceStatus, REPLICATION_ROLE, SealRequest},
    cluster::failsafe::PeerAck,
};
use tokio::sync::oneshot;
use tower::ServiceExt;

use crate::{instance::Instance, mutants::report_unsealed, restores, scope::Node, world::World};

/// What the agent answers to whoever shows a certificate of this name.
pub(crate) async fn answer(
    on: &Arc<Instance>,
    client: &str,
    method: &Method,
    path: &str,
    body: &Bytes,
) -> (StatusCode, Bytes) {
    let mutant = on.world.mutant;
    if path == "/v1/seal" && !mutant.seals() {
        let request: SealRequest = serde_json::from_slice(body).unwrap();
        return match report_unsealed(&on.agent, request.term) {
            Some(report) => (StatusCode::OK, serde_json::to_vec(&report).unwrap().into()),
            None => (StatusCode::SERVICE_UNAVAILABLE, Bytes::new()),
        };
    }
    if path == "/v1/restore-check" {
        return (StatusCode::OK, restores::possible().to_string().into());
    }
    let request = Request::builder().method(method).uri(path).header(CONTENT_TYPE, "application/json");
    let request = request.body(Full::new(body.clone())).unwrap();
    let response = build_router(Arc::clone(&on.agent), client.to_owned()).oneshot(request).await.unwrap();
    let status = response.status();
    let body = response.into_body().collect().await.unwrap().to_bytes();
    if let Some(edit) = mutant.find_status_edit().filter(|_| path == "/v1/status") {
        let mut shown: InstanceStatus = serde_json::from_slice(&body).unwrap();
        edit(&mut shown);
        return (status, serde_json::to_vec(&shown).unwrap().into());
    }
    (status, body)
}

/// The way from one agent to the others.
pub(crate) struct Peers {
    pub(crate) world: Arc<World>,
    pub(crate) node: Node,
    pub(crate) pod: String,
}

#[async_trait]
impl PeerTransport for Peers {
    async fn look_up(&self, _peer: &str) {}

    async fn ask_for_ack(&self, peer: &str, request: &FailsafeRequest) -> Result<PeerAck, PeerError> {
        let world = &self.world;
        world.while_frozen(self.node).await;
        let refused = || PeerError::Connect(std::io::ErrorKind::ConnectionRefused.into());
        // By the address that it was last found at; a pod that was made again has another.
        let find = || world.running().into_iter().rev().find(|instance| instance.pod == peer);
        let there = find().map(|instance| instance.scope.node).ok_or_else(refused)?;
        let random = world.random.fork(&format!("{} asks {peer}", self.pod));
        world.net.travel(&random, self.node, there).await;
        let instance = find().ok_or_else(refused)?;
        let (reply, answered) = oneshot::channel();
        let (server, body) = (Arc::clone(&instance), Bytes::from(serde_json::to_vec(request).unwrap()));
        instance.scope.spawn(async move {
            // Whoever asked may have given up.
            let _ = reply.send(answer(&server, REPLICATION_ROLE, &Method::POST, "/v1/vouch", &body).await);
        });
        let (status, body) = answered.await.map_err(|_| PeerError::Exchange("connection reset".to_owned()))?;
        world.net.travel(&random, there, self.node).await;
        if status == StatusCode::OK {
            return Ok(serde_json::from_slice(&body).unwrap());
        }
        Err(PeerError::Refused(serde_json::from_slice::<AgentError>(&body).unwrap().error))
    }
}
