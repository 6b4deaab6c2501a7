//! The manifests that the documentation shows: every field is one that there is, and no rule refuses it. Whether a reference leads somewhere
//! is not looked at.
#![allow(clippy::unwrap_used, clippy::panic, reason = "a test that can't go on fails")]

use std::fs;

use kube_cel::Validator;
use pgherd_crds::{Backup, BackupSchedule, PostgresCluster, PostgresRole, manifest::build_published};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::Value;

/// The spec as the operator reads it, written again: what it does not know is missing then.
fn read_again<K: Serialize + DeserializeOwned>(object: &Value) -> Value {
    let read: K = serde_json::from_value(object.clone()).unwrap();
    serde_json::to_value(read).unwrap()["spec"].take()
}

#[test]
fn manifests_of_the_documentation_are_accepted_whole() {
    let mut checked = 0;
    let paths = fs::read_dir("../examples").unwrap().map(|entry| entry.unwrap().path());
    for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "yaml")) {
        let text = fs::read_to_string(&path).unwrap();
        for document in yaml_serde::Deserializer::from_str(&text) {
            let object = Value::deserialize(document).unwrap();
            let spec = match object["kind"].as_str().unwrap() {
                "PostgresCluster" => read_again::<PostgresCluster>(&object),
                "PostgresRole" => read_again::<PostgresRole>(&object),
                "BackupSchedule" => read_again::<BackupSchedule>(&object),
                "Backup" => read_again::<Backup>(&object),
                _ => continue,
            };
            assert_eq!(spec, object["spec"], "{}", path.display());
            let definitions = pgherd_crds::all();
            let definition = definitions.iter().find(|d| object["kind"] == d.spec.names.kind.as_str()).unwrap();
            let published = build_published(definition).unwrap();
            let schema = published.pointer("/spec/versions/0/schema/openAPIV3Schema").unwrap();
            let refused = Validator::new().validate(schema, &object, None).err();
            assert!(refused.is_none(), "{}: {refused:?}", path.display());
            checked += 1;
        }
    }
    assert!(checked > 6, "only {checked} objects");
}
