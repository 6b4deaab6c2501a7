//! How every controller builds the conditions of a status. It makes a [`Draft`] of each, and `stamp` adds the times.

use jiff::Timestamp;
use pgherd_core::{
    message::{Message, join_findings},
    stored_time::believe,
};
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
            self.message = join_findings([self.message.as_str(), more]);
        }
        self
    }

    pub(crate) fn into_draft(self, type_: &str, status: Status) -> Draft {
        Draft { type_: type_.to_owned(), status, reason: self.reason, message: self.message }
    }
}

/// The conditions, each with the published transition time where its status is the same. A time in the future is replaced, because
/// warnings count from these times. Each message gets the form of [`Message`].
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
        let (status, message) = (status.as_str().to_owned(), Message::parse(&message).to_string());
        #[cfg(test)]
        assert_eq!(tests::find_broken_rule(&message), None, "{message}");
        Condition { type_, status, reason, message, last_transition_time, observed_generation: generation }
    });
    stamped.collect()
}

#[cfg(test)]
mod tests {
    use pgherd_core::message::SQL_VERBS;

    use super::*;

    /// Every condition that any test of this crate makes is checked by this.
    pub(super) fn find_broken_rule(message: &str) -> Option<&'static str> {
        // That is the name of a feature, and no statement.
        let prose = message.lines().next().unwrap_or_default().replace("ALTER SYSTEM has", "");
        let has_word = |words: &[&str]| prose.split([' ', '`', '(']).any(|word| words.contains(&word));
        [
            (has_word(&["kubectl"]), "its prose has a command"),
            (has_word(&SQL_VERBS), "its prose has SQL"),
            (prose.matches([',', ';']).count() > 60, "its prose has a long list"),
        ]
        .into_iter()
        .find_map(|(is_broken, rule)| is_broken.then_some(rule))
    }

    #[test]
    fn a_message_with_a_command_or_a_long_list_in_its_prose_fails_its_test() {
        let publish = |message: &str| {
            let draft = Draft::new("Ready", false, Reason::Failed, message);
            std::panic::catch_unwind(|| stamp(&[], [draft], None, Timestamp::UNIX_EPOCH).remove(0).message).ok()
        };
        for broken in ["to go on, run kubectl get pods", "run: GRANT a TO b;", &"a, ".repeat(100)] {
            assert_eq!(publish(broken), None, "{broken}");
        }
        assert_eq!(publish("grant it\nGRANT a TO b;\n; then wait").unwrap(), "grant it; then wait.\nGRANT a TO b;");
    }

    #[test]
    fn a_cause_does_not_become_a_part_of_a_published_command() {
        let both = why(Reason::OldData, "force it.\nkubectl pgherd switchover c c-0 --force").and(Some("c-1 is down"));
        assert_eq!(Message::parse(&both.message).commands, ["kubectl pgherd switchover c c-0 --force"]);
    }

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
