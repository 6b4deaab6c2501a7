//! Cuts PostgreSQL's log into records.

use std::io::BufRead;

use super::record::{Fields, Part, Record};

/// A longer text is truncated, so that a huge statement can't fill the agent's memory.
pub(super) const MAX_TEXT_BYTES: usize = 256 << 10;

/// Reads a stream that arrives in pieces.
#[derive(Debug, Default)]
pub(super) struct Parser {
    /// The text of one part so far. PostgreSQL begins its further lines with a tab, which is not kept.
    text: Vec<u8>,
    is_truncated: bool,
    is_within_line: bool,
    /// The parts before that one.
    record: Option<Record>,
    complete: Vec<Record>,
}

impl Parser {
    /// Returns the records that are complete. PostgreSQL writes a record in one call, so the last one is complete too if the pipe
    /// `is_drained` at the end of a line.
    pub(super) fn feed(&mut self, piece: &[u8], is_drained: bool) -> Vec<Record> {
        let mut rest = piece;
        while !rest.is_empty() {
            let start = rest;
            // Reading from a slice can't fail. This searches much faster than a loop over the bytes.
            let length = rest.skip_until(b'\n').unwrap_or(start.len());
            self.add_line(&start[..length]);
        }
        if is_drained && (!self.is_within_line || piece.is_empty()) {
            self.end_part();
            self.complete.extend(self.record.take());
        }
        std::mem::take(&mut self.complete)
    }

    pub(super) fn is_within_line(&self) -> bool {
        self.is_within_line
    }

    fn add_line(&mut self, mut line: &[u8]) {
        // A client chooses its names, even if it can't log in. A line break in them must not begin a record.
        if !self.is_within_line && !Fields::is_within_names(&self.text) {
            match line.strip_prefix(b"\t").filter(|_| !self.text.is_empty()) {
                Some(further) => line = further,
                None => self.end_part(),
            }
        }
        self.is_within_line = !line.ends_with(b"\n");
        let room = MAX_TEXT_BYTES.saturating_sub(self.text.len());
        self.is_truncated |= line.len() > room;
        self.text.extend_from_slice(line.get(..room).unwrap_or(line));
    }

    fn end_part(&mut self) {
        let (mut text, is_truncated) = (std::mem::take(&mut self.text), std::mem::take(&mut self.is_truncated));
        text.pop_if(|last| *last == b'\n');
        if text.is_empty() {
            return;
        }
        let part = Part::parse(text);
        let adds_to = |record: &Record| {
            part.label().is_some_and(|label| !label.is_severity())
                && record.further.iter().all(|known| known.label() != part.label())
                && record.first.label().is_some()
                && record.first.pid() == part.pid()
        };
        match self.record.as_mut().filter(|record| adds_to(record)) {
            Some(record) => {
                record.further.push(part);
                record.is_truncated |= is_truncated;
            }
            None => {
                self.complete.extend(self.record.replace(Record { first: part, further: Vec::new(), is_truncated }))
            }
        }
    }
}

/// The records of a whole log.
#[cfg(test)]
pub(super) fn parse_all(text: &str) -> Vec<Record> {
    let mut parser = Parser::default();
    let mut records = parser.feed(text.as_bytes(), false);
    records.extend(parser.feed(b"", true));
    records
}
