//! The Job that makes a backup.

pub mod config;
pub mod outcome;
pub mod progress;
