//! The id of an entry in the list of `look --dropped`, such as `1:0/E02858`. It is a timeline and the WAL position at which a recovery
//! stops right before the loss, so it stays valid without being stored anywhere.

use std::{fmt, str::FromStr};

use serde::{Deserialize, Deserializer, Serialize, Serializer, de};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntryId {
    pub timeline: u32,
    pub position: Position,
}

/// One id, or a range such as `1:0/E02858..1:0/E13A70`, which includes both of its ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EntrySpan {
    pub first: EntryId,
    pub last: Option<EntryId>,
}

/// A WAL position, which PostgreSQL writes as two hexadecimal halves.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position(u32, u32);

impl Position {
    pub fn parse(text: &str) -> Option<Self> {
        let (high, low) = text.split_once('/')?;
        Some(Self(u32::from_str_radix(high, 16).ok()?, u32::from_str_radix(low, 16).ok()?))
    }
}

impl fmt::Display for Position {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:X}/{:X}", self.0, self.1)
    }
}

impl FromStr for EntryId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let parse = || {
            let (timeline, position) = text.trim().split_once(':')?;
            let timeline = timeline.parse::<std::num::NonZeroU32>().ok()?.get();
            Some(Self { timeline, position: Position::parse(position)? })
        };
        parse().ok_or("give a whole id as --dropped lists it, such as 1:0/E02858")
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.timeline, self.position)
    }
}

impl FromStr for Position {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text).ok_or("not a WAL position")
    }
}

impl From<EntryId> for EntrySpan {
    fn from(first: EntryId) -> Self {
        Self { first, last: None }
    }
}

impl FromStr for EntrySpan {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let Some((first, last)) = text.split_once("..") else { return text.parse::<EntryId>().map(Self::from) };
        let (first, last): (EntryId, EntryId) = (first.parse()?, last.parse()?);
        if first.position > last.position {
            Err("a range begins with the older id")
        } else {
            Ok(Self { first, last: Some(last) })
        }
    }
}

impl fmt::Display for EntrySpan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.first)?;
        self.last.map_or(Ok(()), |last| write!(f, "..{last}"))
    }
}

/// JSON has these types as the texts that people see.
macro_rules! serialize_as_text {
    ($($name:ty),*) => {$(
        impl Serialize for $name {
            fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
                serializer.collect_str(self)
            }
        }

        impl<'de> Deserialize<'de> for $name {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                String::deserialize(deserializer)?.parse().map_err(de::Error::custom)
            }
        }
    )*};
}
serialize_as_text!(Position, EntryId, EntrySpan);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_needs_its_timeline_and_no_time_is_taken_for_one() {
        assert_eq!("12:1a/00e02858".parse::<EntryId>().unwrap().to_string(), "12:1A/E02858");
        for text in ["0/E02858", "0:0/E02858", "1:0/", "1:0/100000000", "10:21", "10:21:30", "latest"] {
            assert!(text.parse::<EntryId>().is_err(), "{text}");
        }
        assert!(Position::parse("1/0") > Position::parse("0/FFFFFFFF"));
    }
}
