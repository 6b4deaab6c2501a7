//! Agents with the real PostgreSQL of this machine: one file per behaviour, in one program, so that it is linked once and tests that
//! wait run beside each other.
#![allow(clippy::unwrap_used, clippy::panic, clippy::expect_used, reason = "a test")]

mod admission;
mod archive_ahead;
mod archived_commits;
mod cancelled_waits;
mod catalog;
mod declared_roles;
mod divergence;
mod failsafe;
mod fencing;
mod health;
mod imports;
mod in_place;
mod initdb;
mod lives;
mod local_backup;
mod lockout;
mod lost_wal;
mod lowering;
mod masking;
mod metrics;
mod migrations;
mod obstacles;
mod old_data;
mod origins;
mod pair;
mod parameters;
mod prepared;
mod restores;
mod resume;
mod rewind_wal;
mod scripts;
mod sessions;
mod settings;
mod slowness;
mod standby;
mod store_outage;
mod support;
mod switchover;
mod takeover_times;
mod timelines;
mod unarchived;
mod unlogged;
mod upgrades;
