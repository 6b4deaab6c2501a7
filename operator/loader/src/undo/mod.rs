//! Undoes one accident in one transaction. It saves what it overwrites, for `take_back`.
//!
//! `drops` brings back objects, and `rows` repairs tables that still exist. If that is impossible, because the database is gone or
//! the names are in use again, it restores the whole database.

pub(crate) mod drops;
mod migrations;
pub mod plan;
mod record;
mod repair;
mod rows;
pub mod take_back;
mod unlogged;
mod verdict;

pub use self::{repair::needs_later_copy, verdict::Counts};

/// The names of an undo's sessions begin with this, and so does the name of a database while an undo fills it.
pub const PREFIX: &str = "pgherd_undo_";
