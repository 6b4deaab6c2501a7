//! A standby that waits for WAL says so twice a second, for as long as its source is idle. The container's log gets it once for each position.

use super::record::{Label, Record};

/// The beginning of that message.
pub(super) const WAITING: &str = "waiting for WAL to become available at ";

/// Finds the records that only repeat that message.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    last: String,
}

impl Repeats {
    pub(super) fn is_repeat(&mut self, record: &Record) -> bool {
        let Some(message) = record.server_message(Label::Log).filter(|it| it.starts_with(WAITING)) else {
            return false;
        };
        std::mem::replace(&mut self.last, message.to_string()) == message
    }
}
