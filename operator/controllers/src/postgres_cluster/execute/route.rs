//! Role labels on pods, which decide where `<cluster>-rw` and `<cluster>-ro` lead. A policy may refuse them, and a webhook may have been on
//! the very node that is lost. Then [`super::pin`] leads the Services by name, and each reconcile tries the labels again.

use std::{collections::BTreeMap, time::Duration};

use k8s_openapi::api::core::v1::Pod;
use kube::{
    api::{Patch, PatchParams},
    runtime::events::EventType,
};
use pgherd_crds::names::{ROLE_PRIMARY, keys};
use serde_json::{Value, json};
use tokio::time::{Instant, timeout};

use super::{ExecuteError, Execution};
use crate::{
    postgres_cluster::decide::{Action, Plan, RoleChange, memory::LabelPause, pins::Labelled},
    telemetry::error_chain,
};

/// How long a label may take while clients or another step wait for it.
const SHORT_TIMEOUT: Duration = Duration::from_secs(2);
/// The same while nothing waits. A webhook has ten seconds by default, and the API server then names it.
const LONG_TIMEOUT: Duration = Duration::from_secs(12);
/// For how many milliseconds no label is tried after a first timeout, and after a repeated one.
const PAUSES_MS: (u64, u64) = (5_000, 30_000);

/// Why a label was not changed.
#[derive(Debug, thiserror::Error)]
pub(super) enum LabelError {
    #[error("{}", error_chain(.0))]
    Failed(Box<kube::Error>),
    #[error("the API server or an admission webhook did not answer in time")]
    TimedOut,
}

/// The labels that this reconcile could not change.
#[derive(Debug, Default)]
pub(super) struct Unchanged {
    /// The label that each of these pods needs.
    needs: BTreeMap<String, Option<&'static str>>,
    /// A request has timed out, so the reconcile waits for no further one.
    hangs: bool,
    /// A request of an earlier reconcile has timed out, and this reconcile tries none.
    is_paused: bool,
}

impl Unchanged {
    pub(super) fn is_empty(&self) -> bool {
        self.needs.is_empty()
    }
}

/// The merge patch for a role label. The UID makes the API server refuse it for another pod of the same name.
#[must_use]
pub fn build_role_patch(uid: &str, role: Option<&str>) -> Value {
    json!({"metadata": {"uid": uid, "labels": {keys::ROLE: role}}})
}

impl Execution<'_> {
    /// Clients reach the primary, and nothing else is to be done. Only then does a slow webhook get its time.
    fn is_calm(&self, plan: &Plan) -> bool {
        let is_served = |pod| self.observed.is_routed_to(pod) && self.observed.admitting_primary().is_some();
        plan.action == Action::Nothing && self.observed.holder_pod().map_or(self.cluster.standby.is_some(), is_served)
    }

    /// Begins the reconcile. After its pause, a label that has timed out is tried again only in a calm reconcile.
    pub(super) fn keep_pause(&mut self, plan: &Plan, pause: Option<&LabelPause>) {
        let now_ms = self.context.clock.now().monotonic_ms;
        if let Some(pause) = pause.filter(|pause| now_ms < pause.until_ms || !self.is_calm(plan)) {
            (self.unchanged.hangs, self.unchanged.is_paused) = (true, true);
            self.done.label_failure = Some(pause.why.clone());
        }
    }

    /// Ends the reconcile. If the Services have failed too, the labels may be the only way, and get no pause.
    pub(super) fn note_pause(&mut self, outcome: &Result<(), ExecuteError>, pause: &mut Option<LabelPause>) {
        if !self.unchanged.hangs || matches!(outcome, Err(ExecuteError::Route { .. })) {
            *pause = None;
        } else if !self.unchanged.is_paused {
            let until_ms =
                self.context.clock.now().monotonic_ms + if pause.is_some() { PAUSES_MS.1 } else { PAUSES_MS.0 };
            *pause = self.done.label_failure.clone().map(|why| LabelPause { until_ms, why });
        }
        self.done.label_failure.take_if(|_| self.unchanged.is_empty());
    }

    /// Changes the labels of the plan, or else the Services.
    pub(super) async fn follow_roles(&mut self, plan: &Plan) -> Result<(), ExecuteError> {
        let limit = if self.is_calm(plan) { LONG_TIMEOUT } else { SHORT_TIMEOUT };
        for change in &plan.roles {
            self.label_within(change, limit).await;
        }
        self.route_by_name().await
    }

    /// Changes the labels in this order, or else the Services. It fails only if neither can be changed.
    pub(super) async fn change_roles(&mut self, changes: &[RoleChange]) -> Result<(), ExecuteError> {
        self.label(changes).await;
        self.route_by_name().await
    }

    /// Tries to change the labels. [`Self::route_by_name`] must follow.
    pub(super) async fn label(&mut self, changes: &[RoleChange]) {
        for change in changes {
            self.label_within(change, SHORT_TIMEOUT).await;
        }
    }

    /// Tries one change, unless this reconcile has done so.
    async fn label_within(&mut self, change: &RoleChange, limit: Duration) {
        let is_primary = change.role == Some(ROLE_PRIMARY);
        if is_primary {
            // The reconcile may have elected another primary since it tried to label one.
            let others =
                self.unchanged.needs.iter_mut().filter(|(pod, needs)| **pod != change.pod && **needs == change.role);
            others.for_each(|(_, needs)| *needs = None);
        }
        let is_done = self.done.roles.get(&change.pod).is_some_and(|role| role.as_deref() == change.role);
        // Users' own Services select by the label, and must not lead to two primaries.
        let is_taken = |pod: &Labelled<'_>| pod.pod != change.pod && pod.has == change.role && pod.needs != pod.has;
        let is_futile = self.unchanged.hangs
            || self.unchanged.needs.contains_key(&change.pod)
            || (is_primary && self.list_labels().iter().any(is_taken));
        if is_done {
            self.unchanged.needs.remove(&change.pod);
            return;
        }
        if !is_futile {
            let began = Instant::now();
            match self.patch_role(change, limit).await {
                Ok(is_changed) => {
                    self.done.roles.extend(is_changed.then(|| (change.pod.clone(), change.role.map(str::to_owned))));
                    return;
                }
                Err(error) => {
                    // The API server may give up on a webhook before this reconcile does.
                    self.unchanged.hangs |= began.elapsed() >= SHORT_TIMEOUT;
                    self.note_failure(&change.pod, &error);
                }
            }
        }
        self.unchanged.needs.insert(change.pod.clone(), change.role);
    }

    fn note_failure(&mut self, pod: &str, error: &LabelError) {
        if self.done.label_failure.is_none() {
            let note = format!("the role label of {pod} can't be changed: {}", error_chain(error));
            self.tell(EventType::Warning, "LabelsNotChanged", note.clone());
            self.done.label_failure = Some(note);
        }
    }

    /// The labels as they are after the changes of this reconcile so far.
    pub(super) fn list_labels(&self) -> Vec<Labelled<'_>> {
        let pods = self.observed.pods.iter().map(|pod| {
            let has = self.done.roles.get(&pod.name).unwrap_or(&pod.role).as_deref();
            let needs = self.unchanged.needs.get(&pod.name).copied().unwrap_or(has);
            Labelled { pod: &pod.name, has, needs, is_ready: pod.ready && !pod.terminating }
        });
        pods.collect()
    }

    /// Changes one label, and takes no note of the outcome. False if that pod is gone.
    pub(super) async fn patch_role_briefly(&self, change: &RoleChange) -> Result<bool, LabelError> {
        if self.unchanged.hangs { Err(LabelError::TimedOut) } else { self.patch_role(change, SHORT_TIMEOUT).await }
    }

    /// Asks whether the label could be changed, and changes nothing.
    pub(super) async fn dry_run_role(&self, change: &RoleChange) -> Result<bool, LabelError> {
        if self.unchanged.hangs {
            return Err(LabelError::TimedOut);
        }
        self.send_role(change, &PatchParams::default().dry_run(), SHORT_TIMEOUT).await
    }

    async fn patch_role(&self, change: &RoleChange, limit: Duration) -> Result<bool, LabelError> {
        let is_changed = self.send_role(change, &PatchParams::default(), limit).await?;
        if is_changed {
            tracing::debug!(
                cluster = self.cluster.name,
                pod = change.pod,
                role = change.role,
                "changed the role label"
            );
        }
        Ok(is_changed)
    }

    async fn send_role(&self, change: &RoleChange, params: &PatchParams, limit: Duration) -> Result<bool, LabelError> {
        let (client, namespace) = (&self.context.client, &self.cluster.namespace);
        let send = async {
            let patch = Patch::Merge(build_role_patch(&change.uid, change.role));
            let Err(error) = client.patch::<Pod>(namespace, &change.pod, params, &patch).await else { return Ok(true) };
            // A missing pod and another UID give these codes, but so do policies. Only the pod itself tells them apart.
            let may_be_gone = matches!(&error, kube::Error::Api(status) if [404, 409, 422].contains(&status.code));
            let is_another = |pod: Option<Pod>| pod.and_then(|pod| pod.metadata.uid).as_ref() != Some(&change.uid);
            if may_be_gone && client.get(namespace, &change.pod).await.is_ok_and(is_another) {
                return Ok(false);
            }
            Err(LabelError::Failed(Box::new(error)))
        };
        timeout(self.context.api_timeout(limit), send).await.unwrap_or(Err(LabelError::TimedOut))
    }
}
