//! How the agent and the migration work with PostgreSQL: by [`sql`] sessions with the instance's own server or with a [`remote`] one, and
//! by PostgreSQL's [`binaries`].
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod binaries;
pub mod own_backends;
pub mod remote;
pub mod sandbox;
pub mod sql;
pub mod verifier;
pub mod views;
pub mod work_memory;
