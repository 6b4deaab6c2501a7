//! Finalizers: an object that has one stays until what belongs to it is gone.

use std::fmt::Debug;

use kube::{
    Api, Resource, ResourceExt,
    api::{Patch, PatchParams},
};
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::context::Context;
use crate::kubernetes::answers::is_gone;

/// The object has it.
pub(super) fn has_finalizer(object: &impl Resource, finalizer: &str) -> bool {
    object.finalizers().iter().any(|found| found == finalizer)
}

/// Adds or removes it; others' stay. The patch comes back as a change.
pub(super) async fn set_finalizer<K>(
    context: &Context,
    api: &Api<K>,
    object: &K,
    finalizer: &str,
    wanted: bool,
) -> kube::Result<()>
where
    K: Resource + Clone + Debug + DeserializeOwned,
{
    let mut finalizers = object.finalizers().to_vec();
    finalizers.retain(|found| found != finalizer);
    finalizers.extend(wanted.then(|| finalizer.to_owned()));
    // The version makes the API server refuse the list if somebody else changed it meanwhile.
    let version = object.resource_version();
    let patch = json!({ "metadata": { "finalizers": finalizers, "resourceVersion": version, "uid": object.uid() } });
    context.metrics.api_writes.inc();
    match api.patch(&object.name_any(), &PatchParams::default(), &Patch::Merge(&patch)).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if is_gone(&status) => Ok(()),
        Err(error) => Err(error),
    }
}
