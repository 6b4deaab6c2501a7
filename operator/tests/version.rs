//! The real program names its version and its commit, and `--version`, the first log line and the metric agree.
#![allow(clippy::unwrap_used, reason = "a test that can't go on fails")]

use std::process::Command;

use pgherd::{COMMIT, VERSION};
use pgherd_controllers::telemetry::metrics::Metrics;
use prometheus_client::{encoding::text::encode, registry::Registry};
use serde_json::Value;

fn run(arguments: &[&str]) -> String {
    let mut program = Command::new(env!("CARGO_BIN_EXE_pgherd"));
    program.env_clear().env("POD_NAME", "p").env("POD_NAMESPACE", "default").args(arguments);
    String::from_utf8(program.output().unwrap().stdout).unwrap()
}

#[test]
fn the_flag_prints_the_version_and_the_commit() {
    assert_eq!(run(&["--version"]), format!("pgherd {VERSION} (commit {COMMIT})\n"));
}

#[test]
fn the_first_log_line_has_both_even_if_the_operator_cannot_start() {
    let log = run(&["operator", "--image=pgherd", "--postgres-images=/does/not/exist"]);
    let first: Value = serde_json::from_str(log.lines().next().unwrap()).unwrap();
    assert_eq!((first["version"].as_str(), first["commit"].as_str()), (Some(VERSION), Some(COMMIT)));
}

#[test]
fn a_metric_has_both_as_labels() {
    let (mut registry, mut text) = (Registry::default(), String::new());
    drop(Metrics::registered(&mut registry, COMMIT));
    encode(&mut text, &registry).unwrap();
    assert!(text.contains(&format!("pgherd_build_info{{version=\"{VERSION}\",commit=\"{COMMIT}\"}} 1\n")), "{text}");
}
