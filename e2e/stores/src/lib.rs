//! Object stores that the tests run on this machine, among them the stand-ins for Azure and Google, and an imitation of an agent.
//! Nothing here reaches a real cloud or a metadata address.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "only tests use this crate")]
#![allow(missing_docs, reason = "only tests use this crate")]

pub mod agent;
pub mod azurite;
pub mod garage;
pub mod google;
mod http;
pub mod proxy;
pub mod s3;
pub mod seaweedfs;
pub mod tokens;

use std::{path::PathBuf, process::Command};

/// The files of a server's certificate.
#[derive(Clone, Debug)]
pub struct Tls {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The CA that signed the certificate.
    pub ca: PathBuf,
}

/// The whole name of the test that calls it, for a test that starts itself again. With any other name, nothing would run and nothing fail.
#[must_use]
pub fn name_this_test() -> String {
    let name = std::thread::current().name().unwrap_or_default().to_owned();
    assert!(name.contains("::"), "call this in the test's own thread, and not in {name:?}");
    name
}

/// A request with curl that takes no proxy, and fails if the answer is no success.
fn curl(tls: Option<&Tls>) -> Command {
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--fail-with-body", "--noproxy", "*", "--max-time", "30"]);
    if let Some(tls) = tls {
        command.arg("--cacert").arg(&tls.ca);
    }
    command
}

/// Runs a program, and returns what it printed.
fn run(command: &mut Command) -> String {
    let output = command.output().unwrap();
    let [printed, errors] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
    assert!(output.status.success(), "{:?} failed: {errors} {printed}", command.get_program());
    printed
}
