//! The operator's controllers. A controller observes, decides, executes, builds, applies and writes the status.
//!
//! | Folder | What it keeps up to date |
//! |---|---|
//! | [`postgres_cluster`] | A PostgresCluster: its pods, its primary and its status. The others build on it, and it imports none of them. |
//! | [`backup`], [`missing_backup`] | A Backup with its Jobs, and the backup that a cluster still lacks. |
//! | [`backup_schedule`], [`maintenance`] | A BackupSchedule, and the retention, test restores and dumps that it repeats. |
//! | [`automatic_schedule`] | The BackupSchedule of a cluster that has none of the user's. |
//! | [`mirror`] | The second store. |
//! | [`roles`], [`scripts`], [`migration`] | What the spec asks for inside the databases. |
//! | [`source_server`] | What is known of the running server that a standby follows, or has taken over from. |
//!
//! These folders serve all controllers, and import none of them:
//!
//! | Folder | What it holds |
//! |---|---|
//! | [`context`] | What the controllers share while they run. |
//! | [`job_api`] | What a Job is told, and what it answers. |
//! | [`kubernetes`] | Watches, writes and Events, and the client of the agents. |
//! | [`pod`] | What the pods of instances, poolers and Jobs have in common. |
//! | [`telemetry`] | Logs and metrics. |
#![forbid(unsafe_code)]
#![allow(missing_docs, reason = "a name that says everything needs no comment; nobody else uses this crate")]

pub mod automatic_schedule;
pub mod backup;
pub mod backup_schedule;
pub mod clock;
pub mod condition;
pub mod connection_secret;
pub mod context;
mod control_loop;
pub mod crd_check;
pub mod declared_roles;
mod finalizer;
mod grace;
pub mod job;
pub mod job_api;
pub mod kubernetes;
pub mod leader;
pub mod lifecycle;
pub mod maintenance;
pub mod migration;
pub mod mirror;
pub mod missing_backup;
pub mod pod;
pub mod postgres_cluster;
pub mod preview;
pub mod retention_rules;
pub mod roles;
pub mod scripts;
pub mod settings;
pub mod source_server;
pub mod start;
pub mod telemetry;
