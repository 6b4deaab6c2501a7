//! What a status is made from, and what follows from it.

use pgherd_core::{
    agent_api::{InstanceStatus, Phase},
    cluster::{
        changes::Change,
        register::{MemberId, Register},
    },
    postgres::timeline::TimelineHistory,
};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::PRIMARY_AVAILABLE,
        postgres_cluster::{
            MemberPhase, MemberStatus, MigrationStatus, MirrorStatus, RequestStatus, RolloutStatus, StandbyPhase,
            UpgradePhase, UpgradeStatus,
        },
        shared::Condition,
    },
};

use super::availability::Availability;
use crate::{
    clock::Now,
    context::{roles::SpecVerdict, scripts::ScriptsVerdict, sources::SourceFindings},
    postgres_cluster::{
        apply::Applied,
        decide::{Action, Memory, Plan, standby::find_phase},
        execute::Executed,
        observe::{Observed, ObservedPod},
        secrets::SecretsReport,
        validate::ValidatedCluster,
    },
};

/// An agent that misses a few questions is not reported as gone: a status that flickers helps nobody.
pub(super) const TOLERATED_SILENCE_MS: u64 = 5_000;

/// Everything that a status is made from.
#[derive(Clone, Copy, Debug)]
pub struct StatusInput<'a> {
    /// The cluster; its published status too.
    pub cluster: &'a ValidatedCluster,
    /// What was seen, and what the reconcile has changed since.
    pub observed: &'a Observed,
    /// What was decided.
    pub plan: &'a Plan,
    /// What was done; none if a step failed or the cluster is suspended.
    pub executed: Option<&'a Executed>,
    /// What applying came to.
    pub applied: &'a Applied,
    /// What came of `spec.roles`, where that is known.
    pub roles: Option<&'a SpecVerdict>,
    /// What came of `spec.scripts`, where that is known.
    pub scripts: Option<&'a ScriptsVerdict>,
    /// How `spec.backup.mirror` stands; none without one.
    pub mirror: Option<&'a MirrorStatus>,
    /// How the migration stands now. The published status can be a reconcile behind.
    pub migration: Option<&'a MigrationStatus>,
    /// What is known of the server of `connectionSecretRef`.
    pub source: &'a SourceFindings,
    /// The annotation `pgherd.dev/earlier-database`.
    pub earlier_database: Option<&'a str>,
    /// What the Secrets were like at the last look.
    pub secrets: &'a SecretsReport,
    /// Of failure detection and of the last failover.
    pub memory: &'a Memory,
    /// When clients could write.
    pub availability: &'a Availability,
    pub now: Now,
}

impl StatusInput<'_> {
    /// The last change that instances restart for: as decided in this reconcile, else as published.
    pub(super) fn rollout(&self) -> Option<&RolloutStatus> {
        self.plan.changes.rollout.as_ref().or(self.cluster.status.rollout.as_ref())
    }

    /// None unless the cluster is a standby whose promotion is not complete.
    pub(super) fn standby_phase(&self) -> Option<StandbyPhase> {
        find_phase(self.cluster, self.observed)
    }

    /// The register, unless the cluster still follows its source: then only an earlier cluster can have written into it.
    pub(super) fn own_register(&self) -> Option<&Register> {
        self.observed.register().filter(|_| self.standby_phase() != Some(StandbyPhase::Following))
    }

    /// What the holder's agent says.
    pub(super) fn holder_status(&self) -> Option<&InstanceStatus> {
        self.observed.holder_pod()?.status()
    }

    /// The holder's history as its recovery left it. Unless the agent names that timeline, this must be asked before another promotion.
    pub(super) fn recovered_history(&self) -> Option<TimelineHistory> {
        let status = self.holder_status()?;
        let mut history = status.history.clone()?;
        if let Some(first) = status.first_timeline {
            history.timeline = first;
            history.ancestors.retain(|entry| entry.timeline < first);
        }
        Some(history)
    }

    /// Where the recovery that the holder's data began with ended: the timeline that begins there, the position, and the time of the last
    /// transaction.
    pub(super) fn reached(&self) -> (Option<u32>, Option<String>, Option<String>) {
        let status = self.holder_status();
        let history = self.recovered_history();
        (
            history.as_ref().map(|history| history.timeline.0),
            history.as_ref().and_then(|history| history.ancestors.last()).map(|entry| entry.switch_lsn.to_string()),
            status.and_then(|status| status.source.as_ref()?.last_transaction.clone()),
        )
    }

    /// The holder of the current term takes writes, also from clients, and `<cluster>-rw` leads to it.
    pub(super) fn primary_available(&self) -> bool {
        let (Some(register), Some(pod)) = (self.observed.register(), self.observed.holder_pod()) else { return false };
        let in_force = !register.state().is_term_over() && self.lease_is_fresh();
        if !in_force || !self.observed.is_routed_to(pod) {
            return false;
        }
        let slow_primary = pod.status().filter(|status| status.phase == Phase::Primary && status.term == register.term);
        if let Some(slowness) = slow_primary.and_then(|status| status.slowness) {
            // It may be too busy to answer its agent, and still commit.
            return slowness.stalled_ms < TOLERATED_SILENCE_MS;
        }
        match pod.status() {
            // Until the first primary is on record the cluster has yet to begin.
            Some(_) => register.system_id.is_some() && self.observed.admitting_primary().is_some(),
            None => self.is_briefly_silent(pod) && self.was_true(PRIMARY_AVAILABLE),
        }
    }

    /// The pod is a replica that streams the primary's timeline, or did a moment ago. In a standby it serves reads.
    pub(super) fn replica_streams(&self, pod: &ObservedPod) -> bool {
        let Some(view) = self.observed.view() else { return false };
        match pod.status() {
            Some(_) if self.standby_phase().is_some() => pod.serves_as_follower(),
            Some(status) => view.seems_to_stream(status),
            None => {
                let before = self.published_member(&pod.name);
                self.is_briefly_silent(pod)
                    && before.is_some_and(|before| {
                        before.phase == MemberPhase::Known(Reason::Replica) && before.message.is_none()
                    })
            }
        }
    }

    /// The wanted replicas: the pods below the number of instances that don't hold the role.
    pub(super) fn replicas(&self) -> impl Iterator<Item = &ObservedPod> {
        let (holder, instances) = (self.observed.holder_pod().map(|pod| &pod.uid), self.cluster.instances);
        let kept = self.kept();
        let is_replica = move |pod: &&ObservedPod| Some(&pod.uid) != holder && Some(pod.name.as_str()) != kept;
        self.observed.pods.iter().filter(move |pod| pod.ordinal < instances).filter(is_replica)
    }

    /// The pod that keeps the data of before an upgrade, and serves nobody.
    pub(super) fn kept(&self) -> Option<&str> {
        self.observed.register()?.kept().map(|kept| kept.pod.as_str())
    }

    /// How many instances are to serve.
    pub(super) fn wanted_instances(&self) -> u32 {
        self.cluster.instances.saturating_sub(u32::from(self.kept().is_some()))
    }

    /// The voters are still to be changed, usually because a replica has begun to stream.
    pub(super) fn awaits_voters(&self, register: &Register) -> bool {
        if let Some(chosen) = &self.plan.voters {
            return *chosen != register.quorum;
        }
        let votes = |member: &MemberId| register.quorum.voters.iter().any(|voter| voter.member == *member);
        let mut members =
            self.replicas().filter(|pod| self.replica_streams(pod)).filter_map(|pod| pod.status()?.member.as_ref());
        // In these modes, nobody changes the voters of a suspended cluster.
        !self.cluster.suspended && members.any(|member| !votes(member))
    }

    /// Instances that serve: the primary and the replicas that stream.
    pub(super) fn ready_instances(&self) -> usize {
        usize::from(self.primary_available()) + self.replicas().filter(|pod| self.replica_streams(pod)).count()
    }

    /// Nobody serves, and no other data directory than the primary's answers.
    pub(super) fn is_deserted(&self) -> bool {
        let holder = self.observed.register().and_then(|register| register.holder.as_ref());
        let member = holder.and_then(|holder| holder.member.as_ref());
        let others = self.observed.pods.iter().filter_map(|pod| pod.status()?.member.as_ref());
        !self.primary_available() && others.into_iter().all(|other| Some(other) == member)
    }

    /// Nobody serves, and this reconcile had nothing to do about it yet.
    pub(super) fn waits_for_primary(&self) -> bool {
        let sealing = self.observed.register().is_some_and(|register| register.is_sealing());
        !self.primary_available() && !sealing && self.plan.action == Action::Nothing
    }

    /// The agent has answered within the last seconds.
    pub(super) fn is_briefly_silent(&self, pod: &ObservedPod) -> bool {
        pod.ip.is_some() && self.memory.unreachable_ms(&pod.name).is_some_and(|ms| ms < TOLERATED_SILENCE_MS)
    }

    /// The W that the register should have.
    pub(super) fn wanted_acks(&self) -> u32 {
        self.plan.voters.as_ref().map_or(self.cluster.acks, |chosen| chosen.acks)
    }

    fn lease_is_fresh(&self) -> bool {
        // What was written in this reconcile is fresh.
        let written = self.executed.is_some_and(|executed| executed.register.is_some());
        let observation = self.memory.observation.as_ref();
        written || observation.is_some_and(|seen| seen.lease_unchanged_ms() < self.cluster.timings.take_over_ms)
    }

    /// An upgrade that waits for its window or for the instances, and not for another change.
    pub(super) fn pending_upgrade(&self) -> Option<&UpgradeStatus> {
        let changes = &self.plan.changes;
        let has_turn = !changes.turn.waiting.contains(&Change::Upgrade);
        changes.upgrade.as_ref().filter(|upgrade| has_turn && upgrade.phase == UpgradePhase::Pending)
    }

    /// The requests that this reconcile has answered.
    pub(super) fn answers(&self) -> &[RequestStatus] {
        self.executed.map(|executed| executed.requests.as_slice()).unwrap_or_default()
    }

    pub(super) fn published(&self, type_: &str) -> Option<&Condition> {
        self.cluster.status.condition(type_)
    }

    pub(super) fn was_true(&self, type_: &str) -> bool {
        self.cluster.status.is_true(type_)
    }

    pub(super) fn published_member(&self, pod: &str) -> Option<&MemberStatus> {
        self.cluster.status.members.iter().find(|member| member.pod == pod)
    }

    /// What the reconcile waits for or does, without numbers that change from one reconcile to the next.
    pub(super) fn note(&self) -> Option<String> {
        let executed = self.executed.and_then(|executed| executed.note.as_deref());
        executed.or(self.plan.note.as_deref()).map(without_duration)
    }
}

/// `x does not answer for 1234 ms` loses its number: it would be another status each second.
fn without_duration(note: &str) -> String {
    match note.rsplit_once(" for ") {
        Some((text, tail)) if tail.ends_with(" ms") => text.to_owned(),
        _ => note.to_owned(),
    }
}
