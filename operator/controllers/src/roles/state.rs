//! The state of a PostgresRole, and the conditions that show it. Pure.

use jiff::Timestamp;
use kube::ResourceExt;
use pgherd_core::{
    message::{join_findings, render_command},
    postgres::roles::RoleProblem,
};
use pgherd_crds::{
    PostgresCluster, Reason,
    v1alpha1::{
        conditions::{READY, RECONCILING, STALLED},
        shared::Condition,
    },
};

use crate::{
    condition::Draft,
    context::roles::RolesVerdict,
    grace::is_stalled_by,
    lifecycle::{ControllerTask, Pause, permit},
};

/// Each state has the reason and the message of its conditions.
pub(super) enum RoleState {
    /// Nothing is left to do in the state that the user has chosen for the cluster.
    Ready(Reason, String),
    /// The role waits for a primary.
    Waiting(Reason, String),
    /// Something has to change first.
    Refused(Reason, String),
}

impl RoleState {
    /// A role is Ready if its cluster has no primary on purpose. Otherwise a GitOps tool would wait for it for ever, and would never apply
    /// the commit that wakes or promotes the cluster.
    pub(super) fn of(verdict: RolesVerdict, cluster: &PostgresCluster) -> Self {
        match verdict {
            RolesVerdict::Pending(why) => match permit(ControllerTask::Roles, cluster) {
                Err(Pause::Hibernated) => {
                    Self::Ready(Reason::Hibernated, "the role is applied when the cluster wakes".into())
                }
                Err(Pause::Demoted) => Self::Ready(Reason::Retired, "a demoted cluster applies no roles".into()),
                Err(Pause::Suspended) => Self::Waiting(Reason::Suspended, format!("{why}, and is suspended")),
                // A standby has yet to write the Secrets.
                Err(Pause::Standby) | Ok(()) => Self::wait_for_cluster(why, cluster),
            },
            RolesVerdict::OnStandby { message, has_secrets: true } => Self::Ready(Reason::Standby, message),
            RolesVerdict::OnStandby { message, has_secrets: false } => Self::Refused(Reason::RoleRefused, message),
            RolesVerdict::Done(problems) => {
                let mut texts: Vec<&str> = problems.iter().map(|problem| problem.message.as_str()).collect();
                if !problems.iter().all(RoleProblem::is_warning) {
                    return Self::Refused(Reason::RoleRefused, join_findings(texts));
                }
                texts.insert(0, "the role can log in");
                Self::Ready(Reason::Ready, join_findings(texts))
            }
        }
    }

    /// A role stalls with the cluster that it waits for. Otherwise it would keep a sync running, and block the commit that repairs the cluster.
    fn wait_for_cluster(why: String, cluster: &PostgresCluster) -> Self {
        let current =
            cluster.status.as_ref().filter(|status| status.observed_generation == cluster.metadata.generation);
        if !current.is_some_and(|status| status.is_true(STALLED)) {
            return Self::Waiting(Reason::Pending, why);
        }
        let (name, namespace) = (cluster.name_any(), cluster.namespace().unwrap_or_default());
        let explain = render_command(format!("kubectl pgherd explain {name} -n {namespace}"));
        Self::Refused(Reason::Pending, format!("{why}. The cluster is stalled, and the plugin explains why{explain}"))
    }

    /// A waiting role has no `Reconciling`, so that a slow start of the cluster does not use up the grace period of a refusal.
    pub(super) fn list_conditions(&self, published: &[Condition], now: Timestamp) -> Vec<Draft> {
        match self {
            Self::Ready(reason, message) => vec![Draft::new(READY, true, *reason, message)],
            Self::Waiting(reason, message) => vec![Draft::new(READY, false, *reason, message)],
            Self::Refused(reason, message) => {
                let type_ = if is_stalled_by(*reason, published, now) { STALLED } else { RECONCILING };
                vec![Draft::new(READY, false, *reason, message), Draft::new(type_, true, *reason, message)]
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        condition::stamp,
        postgres_cluster::test_support::{cluster, standby},
    };

    #[test]
    fn a_role_is_ready_while_its_cluster_has_no_primary_on_purpose() {
        let pending = || RolesVerdict::Pending(String::new());
        let on_standby = |has_secrets| RolesVerdict::OnStandby { message: String::new(), has_secrets };
        for (spec, verdict, expected) in [
            ("{instances: 0, storage: {size: 1Gi}}", pending(), (true, "Hibernated")),
            ("{instances: 0, retired: true, storage: {size: 1Gi}}", pending(), (true, "Retired")),
            ("{instances: 1, storage: {size: 1Gi}}", pending(), (false, "Pending")),
            ("{instances: 1, suspend: true, storage: {size: 1Gi}}", pending(), (false, "Suspended")),
            (&standby("{}"), pending(), (false, "Pending")),
            (&standby("{}"), on_standby(true), (true, "Standby")),
            (&standby("{}"), on_standby(false), (false, "RoleRefused")),
        ] {
            let ready = RoleState::of(verdict, &cluster(spec)).list_conditions(&[], Timestamp::UNIX_EPOCH).remove(0);
            assert_eq!((ready.holds(), ready.reason.as_str()), expected, "{spec}");
        }
    }

    #[test]
    fn a_waiting_role_stalls_with_its_cluster_until_the_cluster_is_changed() {
        let now = Timestamp::UNIX_EPOCH;
        for (is_stalled, generation, expected) in
            [(false, 1, "Ready=False"), (true, 1, "Ready=False Stalled=True"), (true, 2, "Ready=False")]
        {
            let mut cluster = cluster("{instances: 1, storage: {size: 1Gi}}");
            cluster.metadata.generation = Some(generation);
            let status = cluster.status.get_or_insert_default();
            status.observed_generation = Some(1);
            status.conditions =
                stamp(&[], vec![Draft::new(STALLED, is_stalled, Reason::BackupsFound, "")], Some(1), now);
            let drafts = RoleState::of(RolesVerdict::Pending(String::new()), &cluster).list_conditions(&[], now);
            let found: Vec<_> =
                stamp(&[], drafts, Some(1), now).iter().map(|c| format!("{}={}", c.type_, c.status)).collect();
            assert_eq!(found.join(" "), expected, "stalled: {is_stalled}, generation {generation}");
        }
    }

    #[test]
    fn a_role_stalls_once_it_has_been_refused_for_a_minute() {
        let refused = |reason| RoleState::Refused(reason, String::new());
        let mut published = Vec::new();
        for (second, state, expected) in [
            (0, refused(Reason::ClusterMissing), "Ready=False Reconciling=True"),
            (30, RoleState::Waiting(Reason::Pending, String::new()), "Ready=False"),
            (600, refused(Reason::RoleRefused), "Ready=False Reconciling=True"),
            (660, refused(Reason::RoleRefused), "Ready=False Stalled=True"),
            (690, refused(Reason::RoleRefused), "Ready=False Stalled=True"),
            (720, RoleState::Ready(Reason::Ready, String::new()), "Ready=True"),
        ] {
            let now = Timestamp::from_second(second).unwrap();
            published = stamp(&published, state.list_conditions(&published, now), Some(1), now);
            let found: Vec<_> = published.iter().map(|c| format!("{}={}", c.type_, c.status)).collect();
            assert_eq!(found.join(" "), expected, "at second {second}");
        }
    }
}
