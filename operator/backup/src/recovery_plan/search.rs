//! Finds the record behind which a recovery ends. Pure: it is given one segment after the other, and keeps none.

use jiff::Timestamp;
use pgherd_core::postgres::lsn::Lsn;

use crate::wal::{Event, EventKind, RecordReader, creates_tablespace};

/// The record that is looked for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Goal {
    /// The last commit before the first record with a later time.
    Time(Timestamp),
    /// The first one with a later time.
    After(Timestamp),
    /// The first one that begins here or later.
    Lsn(Lsn),
    /// The first restore point of this name.
    Name(String),
    /// The first one that creates a tablespace, or else the first one that begins here or later.
    TablespaceBefore(Lsn),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Found {
    /// Where the record begins.
    Record(Lsn),
    /// Where the last commit up to a time begins, or the commit at a position, and its own time.
    Commit(Lsn, Timestamp),
    /// A tablespace is created.
    Tablespace,
    /// Nothing was committed between the start and the time.
    Start,
    /// A commit before the start is later than the time.
    BeforeStart,
}

/// A search under way.
#[derive(Debug)]
pub struct Search {
    goal: Goal,
    start: Lsn,
    /// The answer for a time, once the WAL shows that it reaches that time.
    last_commit: Found,
    found: Option<Found>,
    is_over: bool,
    reader: RecordReader,
}

impl Search {
    /// Looks among the records from `start` on, such as the end of a backup.
    #[must_use]
    pub fn new(goal: Goal, start: Lsn) -> Self {
        Self { goal, start, last_commit: Found::Start, found: None, is_over: false, reader: RecordReader::default() }
    }

    /// Reads the next segment, which begins at `begin`.
    #[must_use]
    pub fn read(mut self, segment: &[u8], begin: Lsn) -> Self {
        let mut reader = std::mem::take(&mut self.reader);
        reader.read(segment, begin, |record| {
            let is_wanted = matches!(self.goal, Goal::TablespaceBefore(_)) && !self.is_over;
            if is_wanted && creates_tablespace(record) {
                (self.found, self.is_over) = (Some(Found::Tablespace), true);
            }
            self.note(record.begin, Event::parse(record));
        });
        Self { reader, ..self }
    }

    /// Later WAL can't change the answer.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.is_over
    }

    /// None while the WAL that was read does not reach the goal.
    #[must_use]
    pub fn found(&self) -> Option<Found> {
        self.found
    }

    fn note(&mut self, at: Lsn, event: Option<Event<'_>>) {
        let is_goal = match (&self.goal, event) {
            _ if self.is_over => false,
            (&Goal::Time(time), Some(event)) => return self.note_time(at, event, time),
            (Goal::After(time), Some(event)) => event.time > *time,
            (Goal::Name(name), Some(event)) => event.kind == EventKind::RestorePoint(name.as_bytes()),
            (Goal::Lsn(lsn) | Goal::TablespaceBefore(lsn), _) => at >= *lsn,
            (_, None) => false,
        };
        if is_goal && at >= self.start {
            let commit = event.filter(|event| event.kind == EventKind::Commit);
            let found = commit.map_or(Found::Record(at), |commit| Found::Commit(at, commit.time));
            (self.found, self.is_over) = (Some(found), true);
        }
    }

    fn note_time(&mut self, at: Lsn, event: Event<'_>, time: Timestamp) {
        let (is_commit, is_later) = (event.kind == EventKind::Commit, event.time > time);
        match (is_commit, is_later, at >= self.start) {
            (true, false, true) => self.last_commit = Found::Commit(at, event.time),
            (true, true, false) => (self.last_commit, self.is_over) = (Found::BeforeStart, true),
            (_, true, true) => self.is_over = true,
            _ => {}
        }
        if event.time >= time || self.found.is_some() {
            self.found = Some(self.last_commit);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_ends_at_the_last_commit_up_to_it_once_the_wal_is_known_to_reach_it() {
        use EventKind::{Checkpoint, Commit, Other};
        let second = |second| Timestamp::from_second(second).unwrap();
        let find = |goal| {
            let mut search = Search::new(Goal::Time(second(goal)), Lsn(2));
            // The clock goes back before the commit at 6.
            let wal =
                [(10, Commit), (20, Commit), (20, Commit), (15, Checkpoint), (40, Commit), (30, Commit), (50, Other)];
            for (at, (time, kind)) in (1..).zip(wal) {
                search.note(Lsn(at), Some(Event { time: second(time), kind }));
            }
            search.found()
        };
        let commit = |at, time| Some(Found::Commit(Lsn(at), second(time)));
        assert_eq!([9, 10, 19].map(find), [Found::BeforeStart, Found::Start, Found::Start].map(Some));
        assert_eq!([20, 35, 45, 50, 51].map(find), [commit(3, 20), commit(3, 20), commit(6, 30), commit(6, 30), None]);
    }
}
