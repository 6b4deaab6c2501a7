//! What runs inside Job pods, and the same by hand: `backup`, `mirror`, `prune` and `verification` take a Job's configuration, `standalone` takes
//! flags. Of the controllers, they know only `job_api` and `telemetry`.

pub mod backup;
mod first_connection;
pub mod mirror;
pub mod process;
pub mod prune;
pub mod standalone;
pub mod verification;

use std::process::ExitCode;

/// Runs `pgherd backup --config FILE`. Builds its own runtime.
///
/// # Errors
/// What failed, for the Job's log.
pub fn run_backup(config: &std::path::Path) -> Result<ExitCode, Box<dyn std::error::Error>> {
    backup::run(config)
}
