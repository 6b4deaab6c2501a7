//! PostgreSQL on this machine: its programs, its process, its files and what it says over the unix socket. The steps know it by [`interface`]
//! alone. Nothing here knows the register or decides about roles.

pub mod access;
pub mod binaries;
pub mod branch;
pub mod clients;
pub mod config;
pub mod conninfo;
pub mod control;
pub mod error;
pub mod extensions;
pub(crate) mod greeting;
mod initdb;
pub mod interface;
pub mod local;
mod lockout;
pub mod log;
pub mod log_clues;
pub mod log_recovery;
pub mod own_database;
pub mod parameters;
mod plain_clients;
pub(crate) mod pooler_reset;
pub(crate) mod priority;
pub mod probe;
pub mod process;
pub mod reserved;
pub mod roles;
pub(crate) mod session;
pub(crate) mod slot_files;
pub mod sort_order;
pub mod sql;
pub mod stray;
pub mod streaming;
pub mod upstream;
mod upstream_session;
pub(crate) mod verifier;
mod wal_limits;
