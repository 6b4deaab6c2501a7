//! The manifests in this folder are what the types say, and keep their promises: small, without defaults, with rules.

use std::{collections::BTreeSet, fs};

use pgherd_crds::manifest::{MAX_BYTES, build_published, definition_name, file_name, render_manifest, visit_schemas};
use serde_json::Value;

#[test]
fn manifests_are_current() {
    for definition in pgherd_crds::all() {
        // Cargo runs a test in its package's folder, wherever the tree was when the test was compiled.
        let path = file_name(&definition);
        let committed = fs::read_to_string(&path).unwrap_or_default();
        let current = render_manifest(&definition).unwrap();
        assert!(committed == current, "{path} is not what the types say: run `make crds`");
    }
}

#[test]
fn plain_kubectl_apply_has_room_for_its_copy() {
    for definition in pgherd_crds::all() {
        let bytes = serde_json::to_string(&build_published(&definition).unwrap()).unwrap().len();
        assert!(bytes < MAX_BYTES, "{}: {bytes} bytes of compact JSON", definition_name(&definition));
    }
}

#[test]
fn a_field_with_a_type_of_kubernetes_keeps_only_its_own_description() {
    let cluster = pgherd_crds::all().into_iter().find(|definition| definition.spec.names.kind == "PostgresCluster");
    let published = build_published(&cluster.unwrap()).unwrap();
    let affinity =
        published.pointer("/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/affinity").unwrap();
    assert!(affinity["description"].is_string());
    assert_eq!(affinity.to_string().matches("\"description\"").count(), 1);
}

#[test]
fn the_only_default_says_that_the_operator_has_not_seen_the_object() {
    for definition in pgherd_crds::all() {
        let mut published = build_published(&definition).unwrap();
        let schema = published.pointer_mut("/spec/versions/0/schema/openAPIV3Schema").unwrap();
        let of_status = schema["properties"]["status"].as_object_mut().unwrap().remove("default");
        let is_awaited = definition.spec.names.kind.starts_with("Postgres");
        assert_eq!(of_status, is_awaited.then(|| serde_json::json!({"observedGeneration": -1})));
        visit_schemas(schema, &mut |node| assert!(!node.contains_key("default"), "{node:?}"));
    }
}

#[test]
fn only_formats_that_kubernetes_knows_are_used() {
    for definition in pgherd_crds::all() {
        let mut published = build_published(&definition).unwrap();
        let schema = published.pointer_mut("/spec/versions/0/schema/openAPIV3Schema").unwrap();
        visit_schemas(schema, &mut |node| {
            if let Some(format) = node.get("format").and_then(Value::as_str) {
                assert!(["int32", "int64", "double", "date-time"].contains(&format), "{format}: {node:?}");
            }
        });
    }
}

/// Calls `visit` with the path and the schema of every number.
fn visit_numbers(schema: &Value, path: &str, visit: &mut dyn FnMut(&str, &Value)) {
    if schema["type"] == "integer" {
        visit(path, schema);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        visit_numbers(field, &format!("{path}/{name}"), visit);
    }
    if schema["items"].is_object() {
        visit_numbers(&schema["items"], path, visit);
    }
}

#[test]
fn a_number_that_the_type_cannot_hold_is_refused() {
    let mut found = 0;
    for definition in pgherd_crds::all() {
        let raw = serde_json::to_value(&definition).unwrap();
        let published = build_published(&definition).unwrap();
        let schema = |value: &Value| value.pointer("/spec/versions/0/schema/openAPIV3Schema").unwrap().clone();
        let mut unsigned = BTreeSet::new();
        visit_numbers(&schema(&raw), "", &mut |path, node| {
            if node["format"] == "uint32" {
                unsigned.insert(path.to_owned());
            }
        });
        found += unsigned.len();
        visit_numbers(&schema(&published), "", &mut |path, node| {
            if unsigned.contains(path) {
                let (low, high) = (node["minimum"].as_f64().unwrap(), node["maximum"].as_f64().unwrap());
                assert!(low >= 0.0 && high <= f64::from(u32::MAX), "{path}: {low} to {high}");
            }
        });
    }
    assert!(found > 0, "no number was looked at");
}

#[test]
fn kubectl_explain_says_what_each_kind_is_and_what_each_value_means() {
    for definition in pgherd_crds::all() {
        let mut published = build_published(&definition).unwrap();
        let schema = published.pointer_mut("/spec/versions/0/schema/openAPIV3Schema").unwrap();
        assert!(!schema["description"].as_str().unwrap().starts_with("Auto-generated"));
        visit_schemas(&mut schema["properties"]["spec"], &mut |node| {
            let words = node.get("description").and_then(Value::as_str).unwrap_or_default();
            for value in node.get("enum").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str) {
                assert!(words.contains(&format!("`{value}`")), "{value} is not explained: {words}");
            }
        });
    }
}

#[test]
fn every_kind_has_its_category_short_name_and_status() {
    for definition in pgherd_crds::all() {
        let names = &definition.spec.names;
        assert_eq!(names.categories.as_deref(), Some(&["pgherd".to_owned()][..]));
        assert!(names.short_names.as_ref().is_some_and(|short| !short.is_empty()));
        assert!(definition.spec.versions.iter().all(|v| v.subresources.as_ref().is_some_and(|s| s.status.is_some())));
    }
}

#[test]
fn words_that_old_yaml_takes_for_booleans_are_quoted() {
    let text: String = pgherd_crds::all().iter().map(|definition| render_manifest(definition).unwrap()).collect();
    assert!(text.contains("- 'Off'\n"), "the mode Off would reach Kubernetes as false");
    assert!(!text.contains("- Off\n"));
}
