//! The winner gets the role, is waited for, and is routed to as soon as it admits clients.

use std::{net::IpAddr, time::Duration};

use pgherd_core::{
    agent_api::Phase,
    cluster::{
        mark::WalMark,
        promotions::{came_to_nothing, register_promoted},
        proofs::register_proven,
        register::{CandidateVerdict, FailoverKind, FailoverNote, Holder, LeaseView, MemberId, Promotion, Register},
        transitions::{register_claimed, register_forced},
    },
};
use pgherd_crds::names::ROLE_PRIMARY;
use tokio::time::{Instant, sleep};

use super::{AT_ONCE_MS, ExecuteError, Execution};
use crate::{
    clock::Now,
    postgres_cluster::decide::{
        Memory, POLL_MS, PROMOTION_MS, RoleChange, changes::Request, routing::decide_unrouted, voters::fit_to_followers,
    },
};

/// The winner is asked at least this often whether it takes writes.
const POLL: Duration = Duration::from_millis(50);
/// A usual promotion ends within this time, and meanwhile the winner is asked this often.
const AT_FIRST: (Duration, Duration) = (Duration::from_secs(1), Duration::from_millis(5));
/// A winner that was promoted and lets no client in for this long is looked at by the next reconciles.
const GATE: Duration = Duration::from_secs(3);
/// For so long an old primary may keep its label: later it may have come back as a standby.
const STAYS_DOWN: Duration = Duration::from_secs(1);
/// A winner that does not answer for this long is left to the suspicion of the next reconciles.
const SILENT: Duration = Duration::from_secs(5);
/// So many candidates go into the note in the register, which is to stay small.
const NOTED_CANDIDATES: usize = 10;
/// Why, when it was not the failover's own reason that made the winner.
const FORCED: &str = "the promotion was forced";

/// The outcome of the election.
pub(super) struct Winner {
    pub(super) pod: String,
    pub(super) pod_uid: String,
    pub(super) member: MemberId,
    pub(super) promotion: Promotion,
    pub(super) candidates: Vec<CandidateVerdict>,
    pub(super) possible_loss_bytes: Option<u64>,
    pub(super) mark: WalMark,
    /// The request, if it did not win by an election.
    pub(super) forced: Option<Request>,
}

/// What is known of the old primary. That decides the order of the labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FormerPrimary {
    /// It loses its label second: a Service that leads to both pods costs a client a retry, and one that leads to nobody costs a second.
    IsDown,
    /// It loses its label first, so that two running servers are never both called primary (I10).
    MayRun,
}

impl Execution<'_> {
    /// Makes the winner the holder, wakes everybody, waits (bounded) until it takes writes, and routes to it.
    pub(super) async fn claim(
        &mut self,
        seen: &LeaseView,
        winner: Winner,
        memory: &mut Memory,
    ) -> Result<(), ExecuteError> {
        let now = self.context.clock.now();
        let address = self.observed.pod(&winner.pod).and_then(|pod| pod.ip);
        let next =
            fit_to_followers(self.cluster, self.observed, claimed_register(&seen.register, &winner, address, now));
        if self.replace_if_same(&seen.register, &next).await?.is_none() {
            self.done.requeue_after_ms = AT_ONCE_MS;
            return Ok(());
        }
        memory.term_since = Some((next.term, self.context.clock.now().monotonic_ms));
        // Whatever keeps this reconcile from its end: the winner is awaited from here on.
        self.record_failover(&next, false, memory);
        self.wake_all();
        tracing::debug!(cluster = self.cluster.name, winner = winner.pod, term = next.term.0, "failover decided");
        if let Some(note) = &next.failover {
            self.context.metrics.failed_over(note.kind);
        }
        if let Some(request) = &winner.forced {
            self.drop_request(request).await;
        }
        let change = RoleChange { pod: winner.pod.clone(), uid: winner.pod_uid, role: Some(ROLE_PRIMARY) };
        let former = if seen.register.released { FormerPrimary::IsDown } else { FormerPrimary::MayRun };
        if self.await_promotion(&change, &next).await? {
            self.record_failover(&next, true, memory);
            self.route(&change, former).await?;
            self.record_failover(&next, true, memory);
            self.done.note = None;
            self.done.requeue_after_ms = AT_ONCE_MS;
        } else {
            self.done.note =
                Some(format!("failover: {} was chosen for term {} and has not taken over yet", winner.pod, next.term));
            self.done.requeue_after_ms = POLL_MS / 4;
        }
        Ok(())
    }

    /// Leads clients to the winner, and away from the old primary. `-rw` moves first and in one step, by the winner's name.
    async fn route(&mut self, change: &RoleChange, former: FormerPrimary) -> Result<(), ExecuteError> {
        let before = self.find_routed(change);
        self.pin_route(&change.pod).await;
        if former == FormerPrimary::MayRun {
            self.label(&before).await;
        }
        self.label(std::slice::from_ref(change)).await;
        self.change_roles(&before).await
    }

    /// The old primary, if it has kept its label for its successor.
    fn find_routed(&self, winner: &RoleChange) -> Vec<RoleChange> {
        let mut routed = decide_unrouted(self.observed, None);
        routed.retain(|other| other.pod != winner.pod && !self.done.roles.contains_key(&other.pod));
        routed
    }

    /// True once the winner takes writes in this term. False when it failed, gave up the role, fell silent, or took too long.
    ///
    /// No client is led to it before then, because libraries do not retry the error with which it would refuse them.
    async fn await_promotion(&mut self, winner: &RoleChange, next: &Register) -> Result<bool, ExecuteError> {
        let term = next.term;
        let (pod, uid) = (winner.pod.as_str(), winner.uid.as_str());
        let Some(address) = self.observed.pod(pod).and_then(|pod| pod.address(self.cluster)) else { return Ok(false) };
        let started = Instant::now();
        let (mut answered, mut promoted_at) = (started, None::<Instant>);
        let shown = self.context.stores.changes.subscribe(self.cluster.namespace.clone(), self.cluster.name.clone());
        // A winner whose PostgreSQL dies releases the Lease, and its agent goes on answering.
        let is_over = || {
            let watched = shown.borrow().renewal.clone();
            watched.is_some_and(|it| {
                let register = &it.stored.view.register;
                register.term > term || (register.term == term && register.state().is_term_over())
            })
        };
        while started.elapsed() < Duration::from_millis(PROMOTION_MS) && !is_over() {
            match self.agents.status(&address).await {
                Ok(status) if status.pod_uid == uid => {
                    answered = Instant::now();
                    let promoted = status.is_primary && status.term == term;
                    let (serves, failed) = (promoted && status.phase == Phase::Primary, status.phase == Phase::Failed);
                    self.done.statuses.insert(pod.to_owned(), status);
                    if serves || failed {
                        return Ok(serves);
                    }
                    if started.elapsed() >= STAYS_DOWN {
                        self.change_roles(&self.find_routed(winner)).await?;
                    }
                    // It lets nobody in before its voters have what it had. They may need the next reconciles for that: a
                    // replica that is to become a voter, for example.
                    if promoted
                        && (next.quorum_to_apply().lacks_voters()
                            || promoted_at.get_or_insert_with(Instant::now).elapsed() >= GATE)
                    {
                        return Ok(false);
                    }
                }
                Err(error) if answered.elapsed() >= SILENT => {
                    tracing::warn!(
                        cluster = self.cluster.name,
                        error = error.to_string(),
                        "the instance that was chosen as primary no longer answers"
                    );
                    return Ok(false);
                }
                _ => {}
            }
            sleep(if started.elapsed() < AT_FIRST.0 { AT_FIRST.1 } else { POLL }).await;
        }
        Ok(false)
    }
}

/// The register in which the winner holds the sealed term, with what the record of the failover needs. The winner writes its
/// address itself when it renews; those that are to follow it need not wait for that.
fn claimed_register(register: &Register, winner: &Winner, address: Option<IpAddr>, now: Now) -> Register {
    let claimed = match winner.forced {
        None => register_claimed(register, &winner.pod, &winner.pod_uid, &winner.member),
        Some(_) => register_forced(register, &winner.pod, &winner.pod_uid, &winner.member),
    };
    let now_ms = now.wall.as_millisecond();
    // Only a register that was made anew is sealed without a note.
    let note = register.failover.clone().unwrap_or_else(|| FailoverNote {
        from: register.holder.as_ref().map(|holder| holder.pod.clone()).unwrap_or_default(),
        reason: "the register was made from what the volumes hold".to_owned(),
        began_at_ms: now_ms,
        ..FailoverNote::default()
    });
    let (kind, reason) = match winner.forced {
        None => (note.kind, note.reason),
        Some(_) => (FailoverKind::Forced, format!("{}; {FORCED}", note.reason)),
    };
    let is_same_pod = register.holder.as_ref().is_some_and(|holder| holder.pod_uid == winner.pod_uid);
    let note = FailoverNote {
        kind,
        reason,
        claimed_at_ms: Some(now_ms),
        candidates: winner.candidates.iter().take(NOTED_CANDIDATES).cloned().collect(),
        possible_loss_bytes: winner.possible_loss_bytes,
        again: is_same_pod && came_to_nothing(register, &winner.member, winner.promotion.parent_timeline),
        ..note
    };
    let holder = claimed.holder.clone().map(|holder| Holder { address, ..holder });
    let claimed =
        register_proven(register, Register { holder, failover: Some(note), mark: Some(winner.mark), ..claimed });
    register_promoted(claimed, winner.promotion)
}

#[cfg(test)]
mod tests {
    use pgherd_core::{
        backup::lost::{BranchVerdict, classify_branch},
        cluster::{register::Term, transitions::register_sealed},
        postgres::{content::WalPoint, lsn::Lsn, timeline::TimelineId},
    };

    use super::*;
    use crate::postgres_cluster::observe::testing::{at, held_by_0, voters};

    #[test]
    fn the_wal_that_a_proven_failover_has_left_stays_harmless_after_a_switchover() {
        let elect = |register: Register, timeline: u32, lsn: Lsn| {
            let timeline = TimelineId(timeline);
            let sealed = register_sealed(&Register { timeline: Some(timeline), ..register });
            let winner = Winner {
                pod: format!("shop-{}", timeline.0),
                pod_uid: format!("u{}", timeline.0),
                member: MemberId(format!("m{}", timeline.0)),
                promotion: Promotion { term: sealed.seal_term, parent_term: sealed.term, parent_timeline: timeline },
                candidates: Vec::new(),
                possible_loss_bytes: Some(0),
                mark: WalMark {
                    term: sealed.seal_term,
                    flushed: Some(WalPoint { timeline, lsn }),
                    ..WalMark::default()
                },
                forced: None,
            };
            claimed_register(&sealed, &winner, None, at(1))
        };
        let register = elect(elect(held_by_0(voters(&[1, 2], 1)), 1, Lsn(0x500)), 2, Lsn(0x900));
        assert_eq!(classify_branch(&register, TimelineId(1), Lsn(0x500)), BranchVerdict::Harmless);
    }

    #[test]
    fn a_holder_that_was_chosen_in_vain_and_is_chosen_again_is_noted() {
        let promotion = |term| Promotion { term: Term(term), parent_term: Term(0), parent_timeline: TimelineId(1) };
        let claimed = Register { timeline: None, seal_term: Term(2), ..held_by_0(voters(&[1, 2], 1)) };
        let again = |register: &Register, ordinal: u32| {
            let winner = Winner {
                pod: format!("shop-{ordinal}"),
                pod_uid: format!("u{ordinal}"),
                member: MemberId(format!("m{ordinal}")),
                promotion: promotion(2),
                candidates: Vec::new(),
                possible_loss_bytes: Some(0),
                mark: WalMark::default(),
                forced: None,
            };
            claimed_register(register, &winner, None, at(1)).failover.unwrap().again
        };
        let vain = register_promoted(claimed.clone(), promotion(1));
        assert!(again(&vain, 0));
        assert!(!again(&vain, 1), "somebody else");
        assert!(!again(&Register { timeline: Some(TimelineId(2)), ..vain }, 0), "it has led");
    }
}
