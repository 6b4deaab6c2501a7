//! The part of a spec that instances take up with a restart.

use pgherd_crds::{PostgresCluster, PostgresClusterSpec};
use serde_json::{Map, Value, json};

use crate::kubernetes::decode::Decode;

use super::extensions::{self, ExtensionImages};

/// Fields of the spec, as pointers into its JSON.
const FIELDS: [&str; 16] = [
    "/image",
    "/version",
    "/resources",
    "/env",
    "/files",
    "/postgresql/parameters",
    extensions::POINTER,
    "/nodeSelector",
    "/tolerations",
    "/affinity",
    "/topologySpreadConstraints",
    "/priorityClassName",
    "/imagePullSecrets",
    "/serviceAccount",
    "/storage/storageClassName",
    "/walStorage/storageClassName",
];
/// Pods mount these Secrets, and a token for Azure. A pod starts without them, so they are never put back.
const SECRETS: [&str; 4] = [
    "/backup/objectStore/azure/clientId",
    "/backup/objectStore/credentialsSecretRef/name",
    "/backup/objectStore/caSecretRef/name",
    "/backup/encryption/identitySecretRef/name",
];

/// That there is one at all; its size changes while instances run.
const WAL_STORAGE: &str = "/walStorage";

/// What there is of these fields, by pointer.
#[must_use]
pub fn find_rolled_fields(cluster: &PostgresCluster) -> Map<String, Value> {
    let spec = serde_json::to_value(&cluster.spec).unwrap_or_default();
    let present = FIELDS.iter().chain(&SECRETS).filter_map(|field| Some(((*field).to_owned(), spec.pointer(field)?)));
    let wal_storage = spec.get("walStorage").map(|_| (WAL_STORAGE.to_owned(), Value::Bool(true)));
    let mut fields: Map<String, Value> =
        present.map(|(field, value)| (field, value.clone())).chain(wal_storage).collect();
    // The pods may have to keep an image that the spec has lost.
    match ExtensionImages::of(cluster).images.as_slice() {
        [] => fields.remove(extensions::POINTER),
        images => fields.insert(extensions::POINTER.to_owned(), json!(images)),
    };
    fields
}

/// The spec with these fields as they were in an earlier one.
#[must_use]
pub fn replace_fields(spec: &PostgresClusterSpec, worked: &Map<String, Value>) -> Option<PostgresClusterSpec> {
    let mut spec = serde_json::to_value(spec).ok()?;
    if !worked.contains_key(WAL_STORAGE) {
        spec.as_object_mut()?.remove("walStorage");
    }
    for field in FIELDS {
        let (parent, key) = field.rsplit_once('/')?;
        let value = worked.get(field);
        if value.is_some() && spec.pointer(parent).is_none() {
            spec.as_object_mut()?.insert(parent.trim_start_matches('/').to_owned(), Value::Object(Map::new()));
        }
        let Some(parent) = spec.pointer_mut(parent).and_then(Value::as_object_mut) else { continue };
        match value {
            Some(value) => _ = parent.insert(key.to_owned(), value.clone()),
            None => _ = parent.remove(key),
        }
    }
    PostgresClusterSpec::decode_value(&spec).ok()
}
