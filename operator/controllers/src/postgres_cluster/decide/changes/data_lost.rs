//! The register names a primary, but no instance has found data that can start. Waiting can't end that, so the status has to say it. Pure.

use pgherd_crds::{Reason, names};

use super::PlanInput;
use crate::{
    pod::claims::{ClaimName, VolumeKind},
    postgres_cluster::decide::{StalledCondition, unusable::find_unusable},
};

/// None while one of `replicas` instances has data or may have some.
pub(super) fn find_data_lost(input: &PlanInput<'_>, replicas: u32) -> Option<StalledCondition> {
    let (cluster, observed, register) = (input.cluster, input.observed, input.view.register);
    let system = register.system_id.as_ref()?;
    // A holder without a member is about to make its data directory, and in a rollback it is about to get its former one back.
    let holder = register.holder.as_ref().filter(|holder| holder.member.is_some() && !register.is_rolling_back())?;
    let is_empty = |pod: &str| observed.pod(pod).and_then(|pod| pod.status()).is_some_and(|status| status.has_no_data);
    let wanted = (0..replicas).map(|ordinal| names::pod(&cluster.name, ordinal));
    if !wanted.chain(observed.pods.iter().map(|pod| pod.name.clone())).all(|pod| is_empty(&pod)) {
        return None;
    }
    if let Some(stall) = find_unusable(observed, |_| true) {
        return Some(stall);
    }
    let mut message = format!(
        "no instance holds the data of this cluster (system identifier {system}): the volume of {}, the last primary, is empty, and \
         pgherd does not begin with an empty database. If the old volume still exists, hibernate the cluster and bind the claim \
         {} to it again. Otherwise {}",
        holder.pod,
        VolumeKind::Data.name_claim(&holder.pod),
        cluster.advise_after_loss()
    );
    let is_unused = |claim: &&String| {
        let pod = ClaimName::parse(claim).filter(|name| name.kind == VolumeKind::Data).map(|name| name.pod);
        pod.and_then(|pod| names::ordinal(&cluster.name, pod)).is_some_and(|ordinal| ordinal >= replicas)
    };
    let unused: Vec<&str> = observed.volumes.keys().filter(is_unused).map(String::as_str).collect();
    if !unused.is_empty() {
        message.push_str(&format!(". Older data may be on {}, left by a scale-down", unused.join(", ")));
    }
    Some(StalledCondition::new(Reason::DataLost, message))
}

#[cfg(test)]
mod tests {
    use pgherd_core::agent_api::InstanceStatus;

    use super::*;
    use crate::postgres_cluster::{
        decide::{Memory, decide},
        observe::testing::{at, empty_agent, replica, settled},
        test_support::{MINIMAL, validated},
    };

    #[test]
    fn the_data_is_lost_only_when_every_instance_has_found_its_volume_empty() {
        let stall_with = |last: Option<InstanceStatus>| {
            let mut seen = settled(at(1), "1", 0);
            for (pod, answer) in seen.pods.iter_mut().zip([Some(empty_agent(0)), Some(empty_agent(1)), last]) {
                pod.answer = answer.map(Box::new);
            }
            decide(&validated(MINIMAL), &seen, &mut Memory::default(), at(1)).stalled.map(|stall| stall.reason)
        };
        assert_eq!(stall_with(Some(empty_agent(2))), Some(Reason::DataLost));
        assert_eq!(stall_with(Some(replica(2))), None);
        assert_eq!(
            stall_with(Some(InstanceStatus { has_no_data: false, ..empty_agent(2) })),
            None,
            "it has not looked yet"
        );
        assert_eq!(stall_with(None), None);
    }
}
