//! The Job that deletes backups.

pub mod config;
pub mod outcome;
