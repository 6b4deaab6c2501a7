//! Is the holder still there? Suspicion alone changes nothing: it only starts the sealing.

use std::fmt;

use serde::{Deserialize, Serialize};

use super::{
    former_primary::explain_lone_commits,
    mode::Mode,
    observation::Observation,
    view::{ClusterView, PodView},
};
use crate::{
    agent_api::{FailsafeAck, InstanceStatus, Timings},
    cluster::{
        election::{ElectionBlocker, pod_order},
        failsafe::is_acknowledged,
        register::{Holder, Voter},
    },
};

/// The holder's agent must not answer for this long (milliseconds), however long the voters have heard nothing.
const CONFIRM_MS: u64 = 1_000;

/// Why the holder is suspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum SuspicionReason {
    /// Its agent said that PostgreSQL is down.
    Released,
    /// The Lease was not renewed for the take-over time.
    LeaseExpired,
    /// Its agent does not answer and no replica receives anything from it (only with a quorum).
    Silent,
    /// Its pod does not exist any more (only with a quorum).
    HolderPodGone,
}

impl fmt::Display for SuspicionReason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Released => "the primary released its Lease: its PostgreSQL is down",
            Self::LeaseExpired => "the primary did not renew its Lease",
            Self::Silent => "the primary does not answer and no replica receives anything from it",
            Self::HolderPodGone => "the primary's pod does not exist any more",
        })
    }
}

/// What is thought of the holder.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Suspicion {
    /// Nothing is wrong (or there is no holder yet).
    None,
    /// Something is wrong, but not for long enough, or nobody could take over.
    Watching {
        /// One sentence.
        why: String,
        /// Look again after this many milliseconds; None when only a change elsewhere can help.
        recheck_after_ms: Option<u64>,
    },
    /// A failover would begin, but nobody could be elected. Whoever is cut off from this observer may serve, and goes on: to seal
    /// would only stop it once it is heard of again.
    Stranded {
        /// One sentence: what is wrong, and who is waited for.
        why: String,
        /// Registered voters that don't answer.
        missing: Vec<Voter>,
        /// The cause.
        blocker: ElectionBlocker,
        /// As above.
        recheck_after_ms: Option<u64>,
    },
    /// The failover may begin.
    Suspect {
        /// Why.
        reason: SuspicionReason,
        /// For how long it was noticed before, in milliseconds.
        detect_ms: u64,
    },
    /// No other member could take over: the same member gets the role again, in a new term.
    RestartHolder {
        /// The pod that carries the holder's member now.
        pod: String,
        /// That pod's UID.
        pod_uid: String,
        /// Why.
        reason: SuspicionReason,
    },
}

/// Decides whether the holder is suspected. `delay_ms` is the user's `failover.delay`.
///
/// While the API server is away from the holder, its peers may give failsafe acknowledgements: as long as nobody could be elected
/// without those peers, the holder is watched and keeps its label.
///
/// The quick reasons (silent, pod gone) count only while every set in force has W > 0: then the seal, not the time,
/// keeps an old primary from acknowledging. Without a quorum only the holder's own word or its Lease counts. Where the successor has to
/// await the fence, they count only from the fence on, so that a primary which returns in time keeps its role.
#[must_use]
pub fn decide_suspicion(
    view: &ClusterView<'_>,
    observation: &Observation,
    timings: &Timings,
    delay_ms: u64,
    mode: Mode,
) -> Suspicion {
    let Some(holder) = &view.register.holder else {
        return Suspicion::None;
    };
    let watch = HolderWatch { view, holder, observation, timings, delay_ms, mode };
    match watch.reason() {
        Some((reason, _)) if watch.is_acknowledged(reason) => watch.watch_acknowledged(reason),
        Some((reason, detect_ms)) if watch.is_data_in_doubt() => Suspicion::Suspect { reason, detect_ms },
        Some((reason, _)) if !watch.others_exist() => watch.restart(reason),
        Some((reason, detect_ms)) if watch.can_elect() => Suspicion::Suspect { reason, detect_ms },
        Some((reason, _)) => watch.wait_for_proof(reason),
        None => watch.watch(),
    }
}

/// The holder, and for how long what is seen of it has been so.
struct HolderWatch<'a> {
    view: &'a ClusterView<'a>,
    holder: &'a Holder,
    observation: &'a Observation,
    timings: &'a Timings,
    delay_ms: u64,
    mode: Mode,
}

impl HolderWatch<'_> {
    /// The reason to suspect the holder, and for how long it has been noticed.
    fn reason(&self) -> Option<(SuspicionReason, u64)> {
        let lease_ms = self.observation.lease_unchanged_ms();
        if self.view.register.released {
            return Some((SuspicionReason::Released, 0));
        }
        if lease_ms >= self.take_over_ms() {
            return Some((SuspicionReason::LeaseExpired, lease_ms.max(self.replicas_silence_ms().unwrap_or(0))));
        }
        if !self.view.can_prove(|_| true) || self.fence_left_ms() > self.observation.asked_ms {
            return None;
        }
        let silent_ms = self.observation.unreachable_ms(&self.holder.pod).unwrap_or(0);
        if self.view.holder_pod().is_none() && lease_ms >= self.delay_ms {
            return Some((SuspicionReason::HolderPodGone, lease_ms));
        }
        // A holder that reports a stall is alive, and replicas that are slow themselves would do no better. The Lease decides then.
        let would_help = self.view.register.stall.is_none() && self.view.can_prove(|status| status.slowness.is_none());
        let silent = would_help && silent_ms >= self.silence_needed_ms() && self.nobody_receives();
        silent.then(|| (SuspicionReason::Silent, silent_ms.max(self.replicas_silence_ms().unwrap_or(0))))
    }

    /// In how many milliseconds the fence ends a holder that does not renew, if the mode waits for that. The fence never ends one that
    /// renews although nobody hears it, so its seal does not wait.
    fn fence_left_ms(&self) -> u64 {
        let may_serve = self.view.register.is_taken_up();
        if !self.mode.awaits_fence(self.timings)
            || !may_serve
            || self.observation.is_renewed_despite_silence(&self.holder.pod)
        {
            return 0;
        }
        self.timings.fence_ms.saturating_sub(self.observation.lease_unchanged_ms())
    }

    /// For how many milliseconds no replica has heard from the holder. They may have watched it for longer than this observer.
    fn replicas_silence_ms(&self) -> Option<u64> {
        let heard = self.view.others().filter_map(|status| status.silence.as_ref());
        heard.filter(|heard| heard.upstream == self.holder.pod).map(|heard| heard.ms).min()
    }

    /// The failsafe acknowledgements in force keep anybody else from being elected. The holder's own word counts for more, and so does a
    /// pod that is gone for the take-over time: nothing leads to it any more.
    fn is_acknowledged(&self, reason: SuspicionReason) -> bool {
        let gone = self.view.holder_pod().is_none() && self.observation.lease_unchanged_ms() >= self.take_over_ms();
        if reason == SuspicionReason::Released || gone {
            return false;
        }
        let failsafe_acks: Vec<FailsafeAck> =
            self.acknowledging().filter_map(|status| status.failsafe_ack.clone()).collect();
        is_acknowledged(self.view.register, &failsafe_acks)
    }

    /// The other instances that answer and acknowledge the holder of this term.
    fn acknowledging(&self) -> impl Iterator<Item = &InstanceStatus> {
        let term = self.view.register.term;
        let is_in_force = move |failsafe_ack: &FailsafeAck| failsafe_ack.term == term && failsafe_ack.remaining_ms > 0;
        self.view.others().filter(move |status| status.failsafe_ack.as_ref().is_some_and(is_in_force))
    }

    /// The failsafe acknowledgements run out by themselves when the holder does not ask again; each reconcile sees them anew.
    fn watch_acknowledged(&self, reason: SuspicionReason) -> Suspicion {
        let pods: Vec<&str> = self.acknowledging().map(|status| status.pod.as_str()).collect();
        let why = format!("{reason}, but {} goes on as primary, confirmed by {}", self.holder.pod, pods.join(", "));
        Suspicion::Watching { why, recheck_after_ms: Some(self.timings.renew_ms / 2) }
    }

    fn take_over_ms(&self) -> u64 {
        self.timings.take_over_ms.saturating_add(self.delay_ms)
    }

    /// For how long the holder's agent must not have answered. The silence may have begun before this observer did: the
    /// voters have watched the holder for longer, each on its own clock.
    fn silence_needed_ms(&self) -> u64 {
        let silence_ms = self.timings.silence_ms.saturating_add(self.delay_ms);
        let is_deaf = |status: &InstanceStatus| {
            status.silence.as_ref().is_some_and(|heard| heard.upstream == self.holder.pod && heard.ms >= silence_ms)
        };
        if self.view.can_prove(is_deaf) { CONFIRM_MS.min(silence_ms) } else { silence_ms }
    }

    /// In how many milliseconds the holder will have been silent for long enough, on this observer's clock or on those of its replicas.
    fn silence_left_ms(&self, unreachable_ms: u64) -> u64 {
        let own_ms = self.silence_needed_ms().saturating_sub(unreachable_ms);
        match self
            .replicas_silence_ms()
            .map(|ms| self.timings.silence_ms.saturating_add(self.delay_ms).saturating_sub(ms))
        {
            Some(theirs_ms @ 1..) => own_ms.min(theirs_ms.max(CONFIRM_MS.saturating_sub(unreachable_ms))),
            _ => own_ms,
        }
    }

    /// No instance that answers has heard from its upstream lately. Replicas that are no voters speak for the holder
    /// as well.
    fn nobody_receives(&self) -> bool {
        self.hearing_left_ms() == 0
    }

    /// In how many milliseconds the last of those that answer will have heard nothing for long enough.
    fn hearing_left_ms(&self) -> u64 {
        let receivers = self.view.others().filter_map(|status| status.receiver.as_ref());
        let streaming = receivers.filter(|receiver| receiver.streaming);
        streaming.map(|receiver| self.timings.silence_ms.saturating_sub(receiver.silent_ms)).max().unwrap_or(0)
    }

    /// The holder's data did not pass the gate, or its pod has another data directory of this database. An election finds out what
    /// that data lacks, and only there can a user accept the loss.
    fn is_data_in_doubt(&self) -> bool {
        let register = self.view.register;
        let answer = self.view.pods.get(self.holder.pod.as_str()).and_then(|pod| pod.status);
        let has_other_data = answer.is_some_and(|status| {
            let members = status.member.as_ref().zip(self.holder.member.as_ref());
            status.system_id == register.system_id && members.is_some_and(|(found, chosen)| found != chosen)
        });
        register.is_doubted || has_other_data
    }

    /// Another data directory answers, and no restore in place has discarded it.
    fn others_exist(&self) -> bool {
        let is_current = |status: &InstanceStatus| self.view.register.find_restore_missed_by(status).is_none();
        self.view
            .others()
            .any(|status| status.member.is_some() && status.member != self.holder.member && is_current(status))
    }

    /// Says so if other data directories answer that a restore in place has discarded.
    fn why_restore_blocks(&self) -> Option<String> {
        let register = self.view.register;
        let missed = |status: &'_ InstanceStatus| register.find_restore_missed_by(status);
        let restore = self.view.others().find_map(missed)?;
        let pods: Vec<&str> = self.view.others().filter(|it| missed(it).is_some()).map(|it| it.pod.as_str()).collect();
        Some(restore.explain_wait(register, &pods))
    }

    /// Those who answer could elect somebody: without a quorum anybody, with one the former holder, or enough voters without it.
    fn can_elect(&self) -> bool {
        let register = self.view.register;
        if self.mode.needs_all_of_holder(register) {
            // A seal stops nothing if the holder is down or has never begun, and the election finds out whether a replica is complete.
            return self.carrier().is_some() || register.released || !register.is_taken_up();
        }
        let is_enough = self.view.can_elect(|_| true) || self.view.has_complete_voter();
        register.quorum.acks == 0 || self.carrier().is_some() || is_enough
    }

    fn wait_for_proof(&self, reason: SuspicionReason) -> Suspicion {
        let with_data = self.view.others().filter(|status| status.member.is_some());
        let best = with_data.max_by_key(|status| (status.history.as_ref().map(|it| it.timeline), status.received_lsn));
        if let Some(best) = best.filter(|_| self.mode.needs_all_of_holder(self.view.register)) {
            let why = format!("{reason}. {}", explain_lone_commits(&self.holder.pod, &best.pod));
            let (missing, blocker) =
                (self.view.register.holder_as_voter().into_iter().collect(), ElectionBlocker::QuorumMissing);
            return Suspicion::Stranded { why, missing, blocker, recheck_after_ms: None };
        }
        let why = format!(
            "{reason}, and too few instances answer to be sure that they have every acknowledged commit; waiting for {}",
            self.holder.pod
        );
        self.stranded(why, None)
    }

    /// The role goes to the holder's own data directory again, where that is all there is.
    fn restart(&self, reason: SuspicionReason) -> Suspicion {
        let Some((pod, view)) = self.carrier() else {
            let why = format!("{reason}, and no other instance can take over; waiting for {}", self.holder.pod);
            return self.stranded(why, None);
        };
        let same_pod = view.uid == self.holder.pod_uid;
        let over =
            self.view.register.released || (!same_pod && self.observation.lease_unchanged_ms() >= self.take_over_ms());
        if over {
            return Suspicion::RestartHolder { pod: pod.to_owned(), pod_uid: view.uid.to_owned(), reason };
        }
        // The same pod in the same term goes on by itself; a new pod waits until the old one is surely fenced.
        let left = self.take_over_ms().saturating_sub(self.observation.lease_unchanged_ms());
        let why = format!("{reason}, and no other instance can take over; {pod} goes on when it can");
        self.stranded(why, (!same_pod).then_some(left))
    }

    /// Where nobody else is there or was ever a voter, there is no failover that could be missed.
    fn stranded(&self, why: String, recheck_after_ms: Option<u64>) -> Suspicion {
        let (missing, unproven) = (self.missing(), self.others_exist());
        if !unproven && let Some(why) = self.why_restore_blocks() {
            return Suspicion::Stranded {
                why,
                missing,
                blocker: ElectionBlocker::RestoreWouldBeUndone,
                recheck_after_ms,
            };
        }
        if missing.is_empty() && !unproven {
            return Suspicion::Watching { why, recheck_after_ms };
        }
        let pods: Vec<&str> = missing.iter().map(|voter| voter.pod.as_str()).collect();
        let why = if pods.is_empty() { why } else { format!("{why}, or for {}", pods.join(", ")) };
        let blocker = if unproven { ElectionBlocker::QuorumMissing } else { ElectionBlocker::NobodyAnswers };
        Suspicion::Stranded { why, missing, blocker, recheck_after_ms }
    }

    /// Registered voters beside the holder that don't answer. Each pod once, in order.
    fn missing(&self) -> Vec<Voter> {
        let is_holders =
            |voter: &Voter| Some(&voter.member) == self.holder.member.as_ref() || voter.pod == self.holder.pod;
        let voters = self.view.register.sets().flat_map(|set| &set.voters);
        let mut missing: Vec<Voter> =
            voters.filter(|voter| !is_holders(voter) && self.view.answer_of(voter).is_none()).cloned().collect();
        missing.sort_by(|a, b| pod_order(&a.pod).cmp(&pod_order(&b.pod)));
        missing.dedup_by(|a, b| a.pod == b.pod);
        missing
    }

    /// The pod whose agent answers with the holder's data directory (or has none yet, while bootstrapping). A pod that is ending
    /// could not take the role up.
    fn carrier(&self) -> Option<(&str, PodView<'_>)> {
        let carries = |status: &InstanceStatus| match &self.holder.member {
            Some(member) => status.member.as_ref() == Some(member),
            None => status.pod == self.holder.pod,
        };
        let found =
            self.view.pods.iter().filter(|(_, view)| view.status.is_some_and(|it| carries(it) && !it.is_ending));
        found.min_by_key(|(pod, _)| pod_order(pod)).map(|(pod, view)| (*pod, *view))
    }

    /// Nothing to suspect yet: is there something to look at again soon?
    fn watch(&self) -> Suspicion {
        let lease_ms = self.observation.lease_unchanged_ms();
        let unreachable_ms = self.observation.unreachable_ms(&self.holder.pod);
        let overdue_ms = self.timings.renew_ms.saturating_mul(2);
        let left = self.take_over_ms().saturating_sub(lease_ms);
        let sooner = |quick: u64| if quick > 0 { left.min(quick) } else { left };
        let pod = &self.holder.pod;
        let (why, left) = match unreachable_ms {
            _ if self.view.holder_pod().is_none() => {
                (format!("{pod}, the primary's pod, does not exist any more"), sooner(self.fence_left_ms()))
            }
            Some(ms) => {
                let quick = self.silence_left_ms(ms).max(self.hearing_left_ms()).max(self.fence_left_ms());
                (format!("{pod} has not answered for {ms} ms"), sooner(quick))
            }
            None if lease_ms > overdue_ms => (format!("{pod} has not renewed its Lease for {lease_ms} ms"), left),
            None => return Suspicion::None,
        };
        Suspicion::Watching { why, recheck_after_ms: Some(left) }
    }
}
