//! Reads the lines in which nextest and the faults report their units. The format is that of `cargo test --format json`. No I/O.

use serde::Deserialize;

use crate::record::UnitVerdict;

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Event {
    Started { unit: String },
    Ended { unit: String, verdict: UnitVerdict, reason: String },
}

#[derive(Deserialize)]
#[serde(tag = "type", rename_all = "lowercase")]
enum Line {
    Test {
        event: Kind,
        name: String,
        #[serde(default)]
        reason: String,
    },
    Suite,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Kind {
    Started,
    Ok,
    Failed,
    Skipped,
    /// nextest says this of tests that were not chosen.
    Ignored,
}

/// Returns nothing for a line that is about no unit.
pub(crate) fn parse(line: &[u8]) -> serde_json::Result<Option<Event>> {
    let Line::Test { event, name, reason } = serde_json::from_slice(line)? else { return Ok(None) };
    // nextest puts the test's program and a dollar sign before its name.
    let unit = name.split_once('$').map_or(name.as_str(), |(_, test)| test).to_owned();
    let verdict = match event {
        Kind::Started => return Ok(Some(Event::Started { unit })),
        Kind::Ignored => return Ok(None),
        Kind::Ok => UnitVerdict::Passed,
        Kind::Failed => UnitVerdict::Failed,
        Kind::Skipped => UnitVerdict::Skipped,
    };
    Ok(Some(Event::Ended { unit, verdict, reason }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lines_of_nextest_are_read() {
        let failed =
            br#"{"type":"test","event":"failed","name":"pgherd-e2e::e2e$alone::create","exec_time":1.5,"stdout":"no"}"#;
        let ended = Event::Ended { unit: "alone::create".into(), verdict: UnitVerdict::Failed, reason: String::new() };
        assert_eq!(parse(failed).unwrap(), Some(ended));
        assert_eq!(parse(br#"{"type":"suite","event":"ok","passed":1}"#).unwrap(), None);
        assert!(parse(b"no event").is_err());
    }
}
