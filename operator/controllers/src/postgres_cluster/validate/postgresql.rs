//! Parameters and pg_hba.conf entries.

use std::collections::BTreeMap;

use pgherd_core::{
    agent_api::HbaEntry,
    postgres::{
        hba::validate_hba,
        parameters::{normalize_parameters, validate_parameters},
    },
};
use pgherd_crds::{
    PostgresClusterSpec,
    v1alpha1::postgres_cluster::{HbaMethod, LogFormat},
};

use super::Problems;

/// Checks both.
pub(super) fn validate_postgresql(
    spec: &PostgresClusterSpec,
    problems: &mut Problems,
) -> (BTreeMap<String, String>, Vec<HbaEntry>) {
    let postgresql = spec.postgresql.clone().unwrap_or_default();
    let given = postgresql.parameters.unwrap_or_default();
    for name in given.unusable() {
        let message = "it is a list or an object; write a text, a number, on or off";
        problems.add(format!("spec.postgresql.parameters.{name}"), message);
    }
    for error in validate_parameters(given.texts()).err().unwrap_or_default() {
        problems.add(format!("spec.postgresql.parameters.{}", error.name), format!("{}; {}", error.why, error.fix));
    }
    let prefix = given.texts().keys().find(|name| name.eq_ignore_ascii_case("log_line_prefix"));
    if let (Some(name), Some(LogFormat::Json)) = (prefix, postgresql.log_format) {
        problems.add(
            format!("spec.postgresql.parameters.{name}"),
            "a log with logFormat: JSON has no prefix; remove one of the two",
        );
    }
    let method = |method| match method {
        HbaMethod::ScramSha256 => "scram-sha-256",
        HbaMethod::Md5 => "md5",
        HbaMethod::Cert => "cert",
        HbaMethod::Reject => "reject",
    };
    let rules = postgresql.pg_hba.unwrap_or_default().into_iter();
    let hba: Vec<HbaEntry> = rules
        .map(|rule| HbaEntry {
            database: rule.database,
            user: rule.user,
            address: rule.address,
            method: method(rule.method).to_owned(),
        })
        .collect();
    for error in validate_hba(&hba).err().unwrap_or_default() {
        let field = format!("spec.postgresql.pgHba[{}].{}", error.index, error.field);
        problems.add(field, format!("{}; {}", error.why, error.fix));
    }
    (normalize_parameters(given.texts()), hba)
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    const PARAMETERS: &str =
        "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/postgresql/properties/parameters";

    fn check(parameters: &str) -> (BTreeMap<String, String>, String) {
        let spec = format!("{{instances: 3, storage: {{size: 10Gi}}, postgresql: {{parameters: {parameters}}}}}");
        let mut problems = Problems::default();
        let (parameters, _) = validate_postgresql(&yaml_serde::from_str(&spec).unwrap(), &mut problems);
        (parameters, problems.0.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n"))
    }

    #[test]
    fn numbers_booleans_and_capitals_are_ways_to_write_a_parameter() {
        let (parameters, problems) = check("{max_connections: 500, TimeZone: UTC, jit: false, archive_mode: true}");
        let expected = [("jit", "off"), ("max_connections", "500"), ("timezone", "UTC")];
        assert!(parameters.iter().map(|(name, value)| (name.as_str(), value.as_str())).eq(expected), "{parameters:?}");
        assert_eq!(problems, "");
    }

    #[test]
    fn what_no_server_reads_is_refused_with_its_field_and_the_way_out() {
        for (parameters, expected) in [
            (
                "{work_mem: {value: 1MB}}",
                "spec.postgresql.parameters.work_mem: it is a list or an object; write a text",
            ),
            ("{FSYNC: false}", "spec.postgresql.parameters.FSYNC: pgherd keeps it at \"on\"; leave it out"),
            ("{\"work_mem = '1MB'\\nfsync\": 'off'}", "it is not a parameter name; write it like work_mem"),
            ("{work_mem: 1MB, WORK_MEM: 2MB}", "it is the same as WORK_MEM; set it once"),
        ] {
            let (_, problems) = check(parameters);
            assert!(problems.contains(expected), "{parameters}: {problems}");
        }
    }

    /// `kubectl get cluster -o yaml` shows what CloudNativePG has filled in, and people move with that.
    #[test]
    fn of_what_cloudnativepg_fills_in_the_log_and_tls_are_to_be_left_out() {
        let (parameters, problems) = check(
            "{archive_mode: 'on', archive_timeout: 5min, dynamic_shared_memory_type: posix, full_page_writes: 'on', log_destination: csvlog, \
             log_directory: /controller/log, log_filename: postgres, log_rotation_age: '0', log_rotation_size: '0', \
             log_truncate_on_rotation: 'false', logging_collector: 'on', max_parallel_workers: '32', max_replication_slots: '32', \
             max_worker_processes: '32', shared_memory_type: mmap, shared_preload_libraries: '', ssl_max_protocol_version: TLSv1.3, \
             ssl_min_protocol_version: TLSv1.3, wal_keep_size: 512MB, wal_level: logical, wal_log_hints: 'on', wal_receiver_timeout: 5s, \
             wal_sender_timeout: 5s}",
        );
        let refused: Vec<&str> = problems.lines().collect();
        let is_explained =
            |problem: &&str| problem.ends_with("; leave it out") || problem.ends_with("; read the pod's log");
        assert!(refused.iter().all(is_explained), "{problems}");
        let is_documented = |problem: &&str| {
            ["log_", "logging_collector", "ssl_"].iter().any(|name| problem.contains(&format!("parameters.{name}")))
        };
        assert!(refused.len() == 9 && refused.iter().all(is_documented), "{problems}");
        assert_eq!(parameters["wal_level"], "logical");
    }

    #[test]
    fn the_schema_takes_of_pgherds_own_parameters_what_the_operator_takes() {
        let definition =
            pgherd_crds::all().into_iter().find(|known| known.spec.names.kind == "PostgresCluster").unwrap();
        let schema = serde_json::to_value(&definition).unwrap().pointer(PARAMETERS).unwrap().clone();
        let properties = schema["properties"].as_object().unwrap();
        assert!(properties.len() > 30);
        let is_taken = |name: &str, value: &Value| {
            let (_, problems) = check(&serde_json::json!({name: value}).to_string());
            problems.is_empty()
        };
        for (name, rule) in properties.iter().filter(|(name, _)| *name != "wal_level") {
            for value in rule["enum"].as_array().into_iter().flatten() {
                assert!(is_taken(name, value), "{name}: {value}");
            }
            assert!(!is_taken(name, &Value::from("other")), "{name}");
        }
    }
}
