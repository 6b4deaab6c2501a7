//! Requests by annotation on the PostgresCluster: asked about once more before they are carried out, because what was read
//! comes from a watch, and removed when they are dealt with.

use std::time::Duration;

use kube::{api::PatchParams, runtime::events::EventType};
use pgherd_crds::{
    PostgresCluster,
    names::keys,
    v1alpha1::postgres_cluster::{RequestPhase, RequestStatus},
};
use serde_json::json;
use tokio::time::sleep;

use super::Execution;
use crate::{
    kubernetes::{answers::is_denial, client::build_json_patch},
    postgres_cluster::decide::changes::{Answer, Request},
    telemetry::error_chain,
};

/// How often a removal is tried before the next reconcile has to.
const TRIES: u32 = 3;
/// Between two tries.
const PAUSE: Duration = Duration::from_millis(100);

impl Execution<'_> {
    /// True if the request is there now, and can be removed. Asked by a patch that changes nothing: a request that could
    /// not be removed would be carried out again and again.
    pub(super) async fn request_stands(&self, request: &Request) -> bool {
        self.patch_request(request, false).await == Some(true)
    }

    /// Removes the annotation, unless somebody has written another request meanwhile. True if it was removed now; None if
    /// that is not known, after a few tries.
    pub(super) async fn drop_request(&self, request: &Request) -> Option<bool> {
        for _ in 0..TRIES {
            if let Some(removed) = self.patch_request(request, true).await {
                return Some(removed);
            }
            sleep(PAUSE).await;
        }
        None
    }

    /// Removes what is dealt with; a refusal is told once.
    pub(super) async fn answer(&mut self, answers: &[Answer]) {
        for Answer { request, refused } in answers {
            if self.drop_request(request).await != Some(true) {
                continue;
            }
            if let Some(why) = refused {
                self.refuse(request, why);
            }
        }
    }

    /// Says why in the status and in an Event.
    pub(super) fn refuse(&mut self, request: &Request, why: &str) {
        let reason = match request.key {
            keys::FORCE_PROMOTE => "ForcePromotionRefused",
            keys::REBUILD => "RebuildRefused",
            keys::RESTART => "RestartRefused",
            keys::UPGRADE => "UpgradeRequestRefused",
            _ => "SwitchoverRefused",
        };
        self.tell(EventType::Warning, reason, format!("{}: {}: {why}", request.key, request.value));
        self.record_answer(request, RequestPhase::Refused, why);
    }

    pub(super) fn record_answer(&mut self, request: &Request, phase: RequestPhase, message: &str) {
        self.done.requests.push(RequestStatus {
            annotation: request.key.to_owned(),
            value: request.value.clone(),
            phase,
            message: message.to_owned(),
            at: self.context.clock.now().wall.to_string(),
        });
    }

    /// True if the request was there, false if it is gone or another one by now; None if the API server can't or won't say.
    async fn patch_request(&self, request: &Request, remove: bool) -> Option<bool> {
        let path = format!("/metadata/annotations/{}", request.key.replace('~', "~0").replace('/', "~1"));
        let mut operations = vec![
            json!({"op": "test", "path": "/metadata/uid", "value": self.cluster.uid}),
            json!({"op": "test", "path": path, "value": request.value}),
        ];
        if remove {
            operations.push(json!({"op": "remove", "path": path}));
        }
        let patch = match build_json_patch(operations) {
            Ok(patch) => patch,
            Err(error) => {
                tracing::error!(error = error_chain(&error), "failed to build a patch");
                return None;
            }
        };
        let (namespace, name) = (&self.cluster.namespace, &self.cluster.name);
        match self.context.client.patch::<PostgresCluster>(namespace, name, &PatchParams::default(), &patch).await {
            Ok(_) => Some(true),
            Err(kube::Error::Api(status)) if is_denial(&status) => {
                let note =
                    format!("{} waits, because pgherd may not remove that annotation: {}", request.key, status.message);
                let about = &self.cluster.reference;
                self.context.recorder.publish(about, EventType::Warning, "RequestNotRemoved", "Failover", &note);
                None
            }
            // The test failed.
            Err(kube::Error::Api(status)) if status.is_invalid() || status.is_not_found() || status.is_conflict() => {
                Some(false)
            }
            Err(error) => {
                let error = error_chain(&error);
                tracing::warn!(
                    cluster = self.cluster.name,
                    key = request.key,
                    error,
                    "failed to remove the annotation of a request"
                );
                None
            }
        }
    }
}
