//! Pods that run with something that only a restart changes.

use pgherd_core::agent_api::InstanceStatus;
use pgherd_crds::{PostgresClusterStatus, v1alpha1::conditions::AGENTS_SUPPORTED};

use super::{Observed, ObservedPod};

/// What it runs with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outdated<'a> {
    /// An earlier template of the StatefulSet: image, resources, Secrets or scheduling.
    Template,
    /// Volumes of another class, or fewer of them.
    Volumes,
    /// Earlier values of these parameters.
    Parameters(Vec<&'a str>),
}

/// The pods whose agents are too old for this operator. Once that is published, a silent pod counts too, unless it was made anew.
#[must_use]
pub fn list_outdated_agents(observed: &Observed, published: &PostgresClusterStatus) -> Vec<String> {
    let is_known = published.condition(AGENTS_SUPPORTED).is_some();
    let is_outdated = |pod: &&ObservedPod| match pod.status() {
        Some(status) => status.is_agent_outdated(),
        None => is_known && pod.revision != observed.template.revision,
    };
    observed.pods.iter().filter(is_outdated).map(|pod| pod.name.clone()).collect()
}

/// None for a pod that is as it should be, as far as is known.
#[must_use]
pub fn find_outdated<'a>(
    observed: &Observed,
    pod: &'a ObservedPod,
    primary: Option<&InstanceStatus>,
) -> Option<Outdated<'a>> {
    let revision = observed.template.revision.as_ref();
    if revision.is_some() && pod.revision.is_some() && pod.revision.as_ref() != revision {
        return Some(Outdated::Template);
    }
    if pod.volume_change.is_some() {
        return Some(Outdated::Volumes);
    }
    let names = name_parameters(pod.status()?, primary);
    (!names.is_empty()).then_some(Outdated::Parameters(names))
}

/// Those that a restart of this instance changes. Where the primary has more of one than is configured, its standbys need as much.
fn name_parameters<'a>(status: &'a InstanceStatus, primary: Option<&InstanceStatus>) -> Vec<&'a str> {
    let is_needed = |name: &&String| primary.is_some_and(|primary| primary.raised_parameters.contains(name));
    let raised = status.raised_parameters.iter().filter(|name| status.is_primary || !is_needed(name));
    status.pending_restart.iter().chain(raised).map(String::as_str).collect()
}

/// A restart would change this instance of a standby. Raised parameters don't count, because its source decides on those.
#[must_use]
pub fn is_outdated_follower(observed: &Observed, pod: &ObservedPod) -> bool {
    find_outdated(observed, pod, None) == Some(Outdated::Template)
        || pod.status().is_some_and(|it| !it.pending_restart.is_empty())
}
