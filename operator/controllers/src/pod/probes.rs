//! What the probes of all pods share.

use k8s_openapi::api::core::v1::{ExecAction, Probe};

/// On a crowded node, a healthy process can need longer than Kubernetes' default of one second.
pub const TIMEOUT_SECONDS: i32 = 5;

/// For a container that has nothing else to ask, because policies often demand probes on every container. It checks only that pgherd's
/// program can still start there. Failing would end useful work, so it takes half an hour to conclude.
#[must_use]
pub fn build_program_probe(program: String) -> Probe {
    Probe {
        exec: Some(ExecAction { command: Some(vec![program, "--version".to_owned()]) }),
        initial_delay_seconds: Some(30),
        period_seconds: Some(60),
        timeout_seconds: Some(30),
        failure_threshold: Some(30),
        ..Probe::default()
    }
}
