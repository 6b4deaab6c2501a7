//! Loads what pg_dump describes into a running server, without ever running an owner's code as a superuser.
//!
//! | Module | What it holds |
//! |---|---|
//! | [`schema`] | Turns the objects of a dump into SQL. A migration, an undo, a take and a database restore all use it. It is pure. |
//! | [`protocol`] | What the plugin asks of the load of a whole database, and what it is told. |
//! | [`control`] | Starts, watches and ends such loads, which go on without the plugin. |
//! | [`database`] | One such load, from a temporary copy into the primary beside which it runs, and its proof. |
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod control;
pub mod database;
mod error;
pub mod protocol;
pub mod schema;

pub use self::error::{LoadError, describe_answer};
