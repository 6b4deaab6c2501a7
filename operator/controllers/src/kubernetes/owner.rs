//! Owner references, and whether an object that exists already is ours. An object of another owner is never adopted.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::Resource;
use pgherd_crds::names::{MANAGER, keys};

/// The controlling owner reference to `owner`; none while it has no name or UID.
#[must_use]
pub fn controller_reference<K>(owner: &K) -> Option<OwnerReference>
where
    K: Resource<DynamicType = ()>,
{
    owner.controller_owner_ref(&())
}

/// True if the object's controller is the object with this UID.
#[must_use]
pub fn is_controlled_by(meta: &ObjectMeta, uid: &str) -> bool {
    meta.owner_references.iter().flatten().any(|owner| owner.controller == Some(true) && owner.uid == uid)
}

/// True if pgherd made the object for a cluster of this name, and it has no controller: an earlier cluster left it, or it was restored
/// from a copy.
#[must_use]
pub fn is_orphan_of(meta: &ObjectMeta, cluster: &str) -> bool {
    let has =
        |key: &str, value: &str| meta.labels.as_ref().and_then(|labels| labels.get(key)).is_some_and(|it| it == value);
    let is_free = meta.owner_references.iter().flatten().all(|owner| owner.controller != Some(true));
    is_free && has(keys::MANAGED_BY, MANAGER) && has(keys::CLUSTER, cluster)
}
