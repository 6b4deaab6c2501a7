//! Writes a status whole: afterwards it has exactly the given fields, whoever wrote it before.
//!
//! A server-side apply removes only the fields that its own manager has set alone. The fields of a backup's Job, of a tool that restored
//! the object, or that a patch has written, would stay. So the answer is checked, and a status with leftovers is replaced. Replacing it
//! every time would take the fields from the manager, and after a rollback the previous release could not remove them.

use kube::{
    api::{GetParams, ObjectMeta, Patch, PatchParams},
    core::Request,
};
use serde::Serialize;
use serde_json::{Value, json};

use super::{ApiClient, Kind, build_json_patch, decode_metadata, locate_object};
use crate::{kubernetes::answers::is_gone_or_changed, telemetry::error_chain};

/// How often a status is sent to an object that keeps changing.
const ATTEMPTS: u32 = 5;

/// When the API server must refuse a status.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StatusGuard {
    /// If the object was deleted and created again. This is for a writer that does not build on what a watch shows.
    SameObject,
    /// If anything of the object has changed since it was read, so that an old status never overwrites a newer one.
    Unchanged,
}

/// One write, without the object's type.
struct StatusWrite<'a> {
    url: Request,
    /// `apiVersion` and `kind`.
    type_: Value,
    metadata: &'a ObjectMeta,
    status: Value,
    field_manager: &'a str,
}

impl StatusWrite<'_> {
    fn name(&self) -> &str {
        self.metadata.name.as_deref().unwrap_or_default()
    }
}

impl ApiClient {
    /// Returns the object's new metadata. `guard` refuses with a conflict.
    pub async fn write_status<K: Kind>(
        &self,
        object: &K,
        status: &impl Serialize,
        field_manager: &str,
        guard: StatusGuard,
    ) -> kube::Result<ObjectMeta> {
        let write = StatusWrite {
            url: locate_object(object),
            type_: json!({"apiVersion": K::api_version(&()), "kind": K::kind(&())}),
            metadata: object.meta(),
            status: serde_json::to_value(status).map_err(kube::Error::SerdeError)?,
            field_manager,
        };
        match guard {
            StatusGuard::SameObject => self.write_to_same_object(&write).await,
            StatusGuard::Unchanged => self.write_whole(&write, write.metadata.resource_version.as_deref()).await,
        }
    }

    /// The API server ignores the UID in the apply of a status, and checks only the version. So the UID is compared here.
    async fn write_to_same_object(&self, write: &StatusWrite<'_>) -> kube::Result<ObjectMeta> {
        let mut version = write.metadata.resource_version.clone();
        for _ in 1..ATTEMPTS {
            let refusal = match self.write_whole(write, version.as_deref()).await {
                Err(kube::Error::Api(refusal)) if refusal.is_conflict() => refusal,
                outcome => return outcome,
            };
            let request = write.url.get_metadata(write.name(), &GetParams::default());
            let present = decode_metadata(&self.send(request, false).await?)?;
            if present.uid != write.metadata.uid {
                return Err(kube::Error::Api(refusal));
            }
            version = present.resource_version;
        }
        self.write_whole(write, version.as_deref()).await
    }

    async fn write_whole(&self, write: &StatusWrite<'_>, version: Option<&str>) -> kube::Result<ObjectMeta> {
        let answer = match self.apply_status(write, version).await {
            // The leftovers of a removed part can lack a field that the schema requires.
            Err(kube::Error::Api(refusal)) if refusal.is_invalid() => return self.replace_status(write, version).await,
            // An older CRD lacks a field. An apply fails for that, whereas a replacement only drops the field.
            Err(kube::Error::Api(refusal)) if refusal.message.contains("field not declared in schema") => {
                return self.replace_status(write, version).await;
            }
            answer => answer?,
        };
        let applied = decode_metadata(&answer)?;
        let stored: Value = serde_json::from_str(&answer).map_err(kube::Error::SerdeError)?;
        if !has_leftovers(&stored["status"], &write.status) {
            return Ok(applied);
        }
        // The new status is published, so the caller must go on. Its next write removes what stays now.
        match self.replace_status(write, applied.resource_version.as_deref()).await {
            Ok(replaced) => return Ok(replaced),
            Err(kube::Error::Api(refusal)) if is_gone_or_changed(&refusal) => {}
            Err(error) => tracing::warn!(error = error_chain(&error), "failed to remove old fields from a status"),
        }
        Ok(applied)
    }

    async fn apply_status(&self, write: &StatusWrite<'_>, version: Option<&str>) -> kube::Result<String> {
        let mut object = write.type_.clone();
        object["metadata"] = json!({"name": write.metadata.name, "uid": write.metadata.uid});
        if let Some(version) = version {
            object["metadata"]["resourceVersion"] = json!(version);
        }
        object["status"] = write.status.clone();
        self.patch_status(write, &PatchParams::apply(write.field_manager).force(), &Patch::Apply(object)).await
    }

    async fn replace_status(&self, write: &StatusWrite<'_>, version: Option<&str>) -> kube::Result<ObjectMeta> {
        let mut operations = vec![
            json!({"op": "test", "path": "/metadata/uid", "value": write.metadata.uid}),
            json!({"op": "add", "path": "/status", "value": write.status}),
        ];
        // Unlike a failed test, another version is refused as a conflict.
        operations.extend(version.map(|it| json!({"op": "replace", "path": "/metadata/resourceVersion", "value": it})));
        let params = PatchParams { field_manager: Some(write.field_manager.to_owned()), ..PatchParams::default() };
        decode_metadata(&self.patch_status(write, &params, &build_json_patch(operations)?).await?)
    }

    async fn patch_status(
        &self,
        write: &StatusWrite<'_>,
        params: &PatchParams,
        patch: &Patch<Value>,
    ) -> kube::Result<String> {
        self.send(write.url.patch_subresource("status", write.name(), params, patch), false).await
    }
}

/// Whether the stored status has a field or an entry of a list that was not written.
fn has_leftovers(stored: &Value, written: &Value) -> bool {
    match (stored, written) {
        (Value::Object(stored), Value::Object(written)) => {
            stored.iter().any(|(key, stored)| written.get(key).is_none_or(|written| has_leftovers(stored, written)))
        }
        (Value::Array(stored), Value::Array(written)) => {
            stored.len() > written.len()
                || stored.iter().zip(written).any(|(stored, written)| has_leftovers(stored, written))
        }
        _ => false,
    }
}
