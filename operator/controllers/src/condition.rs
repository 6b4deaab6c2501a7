//! How every controller builds the conditions of a status. It makes a [`Draft`] of each, and `stamp` adds the times.

use jiff::Timestamp;
use pgherd_core::stored_time::believe;
use pgherd_crds::{Reason, v1alpha1::shared::Condition};

use crate::clock::render_seconds;

/// Whether a condition holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    True,
    False,
    Unknown,
}

impl Status {
    /// That of a published condition. Kubernetes defines no fourth word.
    pub(crate) fn of(condition: &Condition) -> Self {
        [Self::True, Self::False].into_iter().find(|status| condition.status == *status).unwrap_or(Self::Unknown)
    }

    fn as_str(self) -> &'static str {
        match self {
            Self::True => "True",
            Self::False => "False",
            Self::Unknown => "Unknown",
        }
    }
}

impl From<bool> for Status {
    fn from(holds: bool) -> Self {
        if holds { Self::True } else { Self::False }
    }
}

impl PartialEq<Status> for String {
    fn eq(&self, status: &Status) -> bool {
        self == status.as_str()
    }
}

/// A condition without its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Draft {
    pub(crate) type_: String,
    pub(crate) status: Status,
    pub(crate) message: String,
    /// Text, because a condition that is kept may come from another version of the operator.
    pub(crate) reason: String,
}

impl Draft {
    pub(crate) fn new(type_: &str, status: impl Into<Status>, reason: Reason, message: impl Into<String>) -> Self {
        why(reason, message).into_draft(type_, status.into())
    }

    /// A published condition, unchanged.
    pub(crate) fn kept(known: &Condition) -> Self {
        let Condition { type_, reason, message, .. } = known.clone();
        Self { type_, status: Status::of(known), message, reason }
    }

    pub(crate) fn holds(&self) -> bool {
        self.status == Status::True
    }

    /// It is of this type, and has this status.
    pub(crate) fn is(&self, type_: &str, status: Status) -> bool {
        self.type_ == type_ && self.status == status
    }

    pub(crate) fn why(&self) -> Why {
        Why { reason: self.reason.clone(), message: self.message.clone() }
    }
}

/// Why something is not as it should be.
#[derive(Clone)]
pub(crate) struct Why {
    reason: String,
    pub(crate) message: String,
}

pub(crate) fn why(reason: Reason, message: impl Into<String>) -> Why {
    Why { reason: reason.to_string(), message: message.into() }
}

impl Why {
    /// With `more` behind its message, unless that says it already.
    pub(crate) fn and(mut self, more: Option<&str>) -> Self {
        if let Some(more) = more.filter(|more| !self.message.contains(more)) {
            self.message = format!("{}; {more}", self.message);
        }
        self
    }

    pub(crate) fn into_draft(self, type_: &str, status: Status) -> Draft {
        Draft { type_: type_.to_owned(), status, reason: self.reason, message: self.message }
    }
}

/// The conditions, each with the published transition time where its status is the same. A time in the future is replaced, because
/// warnings count from these times.
pub(crate) fn stamp(
    published: &[Condition],
    drafts: impl IntoIterator<Item = Draft>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let stamped = drafts.into_iter().map(|Draft { type_, status, message, reason }| {
        let old = published.iter().find(|old| old.type_ == type_ && old.status == status);
        let old = old.filter(|old| old.last_transition_time.parse().is_ok_and(|time| believe(time, now).is_some()));
        let last_transition_time = old.map_or_else(|| render_seconds(now), |old| old.last_transition_time.clone());
        let status = status.as_str().to_owned();
        Condition { type_, status, reason, message, last_transition_time, observed_generation: generation }
    });
    stamped.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_transition_time_changes_only_with_the_status_or_if_it_is_in_the_future() {
        let at = |hour: i64| Timestamp::from_second(hour * 3_600).unwrap();
        let published = stamp(&[], [Draft::new("Ready", true, Reason::Current, "")], None, at(5));
        for (holds, now, expected) in [(true, 9, 5), (false, 9, 9), (true, 1, 1)] {
            let stamped = stamp(&published, [Draft::new("Ready", holds, Reason::Verified, "")], None, at(now));
            assert_eq!(stamped[0].last_transition_time, render_seconds(at(expected)), "{holds} at {now}");
        }
    }
}
