//! What the log says of a standby's recovery. It is the only source for that while the standby admits no session.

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
}

impl RecoveryLog {
    pub(super) fn note_line(&mut self, line: &str) {
        let Some((_, message)) = line.split_once("LOG:  ") else { return };
        // log_error_verbosity = verbose puts the SQLSTATE before the text.
        let begins = |words: &str| message.trim_start_matches("00000: ").starts_with(words);
        if begins("consistent recovery state reached at ") {
            self.consistent_at.get_or_insert_with(Boottime::now);
        } else if begins("waiting for WAL to become available at ") {
            (self.pauses, self.is_streaming) = (self.pauses + 1, false);
        } else if begins("started streaming WAL from primary at ") || begins("restarted WAL streaming at ") {
            self.is_streaming = true;
        } else if begins("replication terminated by primary server") {
            self.is_streaming = false;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pause_ends_the_streaming_and_a_statement_that_quotes_its_words_does_not() {
        let mut log = RecoveryLog::default();
        log.note_line("[7] LOG:  00000: started streaming WAL from primary at 0/3000000 on timeline 1");
        log.note_line("[8] LOG:  statement: SELECT 'waiting for WAL to become available at 0/1'");
        assert_eq!((log.pauses, log.is_streaming), (0, true));
        log.note_line("[6] LOG:  waiting for WAL to become available at 0/3000078");
        assert_eq!((log.pauses, log.is_streaming), (1, false));
    }
}
