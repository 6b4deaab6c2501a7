//! A standby cluster: instances that replay the archive of another cluster until they are promoted.

mod blockers;
mod breaks;
mod copies;
mod following;
mod idle;
mod moves;
mod of_server;
mod old_manifests;
mod promotion;
mod site;
mod streaming;
