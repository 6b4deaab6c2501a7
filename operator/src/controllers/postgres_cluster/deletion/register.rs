//! A Lease without an owner, as a restored copy of the namespace has it. It gets one, so that it goes with its cluster.
//!
//! A copy may be older than the volumes, and name a primary and voters that lack later commits. So its register is emptied, and made
//! again from what the instances hold.

use pgherd_core::cluster::register::Register;

use super::{DeletionMemory, RETRY_MS};
use crate::{
    context::Context,
    controllers::postgres_cluster::{observe::Observed, validate::ValidatedCluster},
    kubernetes::{
        owner::is_orphan_of,
        register::{RegisterClient, RegisterError, WriteOutcome},
    },
    telemetry::error_chain,
};

/// Comes before any decision on `observed`.
///
/// # Errors
/// A copied register was replaced, or could not be: the round must begin again.
pub(in crate::controllers::postgres_cluster) async fn take_over_register(
    context: &Context,
    cluster: &ValidatedCluster,
    observed: &mut Observed,
    memory: &mut DeletionMemory,
) -> Result<(), RegisterError> {
    let orphan = observed.register.as_ref().filter(|stored| is_orphan_of(&stored.lease.metadata, &cluster.name));
    let Some(stored) = orphan else { return Ok(()) };
    let client = RegisterClient::new(context.client.clone(), &cluster.namespace);
    let register = &stored.view.register;
    let is_copy = cluster.status.system_id.is_none() && register.holder.is_some() && observed.holder_pod().is_none();
    if is_copy && !may_mix_versions(register) {
        // With the system identifier, a cluster whose volumes did not come back does not begin empty.
        let emptied = Register {
            system_id: register.system_id.clone(),
            used_restores: register.list_used_restores(),
            ..Register::default()
        };
        context.metrics.api_writes.inc();
        client.replace(&cluster.name, stored, &emptied, &cluster.timings).await?;
        // The claims are observed only while the register names no holder.
        return Err(RegisterError::Conflict);
    }
    if memory.lease_refused_ms.is_some_and(|at_ms| observed.read_at_ms.saturating_sub(at_ms) < RETRY_MS) {
        return Ok(());
    }
    context.metrics.api_writes.inc();
    match client.adopt(&cluster.name, stored, &cluster.owner).await {
        Ok(WriteOutcome::Written(stored)) => observed.register = Some(*stored),
        Ok(WriteOutcome::Conflict) => {}
        // That must not hold up a failover.
        Err(error) => {
            memory.lease_refused_ms = Some(observed.read_at_ms);
            tracing::warn!(
                error = error_chain(&error),
                "the Lease can't get an owner, so it would outlive its cluster"
            );
        }
    }
    Ok(())
}

/// Until a major upgrade is accepted, only the register tells the old data from the new.
fn may_mix_versions(register: &Register) -> bool {
    register.kept().is_some() || register.upgrade_of_term().is_some()
}
