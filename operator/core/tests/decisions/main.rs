//! The fast tests of the decisions, by example and by property. They are one program, because each program has to be linked.
#![allow(clippy::panic, reason = "a test fails by it; clippy knows only functions marked #[test] as tests")]

mod chain;
mod election;
mod example;
mod failover;
mod old_data;
mod pinned_backups;
mod pods;
mod preferred;
mod props_election;
mod props_failsafe;
mod props_model;
mod props_retention;
mod props_schedule;
mod props_text;
mod quorum;
mod replica_source;
mod restart;
mod restore;
mod rollout;
mod slowness;
mod switchover;
mod takeover;
mod upgrade;
mod without_quorum;
