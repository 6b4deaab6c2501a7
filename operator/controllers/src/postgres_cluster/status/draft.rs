//! A condition before it has its times, and how it gets them.

use jiff::Timestamp;
use pgherd_core::stored_time::believe;
use pgherd_crds::{Reason, v1alpha1::shared::Condition};

use crate::clock::render_seconds;

/// A condition without its times.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Draft {
    pub(super) type_: String,
    pub(super) status: String,
    pub(super) message: String,
    /// Text, because a condition that is kept may come from another version of the operator.
    pub(super) reason: String,
}

impl Draft {
    pub(super) fn new(type_: &str, status: &str, reason: Reason, message: impl Into<String>) -> Self {
        why(reason, message).into_draft(type_, status)
    }

    /// A published condition, unchanged.
    pub(super) fn kept(known: &Condition) -> Self {
        let Condition { type_, status, reason, message, .. } = known.clone();
        Self { type_, status, message, reason }
    }

    /// It is of this type, and has this status.
    pub(super) fn is(&self, type_: &str, status: &str) -> bool {
        self.type_ == type_ && self.status == status
    }

    pub(super) fn why(&self) -> Why {
        Why { reason: self.reason.clone(), message: self.message.clone() }
    }
}

/// Why something is not as it should be.
#[derive(Clone)]
pub(super) struct Why {
    reason: String,
    pub(super) message: String,
}

pub(super) fn why(reason: Reason, message: impl Into<String>) -> Why {
    Why { reason: reason.to_string(), message: message.into() }
}

impl Why {
    /// With `more` behind its message, unless that says it already.
    pub(super) fn and(mut self, more: Option<&str>) -> Self {
        if let Some(more) = more.filter(|more| !self.message.contains(more)) {
            self.message = format!("{}; {more}", self.message);
        }
        self
    }

    pub(super) fn into_draft(self, type_: &str, status: &str) -> Draft {
        Draft { type_: type_.to_owned(), status: status.to_owned(), reason: self.reason, message: self.message }
    }
}

/// The conditions, each with the published transition time where its status is the same. A time in the future is replaced, because
/// warnings count from these times.
pub(super) fn stamp(
    published: &[Condition],
    drafts: impl IntoIterator<Item = Draft>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let stamped = drafts.into_iter().map(|Draft { type_, status, message, reason }| {
        let old = published.iter().find(|old| old.type_ == type_ && old.status == status);
        let old = old.filter(|old| old.last_transition_time.parse().is_ok_and(|time| believe(time, now).is_some()));
        let last_transition_time = old.map_or_else(|| render_seconds(now), |old| old.last_transition_time.clone());
        Condition { type_, status, reason, message, last_transition_time, observed_generation: generation }
    });
    stamped.collect()
}
