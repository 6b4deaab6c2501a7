//! A Lease without an owner, as a restored copy of the namespace has it. It gets one, so that it goes with its cluster.
//!
//! A copy may be older than the volumes, and name a primary and voters that lack later commits. So its register is emptied, and made
//! again from what the instances hold. The same happens to a Lease that has kept its owner, once a volume proves that it is old.

use pgherd_core::{agent_api::InstanceStatus, cluster::register::Register};
use pgherd_protocol::lease::RegisterError;

use super::{DeletionMemory, RETRY_MS};
use crate::{
    context::Context,
    kubernetes::{
        events::EventType,
        owner::is_orphan_of,
        register::{RegisterClient, WriteOutcome},
    },
    postgres_cluster::{observe::Observed, validate::ValidatedCluster},
    telemetry::error_chain,
};

/// Comes before any decision on `observed`.
///
/// # Errors
/// A copied register was replaced, or could not be: the reconcile must begin again.
pub(in crate::postgres_cluster) async fn take_over_register(
    context: &Context,
    cluster: &ValidatedCluster,
    observed: &mut Observed,
    memory: &mut DeletionMemory,
) -> Result<(), RegisterError> {
    let Some(stored) = &observed.register else { return Ok(()) };
    let (register, is_orphan) = (&stored.view.register, is_orphan_of(&stored.lease.metadata, &cluster.name));
    let later = find_later_member(cluster, observed);
    if !is_orphan && later.is_none() {
        return Ok(());
    }
    let client = RegisterClient::new(context.client.clone(), &cluster.namespace);
    let is_copy = cluster.status.system_id.is_none() && register.holder.is_some() && observed.holder_pod().is_none();
    if later.is_some() || is_copy && !may_mix_versions(register) {
        // With the system identifier, a cluster whose volumes did not come back does not begin empty.
        let emptied = Register {
            system_id: register.system_id.clone(),
            used_restores: register.list_used_restores(),
            ..Register::default()
        };
        // This fails if the register has advanced since it was read. So an answer that is merely newer than that read empties nothing.
        let outcome = client.replace(&cluster.name, stored, &emptied, &cluster.timings).await?;
        if let (WriteOutcome::Written(_), Some(InstanceStatus { pod, term, .. })) = (outcome, later) {
            let note = format!(
                "the Lease has gone back to term {}, but {pod} was part of term {term}. An election among all instances follows",
                register.term
            );
            context.recorder.publish(&cluster.reference, EventType::Warning, "LeaseOutdated", "Failover", &note);
        }
        // The claims are observed only while the register names no holder.
        return Err(RegisterError::Conflict);
    }
    if memory.lease_refused_ms.is_some_and(|at_ms| observed.read_at_ms.saturating_sub(at_ms) < RETRY_MS) {
        return Ok(());
    }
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

/// The instance that proves the register to be old, if the register may be made again.
fn find_later_member<'a>(cluster: &ValidatedCluster, observed: &'a Observed) -> Option<&'a InstanceStatus> {
    let view = observed.view().filter(|view| !cluster.suspended && !may_mix_versions(view.register))?;
    view.find_later_member()
}

/// Until a major upgrade is accepted, only the register tells the old data from the new.
fn may_mix_versions(register: &Register) -> bool {
    register.kept().is_some() || register.upgrade_of_term().is_some()
}

#[cfg(test)]
mod tests {
    use pgherd_core::cluster::register::{MemberId, Term};

    use super::*;
    use crate::postgres_cluster::{
        observe::testing::{at, settled},
        test_support::{MINIMAL, validated},
    };

    #[test]
    fn only_a_later_term_of_a_data_directory_that_the_register_names_proves_that_it_is_old() {
        let proves = |cluster: &ValidatedCluster, member: &str, term| {
            let mut observed = settled(at(1), "1", 0);
            let status = observed.pods[1].answer.as_mut().unwrap();
            (status.member, status.term) = (Some(MemberId(member.to_owned())), Term(term));
            find_later_member(cluster, &observed).is_some()
        };
        let cluster = validated(MINIMAL);
        assert!(proves(&cluster, "m1", 2));
        assert!(!proves(&cluster, "m1", 1));
        assert!(!proves(&cluster, "of an earlier cluster", 5));
        assert!(!proves(&ValidatedCluster { suspended: true, ..cluster }, "m1", 2));
    }
}
