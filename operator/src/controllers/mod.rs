//! One folder a kind, and what they share: [`job`] for Jobs, [`maintenance`] for those that a schedule repeats.
//! The others build on [`postgres_cluster`], which imports none of them.

pub mod backup;
pub mod backup_schedule;
mod control_loop;
pub mod declared_roles;
mod finalizer;
mod grace;
pub mod job;
pub mod lifecycle;
pub mod maintenance;
pub mod migration;
pub mod mirror;
pub mod missing_backup;
pub mod postgres_cluster;
pub mod retention_rules;
pub mod roles;
pub mod scripts;
