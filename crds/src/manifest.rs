//! The manifests beside this crate, rendered from the types. No file is read or written here: `crdgen` does that.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use serde_json::{Value, json};

/// The most bytes of compact JSON a manifest may have: plain `kubectl apply` keeps a second copy of it in an
/// annotation, and an object's annotations end at 262,144 bytes.
pub const MAX_BYTES: usize = 200_000;

/// First line of every manifest.
const HEADER: &str = "# Generated from crds/src by `make crds`. Do not edit.\n";

/// Keys under which a schema holds one schema.
const ONE: [&str; 3] = ["items", "additionalProperties", "not"];
/// Keys under which a schema holds a list of schemas.
const MANY: [&str; 3] = ["allOf", "anyOf", "oneOf"];
/// Fields whose types Kubernetes defines.
pub(crate) const OF_KUBERNETES: [&str; 6] =
    ["affinity", "namespaceSelector", "podSelector", "resources", "tolerations", "topologySpreadConstraints"];

/// A manifest could not be rendered.
#[derive(Debug, thiserror::Error)]
pub enum ManifestError {
    /// The definition is not representable as JSON.
    #[error("failed to represent the definition of {name} as JSON")]
    Represent {
        /// The definition's name.
        name: String,
        /// Why.
        #[source]
        source: serde_json::Error,
    },
    /// The definition is not representable as YAML.
    #[error("failed to write the definition of {name} as YAML")]
    Write {
        /// The definition's name.
        name: String,
        /// Why.
        #[source]
        source: yaml_serde::Error,
    },
}

/// The definition's name, such as `postgresclusters.pgherd.dev`.
#[must_use]
pub fn definition_name(definition: &CustomResourceDefinition) -> String {
    format!("{}.{}", definition.spec.names.plural, definition.spec.group)
}

/// The manifest's file name, such as `pgherd.dev_postgresclusters.yaml`.
#[must_use]
pub fn file_name(definition: &CustomResourceDefinition) -> String {
    format!("{}_{}.yaml", definition.spec.group, definition.spec.names.plural)
}

/// The definition as it is published: without defaults in the spec, which a GitOps tool shows as drift.
///
/// # Errors
/// [`ManifestError::Represent`].
pub fn build_published(definition: &CustomResourceDefinition) -> Result<Value, ManifestError> {
    let name = || definition_name(definition);
    let mut value =
        serde_json::to_value(definition).map_err(|source| ManifestError::Represent { name: name(), source })?;
    for version in value.pointer_mut("/spec/versions").and_then(Value::as_array_mut).into_iter().flatten() {
        let Some(schema) = version.pointer_mut("/schema/openAPIV3Schema") else { continue };
        // What `kubectl explain` begins with.
        let words = schema.pointer("/properties/spec/description").cloned();
        if let (Some(root), Some(words)) = (schema.as_object_mut(), words) {
            root.insert("description".to_owned(), words);
        }
        visit_schemas(schema, &mut |node| {
            node.remove("default");
            add_resource_rules(node);
            remove_kubernetes_texts(node);
            // Kubernetes knows int32 and int64, holds numbers to their range, and warns of any other format. What the type can't hold must
            // be refused all the same: nobody could read the object.
            let largest = match node.get("format").and_then(Value::as_str) {
                Some("uint8") => Some(f64::from(u8::MAX)),
                Some("uint16") => Some(f64::from(u16::MAX)),
                Some("uint32") => Some(f64::from(u32::MAX)),
                Some("uint64") => None,
                _ => return,
            };
            node.insert("format".to_owned(), Value::from("int64"));
            if let Some(largest) = largest.filter(|_| !node.contains_key("maximum")) {
                node.insert("maximum".to_owned(), Value::from(largest));
            }
        });
        // Flux takes an object without a status for healthy.
        if ["PostgresCluster", "PostgresRole"].contains(&definition.spec.names.kind.as_str()) {
            schema["properties"]["status"]["default"] = json!({"observedGeneration": -1});
        }
    }
    Ok(value)
}

/// Kubernetes describes the insides of these fields itself, and its texts would take more than a quarter of [`MAX_BYTES`].
fn remove_kubernetes_texts(node: &mut serde_json::Map<String, Value>) {
    for name in OF_KUBERNETES {
        let Some(field) = node.get_mut("properties").and_then(|fields| fields.get_mut(name)) else { continue };
        let own = field.get("description").cloned();
        visit_schemas(field, &mut |inner| drop(inner.remove("description")));
        if let Some(own) = own {
            field["description"] = own;
        }
    }
}

/// Kubernetes' own type for requests and limits takes any text. Other resources than these two are left to the operator: the API server
/// limits the cost of rules, and these maps have no bound.
fn add_resource_rules(node: &mut serde_json::Map<String, Value>) {
    // The API server can estimate the cost of `self['cpu']`, but not of `self.cpu`.
    let rule = |name: &str, test: &str, message: &str| {
        let is_no_text = format!("!('{name}' in self) || self['{name}'] != string(self['{name}'])");
        json!({"rule": format!("{is_no_text} || {test}"), "message": message})
    };
    for side in ["limits", "requests"] {
        let Some(amounts) = node.get_mut("properties").and_then(|fields| fields.get_mut(side)) else { return };
        let mut rules = vec![
            rule("cpu", "isQuantity(self['cpu'])", "cpu must be a quantity such as 500m or 2"),
            rule("memory", "isQuantity(self['memory'])", "memory must be a quantity such as 512Mi or 2Gi"),
        ];
        if side == "limits" {
            let message = "memory must have a unit such as Mi: m means thousandths of a byte";
            rules.push(rule("memory", "!self['memory'].matches('^[1-9][0-9]{0,5}m$')", message));
        }
        amounts["x-kubernetes-validations"] = rules.into();
    }
}

/// The manifest as YAML.
///
/// # Errors
/// [`ManifestError`].
pub fn render_manifest(definition: &CustomResourceDefinition) -> Result<String, ManifestError> {
    let yaml = yaml_serde::to_string(&build_published(definition)?)
        .map_err(|source| ManifestError::Write { name: definition_name(definition), source })?;
    let lines: Vec<String> = yaml.lines().map(quote_booleans).collect();
    Ok(format!("{HEADER}{}\n", lines.join("\n")))
}

/// The string `Off` must be quoted: kubectl reads YAML 1.1, where it is a boolean, while YAML 1.2 writes it bare.
fn quote_booleans(line: &str) -> String {
    for separator in ["- ", ": "] {
        if let Some((before, word)) = line.rsplit_once(separator)
            && !before.trim_start().contains(' ')
            && ["y", "n", "yes", "no", "on", "off"].contains(&word.to_ascii_lowercase().as_str())
        {
            return format!("{before}{separator}'{word}'");
        }
    }
    line.to_owned()
}

/// Calls `visit` with a schema and every schema inside it, but never with a map of properties, in which `default` or
/// `description` would be the name of a field.
pub fn visit_schemas(schema: &mut Value, visit: &mut dyn FnMut(&mut serde_json::Map<String, Value>)) {
    let Some(node) = schema.as_object_mut() else { return };
    visit(node);
    for inner in node.get_mut("properties").and_then(Value::as_object_mut).into_iter().flat_map(|p| p.values_mut()) {
        visit_schemas(inner, visit);
    }
    for key in ONE {
        if let Some(inner) = node.get_mut(key) {
            visit_schemas(inner, visit);
        }
    }
    for key in MANY {
        for inner in node.get_mut(key).and_then(Value::as_array_mut).into_iter().flatten() {
            visit_schemas(inner, visit);
        }
    }
}
