//! `pgherd pooler-version`: an init container that tells the operator which PgBouncer the image has. A tag does not say that reliably.

use std::{
    fs, io,
    process::{Command, ExitCode},
};

use crate::base::{causes::describe_chain, runtime::start_log};

/// The kubelet copies this file into the pod's status.
const TERMINATION_LOG: &str = "/dev/termination-log";

/// It always succeeds: a pooler must start also if its version is unknown.
#[must_use]
pub fn run() -> ExitCode {
    start_log();
    if let Err(error) = write_version() {
        tracing::warn!(error = %describe_chain(&error), "failed to report the version of PgBouncer");
    }
    ExitCode::SUCCESS
}

fn write_version() -> io::Result<()> {
    let output = Command::new("pgbouncer").arg("--version").output()?;
    let text = String::from_utf8_lossy(&output.stdout);
    let version = text.split_whitespace().find(|word| word.starts_with(|letter: char| letter.is_ascii_digit()));
    fs::write(TERMINATION_LOG, version.ok_or_else(|| io::Error::other(format!("it printed {text:?}")))?)
}
