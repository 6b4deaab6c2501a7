//! What follows when a restore in place does not fit on the volume: the volumes grow, or the user gets the command that helps. Pure.

use pgherd_core::{agent_api::RestoreAnswer, message::render_command, quantity::render_bytes};
use pgherd_crds::Reason;

use super::ChangesMemory;
use crate::{clock::Now, postgres_cluster::validate::ValidatedCluster};

const GIBIBYTE: u64 = 1 << 30;

/// A third more than the `total` that the volume must hold. A file system needs room too, and `autoGrow` begins at four fifths.
fn choose_size(total: u64) -> u64 {
    total.saturating_add(total / 3).div_ceil(GIBIBYTE).saturating_mul(GIBIBYTE)
}

/// None unless `autoGrow` allows a size that can hold `total`.
fn allow_size(cluster: &ValidatedCluster, total: u64) -> Option<u64> {
    cluster.storage.max_bytes.filter(|limit| *limit > total).map(|limit| limit.min(choose_size(total)))
}

/// The size in bytes to which the data volumes are to grow for the restore that waits.
#[must_use]
pub fn find_restore_size(cluster: &ValidatedCluster, memory: &ChangesMemory, now: Now) -> Option<u64> {
    match memory.restore.as_ref()?.to(cluster.restore.as_ref()?, now)? {
        RestoreAnswer::LacksRoom { total } => allow_size(cluster, *total),
        _ => None,
    }
}

/// Turns a lack of room into a refusal, unless a growth can end it. `capacity` is that of the instance that has answered.
#[must_use]
pub fn judge_room(cluster: &ValidatedCluster, capacity: Option<u64>, answer: RestoreAnswer) -> RestoreAnswer {
    let RestoreAnswer::LacksRoom { total } = answer else { return answer };
    if capacity.is_some_and(|capacity| allow_size(cluster, total) > Some(capacity)) {
        return answer;
    }
    // A volume may share its file system with others, and then lacks room although its claim is large enough.
    let gibibytes = choose_size(total.max(capacity.unwrap_or_default())) / GIBIBYTE;
    let storage = match cluster.storage.max_bytes {
        Some(limit) if limit / GIBIBYTE < gibibytes => {
            format!(r#"{{"size":"{gibibytes}Gi","autoGrow":{{"maxSize":"{gibibytes}Gi"}}}}"#)
        }
        _ => format!(r#"{{"size":"{gibibytes}Gi"}}"#),
    };
    let (name, namespace) = (&cluster.name, &cluster.namespace);
    let patch =
        format!(r#"kubectl patch pgc {name} -n {namespace} --type=merge -p '{{"spec":{{"storage":{storage}}}}}'"#);
    RestoreAnswer::Refused(format!(
        "the present data is kept beside the restored data, so the volume must hold {}. The restore begins by itself once you have \
         patched the size{}",
        render_bytes(total),
        render_command(patch)
    ))
}

/// Why the volumes don't grow, as the status says.
pub(super) fn find_failed_growth(cluster: &ValidatedCluster) -> Option<String> {
    let failed = [Reason::VolumeExpansionRefused, Reason::VolumeNeedsRestart];
    let condition = cluster.status.conditions.iter().find(|it| failed.iter().any(|reason| it.reason == *reason))?;
    Some(format!("the volumes are too small for both the present and the restored data, and {}", condition.message))
}
