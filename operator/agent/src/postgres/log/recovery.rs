//! What the log says of a standby's recovery. It is the only source for that while the standby admits no session.

use pgherd_core::postgres::lsn::Lsn;

use super::{
    record::{Label, Record},
    repeats::WAITING,
};
use crate::base::clock::Boottime;

/// What was logged since the server's start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct RecoveryLog {
    /// When the data became consistent.
    pub consistent_at: Option<Boottime>,
    /// How often the startup process has paused because no source had more WAL. It stops the WAL receiver before each pause.
    pub pauses: u64,
    /// A WAL receiver has begun to stream, and the startup process has not paused since.
    pub is_streaming: bool,
    /// When the startup process last ran out of WAL, and about where. Only then does it pause, or start a WAL receiver.
    pub ran_out: Option<(Boottime, Lsn)>,
    /// Where the record begins that the startup process was replaying when it last logged a complaint.
    pub failed_record: Option<Lsn>,
}

impl RecoveryLog {
    pub(super) fn note(&mut self, record: &Record) {
        let is_of_server = record.first.label().is_some_and(|severity| record.server_message(severity).is_some());
        if let Some(rest) = record.text(Label::Context).filter(|_| is_of_server).as_deref().and_then(find_redo) {
            self.failed_record = parse_position(rest);
        }
        let Some(message) = record.server_message(Label::Log) else { return };
        let behind = |words: &str| message.strip_prefix(words);
        let begins = |words: &str| behind(words).is_some();
        if begins("consistent recovery state reached at ") {
            self.consistent_at.get_or_insert_with(Boottime::now);
        } else if let Some(rest) = behind(WAITING) {
            // The line names the end of what is to be read, which may be the end of the segment.
            self.note_ran_out(parse_position(rest).map(|end| Lsn(end.0.saturating_sub(1))));
            (self.pauses, self.is_streaming) = (self.pauses + 1, false);
        } else if let Some(rest) =
            behind("started streaming WAL from primary at ").or_else(|| behind("restarted WAL streaming at "))
        {
            self.note_ran_out(parse_position(rest));
            self.is_streaming = true;
        } else if begins("replication terminated by primary server") {
            self.is_streaming = false;
        }
    }

    fn note_ran_out(&mut self, position: Option<Lsn>) {
        let furthest = position.max(self.ran_out.map(|(_, before)| before));
        self.ran_out = furthest.map(|position| (Boottime::now(), position));
    }
}

/// A context has one line for each level, with the innermost first.
fn find_redo(context: &str) -> Option<&str> {
    context.lines().find_map(|line| line.strip_prefix("WAL redo at "))
}

fn parse_position(text: &str) -> Option<Lsn> {
    text.split_whitespace().next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{super::parser::parse_all, *};

    #[test]
    fn a_pause_ends_the_streaming_and_a_statement_that_quotes_its_words_does_not() {
        let mut log = RecoveryLog::default();
        log.note(&parse_all("[7] LOG:  00000: started streaming WAL from primary at 0/3000000 on timeline 1")[0]);
        log.note(&parse_all("[8] LOG:  statement: SELECT 'waiting for WAL to become available at 0/1'")[0]);
        assert_eq!((log.pauses, log.is_streaming), (0, true));
        log.note(&parse_all("[6] LOG:  waiting for WAL to become available at 0/3000078")[0]);
        assert_eq!((log.pauses, log.is_streaming), (1, false));
        assert_eq!(log.ran_out.map(|(_, position)| position), Some(Lsn(0x300_0077)));
    }
}
