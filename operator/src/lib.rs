//! The binary `pgherd`: its command line, the start of the operator, and the Jobs. This library exists so that
//! integration tests reach its modules; nobody else should depend on it.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod cli;
pub mod commands;
pub mod operator;
pub mod server;

/// The release.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The commit that this program was built from, or `unknown`. `build.rs` finds it.
pub const COMMIT: &str = env!("PGHERD_BUILD_COMMIT");
