//! What the tests with servers share: PostgreSQL, object stores with the fakes of Azure and Google, an imitation of an agent, ports and waiting.
//! Nothing here reaches a real cloud or a metadata address.
#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used, clippy::expect_used, clippy::panic, reason = "only tests use this crate")]
#![allow(missing_docs, reason = "only tests use this crate")]

pub mod again;
pub mod agent;
pub mod azurite;
pub mod broken_wal;
pub mod garage;
pub mod google;
pub mod hard;
mod http;
mod ports;
pub mod postgres;
pub mod proxy;
pub mod realistic;
pub mod rows;
pub mod s3;
pub mod seaweedfs;
pub mod server;
pub mod tokens;
pub mod wait;

use std::{path::PathBuf, process::Command};

pub use self::{
    ports::free_port,
    wait::{Polled, TIMEOUT, wait_found, wait_until, wait_while},
};

/// The files of a server's certificate.
#[derive(Clone, Debug)]
pub struct Tls {
    pub certificate: PathBuf,
    pub key: PathBuf,
    /// The CA that signed the certificate.
    pub ca: PathBuf,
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
