//! What the preference must remember across a restart of the operator: a user's own switchover, and the failures of nodes.

use std::collections::BTreeMap;

use jiff::{SignedDuration, Timestamp};

use crate::cluster::register::{FailoverKind, Register};

/// The failures of a node are forgotten after this time without another one.
const FORGOTTEN_AFTER: SignedDuration = SignedDuration::from_hours(24);
/// Failures make a wait no longer than this, in milliseconds. It ends anyway when they are forgotten.
const LONGEST_WAIT_MS: u64 = 24 * 3_600_000;

/// The recent failures on one node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Failures {
    /// How many there were.
    pub count: u32,
    /// When the last one was noticed.
    pub last_at: Timestamp,
}

/// The caller stores it, and must have stored `is_requested` before it begins a user's switchover.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PlaceRecord {
    /// The pod that was last seen to hold the role.
    pub pod: String,
    /// Its node. It is remembered because the pod may be gone after a failure.
    pub node: Option<String>,
    /// A user has asked to move the role away from that pod, and the outcome is open.
    pub is_requested: bool,
    /// A user's switchover gave that pod the role.
    pub is_chosen: bool,
    /// By node.
    pub failures: BTreeMap<String, Failures>,
}

impl PlaceRecord {
    /// Takes in who holds the role now, on which `node`, and whether a user's request for a switchover stands.
    pub fn follow(&mut self, register: &Register, node: Option<&str>, has_request: bool, now: Timestamp) {
        self.failures.retain(|_, failures| now.duration_since(failures.last_at) < FORGOTTEN_AFTER);
        let Some(holder) = &register.holder else { return };
        if holder.pod != self.pod {
            let is_unplanned = |kind| !matches!(kind, FailoverKind::Switchover | FailoverKind::Unknown);
            let has_failed = register.failover.as_ref().is_some_and(|it| it.from == self.pod && is_unplanned(it.kind));
            if let Some(node) = self.node.take().filter(|_| has_failed) {
                self.note_failure(&node, now);
            }
            self.is_chosen = std::mem::take(&mut self.is_requested) && !has_failed;
            self.pod.clone_from(&holder.pod);
        }
        if let Some(node) = node {
            self.node = Some(node.to_owned());
        }
        // A request is removed as soon as its handover has begun.
        if !register.state().is_moving() {
            self.is_requested = has_request;
        }
    }

    /// Counts one more failure on this node.
    pub fn note_failure(&mut self, node: &str, now: Timestamp) {
        let count = self.count_failures(node).saturating_add(1);
        self.failures.insert(node.to_owned(), Failures { count, last_at: now });
    }

    /// How often an instance has failed on this node recently.
    #[must_use]
    pub fn count_failures(&self, node: &str) -> u32 {
        self.failures.get(node).map_or(0, |failures| failures.count)
    }

    /// For how many milliseconds a replica on this node has to stream before it gets the role.
    #[must_use]
    pub fn find_wait_ms(&self, node: &str, return_after_ms: u64) -> u64 {
        let doubled = return_after_ms.saturating_mul(2_u64.saturating_pow(self.count_failures(node)));
        doubled.min(LONGEST_WAIT_MS).max(return_after_ms)
    }
}
