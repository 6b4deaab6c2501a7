//! May the role be moved on purpose now, and to whom? Decided before anything is stopped: a switchover that could not be
//! completed is not begun. Who is promoted in the end is decided by the election, on what the members report after the
//! holder has stopped.

use std::{collections::BTreeMap, fmt};

use super::{
    unreplicated::{DataRule, find_loss},
    view::{ClusterView, receives, replay_lag},
};
use crate::{
    agent_api::{InstanceStatus, Phase, Standby, Warming},
    cluster::{
        election::pod_order,
        mode::Mode,
        quorum::{Unproven, find_unproven},
        register::{Holder, MemberId, Register, Voter, VoterSet},
    },
    postgres::logical_slots::copies::{list_awaited, rank_by_copies},
    quantity::render_bytes,
};

/// A replica that has more WAL than this to replay, in bytes, would take long to open: it is waited for.
pub const MAX_REPLAY_LAG: u64 = 16 << 20;
/// A request that can't be carried out within this time, in milliseconds, is refused.
pub const TIMEOUT_MS: u64 = 60_000;
/// A holder goes on if it has not stopped, and its checkpoint has not advanced, for so many milliseconds.
pub const RELEASE_TIMEOUT_MS: u64 = 30_000;
/// A change that can wait does so for at most this many milliseconds until its target has usable copies of the failover slots. A consumer
/// that confirms once a minute may need two confirmations for that, and PostgreSQL copies a slot at least every 30 seconds.
pub const SLOT_COPIES_TIMEOUT_MS: u64 = 300_000;
/// Differences of lag below this, in bytes, don't decide between replicas: they change from moment to moment.
const SAME_LAG: u64 = 1 << 20;

/// Why the role is to move.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SwitchoverCause {
    /// Somebody asked for it.
    Requested,
    /// The holder's node is being drained.
    Drain {
        /// The node.
        node: String,
    },
    /// Every other instance runs with the spec as it is now.
    Update {
        /// The holder could restart in place instead: it keeps its volume, and the user has not ruled that out.
        is_optional: bool,
    },
    /// The holder was elected although pages of its data had failed their checksum.
    Damage,
    /// The holder's volume goes with its pod.
    ClaimDeleted,
    /// The holder's ordinal is above the number of instances.
    ScaleDown {
        /// The number of instances asked for.
        instances: u32,
    },
    /// The holder is not on a preferred node, and a replica is. See [`super::place`].
    Preference {
        /// The node of that replica.
        node: String,
    },
}

impl SwitchoverCause {
    /// A switchover that pgherd merely prefers loses no data that only the primary has (I27).
    #[must_use]
    pub fn data_rule(&self) -> DataRule {
        match self {
            Self::Update { is_optional: true } | Self::Damage | Self::Preference { .. } => DataRule::Keep,
            Self::Update { is_optional: false } | Self::ScaleDown { .. } => DataRule::AwaitSlotCopies,
            Self::Requested | Self::Drain { .. } | Self::ClaimDeleted => DataRule::GiveUp,
        }
    }

    /// For how many milliseconds the role waits until its target has warmed its cache. A node that is drained may be gone soon.
    #[must_use]
    pub fn warming_timeout_ms(&self) -> u64 {
        if matches!(self, Self::Drain { .. }) { 10_000 } else { 120_000 }
    }
}

impl fmt::Display for SwitchoverCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Requested => f.write_str("switchover requested"),
            Self::Drain { node } => write!(f, "node {node} is being drained"),
            Self::Update { .. } => f.write_str("the instances restart, and the primary is the last"),
            Self::Damage => f.write_str("the primary was elected although its data is damaged"),
            Self::ClaimDeleted => f.write_str("a volume claim of the primary is being deleted"),
            Self::ScaleDown { instances } => write!(f, "the cluster is scaled down to {instances} instance(s)"),
            Self::Preference { node } => write!(f, "the primary returns to the preferred node {node}"),
        }
    }
}

/// Everything that the decision depends on.
#[derive(Clone, Copy, Debug)]
pub struct SwitchoverInput<'a> {
    /// The register, and what the pods said.
    pub view: &'a ClusterView<'a>,
    /// `synchronous.mode`.
    pub mode: Mode,
    /// The pod that is asked for; None for whoever is best.
    pub target: Option<&'a str>,
    /// Pods that must not become primary, each with the reason.
    pub barred: &'a BTreeMap<String, String>,
    /// Pods on preferred nodes. They only win ties, and nothing waits for them.
    pub preferred: &'a [String],
    /// For how long the request has been waiting, in milliseconds.
    pub waited_ms: u64,
    /// After how long it is refused; None to wait for ever.
    pub time_limit_ms: Option<u64>,
    /// By [`SwitchoverCause::data_rule`].
    pub data_rule: DataRule,
}

/// What becomes of a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SwitchoverVerdict {
    /// Write [`super::transitions::register_handed_over`] with this target.
    Begin {
        /// The pod.
        target: String,
        /// WAL that it has to replay yet, in bytes.
        lag: u64,
    },
    /// Not yet.
    Wait {
        /// What is waited for.
        why: String,
    },
    /// Not at all.
    Refuse {
        /// Why.
        why: String,
    },
}

/// Why a pod can't take over.
enum Unfit {
    /// That may pass.
    Yet(String),
    /// That does not pass by waiting.
    Never(String),
}

/// Decides about a request while no handover is under way.
#[must_use]
pub fn decide_switchover(input: &SwitchoverInput<'_>) -> SwitchoverVerdict {
    let register = input.view.register;
    let Some(holder) = &register.holder else {
        return SwitchoverVerdict::Refuse { why: "the cluster has no primary yet".to_owned() };
    };
    if register.state().is_term_over() {
        return SwitchoverVerdict::Refuse { why: format!("a failover is under way: {} is being replaced", holder.pod) };
    }
    let outcome = match input.view.admitting_primary() {
        None => Err(Unfit::Yet(format!("{}, the primary, does not serve", holder.pod))),
        Some(primary) => choose(input, holder, primary),
    };
    match outcome {
        Ok((target, lag)) => SwitchoverVerdict::Begin { target, lag },
        Err(Unfit::Never(why)) => SwitchoverVerdict::Refuse { why },
        Err(Unfit::Yet(why)) => match input.time_limit_ms {
            Some(time_limit) if input.waited_ms >= time_limit => {
                SwitchoverVerdict::Refuse { why: format!("{why} (waited for {} s)", time_limit / 1_000) }
            }
            _ => SwitchoverVerdict::Wait { why },
        },
    }
}

/// How far `target` is with warming its cache, if a switchover that could begin still waits for that. The clients of a slow primary
/// are better off with a cold one.
#[must_use]
pub fn find_awaited_warming(
    view: &ClusterView<'_>,
    target: &str,
    cause: &SwitchoverCause,
    waited_ms: u64,
) -> Option<Warming> {
    let warming = find_status(view, target)?.health.warming?;
    let may_wait = waited_ms < cause.warming_timeout_ms() && view.admitting_primary()?.slowness.is_none();
    (may_wait && warming != Warming::Done).then_some(warming)
}

/// The primary won its election although its damage was known, because it was ahead, and another instance has no known damage. A primary
/// whose damage shows later stays: its replicas may have the same damage in pages that nobody has read there.
#[must_use]
pub fn should_leave_damaged_primary(view: &ClusterView<'_>) -> bool {
    let Some(primary) = view.admitting_primary().filter(|it| it.health.checksum_failures > 0) else { return false };
    let mut candidates = view.register.failover.iter().flat_map(|note| &note.candidates);
    candidates.any(|candidate| candidate.pod == primary.pod && candidate.is_damaged)
        && view.others().any(|other| other.member.is_some() && other.health.checksum_failures == 0)
}

/// Whether a slow stop of the holder may be cut short: the voters among its `standbys` have every commit, can elect a successor, and can
/// acknowledge its commits. Otherwise they would have to wait for the holder's crash recovery, which takes longer than the stop.
#[must_use]
pub fn may_cut_stop_short(register: &Register, standbys: &[Standby], may_write_alone: bool) -> bool {
    let is_sent_to = |voter: &Voter| {
        standbys.iter().any(|it| it.member == voter.member && it.term == Some(register.term) && it.state == "streaming")
    };
    register.every_commit_waits()
        && register.can_spare_holder(may_write_alone)
        && find_unproven(register, is_sent_to).is_none()
}

fn choose(input: &SwitchoverInput<'_>, holder: &Holder, primary: &InstanceStatus) -> Result<(String, u64), Unfit> {
    let fit = |pod: &str| fitness(input, holder, primary, pod).map(|lag| (pod.to_owned(), lag));
    let chosen = match input.target {
        Some(target) => fit(target)?,
        None => best(input, holder, primary, fit)?,
    };
    let awaited = find_status(input.view, &chosen.0).map(|target| list_awaited(primary, target)).unwrap_or_default();
    let may_wait = input.data_rule == DataRule::AwaitSlotCopies && input.waited_ms < SLOT_COPIES_TIMEOUT_MS;
    if may_wait && !awaited.is_empty() {
        return Err(Unfit::Yet(format!(
            "{} has no usable copy of the failover slots {} yet; the switchover waits for that for at most {} minutes",
            chosen.0,
            awaited.join(", "),
            SLOT_COPIES_TIMEOUT_MS / 60_000
        )));
    }
    // An election without the holder would be blocked: then it would have to take its role back.
    match input.view.find_unproven(receives) {
        None => Ok(chosen),
        Some(Unproven { set, counted }) => Err(Unfit::Yet(format!(
            "only {counted} of {} registered voters stream, too few to decide on a new primary without {}",
            set.voters.len(),
            holder.pod
        ))),
    }
}

/// The replica that keeps the most logical slots, and then the one with the least to replay; of those that are about level, a preferred
/// one, and then the lowest ordinal.
fn best(
    input: &SwitchoverInput<'_>,
    holder: &Holder,
    primary: &InstanceStatus,
    fit: impl Fn(&str) -> Result<(String, u64), Unfit>,
) -> Result<(String, u64), Unfit> {
    let mut others: Vec<&str> = input.view.pods.keys().copied().filter(|pod| *pod != holder.pod).collect();
    others.sort_by_key(|pod| pod_order(pod));
    let (mut found, mut waiting, mut hopeless) = (Vec::new(), Vec::new(), Vec::new());
    for pod in others {
        match fit(pod) {
            Ok(candidate) => found.push(candidate),
            Err(Unfit::Yet(why)) => waiting.push(why),
            Err(Unfit::Never(why)) => hopeless.push(why),
        }
    }
    // The sort keeps the order of names within one step of lag.
    let rank = |pod: &str| find_status(input.view, pod).map(|replica| rank_by_copies(primary, replica));
    found.sort_by_key(|(pod, lag)| {
        (rank(pod), is_stalled(input.view, pod), lag / SAME_LAG, !input.preferred.contains(pod))
    });
    match (found.into_iter().next(), waiting.is_empty()) {
        (Some(candidate), _) => Ok(candidate),
        (None, false) => {
            waiting.dedup();
            Err(Unfit::Yet(waiting.join("; ")))
        }
        (None, true) if hopeless.is_empty() => Err(Unfit::Never("there is no other instance".to_owned())),
        (None, true) => Err(Unfit::Never(hopeless.join("; "))),
    }
}

/// How far this pod is behind in replay, in bytes, if it could take over now.
fn fitness(input: &SwitchoverInput<'_>, holder: &Holder, primary: &InstanceStatus, pod: &str) -> Result<u64, Unfit> {
    let never = |why: String| Err(Unfit::Never(why));
    let yet = |why: String| Err(Unfit::Yet(why));
    if pod == holder.pod {
        return never(format!("{pod} is the primary already"));
    }
    let Some(view) = input.view.pods.get(pod) else { return never(format!("{pod} does not exist")) };
    if let Some(why) = input.barred.get(pod) {
        return never(format!("{pod} can't become primary: {why}"));
    }
    let Some(status) = view.status else { return yet(format!("{pod} does not answer")) };
    if status.health.checksum_failures > 0 {
        return never(format!(
            "{pod} can't become primary: pages on its volume have failed their checksum, so rebuild it first"
        ));
    }
    match status.phase {
        Phase::Replica if status.postgres_up && !status.is_primary => {}
        Phase::Replica | Phase::Starting | Phase::Rewinding | Phase::Sealed => {
            return yet(format!("{pod} is not ready ({:?})", status.phase));
        }
        phase => return never(format!("{pod} is not a replica (it is {phase:?})")),
    }
    let register = input.view.register;
    if !input.view.streams(status) {
        return yet(format!("{pod} does not stream from {} in term {}", holder.pod, register.term));
    }
    // Mode `Preferred` leaves replicas out of the voters on purpose. They can be elected, because a clean stop gives them everything.
    let must_vote = input.mode != Mode::Preferred;
    if let Some(set) = register.sets_to_prove().find(|set| must_vote && !is_voter(set, status.member.as_ref())) {
        return yet(format!("{pod} is not among the {} registered voter(s) yet", set.voters.len()));
    }
    let lag = replay_lag(primary, status);
    if lag > MAX_REPLAY_LAG {
        // Without the number, which would be another one in each reconcile.
        return yet(format!("{pod} has more than {} of WAL to replay", render_bytes(MAX_REPLAY_LAG)));
    }
    match find_loss(primary, Some(status)).filter(|_| input.data_rule == DataRule::Keep) {
        Some(loss) => yet(loss),
        None => Ok(lag),
    }
}

fn find_status<'a>(view: &ClusterView<'a>, pod: &str) -> Option<&'a InstanceStatus> {
    view.pods.get(pod)?.status
}

/// Such a replica can take over, but only by ending the queries that block its replay.
fn is_stalled(view: &ClusterView<'_>, pod: &str) -> bool {
    view.pods.get(pod).and_then(|pod| pod.status?.health.lag).is_some_and(|lag| lag.is_stalled)
}

fn is_voter(set: &VoterSet, member: Option<&MemberId>) -> bool {
    set.voters.iter().any(|voter| Some(&voter.member) == member)
}
