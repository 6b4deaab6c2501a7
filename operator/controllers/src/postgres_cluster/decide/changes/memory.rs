//! What planned changes carry from one reconcile to the next. Losing it costs time.

use pgherd_core::{
    agent_api::{RestoreAnswer, UpgradeAnswer, UpgradeQuestion},
    cluster::{register::Term, restore::RestoreRequest},
};

use super::{place::PlaceMemory, restart::RestartMemory, rollout::RolloutMemory};
use crate::clock::Now;

/// An answer holds for so long, in milliseconds; then it is asked again.
pub(super) const VALID_MS: u64 = 60_000;

/// What is remembered about the planned changes of one cluster.
#[derive(Debug, Default)]
pub struct ChangesMemory {
    /// Since when the register asks the holder to stop (milliseconds of the monotonic clock).
    pub switchover_since_ms: Option<u64>,
    /// Until when the holder of this term served before its clean stop, on the same clock.
    pub served_until_ms: Option<(Term, u64)>,
    /// The planned change of the primary that waits, and since when.
    pub waiting: Option<(String, u64)>,
    /// How that change has waited for its target's cache.
    pub warming: Option<WarmingWait>,
    /// Since when the primary's node is being drained without another primary.
    pub drain_since_ms: Option<u64>,
    /// Since when the data of a cluster that wakes is waited for.
    pub waking_since_ms: Option<u64>,
    /// Of a change that instances restart for.
    pub rollout: RolloutMemory,
    /// Of the primary's restart in place.
    pub restart: RestartMemory,
    /// The term whose switchover was begun only because it would lose nothing.
    pub lossless_term: Option<Term>,
    /// Of the preferred place of the primary.
    pub place: PlaceMemory,
    /// What an instance said to a restore in place.
    pub restore: Option<Answered<RestoreRequest, RestoreAnswer>>,
    /// What the primary said to an upgrade to a major version.
    pub upgrade: Option<Answered<(String, UpgradeQuestion), UpgradeAnswer>>,
}

/// The wait of a switchover until its target has warmed its cache.
#[derive(Clone, Copy, Debug)]
pub enum WarmingWait {
    /// It began at this time, in milliseconds of the monotonic clock.
    Since(u64),
    /// The target could not be asked.
    GivenUp,
}

impl ChangesMemory {
    /// The time asleep must not count against a rollout, or against the wait for the last primary.
    pub fn sleep(&mut self) {
        (self.rollout, self.restart, self.waking_since_ms) = Default::default();
    }

    /// For how long this has been waited for, in milliseconds, from when it was asked for the first time in a row.
    pub fn waited_ms(&mut self, what: &str, now: Now) -> u64 {
        let since = self.waiting.take().filter(|(known, _)| known == what).map_or(now.monotonic_ms, |(_, since)| since);
        self.waiting = Some((what.to_owned(), since));
        now.monotonic_ms.saturating_sub(since)
    }
}

/// What an instance answered last to a question that it needs time for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Answered<Q, A> {
    pub question: Q,
    pub answer: A,
    /// When, in milliseconds of the monotonic clock.
    pub at_ms: u64,
}

impl<Q: PartialEq, A> Answered<Q, A> {
    /// The answer, if it is one to this question and still holds.
    pub fn to(&self, question: &Q, now: Now) -> Option<&A> {
        let is_valid = self.question == *question && now.monotonic_ms.saturating_sub(self.at_ms) < VALID_MS;
        is_valid.then_some(&self.answer)
    }
}
