//! Serves PostgreSQL's `archive_command` and `restore_command`.

pub mod client;
pub mod socket;
