//! PostgreSQL on this machine: its programs, its process, its files and what it says over the unix socket. The steps know it by [`interface`]
//! alone. Nothing here knows the register or decides about roles.

pub mod access;
pub mod binaries;
pub mod catalog;
pub mod clients;
pub mod config;
pub mod conninfo;
pub mod control;
pub mod differences;
pub mod error;
pub mod inherited;
mod initdb;
pub mod interface;
pub mod local;
pub mod log;
pub mod log_clues;
pub mod parameters;
mod plain_clients;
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
pub mod wal_dir;
mod wal_limits;
pub mod wal_scan;
pub mod wal_volume;
