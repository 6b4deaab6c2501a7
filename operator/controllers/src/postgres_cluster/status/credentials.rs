//! The condition `CredentialsCurrent`. Once a SAS token has expired, WAL fills the volumes, so the status warns a week before.

use jiff::{SignedDuration, Timestamp};
use pgherd_crds::{Reason, v1alpha1::conditions::CREDENTIALS_CURRENT};

use super::input::StatusInput;
use crate::condition::{Draft, Status};

const WARN_BEFORE: SignedDuration = SignedDuration::from_hours(7 * 24);

/// Only there while it is False.
pub(super) fn credentials_current(input: &StatusInput<'_>) -> Option<Draft> {
    input.cluster.store.as_ref()?;
    let look = input.holder_status().filter(|status| status.is_primary).and_then(|status| status.archive.look.as_ref());
    let first = look.and_then(|look| look.credentials_expire_at.as_deref());
    let second = input.mirror.and_then(|mirror| mirror.credentials_expire_at.as_deref());
    let warning =
        warn(&[("spec.backup.objectStore", first), ("spec.backup.mirror.objectStore", second)], input.now.wall);
    // A new primary has yet to look at the store.
    warning.or_else(|| input.published(CREDENTIALS_CURRENT).filter(|_| look.is_none()).map(Draft::kept))
}

fn warn(ends: &[(&str, Option<&str>)], now: Timestamp) -> Option<Draft> {
    let describe = |(field, end): &(&str, Option<&str>)| {
        let end =
            end.and_then(|end| end.parse::<Timestamp>().ok()).filter(|end| end.duration_since(now) < WARN_BEFORE)?;
        Some(format!("the SAS token in {field}.credentialsSecretRef is valid only until {end}"))
    };
    let messages: Vec<String> = ends.iter().filter_map(describe).collect();
    (!messages.is_empty())
        .then(|| Draft::new(CREDENTIALS_CURRENT, Status::False, Reason::CredentialsExpiring, messages.join("; ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_named_from_a_week_before_its_end() {
        let ends = [("first", None), ("second", Some("2027-01-08T00:00:00Z"))];
        let at = |now: &str| warn(&ends, now.parse().unwrap()).map(|draft| draft.message);
        assert_eq!(at("2026-12-31T23:59:00Z"), None);
        let message = "the SAS token in second.credentialsSecretRef is valid only until 2027-01-08T00:00:00Z";
        assert_eq!(at("2027-01-01T00:01:00Z").as_deref(), Some(message));
        assert_eq!(at("2027-02-01T00:00:00Z").as_deref(), Some(message));
    }
}
