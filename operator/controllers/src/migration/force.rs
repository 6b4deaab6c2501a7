//! Whether `spec.migration.force` counts. It overrules the checks of a migration that runs, so one that is older than the copy was not
//! meant for this migration. Pure.

use pgherd_crds::v1alpha1::postgres_cluster::{Migration, MigrationStatus};

/// The `attempt` with which `force` is set.
fn find_forced_attempt(wanted: Option<&Migration>) -> Option<u32> {
    wanted.filter(|it| it.force == Some(true)).map(|it| it.attempt.unwrap_or_default())
}

/// The next value of `status.migration.ignoredForceAttempt`.
pub(super) fn find_ignored_attempt(wanted: Option<&Migration>, known: &MigrationStatus) -> Option<u32> {
    find_forced_attempt(wanted)
        .filter(|attempt| !known.phase.is_begun() || known.ignored_force_attempt == Some(*attempt))
}

/// `status` has the result of [`find_ignored_attempt`].
pub(super) fn is_forced(wanted: Option<&Migration>, status: &MigrationStatus) -> bool {
    find_forced_attempt(wanted).is_some() && status.ignored_force_attempt.is_none()
}

#[cfg(test)]
mod tests {
    use pgherd_crds::v1alpha1::postgres_cluster::MigrationPhase;
    use serde_json::json;

    use super::*;

    #[test]
    fn force_counts_only_if_it_is_set_or_raised_after_the_copy_has_begun() {
        use MigrationPhase::{Copying, Pending};
        for steps in [
            [(Pending, true, 0, false), (Copying, true, 0, false), (Copying, true, 1, true)],
            [(Pending, false, 0, false), (Copying, false, 0, false), (Copying, true, 0, true)],
            [(Pending, true, 0, false), (Copying, false, 0, false), (Copying, true, 0, true)],
        ] {
            let mut status = MigrationStatus::default();
            for (phase, force, attempt, expected) in steps {
                let wanted = json!({"from": {"clusterRef": {"name": "old"}}, "force": force, "attempt": attempt});
                let wanted: Migration = serde_json::from_value(wanted).unwrap();
                status.phase = phase;
                status.ignored_force_attempt = find_ignored_attempt(Some(&wanted), &status);
                assert_eq!(is_forced(Some(&wanted), &status), expected, "{status:?}");
            }
        }
    }
}
