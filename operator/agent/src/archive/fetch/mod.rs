//! Reads WAL and timeline histories from an archive. Nothing here writes to the store.

pub mod before_promotion;
pub(super) mod own_archive;
pub mod source_archive;
pub mod stale_data_check;
pub mod timeline_numbers;
