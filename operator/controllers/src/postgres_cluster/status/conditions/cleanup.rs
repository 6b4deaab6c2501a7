//! The condition `CleanupProceeds`: whether the primary can reuse transaction IDs and remove WAL.

use pgherd_core::{agent_api::Wraparound, message::join_findings, postgres::quote::quote_identifier};
use pgherd_crds::{Reason, v1alpha1::conditions::CLEANUP_PROCEEDS};

use super::{Draft, StatusInput};
use crate::condition::Status;

/// Only there while it is False.
pub(super) fn cleanup_proceeds(input: &StatusInput<'_>) -> Option<Draft> {
    let Some(primary) = input.holder_status().filter(|status| status.is_primary) else {
        return input.published(CLEANUP_PROCEEDS).filter(|_| input.cluster.instances > 0).map(Draft::kept);
    };
    let (reason, danger) = primary.health.wraparound.as_ref().map(describe).unzip();
    let findings: Vec<String> = danger.into_iter().chain(primary.health.cleanup_blockers.iter().cloned()).collect();
    (!findings.is_empty()).then(|| {
        let message = format!("{}: {}", primary.pod, join_findings(&findings));
        Draft::new(CLEANUP_PROCEEDS, Status::False, reason.unwrap_or(Reason::CleanupBlocked), message)
    })
}

fn describe(wraparound: &Wraparound) -> (Reason, String) {
    let database = quote_identifier(&wraparound.database);
    if wraparound.is_reached {
        let message = format!(
            "PostgreSQL has no transaction IDs left, and refuses writes until the database {database} is vacuumed"
        );
        return (Reason::WraparoundReached, message);
    }
    let message = format!(
        "over half of all transaction or multixact IDs are used, and writes will stop unless the database {database} is vacuumed"
    );
    (Reason::WraparoundNear, message)
}
