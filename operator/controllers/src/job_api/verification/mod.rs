//! The Jobs that restore a backup to test it or to dump it.

pub mod config;
pub mod outcome;
