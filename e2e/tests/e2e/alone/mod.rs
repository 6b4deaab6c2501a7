//! Tests that have the cluster to themselves: they cut nodes off, watch how long nobody can write, fill the memory, or count what the whole API
//! server or store is asked for.

mod cloudnative_pg;
mod create;
mod failover_required;
mod lost_commits;
mod moving_in;
mod pooled_clients;
mod pooled_readers;
mod preferred_place;
mod relay;
mod rollout;
mod runaway;
mod small_clusters;
mod standby;
mod store_outage;
mod syncs;
mod unreadable;
mod zones;
