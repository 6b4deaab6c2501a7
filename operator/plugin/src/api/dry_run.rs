//! Server-side dry runs. They pass authorization, every admission policy and every webhook, and store nothing.

use http::{Method, header};
use kube::client::Body;
use serde_json::Value;

use super::{Api, Kind};
use crate::{
    error::{Error, Result},
    json::Fields,
};

/// A way to write an object.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Write<'a> {
    Create,
    /// A server-side apply, as the operator does it.
    Apply,
    Merge(&'a Value),
    /// Replaces the whole spec of an existing object.
    ReplaceSpec,
}

/// What the API server would answer.
#[derive(Clone, Debug, Default)]
pub(crate) struct Answer {
    pub code: u16,
    /// The object as it would be stored, or else a Status.
    pub body: Value,
    /// Policies that only warn say so here.
    pub warnings: Vec<String>,
}

impl Api {
    /// `object` needs `apiVersion`, `kind` and a name. A refusal is an [`Answer`] too.
    pub(crate) async fn dry_run(&self, write: Write<'_>, object: &Value) -> Result<Answer> {
        let manager = pgherd_crds::names::CLUSTER_FIELD_MANAGER;
        let (collection, one) = (self.locate(object), format!("{}/{}", self.locate(object), object.name()));
        let replace = serde_json::json!([{"op": "replace", "path": "/spec", "value": object["spec"]}]);
        let (method, path, content, body) = match write {
            Write::Create => (Method::POST, format!("{collection}?"), "json", object),
            Write::Apply => {
                (Method::PATCH, format!("{one}?force=true&fieldManager={manager}&"), "apply-patch+yaml", object)
            }
            Write::Merge(patch) => (Method::PATCH, format!("{one}?"), "merge-patch+json", patch),
            Write::ReplaceSpec => (Method::PATCH, format!("{one}?"), "json-patch+json", &replace),
        };
        let request = http::Request::builder().method(method).uri(format!("{path}dryRun=All&fieldValidation=Strict"));
        let request = request.header(header::CONTENT_TYPE, format!("application/{content}"));
        self.exchange(request, body.to_string()).await
    }

    /// Fails with [`Error::Refused`] if the API server would refuse the write. An object that exists already is no refusal.
    pub(crate) async fn require_admission(&self, write: Write<'_>, object: &Value) -> Result<()> {
        let Answer { code, body, .. } = self.dry_run(write, object).await?;
        if (200..300).contains(&code) || body["reason"] == "AlreadyExists" {
            return Ok(());
        }
        let (kind, name) = (object.text("kind"), object.name());
        Err(Error::Refused(format!("Kubernetes would not let you write the {kind} {name}: {}", body.text("message"))))
    }

    /// Reads the object that has the same kind and name.
    pub(crate) async fn look_up(&self, object: &Value) -> Result<Answer> {
        self.exchange(http::Request::get(format!("{}/{}", self.locate(object), object.name())), String::new()).await
    }

    async fn exchange(&self, request: http::request::Builder, body: String) -> Result<Answer> {
        let request = request.body(Body::from(body.into_bytes()));
        let request = request.map_err(|error| Error::Failed(format!("Failed to build a request: {error}")))?;
        let call = async {
            let (head, body) = self.client.send(request).await?.into_parts();
            let bytes = body.collect_bytes().await?;
            // An unknown kind is answered in plain text.
            let plain = |_| serde_json::json!({"message": String::from_utf8_lossy(&bytes).trim()});
            let warnings = head.headers.get_all(header::WARNING).iter();
            let warnings = warnings.map(|value| read_warning(&String::from_utf8_lossy(value.as_bytes()))).collect();
            Ok(Answer {
                code: head.status.as_u16(),
                body: serde_json::from_slice(&bytes).unwrap_or_else(plain),
                warnings,
            })
        };
        self.finish("try", Kind("", "objects"), call).await
    }

    fn locate(&self, object: &Value) -> String {
        let (version, kind) = (object.text("apiVersion"), object.text("kind").to_lowercase());
        let root = if version.contains('/') { "apis" } else { "api" };
        let plural = kind.strip_suffix('y').map_or_else(|| format!("{kind}s"), |stem| format!("{stem}ies"));
        format!("/{root}/{version}/namespaces/{}/{plural}", self.namespace)
    }
}

/// The header has the form `299 - "text"`.
fn read_warning(header: &str) -> String {
    let quoted = header.find('"').and_then(|start| header.get(start..));
    quoted.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_else(|| header.to_owned())
}
