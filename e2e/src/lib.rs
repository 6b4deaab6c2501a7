//! The end-to-end harness: a real Kubernetes, real kubectl and helm, a writer that knows what was acknowledged.
//!
//! Nothing here is mocked. A wait is a poll with a deadline, and its error says what was seen last.
#![forbid(unsafe_code)]

pub mod advice;
pub mod appends;
pub mod certificates;
pub mod cloudnative_pg;
pub mod cluster;
pub mod containers;
pub mod control_plane;
pub mod election;
pub mod engine;
pub mod jobs;
pub mod kubectl;
pub mod ledger;
pub mod loss_consent;
pub mod migration;
pub mod moving_in;
pub mod namespace;
pub mod nodes;
pub mod operators;
pub mod ordinary;
pub mod overlap;
pub mod partition;
pub mod plain_server;
pub mod postgres;
pub mod probes;
pub mod random;
pub mod realistic;
pub mod regions;
pub mod replicas;
pub mod requests;
pub mod rest;
pub mod rough;
pub mod rules;
pub mod store;
pub mod store_faults;
pub mod toolbox;
pub mod writer;

pub use pgherd_test_kit::wait;

/// Any failure of the harness; a test only prints it.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
/// What harness functions return.
pub type Result<T> = std::result::Result<T, Error>;
