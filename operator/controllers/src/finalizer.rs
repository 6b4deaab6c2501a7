//! Finalizers: an object that has one stays until what belongs to it is gone.

use kube::{Resource, ResourceExt};
use serde_json::json;

use crate::context::Context;
use crate::kubernetes::{answers::is_gone, client::Kind};

/// The object has it.
pub(super) fn has_finalizer(object: &impl Resource, finalizer: &str) -> bool {
    object.finalizers().iter().any(|found| found == finalizer)
}

/// Adds or removes it; others' stay. The patch comes back as a change.
pub(super) async fn set_finalizer<K: Kind>(
    context: &Context,
    object: &K,
    finalizer: &str,
    wanted: bool,
) -> kube::Result<()> {
    let mut finalizers = object.finalizers().to_vec();
    finalizers.retain(|found| found != finalizer);
    finalizers.extend(wanted.then(|| finalizer.to_owned()));
    // The version makes the API server refuse the list if somebody else changed it meanwhile.
    let version = object.resource_version();
    let patch = json!({ "metadata": { "finalizers": finalizers, "resourceVersion": version, "uid": object.uid() } });
    match context.client.merge::<K>(&object.namespace().unwrap_or_default(), &object.name_any(), patch).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(status)) if is_gone(&status) => Ok(()),
        Err(error) => Err(error),
    }
}
