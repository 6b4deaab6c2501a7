//! A major upgrade that did not go as asked.

use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::UpgradePhase};

/// Reason and sentence, when the phase has changed.
pub(super) fn decide(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Option<(&'static str, String)> {
    let now = new.upgrade.as_ref().filter(|now| old.upgrade.as_ref().is_none_or(|before| before.phase != now.phase))?;
    let reason = match now.phase {
        UpgradePhase::Refused => "UpgradeRefused",
        UpgradePhase::Failed => "UpgradeFailed",
        UpgradePhase::Completed => "UpgradeWarning",
        _ => return None,
    };
    Some((reason, now.message.clone()?))
}
