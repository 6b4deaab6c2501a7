//! What each value of `synchronous.mode` demands of a failover. The register says what commits wait for at present, and the mode says
//! what may be given up.

use super::register::Register;
use crate::agent_api::Timings;

/// The user's `synchronous.mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Mode {
    /// Commits wait for no replica, and a failover may lose the newest ones.
    #[default]
    Off,
    /// Commits wait for the replicas that are there, and the primary writes alone if none is left.
    Preferred,
    /// Commits wait for their replicas, however long that takes.
    Required,
}

impl Mode {
    /// The holder may have acknowledged commits that no voter has, and a failover must not lose them (I1). No quorum can prove a
    /// successor then, so it must be known to have all of the holder's WAL.
    #[must_use]
    pub fn needs_all_of_holder(self, register: &Register) -> bool {
        self != Self::Off && !register.every_commit_waits()
    }

    /// A successor begins only when the former primary answers no read any more (I25). Mode `Off` gets that from the time for which it
    /// waits before it suspects a primary.
    #[must_use]
    pub fn awaits_fence(self, timings: &Timings) -> bool {
        match self {
            Self::Off => false,
            Self::Preferred => true,
            Self::Required => !timings.allows_stale_reads,
        }
    }
}
