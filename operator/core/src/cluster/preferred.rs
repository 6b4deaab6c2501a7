//! Mode `Preferred`: which replicas vote, and how many of them a commit waits for. The voters follow the replicas that are there, so
//! that commits go on without a lost one, and so that the loss of one node or one zone blocks no failover. They change by the joint
//! change of [`super::quorum`]; here the set is only chosen.

use std::{cmp::Reverse, collections::BTreeMap};

use super::{
    election::pod_order,
    quorum::{Quorums, plan_set},
    register::{MemberId, Register, Voter, VoterSet},
};

/// A voter that is missing for less than this, in milliseconds, is still waited for. Its primary may be the one that is failing.
pub const MISSING_MS: u64 = 3_000;

/// A voter whose replay is this many milliseconds behind that of the best replica lags. A burst of WAL delays all replicas alike.
pub const LAGGING_MS: u64 = 10_000;

/// What a replica shares with the primary. The further away it is, the less likely both are lost together.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Distance {
    /// It runs on the primary's node.
    SameNode,
    /// It runs on another node of the primary's zone, or the zones are not known.
    OtherNode,
    /// It runs in another zone.
    OtherZone,
}

/// Whether commits can wait for a replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Presence {
    /// It streams, and keeps up.
    Confirming,
    /// It confirms commits, but a failover would wait for its replay.
    Lagging,
    /// It does not stream, and nothing says why.
    Missing,
    /// It is about to stop or to be removed, or it is too slow.
    Unfit,
}

impl Presence {
    /// Of a replica that confirms commits, and whose replay is `behind_ms` behind that of the best one. It must come closer to get a
    /// vote than to keep one, so that the voters don't change back and forth.
    #[must_use]
    pub fn of_replay(behind_ms: u64, votes: bool) -> Self {
        if behind_ms < if votes { LAGGING_MS } else { LAGGING_MS / 4 } { Self::Confirming } else { Self::Lagging }
    }
}

/// A replica that answers, or a voter that does not.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Replica {
    /// Its member and its pod.
    pub voter: Voter,
    /// Where it runs.
    pub distance: Distance,
    /// How it is.
    pub presence: Presence,
}

/// Since when each replica is missing. The caller keeps it from one reconcile to the next. Losing it makes commits wait a little longer.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Attendance {
    missing_since_ms: BTreeMap<MemberId, u64>,
}

impl Attendance {
    /// Takes in how the replicas are now.
    #[must_use]
    pub fn update(&self, now_ms: u64, replicas: &[Replica]) -> Self {
        let missing = replicas.iter().filter(|it| it.presence == Presence::Missing).map(|it| &it.voter.member);
        let since = |member: &MemberId| self.missing_since_ms.get(member).copied().unwrap_or(now_ms);
        Self { missing_since_ms: missing.map(|member| (member.clone(), since(member))).collect() }
    }

    /// The member was there a moment ago.
    fn is_briefly_missing(&self, member: &MemberId, now_ms: u64) -> bool {
        self.missing_since_ms.get(member).is_some_and(|since| now_ms.saturating_sub(*since) < MISSING_MS)
    }
}

/// The set that the primary should apply.
///
/// The furthest replicas vote. A nearer one votes only where `wanted` needs it, because a failover would need it too, and it may be
/// lost with the primary. The same holds for one that lags, unless all others are on the primary's node. W rises at once, and falls for a missing voter only after [`MISSING_MS`].
#[must_use]
pub fn choose_voters(
    wanted: u32,
    in_force: &VoterSet,
    replicas: &[Replica],
    attendance: &Attendance,
    now_ms: u64,
) -> VoterSet {
    let count = |voters: &[Voter]| u32::try_from(voters.len()).unwrap_or(u32::MAX).min(wanted);
    let votes = |replica: &Replica| in_force.voters.contains(&replica.voter);
    let is_there = |it: &&Replica| matches!(it.presence, Presence::Confirming | Presence::Lagging);
    let rank =
        |it: &Replica| (it.distance == Distance::SameNode, it.presence == Presence::Lagging, Reverse(it.distance));
    let mut confirming: Vec<&Replica> = replicas.iter().filter(is_there).collect();
    confirming.sort_by_key(|it| (rank(it), !votes(it), pod_order(&it.voter.pod)));
    let best = confirming.iter().filter(|it| rank(it) == rank(confirming[0])).count();
    let mut voters: Vec<Voter> =
        confirming.iter().take(best.max(wanted as usize)).map(|replica| replica.voter.clone()).collect();
    let there = count(&voters);
    let expected = replicas.iter().filter(|it| votes(it) && attendance.is_briefly_missing(&it.voter.member, now_ms));
    voters.extend(expected.map(|replica| replica.voter.clone()));
    voters.sort();
    VoterSet { acks: there.max(count(&voters).min(in_force.acks)), voters }
}

/// A register that begins a term, with W lowered to the number of its voters that can follow the new holder. Otherwise the holder would
/// admit no client until a later reconcile has lowered it.
#[must_use]
pub fn register_without_absent_voters(register: Register, can_follow: impl Fn(&Voter) -> bool) -> Register {
    let set = register.quorum_to_apply();
    let voters: Vec<Voter> = set.voters.iter().filter(|voter| can_follow(voter)).cloned().collect();
    let acks = u32::try_from(voters.len()).unwrap_or(u32::MAX);
    match plan_set(&register, VoterSet { voters, acks }).filter(|_| acks < set.acks) {
        Some(Quorums { quorum, pending }) => Register { quorum, pending, ..register },
        None => register,
    }
}
