//! The cluster as one reconcile sees it: the register, and what the agent of each pod said. Who serves as primary, which replicas
//! stream and who could elect another primary is said here and nowhere else.
//!
//! Who serves has two meanings, each deliberate. [`ClusterView::primary`] takes writes: voters are chosen for it before it lets
//! clients in, since it waits for them. [`ClusterView::admitting_primary`] lets clients in as well: what leads clients to it or takes
//! its role away asks for that. The status adds what only Kubernetes knows, and bears a short silence.
//!
//! A replica streams when it and the primary say so ([`ClusterView::streams`]). Either word alone is asked where the other side may be
//! gone ([`receives`]) or is about to be ([`sends_to`]). People are shown [`ClusterView::seems_to_stream`], which does not flicker with
//! each answer that the primary misses.

use std::collections::BTreeMap;

use crate::{
    agent_api::{InstanceStatus, Phase, Standby},
    cluster::{
        quorum::{Unproven, find_unproven},
        register::{MemberId, Register, Voter},
    },
};

/// A pod that exists in this reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PodView<'a> {
    /// The pod's UID.
    pub uid: &'a str,
    /// Its agent's answer; None if there was none within the probe's time.
    pub status: Option<&'a InstanceStatus>,
}

/// What is known about a cluster in one reconcile.
#[derive(Clone, Debug)]
pub struct ClusterView<'a> {
    /// The register as just read with a quorum GET.
    pub register: &'a Register,
    /// All pods that exist, by name.
    pub pods: BTreeMap<&'a str, PodView<'a>>,
}

impl<'a> ClusterView<'a> {
    /// The holder's pod, if it is still the very one that the register names.
    #[must_use]
    pub fn holder_pod(&self) -> Option<PodView<'a>> {
        let holder = self.register.holder.as_ref()?;
        self.pods.get(holder.pod.as_str()).copied().filter(|pod| pod.uid == holder.pod_uid)
    }

    /// What the holder says, while it takes writes in the register's term and nobody replaces it. Clients may have to wait yet.
    #[must_use]
    pub fn primary(&self) -> Option<&'a InstanceStatus> {
        let (register, status) = (self.register, self.holder_pod()?.status?);
        let same_system = register.system_id.is_none() || register.system_id == status.system_id;
        let serves = status.is_primary && status.postgres_up && status.term == register.term && same_system;
        (serves && !register.state().is_term_over()).then_some(status)
    }

    /// The same, once it lets clients in too: only then may anything lead to it.
    #[must_use]
    pub fn admitting_primary(&self) -> Option<&'a InstanceStatus> {
        self.primary().filter(|status| status.phase == Phase::Primary)
    }

    /// The replica receives from the primary, and the primary sends to it in this term.
    #[must_use]
    pub fn streams(&self, replica: &InstanceStatus) -> bool {
        let Some(primary) = self.primary() else { return false };
        let follows = replica.receiver.as_ref().is_some_and(|receiver| receiver.upstream == primary.pod);
        let in_term = replica.phase == Phase::Replica && replica.term == self.register.term;
        in_term && follows && receives(replica) && sends_to(primary, replica.member.as_ref())
    }

    /// For people: the replica admits clients and receives on the primary's timeline, and the holder does not say otherwise.
    #[must_use]
    pub fn seems_to_stream(&self, replica: &InstanceStatus) -> bool {
        let timeline = replica.history.as_ref().map(|history| history.timeline);
        let on_timeline = timeline.is_some() && timeline == self.register.timeline;
        // A holder that is too slow to answer can't say to whom it sends.
        let holder = self.holder_pod().and_then(|pod| pod.status).filter(|it| it.postgres_up || it.slowness.is_none());
        let is_sent = holder.is_none_or(|holder| sends_to(holder, replica.member.as_ref()));
        let is_open = replica.postgres_up && !replica.refuses_clients;
        replica.phase == Phase::Replica && is_open && receives(replica) && on_timeline && is_sent
    }

    /// An instance that proves that the register has gone back in time, as after a restore of etcd: the register names its data
    /// directory, and that directory was part of a later term. A directory that the register does not name proves nothing, because it may
    /// be left from an earlier cluster. The register must not have changed since the instance answered.
    #[must_use]
    pub fn find_later_member(&self) -> Option<&'a InstanceStatus> {
        let register = self.register;
        let is_named = |member: &MemberId| {
            register.is_holder(member) || register.sets().flat_map(|set| &set.voters).any(|it| it.member == *member)
        };
        self.pods.values().filter_map(|pod| pod.status).find(|status| {
            status.term > register.term
                && status.system_id == register.system_id
                && status.member.as_ref().is_some_and(is_named)
        })
    }

    /// The answers of all pods but the one of the holder's name.
    pub fn others(&self) -> impl Iterator<Item = &'a InstanceStatus> {
        let holder = self.register.holder.as_ref().map(|holder| holder.pod.as_str());
        self.pods.iter().filter(move |(pod, _)| Some(**pod) != holder).filter_map(|(_, view)| view.status)
    }

    /// What the voter's pod says, if it answers with the registered member.
    #[must_use]
    pub fn answer_of(&self, voter: &Voter) -> Option<&'a InstanceStatus> {
        let status = self.pods.get(voter.pod.as_str())?.status?;
        (status.member.as_ref() == Some(&voter.member)).then_some(status)
    }

    /// The first set in force that an election without the holder could not prove, if all voters sealed whose answer counts.
    #[must_use]
    pub fn find_unproven(&self, counts: impl Fn(&InstanceStatus) -> bool) -> Option<Unproven<'a>> {
        find_unproven(self.register, |voter| self.answer_of(voter).is_some_and(&counts))
    }

    /// Enough voters answer in this way to elect another primary without the holder.
    #[must_use]
    pub fn can_elect(&self, counts: impl Fn(&InstanceStatus) -> bool) -> bool {
        self.find_unproven(counts).is_none()
    }

    /// The holder has stopped cleanly, and another voter answers that has all of its WAL: an election needs no other.
    #[must_use]
    pub fn has_complete_voter(&self) -> bool {
        let register = self.register;
        let voters = register.sets().flat_map(|set| &set.voters).filter(|voter| !register.is_holder(&voter.member));
        voters.filter_map(|voter| self.answer_of(voter)).any(|status| {
            let timeline = status.history.as_ref().map(|history| history.timeline);
            timeline.is_some_and(|timeline| register.reaches_shutdown(status.term, timeline, status.received_lsn))
        })
    }

    /// The primary lets clients in, and sends its WAL to fewer voters than a commit waits for, or its checkpointer has yet to release
    /// the commits.
    #[must_use]
    pub fn commits_wait(&self) -> bool {
        let set = self.register.quorum_to_apply();
        self.admitting_primary().is_some_and(|primary| {
            let streaming = set.voters.iter().filter(|voter| sends_to(primary, Some(&voter.member))).count();
            streaming < set.acks as usize || primary.health.commits_await_checkpointer
        })
    }

    /// [`Self::can_elect`], and whoever is elected has every acknowledged commit: each waits for a voter in every set in force.
    #[must_use]
    pub fn can_prove(&self, counts: impl Fn(&InstanceStatus) -> bool) -> bool {
        self.register.every_commit_waits() && self.can_elect(counts)
    }
}

/// The replica says that it receives WAL.
#[must_use]
pub fn receives(replica: &InstanceStatus) -> bool {
    replica.receiver.as_ref().is_some_and(|receiver| receiver.streaming)
}

/// How many bytes of the primary's WAL the replica has yet to replay. During a lockout only the primary knows how far the replay is.
#[must_use]
pub fn replay_lag(primary: &InstanceStatus, replica: &InstanceStatus) -> u64 {
    let sent = primary.standbys.iter().find(|standby| Some(&standby.member) == replica.member.as_ref());
    let replayed =
        sent.filter(|_| replica.health.lockout.is_some()).map_or(replica.replayed_lsn, |sent| sent.replay_lsn);
    primary.received_lsn.bytes_since(replayed)
}

/// The primary says that it sends its WAL to this member, which has the primary's term on disk.
#[must_use]
pub fn sends_to(primary: &InstanceStatus, member: Option<&MemberId>) -> bool {
    let is_sent = |standby: &Standby| Some(&standby.member) == member && standby.term == Some(primary.term);
    primary.standbys.iter().any(|standby| is_sent(standby) && standby.state == "streaming")
}
