//! The agent: PID 1 of every PostgreSQL container. It prepares the data directory, runs PostgreSQL, holds and renews the
//! Lease as the register says, fences itself, seals, promotes, rejoins, archives, and answers the operator.
//!
//! It never decides who is primary: it obeys the register.
//!
//! Each folder imports only those above it in this table. To follow one turn of the agent, begin at [`process::control_loop`].
//!
//! | Folder | What it holds |
//! |---|---|
//! | [`base`] | Who this instance is, where its files are, its clock, and the status that it shows. |
//! | [`volume`] | The folders and records on both volumes. Only this module deletes a folder there. |
//! | [`network`] | Certificates and plain listeners. |
//! | [`postgres`] | PostgreSQL's programs, process, configuration and sessions. |
//! | [`lease`] | The register in its Lease, the failsafe acknowledgements, and the line to the fence. |
//! | [`state`] | The `Agent`: what its tasks share and remember, and why a step fails. |
//! | [`archive`] | Uploads and downloads of WAL, and what the object store can restore. |
//! | [`observe`] | Samples, health checks, slowness and metrics. |
//! | [`leadership`] | What lets a primary go on: renewals, the failsafe, and the admission of clients. |
//! | [`decide`] | The next step, as a pure function. |
//! | [`features`] | Scripts, the calls of the migration, major upgrades, the pooler, the relay, the memory guard and cache warming. |
//! | [`steps`] | Carries out one step, such as a bootstrap, a seal, a promotion or a rejoin. |
//! | [`api`] | Answers the operator, the other instances and the kubelet. |
//! | [`process`] | The supervisor, the start of all tasks, and the control loop. |
#![forbid(unsafe_code)]
#![cfg_attr(test, allow(clippy::disallowed_methods, reason = "a test can read its own folders"))]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod api;
pub mod archive;
pub mod base;
pub mod decide;
pub mod features;
pub mod leadership;
pub mod lease;
pub mod network;
pub mod observe;
pub mod postgres;
pub mod process;
pub mod state;
pub mod steps;
pub mod volume;

pub use archive::commands::client::{archive_wal, expect_wal, restore_wal};
pub use process::{install::install, run::run_main, supervisor::supervise};
