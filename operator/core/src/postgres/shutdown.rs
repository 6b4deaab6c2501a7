//! Where a server has stopped, according to the output of `pg_controldata`.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use super::{lsn::Lsn, timeline::TimelineId};

const STATE: &str = "Database cluster state";
const SYSTEM_ID: &str = "Database system identifier";
const CHECKPOINT: &str = "Latest checkpoint location";
const TIMELINE: &str = "Latest checkpoint's TimeLineID";
const SHUT_DOWN: &str = "shut down";

/// The last record of a primary that was stopped cleanly.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Shutdown {
    /// The database system identifier.
    pub system_id: String,
    /// The timeline of the shutdown checkpoint.
    pub timeline: TimelineId,
    /// Where that record begins.
    pub checkpoint: Lsn,
}

/// Why a text does not show a clean stop.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ParseShutdownError {
    /// A line is missing, repeated or translated.
    #[error(
        "it must have one line \"{0}\" with a value: give the whole output of LC_ALL=C pg_controldata for the source's primary"
    )]
    Line(&'static str),
    /// The server runs, has crashed, or is a replica. Commits may follow its last checkpoint then.
    #[error(
        "its state is \"{0}\" instead of \"{SHUT_DOWN}\": stop the source's primary cleanly, and run pg_controldata there again"
    )]
    State(String),
}

impl Shutdown {
    /// Only the lines that count. The whole output also has a secret of the server, its mock authentication nonce.
    #[must_use]
    pub fn render(&self) -> String {
        format!(
            "{SYSTEM_ID}: {}\n{STATE}: {SHUT_DOWN}\n{CHECKPOINT}: {}\n{TIMELINE}: {}\n",
            self.system_id, self.checkpoint, self.timeline.0
        )
    }
}

impl FromStr for Shutdown {
    type Err = ParseShutdownError;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let state: String = parse_line(text, STATE)?;
        if state != SHUT_DOWN {
            return Err(ParseShutdownError::State(state));
        }
        Ok(Self {
            system_id: parse_line::<u64>(text, SYSTEM_ID)?.to_string(),
            timeline: TimelineId(parse_line(text, TIMELINE)?),
            checkpoint: parse_line(text, CHECKPOINT)?,
        })
    }
}

fn parse_line<T: FromStr>(text: &str, name: &'static str) -> Result<T, ParseShutdownError> {
    let mut values = text.lines().filter_map(|line| line.trim_start().strip_prefix(name)?.strip_prefix(':'));
    let only = values.next().filter(|_| values.next().is_none());
    only.and_then(|value| value.trim().parse().ok()).ok_or(ParseShutdownError::Line(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_cleanly_stopped_primary_is_accepted() {
        let stop = Shutdown { system_id: "7".to_owned(), timeline: TimelineId(12), checkpoint: Lsn(0x300_0028) };
        let text = stop.render();
        assert_eq!(text.replace('\n', "\r\n  ").parse(), Ok(stop));
        for state in ["in production", "shutting down", "shut down in recovery"] {
            assert_eq!(
                text.replace(SHUT_DOWN, state).parse::<Shutdown>(),
                Err(ParseShutdownError::State(state.to_owned()))
            );
        }
        for wrong in [String::new(), text.repeat(2), text.replace(STATE, "Datenbank-Cluster-Status")] {
            assert_eq!(wrong.parse::<Shutdown>(), Err(ParseShutdownError::Line(STATE)));
        }
    }
}
