//! Whether commits wait for standbys at all is a flag in shared memory. The checkpointer sets it from `synchronous_standby_names`: when it
//! begins, and when it reads the configuration again. A checkpointer that is behind its schedule does not read the configuration.
//!
//! No query shows the flag, so there are two proofs that it is right:
//!
//! - The checkpointer sleeps. A reload would have woken it.
//! - The setting has never been empty since the server's start, and the checkpointer has begun its work. That holds for a standby, which
//!   waits for a name that nobody has. So the promotion of a busy standby does not wait for an idle moment.

use std::sync::atomic::{AtomicBool, Ordering};

/// What the checkpointer was seen doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Checkpointer {
    /// Nothing shows that it has begun.
    Unknown,
    /// It writes or syncs a file.
    Works,
    /// It sleeps in a loop in which it has read the configuration.
    Sleeps,
}

/// What is known of the flag during one start of the server.
#[derive(Debug, Default)]
pub(super) struct CommitWait {
    was_ever_off: AtomicBool,
    has_checkpointer_begun: AtomicBool,
}

impl CommitWait {
    /// The server has, or is about to get, this `synchronous_standby_names`.
    pub(super) fn note_names(&self, names: &str) {
        self.was_ever_off.fetch_or(names.is_empty(), Ordering::SeqCst);
    }

    /// Whether the flag is proven to agree with the `names` that a session sees.
    pub(super) fn is_published(&self, names: &str, checkpointer: Checkpointer) -> bool {
        self.note_names(names);
        self.has_checkpointer_begun.fetch_or(checkpointer != Checkpointer::Unknown, Ordering::SeqCst);
        let was_always_on =
            self.has_checkpointer_begun.load(Ordering::SeqCst) && !self.was_ever_off.load(Ordering::SeqCst);
        was_always_on || checkpointer == Checkpointer::Sleeps
    }
}

#[cfg(test)]
mod tests {
    use super::{Checkpointer::*, *};

    const NAMES: &str = "ANY 1 (a)";

    #[test]
    fn a_setting_that_was_never_empty_counts_once_the_checkpointer_has_begun() {
        let wait = CommitWait::default();
        assert_eq!([Unknown, Works, Unknown].map(|seen| wait.is_published(NAMES, seen)), [false, true, true]);
    }

    #[test]
    fn after_an_empty_setting_only_a_sleeping_checkpointer_is_proof() {
        let (written, seen) = (CommitWait::default(), CommitWait::default());
        written.note_names("");
        assert!(!seen.is_published("", Works));
        for wait in [written, seen] {
            assert_eq!([Works, Sleeps].map(|seen| wait.is_published(NAMES, seen)), [false, true]);
        }
    }
}
