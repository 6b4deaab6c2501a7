//! The schema of the values of the chart postgres-cluster, rendered from the published schemas. No file is read or written here.
//!
//! Helm 3 lets the API server drop a field that it does not know. So a mistyped selector would become an empty one, which selects
//! everything. This schema refuses such a field first. Rules that the API server enforces anyway are mostly left to it.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::CustomResourceExt;
use serde_json::{Map, Value, json};

use crate::{
    BackupSchedule, PostgresCluster,
    manifest::{ManifestError, build_published},
};

/// Keywords that mean the same in a custom resource definition and in JSON Schema.
const KEPT: [&str; 4] = ["type", "required", "minimum", "maximum"];
/// These lists admit more clients if they, or a field inside them, are left out.
const LISTS_OF_CLIENTS: [&str; 2] = ["clients", "metricsClients"];

/// What a field without a value means.
#[derive(Clone, Copy)]
enum Null {
    /// The field is left out. Users of Helm write that to remove a value that another file has set.
    Allowed,
    /// The user has probably forgotten the value.
    Refused,
}

/// Renders `values.schema.json`.
///
/// # Errors
/// [`ManifestError::Represent`].
pub fn render_values_schema() -> Result<String, ManifestError> {
    let mut schedule = convert_spec(&BackupSchedule::crd())?;
    if let Some(required) = schedule["required"].as_array_mut() {
        // The chart's template sets this field.
        required.retain(|name| name != "clusterRef");
    }
    let texts = json!({"type": "object", "additionalProperties": {"type": "string"}});
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "$comment": "Generated from crds/src by `make crds`. Do not edit.",
        "type": "object",
        "additionalProperties": false,
        "properties": {
            "global": {"type": "object"},
            "nameOverride": {"type": "string", "maxLength": 40},
            "commonLabels": texts,
            "commonAnnotations": texts,
            "cluster": convert_spec(&PostgresCluster::crd())?,
            "schedules": {"type": "object", "additionalProperties": schedule},
        },
    });
    Ok(format!("{schema:#}\n"))
}

fn convert_spec(definition: &CustomResourceDefinition) -> Result<Value, ManifestError> {
    let published = build_published(definition)?;
    Ok(convert(&published["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"]["spec"], Null::Allowed))
}

/// Turns a schema of Kubernetes into a JSON Schema. `null` applies to the fields inside it.
fn convert(node: &Value, null: Null) -> Value {
    let mut schema: Map<String, Value> =
        KEPT.into_iter().filter_map(|key| Some((key.to_owned(), node.get(key)?.clone()))).collect();
    if let Some(fields) = node["properties"].as_object() {
        let fields = fields.iter().map(|(name, field)| {
            let null = if LISTS_OF_CLIENTS.contains(&name.as_str()) { Null::Refused } else { null };
            (name.clone(), convert_field(field, null))
        });
        schema.insert("properties".to_owned(), Value::Object(fields.collect()));
    }
    if let Some(items) = node.get("items") {
        schema.insert("items".to_owned(), convert(items, null));
    }
    if let Some(values) = node.get("additionalProperties") {
        schema.insert("additionalProperties".to_owned(), convert_field(values, null));
    } else if node["type"] == "object" && node.get("x-kubernetes-preserve-unknown-fields").is_none() {
        schema.insert("additionalProperties".to_owned(), Value::Bool(false));
    }
    Value::Object(schema)
}

fn convert_field(field: &Value, null: Null) -> Value {
    let mut schema = convert(field, null);
    if let (Some(name), Null::Allowed) = (field.get("type"), null) {
        schema["type"] = json!([name, "null"]);
    }
    schema
}
