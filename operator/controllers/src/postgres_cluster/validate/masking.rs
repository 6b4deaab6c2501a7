//! A copy that finds old volumes is not restored, so its scripts with `run: EachCopy` do not run. It admits no clients until the records
//! in its databases have shown that these scripts ran earlier.

use pgherd_crds::{
    PostgresCluster, Reason,
    v1alpha1::{
        conditions::{RECOVERY_SKIPPED, SCRIPTS_CURRENT},
        postgres_cluster::ScriptRun,
    },
};

use super::References;
use crate::condition::Status;

pub(super) fn awaits_masking(cluster: &PostgresCluster, references: &References) -> bool {
    let (spec, status) = (&cluster.spec, cluster.status.as_ref());
    let condition = |type_| status.and_then(|status| status.condition(type_));
    let is_masked_copy = spec.bootstrap.as_ref().is_some_and(|bootstrap| bootstrap.recovery.is_some())
        && spec.scripts.iter().flatten().any(|script| script.run == Some(ScriptRun::EachCopy));
    let has_old_data = (!references.kept_claims.is_empty() || condition(RECOVERY_SKIPPED).is_some())
        && status.is_none_or(|status| status.recovery.is_none());
    if !is_masked_copy || !has_old_data {
        return false;
    }
    match condition(SCRIPTS_CURRENT) {
        Some(scripts) if scripts.reason == Reason::CopyNotMasked => true,
        Some(scripts) if scripts.status == Status::True => false,
        // The records are read again after each failover. The last verdict holds meanwhile, unless it is that of an earlier cluster.
        _ => {
            let own = references.live_config.as_ref().filter(|live| cluster.metadata.uid.as_ref() == Some(&live.uid));
            own.is_none_or(|live| live.awaits_masking)
        }
    }
}
