//! The pods of an example, as a view of the cluster borrows them.

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::InstanceStatus,
    cluster::{
        register::Register,
        view::{ClusterView, PodView},
    },
};

/// A pod, and what its agent says.
#[derive(Clone, Debug)]
pub(crate) struct Pod {
    pub(crate) uid: String,
    pub(crate) status: Option<InstanceStatus>,
}

/// The pods, by name.
pub(crate) type Pods = BTreeMap<String, Pod>;

pub(crate) fn view<'a>(register: &'a Register, pods: &'a Pods) -> ClusterView<'a> {
    let view = |(name, pod): (&'a String, &'a Pod)| {
        (name.as_str(), PodView { uid: pod.uid.as_str(), status: pod.status.as_ref() })
    };
    ClusterView { register, pods: pods.iter().map(view).collect() }
}
