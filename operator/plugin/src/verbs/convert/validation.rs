//! Checks the result by the schemas and rules of pgherd's CRDs, so that nothing passes which the API server would refuse.

use pgherd_crds::manifest::build_published;
use serde_json::Value;

use super::source::{FieldVerdict, Note};
use crate::{
    error::{Error, Result},
    json::Fields,
};

/// The keys of a schema that bound a number, the length of a text, or the size of a list or map. True marks an upper bound.
const BOUNDS: [(&str, bool, &str); 7] = [
    ("minimum", false, "It must be at least"),
    ("maximum", true, "It must be at most"),
    ("minLength", false, "Its length must be at least"),
    ("maxLength", true, "Its length must be at most"),
    ("minItems", false, "The number of its entries must be at least"),
    ("maxItems", true, "The number of its entries must be at most"),
    ("maxProperties", true, "The number of its entries must be at most"),
];

/// A field, and what is wrong with it.
type Fault = (String, String);

pub(super) fn list_notes(objects: &[Value]) -> Result<Vec<Note>> {
    let mut notes = Vec::new();
    for definition in pgherd_crds::all() {
        let published = build_published(&definition).map_err(|error| Error::Failed(error.to_string()))?;
        let schema = published.at("spec.versions")[0].at("schema.openAPIV3Schema");
        for object in objects.iter().filter(|object| object["kind"] == definition.spec.names.kind) {
            let name = format!("{} {}", object.text("kind"), object.name());
            notes.extend(list_faults(schema, object).into_iter().map(|(field, why)| Note {
                verdict: FieldVerdict::NeedsYou,
                object: name.clone(),
                field,
                advice: format!("Kubernetes would refuse the result. {why}."),
            }));
        }
    }
    Ok(notes)
}

fn list_faults(schema: &Value, object: &Value) -> Vec<Fault> {
    let mut faults = Vec::new();
    check_shape(schema.at("properties.spec"), &object["spec"], "spec", &mut faults);
    // A rule that can't be evaluated has met a wrong shape, which is reported already, or a variable.
    let errors = kube_cel::validate(schema, object, None).err().into_iter().flatten();
    for error in errors.filter(|error| error.kind == kube_cel::ErrorKind::ValidationFailure) {
        let pointer = format!("/{}", error.field_path.replace(['.', '['], "/").replace(']', ""));
        if !object.pointer(&pointer).is_some_and(is_variable) {
            faults.push((error.field_path, format!("The rule is: {}", error.message)));
        }
    }
    faults
}

/// Flux or Helm puts the real value there.
fn is_variable(value: &Value) -> bool {
    value.as_str().is_some_and(|text| text.contains("${") || text.contains("{{"))
}

fn check_shape(schema: &Value, value: &Value, path: &str, faults: &mut Vec<Fault>) {
    if is_variable(value) {
        return;
    }
    faults.extend(find_fault(schema, value).map(|why| (path.to_owned(), why)));
    for key in schema.items("required").iter().filter_map(Value::as_str) {
        if value.is_object() && value[key].is_null() {
            faults.push((format!("{path}.{key}"), "Set this field".to_owned()));
        }
    }
    for (key, child) in value.as_object().into_iter().flatten() {
        let of_child = schema["properties"].get(key).unwrap_or(&schema["additionalProperties"]);
        check_shape(of_child, child, &format!("{path}.{key}"), faults);
    }
    for (index, child) in value.as_array().into_iter().flatten().enumerate() {
        check_shape(&schema["items"], child, &format!("{path}[{index}]"), faults);
    }
}

fn find_fault(schema: &Value, value: &Value) -> Option<String> {
    let (size, type_) = match value {
        Value::Null => return None,
        Value::Bool(_) => (None, "boolean"),
        Value::Number(number) => (number.as_f64(), if number.is_f64() { "number" } else { "integer" }),
        Value::String(text) => (Some(text.chars().count() as f64), "string"),
        Value::Array(items) => (Some(items.len() as f64), "array"),
        Value::Object(fields) => (Some(fields.len() as f64), "object"),
    };
    if let Some(wanted) = schema.given("type").filter(|wanted| *wanted != type_ && *wanted != "number") {
        return Some(format!("Its type must be {wanted}"));
    }
    if schema["enum"].as_array().is_some_and(|choices| !choices.contains(value)) {
        return Some(format!("It must be one of {}", schema["enum"]));
    }
    if has_repeated_entry(schema, value) {
        return Some("It has the same entry twice".to_owned());
    }
    BOUNDS.iter().find_map(|(key, is_upper, words)| {
        let (bound, size) = schema[key].as_f64().zip(size)?;
        (if *is_upper { size > bound } else { size < bound }).then(|| format!("{words} {bound}"))
    })
}

fn has_repeated_entry(schema: &Value, list: &Value) -> bool {
    let keys = schema.items("x-kubernetes-list-map-keys");
    let is_same = |one: &Value, other: &Value| match schema.text("x-kubernetes-list-type") {
        "set" => one == other,
        "map" => keys.iter().filter_map(Value::as_str).all(|key| one[key] == other[key]),
        _ => false,
    };
    let items = list.as_array().map_or(&[][..], Vec::as_slice);
    items.iter().enumerate().any(|(index, one)| items.iter().take(index).any(|other| is_same(one, other)))
}
