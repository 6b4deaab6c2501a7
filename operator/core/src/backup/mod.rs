//! What backups are kept, which one a replica is built from, when a schedule runs.

pub mod branches;
pub mod chain;
pub mod cloud;
pub mod compression;
pub mod fault;
pub mod local;
pub mod lost;
pub mod maker;
pub mod mirror;
pub mod owed;
pub mod record;
pub mod replica_source;
pub mod resume;
pub mod retention;
pub mod schedule;
pub mod strays;
pub mod unfinished;
pub mod windows;
