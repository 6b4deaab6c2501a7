//! Checks regularly what can be restored from the store, and reports it.

pub(super) mod lost_branches;
pub mod recovery_window;
mod scan;
