//! Reads the user's manifest.

use serde_json::{Value, json};

use crate::{
    api::PGHERD,
    cli::Check,
    error::{Error, Result},
    json::Fields,
    objects::{Dependant, Text},
    verbs::files::{list_files, parse_objects, read_text},
};

pub(super) const CLUSTER: &str = "PostgresCluster";
/// The kinds that name a cluster, each with its list in the question to the operator.
pub(super) const DEPENDANTS: [(&str, &str); 3] =
    [("BackupSchedule", "schedules"), ("Backup", "backups"), ("PostgresRole", "roles")];

/// The objects of all files. Each of pgherd's own has its namespace.
#[derive(Debug, Default)]
pub(super) struct Manifest {
    own: Vec<Value>,
    others: Vec<Value>,
}

/// The namespace and the name of a cluster.
pub(super) type Subject = (String, String);

impl Manifest {
    /// `chosen` is the namespace of `-n`, and `default` is the one for objects that name none.
    pub(super) fn read(call: &Check, chosen: Option<&str>, default: &str) -> Result<Self> {
        let mut manifest = Self::default();
        for given in &call.filename {
            for path in list_files(given, call.recursive)? {
                let text = read_text(&path).map_err(|error| Error::Io(format!("read {}", path.display()), error))?;
                manifest
                    .add(&text, chosen, default)
                    .map_err(|why| Error::WrongCall(format!("{}: {why}", path.display())))?;
            }
        }
        if call.name.is_none() && manifest.own.is_empty() {
            return Err(Error::WrongCall(format!(
                "The files of -f have no PostgresCluster, and no other object of {PGHERD}."
            )));
        }
        Ok(manifest)
    }

    fn add(&mut self, text: &str, chosen: Option<&str>, default: &str) -> std::result::Result<(), String> {
        for mut object in parse_objects(text)? {
            let (version, kind, name) = (object.text("apiVersion"), object.text("kind"), object.name());
            if version.is_empty() || kind.is_empty() {
                return Err("each document must be an object with apiVersion and kind".to_owned());
            }
            // Other projects have kinds with the same names, but none of them is without a group.
            if !version.to_lowercase().contains("pgherd") && (version.contains('/') || !is_own_kind(kind)) {
                self.others.push(object);
                continue;
            }
            if version != PGHERD {
                return Err(format!("the apiVersion of {kind} {name} must be {PGHERD}"));
            }
            let namespace = object.given("metadata.namespace").unwrap_or(default).to_owned();
            let name = if name.is_empty() && kind == "Backup" { object.text("metadata.generateName") } else { name };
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
            self.own.push(object);
        }
        Ok(())
    }

    /// The objects of a kind that is not pgherd's.
    pub(super) fn list(&self, kind: &'static str) -> impl Iterator<Item = &Value> {
        self.others.iter().filter(move |object| object["kind"] == kind)
    }

    /// The objects that have one of pgherd's kinds in another API group. That may be a typing error.
    pub(super) fn list_namesakes(&self) -> impl Iterator<Item = &Value> {
        self.others.iter().filter(|object| is_own_kind(object.text("kind")))
    }

    /// The clusters of the files, and then those that other objects only name.
    pub(super) fn list_subjects(&self) -> Vec<Subject> {
        let (clusters, mut subjects) = (self.own.iter().filter(|object| object["kind"] == CLUSTER), Vec::new());
        for subject in clusters.chain(&self.own).map(|object| self.find_subject(object)) {
            if !subjects.contains(&subject) {
                subjects.push(subject);
            }
        }
        subjects
    }

    /// Each of pgherd's objects belongs to exactly one subject.
    pub(super) fn list_own<'a>(&'a self, subject: &'a Subject) -> impl Iterator<Item = &'a Value> {
        self.own.iter().filter(move |object| self.find_subject(object) == *subject)
    }

    /// An object that names no cluster is reported with the first one.
    fn find_subject(&self, object: &Value) -> Subject {
        let first = || self.own.iter().find_map(find_cluster);
        find_cluster(object)
            .or_else(first)
            .unwrap_or_else(|| (object.text("metadata.namespace").into(), object.name().into()))
    }
}

/// The cluster that the object is, or that it names.
pub(super) fn find_cluster(object: &Value) -> Option<Subject> {
    let dependant = Dependant::read(object.clone()).ok()?;
    let named = &dependant.spec.cluster_ref;
    let namespace = named.namespace.given().unwrap_or(dependant.namespace());
    let name = if object["kind"] == CLUSTER { dependant.name() } else { &named.name };
    (is_name(namespace) && is_name(name)).then(|| (namespace.to_owned(), name.to_owned()))
}

pub(super) fn is_own_kind(kind: &str) -> bool {
    kind == CLUSTER || DEPENDANTS.iter().any(|(known, _)| *known == kind)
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
            "---\n# empty\n---\n{}---\n{{apiVersion: storage.k8s.io/v1, kind: StorageClass}}\n---\n{}",
            cluster("{name: a}"),
            cluster("{name: b, namespace: db}")
        );
        let mut manifest = Manifest::default();
        manifest.add(&text, None, "web").unwrap();
        assert_eq!(
            (manifest.list_subjects(), manifest.list("StorageClass").count()),
            (vec![("web".into(), "a".into()), ("db".into(), "b".into())], 1)
        );
    }

    #[test]
    fn a_file_that_cannot_be_checked_is_refused_with_the_reason() {
        for (text, words) in [
            ("just words".to_owned(), "apiVersion and kind"),
            (cluster("{name: shop}").replace("apiVersion", "apiversion"), "apiVersion and kind"),
            (cluster("{name: shop}").replace(".dev", ".io"), "must be pgherd.dev/v1alpha1"),
            (cluster("{name: shop}").replace("pgherd.dev/", ""), "must be pgherd.dev/v1alpha1"),
            (cluster("{name: ../secrets}"), "metadata.name"),
            (cluster("shop"), "metadata.name"),
            (cluster("{name: shop, namespace: db}"), "but -n names web"),
            (cluster("{name: shop}").replace("v1alpha1", "v1"), "must be pgherd.dev/v1alpha1"),
        ] {
            let why = Manifest::default().add(&text, Some("web"), "web").unwrap_err();
            assert!(why.contains(words), "{text}: {why}");
        }
    }
}
