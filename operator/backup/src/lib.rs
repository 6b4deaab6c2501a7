//! Backups and the WAL archive: from PostgreSQL into an object store, and back.
//!
//! | question | where |
//! |---|---|
//! | how is a backup made, and what proves that it is whole? | [`create`], and in it `prove.rs` |
//! | how does it come back? | [`restore`]; whether the archive has the WAL for it: [`recovery_plan`] |
//! | what does the status call restorable? | [`judge`], which asks [`recovery_plan`]; [`inventory_cache`] keeps that cheap |
//! | where does each kind of object lie, and who may delete it? | [`layout`] |
//! | what is in the store? | [`catalog`]; the form of each object: [`format`](mod@format) |
//! | how does WAL get there, and whose is it? | [`wal`] |
//! | which numbers come from PostgreSQL's headers? | [`headers`] |
//! | which tables were dropped, and where must a recovery stop to have them? | [`losses`] |
//! | what do a source and its standbys tell each other? | [`notes`] |
//! | which commits does the present history lack? | [`lost`] |
//! | which commits would a rewind discard? | [`rewind`] |
//! | how are the files of pg_dump kept? | [`dumps`] |
//! | what is deleted? | [`prune`] |
//! | how does a second store get all of it? | [`mirror`] |
//! | how is PostgreSQL spoken to, and the store? | [`replication`], [`store`] |
//! | what if the files are read without the server? | [`local`], which nothing else needs to know |
//!
//! Nothing in this crate knows Kubernetes, reads the environment, or keeps a secret anywhere but in the file it came from.
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod breaks;
pub mod catalog;
pub mod create;
pub mod dumps;
pub mod format;
pub mod headers;
pub mod inventory_cache;
pub mod judge;
pub mod layout;
pub mod local;
pub mod losses;
pub mod lost;
pub mod memory;
pub mod mirror;
pub mod notes;
pub mod os;
pub mod prune;
pub mod recovery_plan;
pub mod replication;
pub mod restore;
pub mod rewind;
pub mod store;
pub mod wal;
