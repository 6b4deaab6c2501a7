//! A standby that waits for WAL says so twice a second. If it streams, it also finds the end of its WAL that often. The container's log gets
//! each of these messages once for 16 MiB of WAL.

use pgherd_core::postgres::lsn::Lsn;

use super::record::{Label, Record};

/// The beginning of that message.
pub(super) const WAITING: &str = "waiting for WAL to become available at ";

/// The beginnings of both messages. A position follows them.
const REPEATED: [&str; 2] = [WAITING, "invalid record length at "];

/// Finds the records that only repeat such a message.
#[derive(Debug, Default)]
pub(super) struct Repeats {
    last: [Option<u64>; 2],
}

impl Repeats {
    pub(super) fn is_repeat(&mut self, record: &Record) -> bool {
        let Some(message) = record.server_message(Label::Log) else { return false };
        REPEATED.iter().zip(&mut self.last).any(|(beginning, last)| {
            let position = message.strip_prefix(beginning).and_then(|rest| rest.split(':').next()?.parse::<Lsn>().ok());
            position.is_some_and(|position| last.replace(position.0 >> 24) == Some(position.0 >> 24))
        })
    }
}
