//! The agent: PID 1 of every PostgreSQL container. It prepares the data directory, runs PostgreSQL, holds and renews the
//! Lease as the register says, fences itself, seals, promotes, rejoins, archives, and answers the operator.
//!
//! It never decides who is primary: it obeys the register.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod admission;
pub mod agent;
pub mod api;
pub mod archive;
pub mod causes;
pub mod clock;
pub mod control_loop;
pub mod decide;
pub mod end_signals;
pub mod error;
pub mod extensions;
pub mod failsafe;
pub mod fencer;
pub mod file_work;
pub mod health;
pub mod identity;
pub mod inquiry;
pub mod install;
pub mod layout;
pub mod lease;
pub mod local_state;
pub mod metrics;
pub mod migration;
pub mod pooler;
pub mod postgres;
pub mod postmaster_watch;
pub mod retries;
pub mod run;
mod runtime;
pub mod sampling;
pub mod scripts;
pub mod server;
pub mod settings;
pub mod slowness;
pub mod standby;
pub mod status;
pub mod status_board;
pub mod steps;
pub mod supervisor;
pub mod upgrade;
mod used_restores;
pub mod vitals;
pub mod volume;

pub use archive::client::{archive_wal, restore_wal};
pub use install::install;
pub use run::run_main;
pub use supervisor::supervise;
