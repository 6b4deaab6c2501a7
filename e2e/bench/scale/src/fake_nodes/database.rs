//! What the instances of one idle cluster say of themselves, given the register that each has read. Every step takes no time,
//! and there is no I/O.

use std::collections::BTreeMap;

use pgherd_agent::base::{identity::Identity, status_board::Board};
use pgherd_core::{
    agent_api::{
        AppliedQuorum, ArchiveFinding, Health, InstanceStatus, Phase, Receiver, SealReport, Standby, UnloggedReport,
        UpstreamSilence, VolumeContent, VolumeRoom,
    },
    cluster::register::{MemberId, Register, Term},
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};
use tokio::time::Instant;

use crate::fleet::INSTANCES;

/// pgherd's `wal_receiver_timeout`.
const RECEIVER_TIMEOUT_MS: u64 = 5_000;
/// What each term writes.
const SEGMENT_BYTES: u64 = 16 << 20;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Loss {
    /// PostgreSQL is down, and the agent says so.
    Released,
    /// The node is cut off.
    Silent,
}

#[derive(Default)]
pub(crate) struct Database {
    /// By ordinal. None is ever removed.
    pub(super) instances: BTreeMap<usize, Instance>,
    pub(crate) promoted_at: Option<Instant>,
}

pub(crate) struct Instance {
    pub(crate) status: InstanceStatus,
    /// Kept, so that heartbeats take little of the processors that the operator shares with the fake nodes.
    pub(super) digest: u64,
    pub(super) register: Register,
    loss: Option<Loss>,
    deaf_since: Option<Instant>,
}

impl Database {
    pub(crate) fn primary(&self) -> Option<&Instance> {
        let serving = self.instances.values().filter(|instance| instance.status.is_primary && instance.loss.is_none());
        serving.max_by_key(|instance| instance.status.term)
    }

    /// The term, if all replicas stream and are committed voters.
    pub(crate) fn settled_term(&self) -> Option<Term> {
        let Instance { status, register, .. } = self.primary()?;
        let is_whole = status.standbys.len() == INSTANCES - 1 && register.quorum.voters.len() == INSTANCES - 1;
        (is_whole && register.pending.is_none()).then_some(status.term)
    }

    pub(crate) fn lose_primary(&mut self, loss: Loss) {
        for instance in self.instances.values_mut().filter(|instance| instance.status.is_primary) {
            instance.loss = Some(loss);
        }
    }

    /// `place` counts the replicas from zero.
    pub(crate) fn silence_replica(&mut self, place: usize) {
        if let Some(replica) = self.instances.values_mut().filter(|instance| !instance.status.is_primary).nth(place) {
            replica.loss = Some(Loss::Silent);
        }
    }

    pub(crate) fn bring_back(&mut self) {
        for instance in self.instances.values_mut().filter(|instance| instance.is_silent()) {
            // It must not lead by what it read before it was cut off.
            instance.register = Register::default();
        }
        self.instances.values_mut().for_each(|instance| instance.loss = None);
    }

    /// Lets each instance do what follows from its register and from the others.
    pub(crate) fn advance(&mut self) {
        for instance in self.instances.values_mut() {
            match (instance.may_lead(), instance.status.is_primary) {
                (true, _) if instance.status.term < instance.register.term => {
                    instance.promote();
                    self.promoted_at = Some(Instant::now());
                }
                (false, true) => instance.enter(Phase::Stopped),
                _ => {}
            }
        }
        let primary = self.primary().map(|primary| primary.status.clone());
        let is_cut_off = self.instances.values().any(Instance::is_silent);
        let mut standbys = Vec::new();
        for instance in self.instances.values_mut().filter(|other| !other.status.is_primary && other.loss.is_none()) {
            match primary.as_ref().filter(|primary| instance.may_follow(primary.term)) {
                Some(primary) => standbys.push(instance.follow(primary)),
                None => instance.hear_nothing(is_cut_off),
            }
        }
        for instance in self.instances.values_mut() {
            if instance.status.is_primary {
                instance.send_to(&standbys);
            }
            instance.digest = instance.status.digest();
        }
    }
}

impl Instance {
    pub(super) fn new(identity: &Identity, revision: String) -> Self {
        let status = InstanceStatus {
            config: Some(revision),
            health: Health { unlogged: Some(UnloggedReport::NOTHING), ..Health::default() },
            volume: Some(VolumeRoom { size: 1 << 30, free: 900 << 20, reserved: 0 }),
            stale_collations: Some(Vec::new()),
            content: Some(VolumeContent::Empty),
            ..Board::new(identity).status()
        };
        Self { digest: status.digest(), status, register: Register::default(), loss: None, deaf_since: None }
    }

    pub(super) fn is_silent(&self) -> bool {
        self.loss == Some(Loss::Silent)
    }

    pub(super) fn is_down(&self) -> bool {
        self.loss == Some(Loss::Released)
    }

    /// The Lease is its to renew.
    pub(super) fn holds(&self) -> bool {
        let Self { register, status, .. } = self;
        let is_named = register.holder.as_ref().is_some_and(|holder| holder.pod_uid == status.pod_uid);
        is_named && !register.released && !register.is_sealing() && status.sealed_term <= register.term
    }

    /// None if it refuses.
    pub(super) fn seal(&mut self, term: Term) -> Option<SealReport> {
        let status = &mut self.status;
        if status.is_primary || term < status.sealed_term || term <= status.term {
            return None;
        }
        let report = SealReport {
            member: status.member.clone()?,
            pod: status.pod.clone(),
            sealed_term: term,
            term: status.term,
            history: status.history.clone()?,
            received_lsn: status.received_lsn,
            replayed_lsn: status.replayed_lsn,
            archive: ArchiveFinding::NotAsked,
            origin: None,
            is_damaged: false,
        };
        status.sealed_term = term;
        if status.postgres_up {
            self.enter(Phase::Sealed);
        }
        Some(report)
    }

    /// Its nonce in the register shows that a renewal went through.
    fn may_lead(&self) -> bool {
        let renewed = self.register.holder.as_ref().is_some_and(|holder| holder.boot_nonce == self.status.boot_nonce);
        self.holds() && renewed && self.loss.is_none()
    }

    fn may_follow(&self, term: Term) -> bool {
        self.register.term == term && self.status.sealed_term <= term && self.register.system_id.is_some()
    }

    fn member(&self) -> MemberId {
        MemberId(self.status.pod_uid.clone())
    }

    fn enter(&mut self, phase: Phase) {
        self.status.member = Some(self.member());
        self.status.content = Some(VolumeContent::Data);
        self.deaf_since = None;
        let (status, leads) = (&mut self.status, phase == Phase::Primary);
        status.phase = phase;
        status.system_id = Some("7300000000000000001".to_owned());
        status.server_version = Some(170_011);
        status.postgres_up = phase != Phase::Stopped;
        status.is_primary = leads;
        status.admits_clients = false;
        (status.receiver, status.silence, status.applied_quorum) = (None, None, None);
        status.standbys.clear();
        for findings in [&mut status.closed_databases, &mut status.closed_roles, &mut status.weak_commits] {
            *findings = leads.then(Vec::new);
        }
    }

    fn promote(&mut self) {
        self.enter(Phase::Primary);
        let status = &mut self.status;
        status.term = self.register.term;
        status.history = Some(match &status.history {
            Some(history) => history.fork(status.received_lsn, TimelineId(history.timeline.0 + 1)),
            None => TimelineHistory::root(TimelineId(1)),
        });
        status.received_lsn = Lsn(status.received_lsn.0 + SEGMENT_BYTES);
        status.replayed_lsn = status.received_lsn;
    }

    fn send_to(&mut self, standbys: &[Standby]) {
        let (set, status) = (self.register.quorum_to_apply(), &mut self.status);
        let voters: Vec<MemberId> = set.voters.iter().map(|voter| voter.member.clone()).collect();
        let flushed = standbys.iter().filter(|standby| voters.contains(&standby.member)).count();
        let barrier_passed = flushed >= set.acks as usize;
        status.admits_clients |= barrier_passed;
        status.phase = if status.admits_clients { Phase::Primary } else { Phase::Promoting };
        status.applied_quorum = Some(AppliedQuorum { voters, acks: set.acks, barrier_passed });
        status.standbys = standbys.to_vec();
    }

    fn follow(&mut self, primary: &InstanceStatus) -> Standby {
        self.enter(Phase::Replica);
        let (status, lsn, term) = (&mut self.status, primary.received_lsn, primary.term);
        (status.term, status.received_lsn, status.replayed_lsn) = (term, lsn, lsn);
        status.history.clone_from(&primary.history);
        status.receiver = Some(Receiver { streaming: true, silent_ms: 0, upstream: primary.pod.clone() });
        status.silence = Some(UpstreamSilence { upstream: primary.pod.clone(), ms: 0 });
        Standby { member: self.member(), term: Some(term), state: "streaming".into(), flush_lsn: lsn, replay_lsn: lsn }
    }

    /// A receiver notices at once that its primary has stopped, but only by its timeout that it is cut off.
    fn hear_nothing(&mut self, is_cut_off: bool) {
        let Some(silence) = &mut self.status.silence else { return };
        let silent_ms = self.deaf_since.get_or_insert_with(Instant::now).elapsed().as_millis() as u64;
        silence.ms = silent_ms;
        let receiver = self.status.receiver.take().filter(|_| is_cut_off && silent_ms < RECEIVER_TIMEOUT_MS);
        self.status.receiver = receiver.map(|receiver| Receiver { silent_ms, ..receiver });
    }
}
