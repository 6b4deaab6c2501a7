//! The reference for users, docs/api.md, rendered from the published schemas. No file is read or written here.

use std::{collections::BTreeMap, fmt::Write};

use serde_json::Value;

use crate::manifest::{ManifestError, OF_KUBERNETES, build_published};

const HEADER: &str = "<!-- Generated from crds/src by `make crds`. Do not edit. -->
# The API: group `pgherd.dev`, version `v1alpha1`

A field without \"required\" may be left out; what is in effect then stands in its description, and in the status.
`kubectl explain postgrescluster.spec` shows the same.
";

/// The `spec` or the `status` of one kind.
struct Table<'a> {
    kind: &'a str,
    part: &'a str,
}

/// A shorter description is easier to read than a reference to it.
const LONG_WORDS: usize = 20;

/// Remembers where the fields of each type and each long description stand, so that they stand only once.
#[derive(Default)]
struct Listed(BTreeMap<String, FieldLocation>);

struct FieldLocation {
    /// Such as "the spec of Backup".
    table: String,
    path: String,
}

impl Listed {
    /// Names the earlier place of `key`. If there is none, `path` becomes that place.
    fn find_or_add(&mut self, key: String, table: &Table<'_>, path: &str) -> Option<String> {
        let table = format!("the {} of {}", table.part, table.kind);
        let Some(first) = self.0.get(&key) else {
            self.0.insert(key, FieldLocation { table, path: path.to_owned() });
            return None;
        };
        let elsewhere = if first.table == table { String::new() } else { format!(" in {}", first.table) };
        Some(format!("`{}`{elsewhere}", first.path))
    }

    /// A sentence that refers to the earlier list of this object's fields, if there is one.
    fn refer_or_add(&mut self, object: &Value, table: &Table<'_>, path: &str) -> Option<String> {
        // A single row is easier to read than a reference to it.
        object["properties"].as_object().filter(|fields| fields.len() > 1)?;
        let first = self.find_or_add(format!("{}{}", object["properties"], object["required"]), table, path)?;
        Some(format!(" It has the same fields as {first}."))
    }

    /// The field's description, or a reference to an earlier field that has the same long one.
    fn describe(&mut self, field: &Value, table: &Table<'_>, path: &str) -> String {
        let text = description(field);
        if text.split(' ').count() < LONG_WORDS {
            return text;
        }
        self.find_or_add(text.clone(), table, path).map_or(text, |first| format!("See {first}."))
    }
}

/// Renders the reference of all kinds as Markdown.
///
/// # Errors
/// [`ManifestError::Represent`].
pub fn render_reference() -> Result<String, ManifestError> {
    let mut out = HEADER.to_owned();
    let mut listed = Listed::default();
    for definition in crate::all() {
        let published = build_published(&definition)?;
        let names = &definition.spec.names;
        let short = names.short_names.as_deref().unwrap_or_default().join(", ");
        push(&mut out, format_args!("\n## {} (`{short}`)\n", names.kind));
        let Some(schema) = published.pointer("/spec/versions/0/schema/openAPIV3Schema") else { continue };
        for part in ["spec", "status"] {
            let Some(node) = schema.get("properties").and_then(|p| p.get(part)) else { continue };
            push(&mut out, format_args!("\n### {part}\n\n{}\n", description(node)));
            push_rules(&mut out, node);
            push_fields(&mut out, &mut listed, node, &Table { kind: &names.kind, part }, "");
        }
    }
    Ok(out)
}

/// One list item for each field, followed by those inside it. A table would be too wide for a phone.
fn push_fields(out: &mut String, listed: &mut Listed, node: &Value, table: &Table<'_>, path: &str) {
    let required: Vec<&str> =
        node.get("required").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str).collect();
    let fields = node.get("properties").and_then(Value::as_object).into_iter().flatten();
    // All fields of this level come first, so that a shared type is listed at `backup.objectStore` and not inside `backup.mirror`.
    let mut rows = Vec::new();
    for (name, field) in fields {
        let heading = if path.is_empty() { format!("\n#### {}.{name}\n\n", table.part) } else { String::new() };
        let path = if path.is_empty() { name.clone() } else { format!("{path}.{name}") };
        let must = if table.part == "spec" && required.contains(&name.as_str()) { ", required" } else { "" };
        let embedded = name == "parameters" || OF_KUBERNETES.contains(&name.as_str());
        let (inner, suffix) = field.get("items").map_or((field, ""), |items| (items, "[]"));
        let reference = if embedded { None } else { listed.refer_or_add(inner, table, &path) };
        if is_name_only(field) {
            rows.push((format!("{heading}- `{path}.name` (string{must}): {}\n", description(field)), None));
            continue;
        }
        let text = listed.describe(field, table, &path) + reference.as_deref().unwrap_or_default();
        let row = format!("{heading}- `{path}` ({}{must}): {text}\n", type_of(field));
        rows.push((row, (!embedded && reference.is_none()).then(|| (inner, path + suffix))));
    }
    for (row, inside) in rows {
        out.push_str(&row);
        if let Some((inner, path)) = inside {
            push_fields(out, listed, inner, table, &path);
        }
    }
}

/// A reference to another object needs only one row.
fn is_name_only(field: &Value) -> bool {
    field["properties"].as_object().is_some_and(|fields| fields.keys().eq(["name"]))
}

/// The rules of the whole part; those of a field are in its own description.
fn push_rules(out: &mut String, node: &Value) {
    let rules = node.get("x-kubernetes-validations").and_then(Value::as_array).into_iter().flatten();
    let messages: Vec<&str> = rules.filter_map(|rule| rule.get("message").and_then(Value::as_str)).collect();
    if !messages.is_empty() {
        out.push_str("\nThese rules apply:\n\n");
    }
    for message in messages {
        push(out, format_args!("- {message}\n"));
    }
}

fn type_of(field: &Value) -> String {
    if let Some(values) = field.get("enum").and_then(Value::as_array) {
        let names: Vec<String> = values.iter().filter_map(Value::as_str).map(|name| format!("`{name}`")).collect();
        return names.join(" or ");
    }
    let name = field.get("type").and_then(Value::as_str).unwrap_or("object");
    // A bound that only keeps the type's range tells people nothing.
    let bound = |key: &str| field.get(key).and_then(Value::as_f64).filter(|bound| *bound < f64::from(u32::MAX));
    match (name, field.get("items"), field.get("additionalProperties")) {
        ("array", Some(items), _) => format!("list of {}", type_of(items)),
        ("object", _, Some(values)) => format!("map to {}", type_of(values)),
        _ => match (bound("minimum"), bound("maximum")) {
            (Some(low), Some(high)) => format!("{name} {low} to {high}"),
            (Some(low), None) if low > 0.0 => format!("{name} from {low}"),
            _ => name.to_owned(),
        },
    }
}

/// On one line.
fn description(node: &Value) -> String {
    let text = node.get("description").and_then(Value::as_str).unwrap_or_default();
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

fn push(out: &mut String, text: std::fmt::Arguments<'_>) {
    // Writing to a String cannot fail.
    let _ = out.write_fmt(text);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_fields_of_a_shared_type_are_listed_once() {
        let page = render_reference().unwrap();
        assert!(page.contains("- `tls.secretRef.name` (string)") && !page.contains("- `tls.secretRef` "));
        assert_eq!(page.matches("objectStore.bucket` (string, required").count(), 1);
        let second = page.lines().find(|row| row.starts_with("- `backup.mirror.objectStore` ")).unwrap();
        assert!(second.ends_with("It has the same fields as `backup.objectStore`."), "{second}");
    }
}
