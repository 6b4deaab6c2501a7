//! What a controller tells a Job, and what the Job answers. The program's `commands` are the other side.
//!
//! A Job may have been started by another version of the operator, so the names in JSON never change.

pub mod backup;
pub mod mirror;
pub mod prune;
pub mod termination;
pub mod verification;
