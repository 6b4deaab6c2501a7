//! The parts that pods of different kinds share: instances, poolers, Jobs and the containers of a major upgrade. Each kind builds its own
//! main container from them. Pure, and it imports no controller.
//!
//! Any change of an instance's template marks all running pods as outdated, even a changed order. The snapshots guard against that.

pub mod claims;
pub mod extensions;
pub mod extras;
pub mod files;
pub mod ids;
pub mod probes;
pub mod security;
pub mod server;
mod token;
pub mod tracking;
