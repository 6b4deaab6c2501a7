//! The binary `pgherd`: the operator, the Jobs and the processes inside an instance's pod. This library exists so that
//! integration tests reach its modules; nobody else should depend on it.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod cli;
pub mod clock;
pub mod commands;
pub mod context;
pub mod controllers;
pub mod kubernetes;
pub mod leader;
pub mod operator;
pub mod pod;
pub mod preview;
pub mod server;
pub mod settings;
pub mod telemetry;

/// The release, such as `0.4.0`.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The commit that this program was built from, or `unknown`. `build.rs` finds it.
pub const COMMIT: &str = env!("PGHERD_BUILD_COMMIT");
