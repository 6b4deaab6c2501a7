//! `status.standby.wayBack`.

use pgherd_core::agent_api::FailbackNeeds;
use pgherd_crds::v1alpha1::postgres_cluster::{SettingToRaise, WayBackStatus};

use crate::postgres_cluster::validate::ValidatedCluster;

pub(super) fn build_failback(cluster: &ValidatedCluster, found: &FailbackNeeds) -> WayBackStatus {
    let number = |value: u64| i64::try_from(value).unwrap_or(i64::MAX);
    let settings: Vec<SettingToRaise> = found
        .low_settings
        .iter()
        .map(|(name, (source, needed))| SettingToRaise {
            name: name.clone(),
            source: number(*source),
            needed: number(*needed),
        })
        .collect();
    let mut blockers = Vec::new();
    match &cluster.outside_replica {
        None => blockers.push("the spec has no outsideReplica, so the source could not connect".to_owned()),
        // The promotion makes a declared role.
        Some(login)
            if found.unfit_role.as_ref() == Some(&login.role)
                && cluster.roles.iter().all(|it| it.name != login.role) =>
        {
            blockers.push(format!(
                "the role {} of spec.outsideReplica needs LOGIN, REPLICATION and a SCRAM password on the source",
                login.role
            ));
        }
        Some(_) => {}
    }
    if !settings.is_empty() {
        let raised = settings.iter().map(|it| format!("{} from {} to {}", it.name, it.source, it.needed));
        let raised = raised.collect::<Vec<_>>().join(", ");
        blockers.push(format!("the source must raise {raised}, or it replays nothing as this cluster's replica"));
    }
    WayBackStatus { ready: blockers.is_empty(), obstacles: blockers, settings }
}
