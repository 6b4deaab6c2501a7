//! The next single step of a failover: suspect, seal, elect, claim. It writes nothing; the registers
//! that the steps write are made in [`super::transitions`].

use super::{
    former_primary::{Undecided, is_expected_back, is_holder_excused},
    observation::Observation,
    suspicion::{Suspicion, SuspicionReason, decide_suspicion},
    view::ClusterView,
};
use crate::{
    agent_api::{InstanceStatus, SealReport, Timings},
    cluster::{
        election::{Election, ElectionBlocker, ElectionRules, elect, pod_order},
        mark::WalMark,
        promotions::promote,
        register::{CandidateVerdict, MemberId, Promotion, Term, Voter},
    },
};

/// Everything that the next step depends on.
#[derive(Clone, Copy, Debug)]
pub struct FailoverInput<'a> {
    /// The register, and what the pods said.
    pub view: &'a ClusterView<'a>,
    /// What this observer has seen.
    pub observation: &'a Observation,
    /// None before the seal requests of this reconcile; then the answers that came in time.
    pub seals: Option<&'a [SealReport]>,
    /// Failure detection.
    pub timings: &'a Timings,
    /// The user's `failover.delay` in milliseconds.
    pub delay_ms: u64,
    /// The mode, and what an election without a quorum goes by.
    pub rules: ElectionRules,
    /// For how many milliseconds this failover has lasted.
    pub waited_ms: u64,
}

/// One step. After any that writes, the caller reads everything anew.
#[derive(Clone, Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a reconcile has only one step")]
pub enum Step {
    /// The holder serves, nothing is to be done.
    Nothing,
    /// Wait; `why` is for the status.
    Wait {
        /// One sentence.
        why: String,
        /// Look again after this many milliseconds; None when only a change elsewhere can help.
        recheck_after_ms: Option<u64>,
    },
    /// The holder is gone, and nobody else answers or too few do: condition `FailoverBlocked`. Look again.
    Stranded {
        /// Registered voters that don't answer.
        missing: Vec<Voter>,
        /// The cause. Unless nobody answers, somebody may force a promotion.
        blocker: ElectionBlocker,
        /// One sentence.
        why: String,
        /// As for [`Step::Wait`].
        recheck_after_ms: Option<u64>,
    },
    /// Remove the label from the holder's pod, then write [`super::transitions::register_sealed`].
    Seal {
        /// The holder's pod, to be unrouted first.
        unroute: String,
        /// The new `sealTerm`.
        term: Term,
        /// Why the holder is suspected.
        reason: SuspicionReason,
        /// For how long it was noticed before, in milliseconds.
        detect_ms: u64,
    },
    /// Send seal requests for `term` to these pods at once, wait (bounded), then decide again with the answers.
    CollectSeals {
        /// The `sealTerm`.
        term: Term,
        /// The pods.
        pods: Vec<String>,
    },
    /// Write [`super::transitions::register_claimed`] with this winner, and [`crate::cluster::promotions::register_promoted`] with how it began.
    Claim {
        /// The winner's pod.
        pod: String,
        /// Its UID.
        pod_uid: String,
        /// The winner.
        member: MemberId,
        /// What the winner is on.
        promotion: Promotion,
        /// Everyone that was looked at, the winner first.
        candidates: Vec<CandidateVerdict>,
        /// See [`crate::cluster::election::Election::Winner`].
        possible_loss_bytes: Option<u64>,
        /// The register's next mark.
        mark: WalMark,
    },
    /// Nobody may be promoted: condition `FailoverBlocked`. Seal again after a while.
    Blocked {
        /// The cause.
        blocker: ElectionBlocker,
        /// Registered voters that did not seal.
        missing: Vec<Voter>,
        /// One sentence.
        why: String,
        /// Everyone that was looked at.
        candidates: Vec<CandidateVerdict>,
    },
    /// No other member could take over: write [`super::transitions::register_regranted`].
    Regrant {
        /// The pod that carries the holder's member now.
        pod: String,
        /// Its UID.
        pod_uid: String,
        /// Why.
        reason: SuspicionReason,
    },
}

/// Decides the next step. A cluster without a holder has none: it has yet to begin.
#[must_use]
pub fn decide_step(input: &FailoverInput<'_>) -> Step {
    let register = input.view.register;
    let Some(holder) = &register.holder else {
        return Step::Nothing;
    };
    if register.is_sealing() {
        return decide_sealed(input);
    }
    match decide_suspicion(input.view, input.observation, input.timings, input.delay_ms, input.rules.mode) {
        Suspicion::Suspect { reason, detect_ms } => {
            Step::Seal { unroute: holder.pod.clone(), term: register.term.next(), reason, detect_ms }
        }
        Suspicion::RestartHolder { pod, pod_uid, reason } => Step::Regrant { pod, pod_uid, reason },
        // Whoever serves is not worth a word before it is suspected: a renewal may just be late.
        _ if input.view.admitting_primary().is_some() => Step::Nothing,
        Suspicion::Stranded { why, missing, blocker, recheck_after_ms } => {
            Step::Stranded { missing, blocker, why, recheck_after_ms }
        }
        Suspicion::Watching { why, recheck_after_ms } => Step::Wait { why, recheck_after_ms },
        Suspicion::None => Step::Nothing,
    }
}

/// A sentence for each missing voter that can't report because it has not replayed the WAL that it has. Its status may be from before
/// the seal, because one reconcile can begin a failover and find it blocked.
fn explain_replays(view: &ClusterView<'_>, missing: &[Voter]) -> String {
    let is_replaying = |status: &&InstanceStatus| status.postgres_up && status.replayed_lsn < status.received_lsn;
    let explain = |status: &InstanceStatus| {
        let blocker = status.health.replay_blocker.as_ref();
        let cause = blocker.map(|it| format!(" (it stands still: {})", it.cause.trim_end_matches('.')));
        format!(
            "the failover waits for the replay of {}{}, because a voter answers only when it has replayed all of its WAL; ",
            status.pod,
            cause.unwrap_or_default()
        )
    };
    missing.iter().filter_map(|voter| view.answer_of(voter)).filter(is_replaying).map(explain).collect()
}

/// Sealing has begun: collect promises, elect.
fn decide_sealed(input: &FailoverInput<'_>) -> Step {
    let ClusterView { register, pods } = input.view;
    let has_data = pods.iter().filter(|(_, view)| view.status.is_some_and(|status| status.member.is_some()));
    let mut members: Vec<String> = has_data.map(|(pod, _)| (*pod).to_owned()).collect();
    members.sort_by(|a, b| pod_order(a).cmp(&pod_order(b)));
    let seals = match input.seals {
        None if !members.is_empty() => return Step::CollectSeals { term: register.seal_term, pods: members },
        seals => seals.unwrap_or_default(),
    };
    let rules = ElectionRules { is_holder_excused: is_holder_excused(input.view), ..input.rules };
    let election = elect(register, seals, rules);
    let could_improve = !matches!(&election, Election::Winner { winner, .. } if !winner.archive.may_have_more());
    let is_replaying =
        |status: &&InstanceStatus| status.health.is_catching_up && seals.iter().all(|it| it.pod != status.pod);
    if could_improve && let Some(status) = pods.values().filter_map(|pod| pod.status).find(is_replaying) {
        let why = format!("{} replays the commits that the WAL archive has, before it can be elected", status.pod);
        return Step::Wait { why, recheck_after_ms: Some(0) };
    }
    let (view, waited_ms) = (input.view, input.waited_ms);
    let (needs_holder, holder) = (rules.mode.needs_all_of_holder(register), Vec::from_iter(register.holder_as_voter()));
    let (winner, candidates, possible_loss_bytes) = match election {
        Election::Winner { winner, candidates, possible_loss_bytes } => (winner, candidates, possible_loss_bytes),
        Election::Blocked { blocker: ElectionBlocker::QuorumMissing, why, candidates, .. } if needs_holder => {
            // Nobody has to act while the former primary is on its way back.
            let blocker = if is_expected_back(view, waited_ms) {
                ElectionBlocker::FormerPrimaryAwaited
            } else {
                ElectionBlocker::QuorumMissing
            };
            return Step::Blocked { blocker, missing: holder, why, candidates };
        }
        Election::Blocked { blocker, missing, why, candidates } => {
            let why = format!("{}{why}", explain_replays(view, &missing));
            return Step::Blocked { blocker, missing, why, candidates };
        }
    };
    if !needs_holder
        && let Some((blocker, why)) =
            (Undecided { view, reports: seals, winner: &winner, rules, waited_ms }).find_blocker()
    {
        return Step::Blocked { blocker, missing: holder, why, candidates };
    }
    match pods.get(winner.pod.as_str()) {
        Some(view) => Step::Claim {
            promotion: promote(register.seal_term, &winner),
            mark: register.known_mark(rules.last.mark).after_claim(register.seal_term, &winner.content()),
            pod: winner.pod,
            pod_uid: view.uid.to_owned(),
            member: winner.member,
            candidates,
            possible_loss_bytes,
        },
        None => Step::Wait {
            why: format!("{} has won the election, but its pod does not exist any more", winner.pod),
            recheck_after_ms: Some(input.timings.renew_ms),
        },
    }
}
