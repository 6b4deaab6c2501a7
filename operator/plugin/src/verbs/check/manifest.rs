//! Reads the user's manifest.

use std::{fs, io, path::Path};

use serde_json::{Value, json};

use crate::{
    api::PGHERD,
    error::{Error, Result},
    json::Fields,
};

/// The objects of a file, each with its namespace. Or else one cluster that exists.
#[derive(Debug)]
pub(super) struct Manifest {
    objects: Vec<Value>,
    pub is_file: bool,
}

impl Manifest {
    pub(super) fn of(cluster: Value) -> Self {
        Self { objects: vec![cluster], is_file: false }
    }

    /// `chosen` is the namespace of `-n`, and `default` is the one for objects that name none.
    pub(super) fn read(path: &Path, chosen: Option<&str>, default: &str) -> Result<Self> {
        let text = if path == Path::new("-") { io::read_to_string(io::stdin()) } else { fs::read_to_string(path) };
        let text = text.map_err(|error| Error::Io(format!("read {}", path.display()), error))?;
        Self::parse(&text, chosen, default).map_err(|why| Error::WrongCall(format!("{}: {why}", path.display())))
    }

    fn parse(text: &str, chosen: Option<&str>, default: &str) -> std::result::Result<Self, String> {
        let documents: Vec<Value> = serde_saphyr::from_multiple(text).map_err(|error| error.to_string())?;
        let unpack = |document: Value| {
            if document["kind"] == "List" { document.items("items").to_vec() } else { vec![document] }
        };
        let mut objects: Vec<Value> = documents.into_iter().flat_map(unpack).filter(Value::is_object).collect();
        for object in objects.iter_mut().filter(|object| object.text("apiVersion").starts_with("pgherd.dev/")) {
            let (kind, name) = (object.text("kind"), object.name());
            let namespace = object.given("metadata.namespace").unwrap_or(default).to_owned();
            if object["apiVersion"] != PGHERD {
                return Err(format!("the apiVersion of {kind} {name} must be {PGHERD}"));
            }
            // Both become part of URLs.
            if !is_name(name) || !is_name(&namespace) {
                return Err(format!(
                    "metadata.name and metadata.namespace of each {kind} may have only a-z, 0-9, '.' and '-', and the name is required"
                ));
            }
            if let Some(chosen) = chosen.filter(|chosen| *chosen != namespace) {
                return Err(format!("{kind} {name} names the namespace {namespace}, but -n names {chosen}"));
            }
            object["metadata"]["namespace"] = json!(namespace);
            // A manifest that kubectl has printed still has it, and no new object may.
            object["metadata"]["resourceVersion"] = Value::Null;
        }
        let manifest = Self { objects, is_file: true };
        if manifest.list("PostgresCluster").next().is_none() {
            return Err("it has no PostgresCluster".to_owned());
        }
        Ok(manifest)
    }

    pub(super) fn list(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        let is_own = ["PostgresCluster", "BackupSchedule"].contains(&kind);
        self.objects.iter().filter(move |object| object["kind"] == kind && (!is_own || object["apiVersion"] == PGHERD))
    }
}

fn is_name(text: &str) -> bool {
    text.starts_with(|first: char| first.is_ascii_alphanumeric())
        && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cluster(metadata: &str) -> String {
        format!("apiVersion: pgherd.dev/v1alpha1\nkind: PostgresCluster\nmetadata: {metadata}\n")
    }

    #[test]
    fn each_cluster_of_a_file_gets_its_namespace() {
        let text = format!(
            "---\n# empty\n---\n{}---\nkind: StorageClass\n---\n{}",
            cluster("{name: a}"),
            cluster("{name: b, namespace: db}")
        );
        let manifest = Manifest::parse(&text, None, "web").unwrap();
        let namespaces: Vec<&str> = manifest.list("PostgresCluster").map(|it| it.text("metadata.namespace")).collect();
        assert_eq!((namespaces, manifest.list("StorageClass").count()), (vec!["web", "db"], 1));
    }

    #[test]
    fn a_file_that_cannot_be_checked_is_refused_with_the_reason() {
        for (text, words) in [
            (String::new(), "no PostgresCluster"),
            ("just words".to_owned(), "no PostgresCluster"),
            (cluster("{name: ../secrets}"), "metadata.name"),
            (cluster("shop"), "metadata.name"),
            (cluster("{name: shop, namespace: db}"), "but -n names web"),
            (cluster("{name: shop}").replace("v1alpha1", "v1"), "must be pgherd.dev/v1alpha1"),
        ] {
            let why = Manifest::parse(&text, Some("web"), "web").unwrap_err();
            assert!(why.contains(words), "{text}: {why}");
        }
    }
}
