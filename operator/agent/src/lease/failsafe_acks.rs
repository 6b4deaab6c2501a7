//! The failsafe acknowledgements of one instance, which forbid a seal against a primary's term: for how long they bind, and that neither a
//! restart nor a new copy of the data forgets them. One that has begun to bind is never taken back.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

use pgherd_core::{
    agent_api::FailsafeAck,
    cluster::register::{MemberId, Term},
};
use serde::{Deserialize, Serialize};

use crate::{
    base::{clock::Boottime, file_work},
    volume::{local_state::write_durably, stored::Stored},
};

/// No acknowledgement lasts longer, in milliseconds.
pub const MAX_ACK_MS: u64 = 60_000;

/// Why no acknowledgement is given.
#[derive(Debug, thiserror::Error)]
pub enum FailsafeAckError {
    /// The request makes no sense.
    #[error("{0}")]
    Malformed(&'static str),
    /// It knows better.
    #[error("{0}")]
    Refused(String),
    /// The acknowledgement could not be brought to disk.
    #[error("failed to write {path}")]
    Write {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// What the data directory knows of itself could not be read.
    #[error("the data directory's own state can't be read")]
    Unreadable,
}

/// Sealing is held up. Its text has no time: it goes into the status, which is written each time that it changes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("this instance has confirmed the primary of term {term}")]
pub struct AckInForce {
    /// The term whose primary is confirmed.
    pub term: Term,
    /// For how long, in milliseconds.
    pub remaining_ms: u64,
}

/// What is on disk while an acknowledgement may be in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct StoredAck {
    term: Term,
    for_ms: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct State {
    /// The term that is acknowledged, and until when.
    failsafe_ack: Option<(Term, Boottime)>,
    /// What the file says.
    mark: Option<StoredAck>,
    /// The highest term that was sealed, or that sealing was asked for: no lower one is acknowledged any more.
    seal_asked: Term,
}

/// The acknowledgements of one instance. They belong to the volume, not to the data directory on it: a rewind or a new copy must
/// not forget them.
#[derive(Debug)]
pub struct FailsafeAcks {
    path: PathBuf,
    state: Mutex<State>,
    /// Held while the file is changed. Never waited for while `state` is held.
    writing: tokio::sync::Mutex<()>,
}

impl FailsafeAcks {
    /// Opens the book of a volume. A mark that an earlier agent left binds for its whole time from now on: when that
    /// agent acknowledged is not known. A damaged mark binds for the longest time, against every term.
    #[must_use]
    pub fn open(volume: &Path) -> Self {
        let path = volume.join("pgherd.vouch");
        let longest = StoredAck { term: Term(0), for_ms: MAX_ACK_MS };
        let mark = Stored::read(&path).into_result().unwrap_or(Some(longest));
        let failsafe_ack = mark.map(|mark| (mark.term, Boottime::now().plus_millis(mark.for_ms.min(MAX_ACK_MS))));
        let state = State { failsafe_ack, mark, seal_asked: Term(0) };
        Self { path, state: Mutex::new(state), writing: tokio::sync::Mutex::new(()) }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The acknowledgement in force. When it has run out, its mark is removed: a restart need not wait for it.
    #[must_use]
    pub fn current(&self) -> Option<AckInForce> {
        let now = Boottime::now();
        let mut state = self.lock();
        let (term, until) = state.failsafe_ack?;
        if now < until {
            return Some(AckInForce { term, remaining_ms: remaining_ms(now, until) });
        }
        if let Ok(_writing) = self.writing.try_lock() {
            state.failsafe_ack = None;
            // A mark that comes back after a crash only holds up a sealing for its time.
            if state.mark.take().is_some() {
                let _ = fs::remove_file(&self.path);
            }
        }
        None
    }

    /// The acknowledgement in force as the status shows it.
    #[must_use]
    pub fn show(&self, member: Option<&MemberId>) -> Option<FailsafeAck> {
        let AckInForce { term, remaining_ms } = self.current()?;
        Some(FailsafeAck { term, member: member.cloned(), remaining_ms })
    }

    /// To be asked before anything is sealed for `term`: from here on no lower term is acknowledged.
    ///
    /// # Errors
    /// [`AckInForce`] while an acknowledgement for a lower term is in force. It is not prolonged any more.
    pub fn begin_seal(&self, term: Term) -> Result<(), AckInForce> {
        let (now, mut state) = (Boottime::now(), self.lock());
        state.seal_asked = state.seal_asked.max(term);
        match state.failsafe_ack.filter(|(acknowledged, until)| *acknowledged < term && now < *until) {
            Some((term, until)) => Err(AckInForce { term, remaining_ms: remaining_ms(now, until) }),
            None => Ok(()),
        }
    }

    /// The holder of `term` said by itself that its PostgreSQL is down: nothing is left to acknowledge.
    pub fn lift(&self, term: Term) {
        let mut state = self.lock();
        if let Some((acknowledged, _)) = state.failsafe_ack.filter(|(acknowledged, _)| *acknowledged == term) {
            state.failsafe_ack = Some((acknowledged, Boottime(0)));
        }
    }

    /// Gives an acknowledgement; it is on disk at return, and lasts for `for_ms` from then on.
    pub async fn give(&self, term: Term, for_ms: u64) -> Result<AckInForce, FailsafeAckError> {
        let _writing = self.writing.lock().await;
        let mark = {
            let mut state = self.lock();
            let now = Boottime::now();
            if state.seal_asked > term {
                return Err(FailsafeAckError::Refused(format!(
                    "term {} was sealed or is about to be",
                    state.seal_asked
                )));
            }
            if let Some((other, _)) = state.failsafe_ack.filter(|(other, until)| *other > term && now < *until) {
                return Err(FailsafeAckError::Refused(format!("it has confirmed the primary of term {other}")));
            }
            // It binds before it is on disk: whoever asks for a seal from here on is refused.
            let until = state.failsafe_ack.map_or(Boottime(0), |(_, until)| until).max(now.plus_millis(for_ms));
            state.failsafe_ack = Some((term, until));
            let covered = state.mark.is_some_and(|mark| mark.term == term && mark.for_ms >= for_ms);
            (!covered).then_some(StoredAck { term, for_ms })
        };
        if let Some(mark) = mark {
            self.write(mark).await?;
            self.lock().mark = Some(mark);
        }
        let (now, mut state) = (Boottime::now(), self.lock());
        let until = state.failsafe_ack.map_or(Boottime(0), |(_, until)| until).max(now.plus_millis(for_ms));
        state.failsafe_ack = Some((term, until));
        Ok(AckInForce { term, remaining_ms: for_ms })
    }

    async fn write(&self, mark: StoredAck) -> Result<(), FailsafeAckError> {
        let path = self.path.clone();
        let failed = |source| FailsafeAckError::Write { path: self.path.clone(), source };
        let text = serde_json::to_vec(&mark).map_err(|error| failed(error.into()))?;
        let written = file_work::run(move || write_durably(&path, &text)).await;
        written.map_err(|error| failed(io::Error::other(error)))?.map_err(failed)
    }
}

fn remaining_ms(now: Boottime, until: Boottime) -> u64 {
    u64::try_from(until.since(now).as_millis()).unwrap_or(u64::MAX).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_ack_holds_a_later_term_up_until_it_lapses_and_no_longer() {
        let volume = tempfile::tempdir().unwrap();
        let book = FailsafeAcks::open(volume.path());
        assert_eq!(book.current(), None);
        book.give(Term(3), 300).await.unwrap();
        assert_eq!(book.begin_seal(Term(3)), Ok(()), "sealing for the very term harms nobody");
        let in_force = book.begin_seal(Term(4)).unwrap_err();
        assert!(in_force.term == Term(3) && in_force.remaining_ms <= 300);
        assert_eq!(in_force.to_string(), "this instance has confirmed the primary of term 3");
        while book.current().is_some() {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await;
        }
        assert_eq!(book.begin_seal(Term(4)), Ok(()));
        assert!(!volume.path().join("pgherd.vouch").exists(), "a lapsed acknowledgement leaves no mark");
    }

    #[tokio::test]
    async fn a_seal_that_was_asked_for_ends_the_ack_also_when_it_was_refused() {
        let volume = tempfile::tempdir().unwrap();
        let book = FailsafeAcks::open(volume.path());
        book.give(Term(3), 20_000).await.unwrap();
        assert!(book.begin_seal(Term(4)).is_err());
        assert!(matches!(book.give(Term(3), 20_000).await, Err(FailsafeAckError::Refused(_))));
        book.give(Term(4), 100).await.unwrap();
    }

    #[tokio::test]
    async fn a_restart_binds_for_the_whole_time_again() {
        let volume = tempfile::tempdir().unwrap();
        FailsafeAcks::open(volume.path()).give(Term(3), 20_000).await.unwrap();
        let again = FailsafeAcks::open(volume.path());
        let in_force = again.begin_seal(Term(4)).unwrap_err();
        assert!(in_force.term == Term(3) && in_force.remaining_ms > 15_000, "{in_force:?}");
        fs::write(volume.path().join("pgherd.vouch"), "{").unwrap();
        let damaged = FailsafeAcks::open(volume.path()).begin_seal(Term(4)).unwrap_err();
        assert!(damaged.remaining_ms > 50_000, "{damaged:?}");
    }

    #[tokio::test]
    async fn a_shorter_ack_does_not_cut_a_longer_one_short() {
        let volume = tempfile::tempdir().unwrap();
        let book = FailsafeAcks::open(volume.path());
        book.give(Term(3), 20_000).await.unwrap();
        book.give(Term(3), 1).await.unwrap();
        assert!(book.current().unwrap().remaining_ms > 10_000);
    }
}
