//! Restores one database of a running cluster, and leaves the others as they are.
//!
//! `load` brings the database from the temporary copy under another name. `swap` then exchanges the names in one transaction. So the
//! application has the old or the new database at every moment. `present` names what forbids that.

pub(crate) mod database;
pub(crate) mod load;
mod named_views;
pub(crate) mod plan;
pub(crate) mod preflight;
pub mod present;
pub(crate) mod swap;
