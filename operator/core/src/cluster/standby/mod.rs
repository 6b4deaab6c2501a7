//! A standby cluster is a recovery that has not ended. Each instance replays the source's archive by itself, and the register names no holder
//! until the promotion. So elections know nothing of it.

pub mod choice;
pub mod following;
pub mod former_server;
pub mod outside_replica;
pub mod plain_rules;
pub mod promotion_target;
pub mod server;
pub mod shutdown_proof;
pub mod stream;
