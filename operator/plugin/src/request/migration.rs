//! The request for the cutover of a migration. Pure.

use pgherd_crds::v1alpha1::postgres_cluster::{Migration, MigrationPhase, MigrationStatus, WritesGo};
use serde_json::{Value, json};

use crate::{cli::MoveWrites, diagnosis::is_unread, objects::Cluster};

#[derive(Clone, Debug)]
pub(crate) struct CutoverRequest {
    pub to: WritesGo,
    /// The fields of `spec.migration` that it sets.
    fields: Value,
    /// What `writes` and `force` were before.
    before: (Option<WritesGo>, Option<bool>),
}

impl CutoverRequest {
    pub(crate) fn new(call: &MoveWrites, spec: &Migration, status: &MigrationStatus) -> Self {
        let to = if call.back { WritesGo::Source } else { WritesGo::Here };
        let mut fields = json!({"writes": to});
        if call.force || status.error.is_some() {
            fields["attempt"] = json!(spec.attempt.unwrap_or_default() + 1);
        }
        // A `force` of an earlier call must not hold for this one.
        if call.force || spec.force.is_some() {
            fields["force"] = json!(call.force.then_some(true));
        }
        let (accepted, left_out) = (&call.accepted, spec.leave_out.clone().unwrap_or_default());
        if let Some(time) = accepted.max_extra_pause {
            fields["maxExtraPauseSeconds"] = json!(time.as_secs());
        }
        if let Some(all) = add(spec.accepted_superusers.clone(), &accepted.accept_superuser) {
            fields["acceptedSuperusers"] = all;
        }
        for (name, known, more) in [
            ("rows", left_out.rows, &accepted.leave_out_rows),
            ("largeObjects", left_out.large_objects, &accepted.leave_out_large_objects),
            ("logins", left_out.logins, &accepted.leave_out_login),
        ] {
            if let Some(all) = add(known, more) {
                fields["leaveOut"][name] = all;
            }
        }
        Self { to, fields, before: (spec.writes, spec.force) }
    }

    pub(super) fn build_patch(&self) -> Value {
        json!({"spec": {"migration": self.fields}})
    }

    pub(crate) fn is_done(&self, status: &MigrationStatus) -> bool {
        status.phase == if self.to == WritesGo::Here { MigrationPhase::Leading } else { MigrationPhase::Following }
    }

    /// The operator has said that it waits, so it would perform the cutover later. Without an answer, the cutover may be under way, and taking
    /// the request back would cause a second cutover. A cutover that has failed is not repeated anyway.
    pub(super) fn is_open(&self, cluster: &Cluster) -> bool {
        let Some(spec) = &cluster.spec.migration else { return false };
        let is_ours = spec.writes == Some(self.to)
            && (self.before.0.unwrap_or_default() != self.to || spec.force != self.before.1);
        let waits = |status: &MigrationStatus| !self.is_done(status) && status.error.is_none();
        is_ours && find_answer(cluster).is_some_and(waits)
    }

    pub(super) fn build_withdrawal(&self) -> Value {
        json!({"spec": {"migration": {"writes": self.before.0, "force": null}}})
    }
}

/// `status.migration`, if it is about the present spec.
pub(crate) fn find_answer(cluster: &Cluster) -> Option<&MigrationStatus> {
    let status = cluster.status.migration.as_ref().filter(|_| !is_unread(cluster))?;
    (status.observed_generation >= cluster.metadata.generation).then_some(status)
}

/// A merge patch replaces a list, so this is the whole list. None if nothing is added.
fn add(known: Option<Vec<String>>, more: &[String]) -> Option<Value> {
    let mut all = known.unwrap_or_default();
    for name in more {
        if !all.contains(name) {
            all.push(name.clone());
        }
    }
    (!more.is_empty()).then(|| json!(all))
}
