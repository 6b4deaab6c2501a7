//! When the disk and PostgreSQL last showed that they work. It only keeps the figures; [`crate::observe::slowness`] judges them.

use std::sync::atomic::{AtomicU64, Ordering};

use crate::base::clock::Boottime;

/// The last time that something happened. Until it has happened once, this is the beginning of the clock.
#[derive(Debug, Default)]
pub struct LastTime(AtomicU64);

impl LastTime {
    /// It has happened now.
    pub fn note(&self) {
        self.0.store(Boottime::now().0, Ordering::SeqCst);
    }

    #[must_use]
    pub fn at(&self) -> Boottime {
        Boottime(self.0.load(Ordering::SeqCst))
    }
}

#[derive(Debug, Default)]
pub struct Vitals {
    /// The volumes completed a test write.
    pub disk: LastTime,
    /// PostgreSQL answered a query.
    pub answer: LastTime,
    /// PostgreSQL was seen to have written WAL.
    pub wal: LastTime,
    /// A new connection to the postmaster was begun.
    pub connection_begun: LastTime,
    /// That connection got an answer or an error.
    pub connection_ended: LastTime,
    /// How many sessions and programs the memory guard has terminated.
    pub sessions_ended_for_memory: AtomicU64,
}

impl Vitals {
    /// Since when a new connection has been waiting for the postmaster.
    #[must_use]
    pub fn connection_waits_since(&self) -> Option<Boottime> {
        let begun = self.connection_begun.at();
        (begun > self.connection_ended.at()).then_some(begun)
    }
}
