//! What somebody should look at beside `Ready` and its reason, in one word each.

use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{
            ACCESSIBLE, AGENTS_SUPPORTED, ARCHIVING, BACKUP_HEALTHY, BACKUPS_KEPT, CERTIFICATES_CURRENT,
            CHANGES_PROCEED, CLEANUP_PROCEEDS, CLIENTS_ADMITTED, CLIENTS_CHOSEN, COLLATIONS_CURRENT,
            COMMITS_REPLICATED, CREDENTIALS_CURRENT, DATA_INTACT, HISTORY_COMPLETE, INSTANCES_CURRENT,
            MEMORY_SUFFICIENT, MIRROR_CURRENT, MONITORED, OUTSIDE_REPLICA_CURRENT, POOLER_AVAILABLE, PRIMARY_AVAILABLE,
            READY, READY_TO_TAKE_OVER, RESPONSIVE, RESTORED_ON_CREATE, ROLES_CURRENT, SCHEDULES_HEALTHY,
            SCRIPTS_CURRENT, SLOTS_SURVIVE, SOLE_WRITER, SPEC_FOLLOWED, STALLED, STANDBY, SUSPENDED, VOLUMES_HAVE_ROOM,
            VOLUMES_STAY, VOTERS_GENUINE,
        },
        shared::Condition,
    },
};

use crate::condition::Status;

/// Conditions that have no part in `Ready`.
const BESIDE_READY: [&str; 32] = [
    SOLE_WRITER,
    HISTORY_COMPLETE,
    VOTERS_GENUINE,
    STANDBY,
    READY_TO_TAKE_OVER,
    CLIENTS_ADMITTED,
    OUTSIDE_REPLICA_CURRENT,
    RESPONSIVE,
    VOLUMES_STAY,
    DATA_INTACT,
    SCHEDULES_HEALTHY,
    VOLUMES_HAVE_ROOM,
    ARCHIVING,
    BACKUP_HEALTHY,
    BACKUPS_KEPT,
    RESTORED_ON_CREATE,
    CLEANUP_PROCEEDS,
    MEMORY_SUFFICIENT,
    CREDENTIALS_CURRENT,
    MIRROR_CURRENT,
    AGENTS_SUPPORTED,
    INSTANCES_CURRENT,
    CHANGES_PROCEED,
    COLLATIONS_CURRENT,
    ACCESSIBLE,
    ROLES_CURRENT,
    POOLER_AVAILABLE,
    CERTIFICATES_CURRENT,
    SPEC_FOLLOWED,
    MONITORED,
    SLOTS_SURVIVE,
    CLIENTS_CHOSEN,
];

/// Their reasons, as a column shows them; none while all is well. An outage is shown too, and the stall that it hides in `Ready`.
pub(super) fn build_attention(conditions: &[Condition]) -> Option<String> {
    let unready = conditions.iter().find(|is| is.type_ == READY && is.status == Status::False).map(|is| &is.reason);
    let is_shown = |is: &&Condition| match (is.type_.as_str(), Status::of(is)) {
        (SUSPENDED, Status::True) => true,
        (STALLED, Status::True) => unready != Some(&is.reason),
        (PRIMARY_AVAILABLE, Status::False) => {
            [Reason::CommitsWait, Reason::CheckpointerAwaited, Reason::PrimaryUnavailable, Reason::PrimaryStalled]
                .iter()
                .any(|it| is.reason == *it)
        }
        (COMMITS_REPLICATED, Status::False) => is.reason == Reason::WritesAlone,
        (SCRIPTS_CURRENT, Status::False) => is.reason == Reason::CopyNotMasked,
        (type_, Status::False) => BESIDE_READY.contains(&type_),
        _ => [Reason::EarlierDatabase, Reason::OldValuesRemain, Reason::EncryptionNeedsRestart]
            .iter()
            .any(|it| is.reason == *it),
    };
    let mut reasons: Vec<&str> = Vec::new();
    for reason in conditions.iter().filter(is_shown).map(|condition| condition.reason.as_str()) {
        if !reasons.contains(&reason) {
            reasons.push(reason);
        }
    }
    (!reasons.is_empty()).then(|| reasons.join(","))
}
