//! The user's requests: `suspend`, `restore`, `retired`, a major upgrade, and the requests in annotations. They are read from the present
//! object in every reconcile, even if the rest of its spec is invalid. A request that can't be read is not withdrawn.

use pgherd_core::{
    agent_api::{RecoveryTarget, RestoreQuestion},
    cluster::restore::RestoreRequest,
};
use pgherd_crds::{
    PostgresCluster, PostgresClusterSpec,
    v1alpha1::{conditions::SUSPENDED, postgres_cluster::MajorVersion},
};

use super::held::before_upgrade;
use crate::postgres_cluster::validate::{PendingUpgrade, Problem, Requests, ValidatedCluster, read_restore};

/// Gives the last valid spec the status and the requests that the object has now.
pub(super) fn follow_requests(
    last_valid: ValidatedCluster,
    object: &PostgresCluster,
    unread: &[Problem],
) -> ValidatedCluster {
    let (spec, status) = (&object.spec, object.status.clone().unwrap_or_default());
    let is_unread = |field: &str| unread.iter().any(|problem| problem.field.starts_with(field));

    let suspended = if is_unread("spec.suspend") { status.is_true(SUSPENDED) } else { spec.suspend == Some(true) };
    let restore = if is_unread("spec.restore") {
        last_valid.restore.clone().or_else(|| status.restore.as_ref().map(|known| name_restore(&known.id)))
    } else {
        read_restore(spec)
    };
    let stays_demoted = last_valid.demoted && (spec.retired == Some(true) || is_unread("spec.retired"));
    let is_withdrawn = |upgrade: &&PendingUpgrade| {
        !asks_for_upgrade(spec, upgrade) && !is_unread("spec.version") && !is_unread("spec.updates")
    };
    let last_valid = match last_valid.upgrade.as_ref().filter(is_withdrawn) {
        Some(withdrawn) => ValidatedCluster { upgrade: None, ..before_upgrade(&last_valid, withdrawn) },
        None => last_valid,
    };
    ValidatedCluster {
        is_last_valid_spec: true,
        suspended,
        restore,
        // A token that was shown can't be taken back.
        demoted: stays_demoted || status.handover.is_some(),
        requests: Requests::of(object),
        generation: object.metadata.generation.unwrap_or_default(),
        status,
        ..last_valid
    }
}

fn asks_for_upgrade(spec: &PostgresClusterSpec, upgrade: &PendingUpgrade) -> bool {
    let is_permitted = spec.updates.as_ref().is_some_and(|it| it.major_version == Some(MajorVersion::InPlace));
    spec.version == Some(upgrade.version) && (is_permitted || upgrade.goes_back)
}

/// Only the id matters: the last valid spec begins no restore, and the register has the target of one that has begun.
fn name_restore(id: &str) -> RestoreRequest {
    let question =
        RestoreQuestion { backup_id: None, target: RecoveryTarget::Latest, timeline: None, wants_shortage: true };
    RestoreRequest { id: id.to_owned(), question }
}
