//! Uploads WAL, after checking that the archive belongs to this cluster and that the WAL continues it.

pub mod archiver;
pub mod backlog;
pub mod backlog_count;
pub mod barrier;
pub mod current_cluster;
pub(super) mod history_conflict;
pub mod last_wal;
pub mod missing_metadata;
pub mod owner;
pub mod preconditions;
pub mod retained_wal;
mod wal_reset;
pub(super) mod writer;
