//! One object of the input. It remembers which fields were translated, so that all others can be reported.

use std::{cell::RefCell, collections::BTreeSet, fmt};

use serde::Serialize;
use serde_json::{Value, json};

use crate::json::Fields;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Cluster,
    ScheduledBackup,
    Pooler,
    Database,
    ObjectStore,
    ImageCatalog,
    /// Another kind of CloudNativePG.
    Unsupported,
    /// An object that CloudNativePG does not define, such as a Secret.
    Unrelated,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub(in crate::verbs) enum FieldVerdict {
    NotNeeded,
    Differs,
    NeedsYou,
}

/// A note does not repeat the value of an untranslated field, because that may be a password.
#[derive(Debug, PartialEq, Serialize)]
pub(in crate::verbs) struct Note {
    pub verdict: FieldVerdict,
    pub object: String,
    /// Empty if the note is about the whole object.
    pub field: String,
    pub advice: String,
}

impl fmt::Display for Note {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let parts: Vec<&str> = [&self.object, &self.field, &self.advice]
            .map(String::as_str)
            .into_iter()
            .filter(|part| !part.is_empty())
            .collect();
        formatter.write_str(&parts.join(": "))
    }
}

pub(super) struct Source {
    pub kind: Kind,
    pub document: Value,
    pub namespace: Option<String>,
    /// The paths that are translated or reported, with everything below them.
    pub handled: RefCell<BTreeSet<String>>,
    pub notes: RefCell<Vec<Note>>,
}

impl Source {
    pub(super) fn new(document: Value, namespace: Option<&str>) -> Self {
        let kind = match (document.text("apiVersion"), document.text("kind")) {
            (version, _) if !version.contains(".cnpg.io/") => Kind::Unrelated,
            _ if document.name().is_empty() => Kind::Unsupported,
            (_, "Cluster") => Kind::Cluster,
            (_, "ScheduledBackup") => Kind::ScheduledBackup,
            (_, "Pooler") => Kind::Pooler,
            (_, "Database") => Kind::Database,
            (_, "ObjectStore") => Kind::ObjectStore,
            (_, "ImageCatalog" | "ClusterImageCatalog") => Kind::ImageCatalog,
            _ => Kind::Unsupported,
        };
        let namespace = document.given("metadata.namespace").or(namespace).map(str::to_owned);
        Self { kind, document, namespace, handled: RefCell::default(), notes: RefCell::default() }
    }

    pub(super) fn root(&self) -> Field<'_> {
        Field { source: self, path: String::new(), value: &self.document }
    }

    pub(super) fn spec(&self) -> Field<'_> {
        self.root().get("spec")
    }

    /// The objects of this kind that name this cluster.
    pub(super) fn list_related<'a>(&self, all: &'a [Self], kind: Kind) -> Vec<&'a Self> {
        let near = all.iter().filter(|other| other.kind == kind && other.namespace == self.namespace);
        near.filter(|other| other.spec().get("cluster.name").take_if(self.document.name())).collect()
    }

    /// An object of pgherd in the same namespace.
    pub(super) fn build_object(&self, kind: &str, name: &str, spec: Value) -> Value {
        let mut object = json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": kind, "metadata": {"name": name}});
        set(&mut object, "metadata.namespace", json!(self.namespace));
        set(&mut object, "spec", spec);
        object
    }
}

/// A field of a [`Source`]. A missing field is null.
pub(super) struct Field<'a> {
    source: &'a Source,
    pub path: String,
    pub value: &'a Value,
}

impl<'a> Field<'a> {
    pub(super) fn get(&self, path: &str) -> Self {
        self.child(path, self.value.at(path))
    }

    fn child(&self, key: &str, value: &'a Value) -> Self {
        let path = if self.path.is_empty() { key.to_owned() } else { format!("{}.{key}", self.path) };
        Self { source: self.source, path, value }
    }

    pub(super) fn items(&self) -> Vec<Self> {
        let items = self.value.as_array().into_iter().flatten().enumerate();
        items
            .map(|(index, value)| Self { source: self.source, path: format!("{}[{index}]", self.path), value })
            .collect()
    }

    pub(super) fn entries(&self) -> Vec<(&'a str, Self)> {
        self.value
            .as_object()
            .into_iter()
            .flatten()
            .map(|(key, value)| (key.as_str(), self.child(key, value)))
            .collect()
    }

    /// Marks the field as translated.
    pub(super) fn take(&self) -> Value {
        self.source.handled.borrow_mut().insert(self.path.clone());
        self.value.clone()
    }

    /// Takes the field only if it is a text that is not empty.
    pub(super) fn take_text(&self) -> Option<&'a str> {
        self.value.as_str().filter(|text| !text.is_empty() && self.take_if(*text))
    }

    /// Takes the field only if it has this value.
    pub(super) fn take_if(&self, expected: impl Into<Value>) -> bool {
        let is_equal = *self.value == expected.into();
        if is_equal {
            self.take();
        }
        is_equal
    }

    /// Copies the fields that have the same name and meaning in pgherd.
    pub(super) fn copy(&self, target: &mut Value, paths: &[&str]) {
        for path in paths {
            self.rename(target, &[(path, path)]);
        }
    }

    /// Copies each first path to the second one. Empty values are left out.
    pub(super) fn rename(&self, target: &mut Value, paths: &[(&str, &str)]) {
        for (old, new) in paths {
            let value = self.get(old).take();
            if !is_empty(&value) {
                set(target, new, value);
            }
        }
    }

    pub(super) fn note(&self, verdict: FieldVerdict, advice: impl Into<String>) {
        let document = &self.source.document;
        let object = format!("{} {}", document.given("kind").unwrap_or("A document"), document.name());
        let note = Note { verdict, object, field: self.path.clone(), advice: advice.into() };
        let mut notes = self.source.notes.borrow_mut();
        if verdict == FieldVerdict::NeedsYou {
            notes.retain(|known| known.verdict != FieldVerdict::NotNeeded || known.field != note.field);
        }
        if !notes.contains(&note) {
            notes.push(note);
        }
    }

    /// Leaves the whole field to the user.
    pub(super) fn refuse(&self, advice: impl Into<String>) {
        self.take();
        self.note(FieldVerdict::NeedsYou, advice);
    }
}

pub(super) fn is_empty(value: &Value) -> bool {
    [Value::Null, json!(""), json!([]), json!({})].contains(value)
}

/// Sets the field at a path with dots, unless the value is null.
pub(super) fn set(target: &mut Value, path: &str, value: impl Into<Value>) {
    let value = value.into();
    if !value.is_null() {
        *path.split('.').fold(target, |parent, key| &mut parent[key]) = value;
    }
}

/// Appends to the list at a path with dots.
pub(super) fn push(target: &mut Value, path: &str, item: Value) {
    let items = [target.items(path), &[item]].concat();
    set(target, path, items);
}
