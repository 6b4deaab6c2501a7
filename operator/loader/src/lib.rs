//! Brings objects and rows from a temporary copy into a running server, without ever running an owner's code as a superuser.
//!
//! | Module | What it holds |
//! |---|---|
//! | [`runner`] | The program that the plugin starts in the primary's pod, and what the two say to each other. |
//! | [`accident`] | Decides which transactions an id of `look --dropped` stands for. |
//! | [`undo`], [`take`], [`database_restore`] | The work of the plugin's commands. |
//! | `logical_restore` | What they share: the comparison of two catalogs, and one transaction that creates objects and copies rows. |
//! | [`database`] | The load of a whole database, and its proof. It is a process of its own, which goes on without the plugin. |
//! | [`control`], [`protocol`] | Start, watch and end such loads. |
//! | [`schema`] | Turns the objects of a dump into SQL. A migration uses it too. It is pure. |
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod accident;
pub mod control;
pub mod database;
pub mod database_restore;
pub mod entry_id;
pub mod error;
mod logical_restore;
pub mod protocol;
pub mod runner;
pub mod schema;
pub mod server;
pub mod take;
pub mod undo;
pub mod words;

pub use self::error::{LoadError, describe_answer};
