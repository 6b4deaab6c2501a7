//! A field keeps its meaning, or the user is told about it.

use super::{source::set, *};
use crate::json::Fields;

const SAMPLES: [&str; 3] = [
    include_str!("samples/barman-plugin.yaml"),
    include_str!("samples/exported.yaml"),
    include_str!("samples/two-volumes.yaml"),
];

fn build_call() -> Convert {
    Convert { filename: Vec::new(), suffix: "pg".into(), follow: false }
}

fn convert_text(text: &str) -> Conversion {
    convert(parse_objects(text).unwrap(), Some("prod"), &build_call())
}

fn list_open_fields(conversion: &Conversion) -> Vec<&str> {
    conversion.notes.iter().filter(|note| note.verdict == Verdict::NeedsYou).map(|note| note.field.as_str()).collect()
}

#[test]
fn ordinary_manifests_need_nobody_however_their_files_were_saved() {
    let file = tempfile::NamedTempFile::new().unwrap();
    for sample in SAMPLES {
        let conversion = convert_text(sample);
        assert_eq!(list_open_fields(&conversion), [""; 0]);
        std::fs::write(&file, format!("\u{feff}---\n# empty\n---\n{sample}---\n").replace('\n', "\r\n")).unwrap();
        assert_eq!(convert_text(&read_text(file.path()).unwrap()), conversion);
    }
}

#[test]
fn defaults_and_units_that_differ_are_written_out() {
    let objects = convert_text(SAMPLES[0]).objects;
    let (cluster, schedule) = (&objects[0]["spec"], &objects[3]["spec"]);
    assert_eq!(objects[0]["metadata"], json!({"name": "shop-pg", "namespace": "prod"}));
    assert_eq!(cluster.text("backup.objectStore.prefix"), "converted/pgherd/prod");
    assert_eq!(cluster.text("postgresql.parameters.wal_level"), "logical");
    assert_eq!(cluster.text("postgresql.parameters.shared_preload_libraries"), "pg_stat_statements");
    assert_eq!(cluster["synchronous"], json!({"mode": "Required", "replicas": 1}));
    assert_eq!(cluster["roles"][1], json!({"name": "staff", "login": false, "inRoles": ["pg_monitor"]}));
    assert_eq!((schedule.text("schedule"), schedule.text("retention.keepFor")), ("30 2 * * *", "62d"));
}

#[test]
fn a_field_that_is_not_translated_is_named_without_its_value() {
    for (document, path, value, reported) in [
        (0, "spec.storage.future", json!({"key": "hidden"}), "spec.storage.future.key"),
        (0, "spec.managed.roles", json!([{"name": "a", "future": false}]), "spec.managed.roles[0].future"),
        (0, "spec.managed.roles", json!([{"name": "hidden", "ensure": "absent"}]), "spec.managed.roles[0]"),
        (
            0,
            "spec.postgresql.pg_hba",
            json!(["host all all all ldap ldapbindpasswd=hidden"]),
            "spec.postgresql.pg_hba[0]",
        ),
        (0, "spec.postgresql.pg_hba", json!(["host all all all trust"]), "spec.postgresql.pg_hba[0]"),
        (0, "spec.postgresql.parameters.fsync", json!("off"), "spec.postgresql.parameters.fsync"),
        (0, "spec.postgresql.synchronous.method", json!("first"), "spec.postgresql.synchronous.method"),
        (0, "spec.postgresql", json!("hidden"), "spec.postgresql"),
        (0, "spec.imageName", json!("registry:17/postgres:14.2"), "spec.imageName"),
        (2, "spec.method", json!("volumeSnapshot"), "spec.method"),
        (3, "spec.cluster.name", json!("other"), ""),
        (4, "spec.owner", json!("postgres"), "spec"),
    ] {
        let mut documents = parse_objects(SAMPLES[0]).unwrap();
        set(&mut documents[document], path, value);
        let conversion = convert(documents, None, &build_call());
        assert_eq!(list_open_fields(&conversion), [reported], "{path}");
        assert!(!json!(conversion).to_string().contains("hidden"), "{path}");
    }
}

#[test]
fn a_cluster_that_follows_the_old_one_does_not_repeat_its_bootstrap() {
    for sample in SAMPLES {
        let conversion = convert(parse_objects(sample).unwrap(), None, &Convert { follow: true, ..build_call() });
        let cluster = &conversion.objects[0];
        let from = json!({"connectionSecretRef": {"name": format!("{}-source", cluster.name())}});
        assert_eq!(*cluster.at("spec.bootstrap"), json!({"recovery": {"from": from, "target": {"standby": {}}}}));
        assert!(cluster.at("spec.scripts").is_null());
        assert!(!list_open_fields(&conversion).is_empty(), "the user has to create the Secret");
    }
}
