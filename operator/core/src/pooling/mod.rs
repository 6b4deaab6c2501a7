//! The decisions of a pooler: when a connection is dead, how large a pool may be, and when it counts as full.

pub mod full;
pub mod keepalives;
pub mod silence;
pub mod size;
pub mod usual_name;
