//! The register in its Lease: read and renewed while this instance leads, given back when it does not.

pub mod holding;
pub mod isolated;
pub mod keep;
pub mod kubernetes;
pub mod store;
mod watch;
