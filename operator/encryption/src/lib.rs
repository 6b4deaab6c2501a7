//! The encryption of backups and WAL. It knows no object store, so the controllers can check a user's keys without depending on one.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod age;
pub mod keys;
