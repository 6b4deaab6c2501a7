//! The register in its Lease: read and renewed while this instance leads, given back when it does not.

pub mod failsafe_acks;
pub mod fencer;
pub mod holding;
pub mod isolated;
pub mod kubernetes;
pub mod peers;
pub mod store;
mod watch;
