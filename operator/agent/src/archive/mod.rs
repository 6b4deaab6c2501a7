//! The WAL archive as an instance sees it: what PostgreSQL asks for, whose the archive is, what it lacks, and what of it can be restored.

pub mod commands;
pub mod divergent;
pub mod fetch;
pub mod restorability;
pub mod store_access;
pub mod upload;
