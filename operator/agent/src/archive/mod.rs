//! The WAL archive of an instance.
//!
//! When a segment is full, PostgreSQL runs `archive_command`, which asks the agent ([`commands`]). The agent checks that the archive
//! belongs to this cluster, and uploads the segment ([`upload`]). That module also uploads the segments that a former primary has left
//! behind. A recovering server runs `restore_command`, and the agent downloads the segment again ([`fetch`]).
//!
//! After a failover, an instance may have WAL that the new primary lacks. It is saved before it is discarded ([`divergent`]). The primary
//! checks regularly which times the backups and the archive can restore ([`restorability`]).

pub mod commands;
pub mod divergent;
pub mod fetch;
pub mod restorability;
pub mod store_access;
pub mod upload;
