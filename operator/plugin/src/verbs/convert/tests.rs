//! A field keeps its meaning, or the user is told about it.

use super::{source::set, *};
use crate::json::Fields;

const SAMPLES: [&str; 3] = [
    include_str!("samples/barman-plugin.yaml"),
    include_str!("samples/exported.yaml"),
    include_str!("samples/two-volumes.yaml"),
];

fn convert_text(text: &str) -> Conversion {
    convert(parse_objects(text).unwrap(), Some("prod"), "pg", Start::Empty).unwrap()
}

/// A small Cluster with these further fields in its spec, and then the other objects.
fn convert_spec(fields: Value, others: &[Value], start: Start) -> Conversion {
    let mut cluster = json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Cluster", "metadata": {"name": "shop"}});
    cluster["spec"] = json!({"imageName": "postgres:17", "storage": {"size": "1Gi"}});
    cluster["spec"].as_object_mut().unwrap().extend(fields.as_object().unwrap().clone());
    convert([&[cluster], others].concat(), None, "pg", start).unwrap()
}

fn list_open_fields(conversion: &Conversion) -> Vec<&str> {
    conversion
        .notes
        .iter()
        .filter(|note| note.verdict == FieldVerdict::NeedsYou)
        .map(|note| note.field.as_str())
        .collect()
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
fn a_retention_policy_without_a_scheduled_backup_becomes_a_daily_schedule() {
    let store = json!({"destinationPath": "s3://backups/", "endpointURL": "https://minio:9000"});
    let convert = |backup: Value| convert_spec(json!({"backup": backup}), &[], Start::Empty);
    let conversion = convert(json!({"barmanObjectStore": store, "retentionPolicy": "30d"}));
    let expected = json!({"clusterRef": {"name": "shop-pg"}, "schedule": "@daily", "retention": {"keepFor": "30d"}});
    assert_eq!((&conversion.objects[1]["spec"], list_open_fields(&conversion)), (&expected, Vec::new()));
    assert_eq!(convert(json!({"barmanObjectStore": store})).objects.len(), 1, "the automatic schedule is enough");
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
        let conversion = convert(documents, None, "pg", Start::Empty).unwrap();
        assert_eq!(list_open_fields(&conversion), [reported], "{path}");
        assert!(!json!(conversion).to_string().contains("hidden"), "{path}");
    }
}

#[test]
fn a_list_that_is_far_too_long_is_refused_by_its_name() {
    let mut documents = parse_objects(SAMPLES[0]).unwrap();
    set(
        &mut documents[0],
        "spec.managed.roles",
        Value::from_iter((0..20_000).map(|n| json!({"name": format!("r{n}")}))),
    );
    let refusal = convert(documents, None, "pg", Start::Empty).unwrap_err().to_string();
    assert!(refusal.starts_with("spec.managed.roles of ") && refusal.contains("more than 1000 entries"), "{refusal}");
}

#[test]
fn a_cluster_that_follows_the_old_one_does_not_repeat_its_bootstrap() {
    for sample in SAMPLES {
        let conversion = convert(parse_objects(sample).unwrap(), None, "pg", Start::Follow).unwrap();
        let cluster = &conversion.objects[0];
        let from = json!({"connectionSecretRef": {"name": format!("{}-source", cluster.name())}});
        assert_eq!(*cluster.at("spec.bootstrap"), json!({"recovery": {"from": from, "target": {"standby": {}}}}));
        assert!(cluster.at("spec.scripts").is_null());
        assert!(!list_open_fields(&conversion).is_empty(), "the user has to create the Secret");
    }
}

#[test]
fn a_cluster_that_follows_admits_clients_without_tls_only_if_the_old_one_does() {
    for (rules, mode, open) in [
        (json!([]), "Optional", 0),
        (json!(["hostssl app app all scram-sha-256"]), "Optional", 0),
        (json!(["hostnossl all all all reject"]), "", 0),
        (json!(["hostssl app app all md5", "host all all 0.0.0.0/0 reject # closed"]), "", 0),
        (json!(["host app app 10.0.0.0/8 md5", "host all all all reject"]), "Optional", 0),
        (json!(["hostnossl app admin all reject"]), "Optional", 1),
        (json!(["host app app 10.0.0.0/8 md5", "hostnossl all all all reject"]), "Optional", 1),
    ] {
        let conversion = convert_spec(json!({"postgresql": {"pg_hba": rules}}), &[], Start::MoveIn);
        assert_eq!(
            (conversion.objects[0].text("spec.tls.mode"), list_open_fields(&conversion).len()),
            (mode, open),
            "{rules}"
        );
    }
    assert!(convert_spec(json!({}), &[], Start::Empty).objects[0].at("spec.tls").is_null());
}

#[test]
fn a_cluster_that_follows_keeps_each_password_and_needs_no_secret_that_the_old_one_deletes() {
    let roles =
        json!([{"name": "own", "login": true, "passwordSecret": {"name": "mine"}}, {"name": "vault", "login": true}]);
    let conversion =
        convert_spec(json!({"enableSuperuserAccess": true, "managed": {"roles": roles}}), &[], Start::Follow);
    let expected = json!([
        {"name": "app", "databases": [{"name": "app"}], "passwordSecretRef": {"name": "shop-pg-app-password"}},
        {"name": "own", "login": true, "passwordSecretRef": {"name": "mine"}},
        {"name": "vault", "login": true, "passwordPolicy": "External"},
        {"name": "postgres", "passwordSecretRef": {"name": "shop-pg-superuser-password"}},
    ]);
    assert_eq!(*conversion.objects[0].at("spec.roles"), expected);
    assert_eq!(Vec::from_iter(conversion.copies.iter().map(|copy| &copy.from)), ["shop-app", "shop-superuser"]);
    assert!(json!(conversion).to_string().contains("Copy the key password of the Secret shop-app into"));
}

#[test]
fn what_a_move_leaves_behind_or_brings_along_needs_nobody() {
    let fields = json!({
        "externalClusters": [{"name": "earlier", "barmanObjectStore": {}}],
        "bootstrap": {"recovery": {"source": "earlier"}},
        "replica": {"enabled": false, "source": "earlier"},
        "postgresql": {"pg_hba": ["hostssl replication mover 10.0.0.0/8 scram-sha-256"]},
    });
    let conversion = convert_spec(fields, &[], Start::MoveIn);
    assert_eq!(list_open_fields(&conversion), [""; 0]);
    assert_eq!(*conversion.objects[0].at("spec.outsideReplica"), json!({"role": "mover", "address": "10.0.0.0/8"}));

    let mut documents = parse_objects(SAMPLES[1]).unwrap();
    documents[0]["metadata"]["annotations"] = json!({"cnpg.io/skipEmptyWalArchiveCheck": "enabled"});
    assert_eq!(list_open_fields(&convert(documents, None, "pg", Start::Empty).unwrap()), [""; 0]);
}

#[test]
fn the_superuser_and_its_database_give_a_manifest_that_kubernetes_accepts() {
    let initdb = json!({"bootstrap": {"initdb": {"database": "postgres", "owner": "postgres"}}});
    assert_eq!(list_open_fields(&convert_spec(initdb.clone(), &[], Start::Empty)), ["spec.bootstrap.initdb.owner"]);
    let moving = convert_spec(initdb, &[], Start::MoveIn);
    assert_eq!(list_open_fields(&moving), [""; 0]);
    let role = json!({"name": "postgres", "passwordSecretRef": {"name": "shop-pg-app-password"}});
    assert_eq!(*moving.objects[0].at("spec.roles"), json!([role]));
}

#[test]
fn a_result_that_kubernetes_would_refuse_needs_the_user_unless_it_has_a_variable() {
    for (fields, reported) in [
        (json!({"managed": {"roles": [{"name": "pg_mine"}]}}), vec!["spec.roles[1]"]),
        (json!({"managed": {"roles": [{"name": "x".repeat(64)}]}}), vec!["spec.roles[1].name"]),
        (json!({"instances": 1000}), vec!["spec.instances"]),
        (json!({"storage": {}}), vec!["spec.storage"]),
        (json!({"bootstrap": {"initdb": {"walSegmentSize": 3}}}), vec!["spec.bootstrap.initdb.walSegmentSize"]),
        (json!({"env": [{"name": "TZ", "value": "a"}, {"name": "TZ", "value": "b"}]}), vec!["spec.env"]),
        (json!({"instances": "${COUNT}", "storage": {"size": "${SIZE}"}}), vec![]),
    ] {
        assert_eq!(list_open_fields(&convert_spec(fields.clone(), &[], Start::Empty)), reported, "{fields}");
    }
}

#[test]
fn a_statement_that_cannot_run_in_a_transaction_is_left_to_the_user() {
    let convert_sql = |statement: &str| {
        let initdb = json!({"postInitSQL": ["SELECT 1", statement]});
        convert_spec(json!({"bootstrap": {"initdb": initdb}}), &[], Start::Empty)
    };
    for statement in ["CREATE DATABASE wiki", "-- why\nalter system set x = 1", "SELECT 2; VACUUM(FULL)", "COMMIT"] {
        let conversion = convert_sql(statement);
        assert_eq!(list_open_fields(&conversion), ["spec.bootstrap.initdb.postInitSQL[1]"], "{statement}");
        assert_eq!(conversion.objects[1].text("data.postInitSQL"), "SELECT 1");
    }
    for statement in ["ALTER DATABASE app SET timezone = 'UTC'", "SELECT 'CREATE DATABASE x'", "CREATE INDEX ON t (a)"]
    {
        assert_eq!(list_open_fields(&convert_sql(statement)), [""; 0], "{statement}");
    }
}

#[test]
fn a_structure_gets_one_note_instead_of_one_for_each_field() {
    let template = json!({"spec": {
        "affinity": {"podAntiAffinity": {"required": [{"topologyKey": "zone", "labelSelector": {"a": "b", "c": "d"}}]}},
        "securityContext": {"runAsUser": 1, "seccompProfile": {"type": "Localhost", "localhostProfile": "a"}},
    }});
    let spec = json!({"cluster": {"name": "shop"}, "template": template});
    let pooler =
        json!({"apiVersion": "postgresql.cnpg.io/v1", "kind": "Pooler", "metadata": {"name": "a"}, "spec": spec});
    let conversion = convert_spec(json!({}), &[pooler], Start::Empty);
    assert_eq!(list_open_fields(&conversion), ["spec.template.spec.affinity", "spec.template.spec.securityContext"]);
}

#[test]
fn the_image_comes_from_the_status_or_from_the_catalog() {
    let images = json!([{"major": 16, "image": "a@sha256:1"}, {"major": 17, "image": "b@sha256:2"}]);
    let (kind, version) = ("ClusterImageCatalog", "postgresql.cnpg.io/v1");
    let catalog = json!({"apiVersion": version, "kind": kind, "metadata": {"name": "all"}, "spec": {"images": images}});
    let fields = json!({"imageName": null, "imageCatalogRef": {"kind": kind, "name": "all", "major": 16}});
    let read = |conversion: Conversion| {
        let spec = &conversion.objects[0]["spec"];
        (spec["image"].clone(), spec.number("version"), list_open_fields(&conversion).len())
    };
    assert_eq!(read(convert_spec(fields.clone(), &[catalog], Start::Empty)), (json!("a@sha256:1"), Some(16), 0));
    assert_eq!(read(convert_spec(fields, &[], Start::Empty)), (Value::Null, Some(16), 1));

    let mut documents = parse_objects(SAMPLES[1]).unwrap();
    documents[0]["status"]["pgDataImageInfo"] = json!({"image": "c:latest", "majorVersion": 15});
    assert_eq!(read(convert(documents, None, "pg", Start::Empty).unwrap()), (json!("c:latest"), Some(15), 0));
}

#[test]
fn the_manifest_of_another_operator_leads_to_the_table_in_the_manual() {
    let manual = include_str!("../../../../../docs/cloudnative-pg.md");
    for version in ["acid.zalan.do/v1", "postgres-operator.crunchydata.com/v1beta1"] {
        let message = explain_missing_cluster(&[json!({"apiVersion": version})]);
        assert!(manual.contains(&format!("## {}\n", message.split('"').nth(1).unwrap())), "{message}");
    }
}
