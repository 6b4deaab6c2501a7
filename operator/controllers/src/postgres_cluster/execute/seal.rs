//! Sealing: the register says that a higher term is coming, then every member is asked for its promise.

use std::{collections::BTreeSet, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use kube::runtime::events::EventType;
use pgherd_core::{
    agent_api::{Phase, SealReport, SealRequest},
    cluster::{
        failover::Step,
        force::is_chosen_in_vain,
        register::{FailoverKind, FailoverNote, LeaseView, Register, Term},
        suspicion::SuspicionReason,
        transitions::register_sealed,
    },
};
use pgherd_crds::names::ROLE_PRIMARY;
use tokio::{
    task::JoinError,
    time::{Instant, sleep, sleep_until},
};

use super::{ExecuteError, Execution};
use crate::{
    kubernetes::agent_client::AgentCallError,
    postgres_cluster::{
        decide::{Memory, RoleChange, changes::hibernation::was_asleep, decide_failover_step, find_mode},
        observe::ObservedPod,
    },
    telemetry::error_chain,
};

/// All promises together.
const SEAL_TIMEOUT: Duration = Duration::from_secs(12);
/// Once a quorum has promised: how long the rest has to show that it is further ahead. Nothing acknowledged depends on
/// it; it spares those that are ahead by what nobody was promised from being rewound.
const GRACE: Duration = Duration::from_millis(250);
/// Without a quorum every member that answers counts. Who may be ahead of those that have answered, and has yet to replay, is waited
/// for to the end.
const GRACE_WITHOUT_QUORUM: Duration = Duration::from_secs(2);
/// With a quorum the old primary is asked only if the voters have not decided by then: starting it costs time that the
/// others need.
const HOLDER_LATER: Duration = Duration::from_millis(500);

impl Execution<'_> {
    /// Writes `sealTerm`. None if the register changed since it was decided on: a
    /// holder that renewed is not suspected any more.
    pub(super) async fn seal_register(
        &mut self,
        seen: &LeaseView,
        reason: SuspicionReason,
        detect_ms: u64,
        memory: &mut Memory,
    ) -> Result<Option<LeaseView>, ExecuteError> {
        let now = self.context.clock.now();
        let planned = seen.register.handover.as_ref().filter(|_| reason == SuspicionReason::Released);
        // After a clean stop, this step is the time that the stop took. A pod that is gone can't tell when it began.
        let watched =
            memory.changes.served_until_ms.filter(|(term, _)| planned.is_some() && *term == seen.register.term);
        let stopped_ms = self.observed.holder_pod().and_then(|pod| pod.status()?.health.stopped_ms);
        let since =
            stopped_ms.and_then(|ms| self.observed.read_at_ms.checked_sub(ms)).or(watched.map(|(_, at_ms)| at_ms));
        memory.changes.served_until_ms = since.map(|at_ms| (seen.register.term, at_ms));
        let (why, detect_ms) = match (planned, seen.register.confirmed_stall()) {
            (Some(handover), _) => (handover.reason.clone(), detect_ms),
            (None, Some(stall)) => (format!("the primary was stalled: {}", stall.part), stall.ms.max(detect_ms)),
            (None, None) => (reason.to_string(), detect_ms),
        };
        let note = FailoverNote {
            from: seen.register.holder.as_ref().map(|holder| holder.pod.clone()).unwrap_or_default(),
            reason: why,
            detect_ms: since.map_or(detect_ms, |since| now.monotonic_ms.saturating_sub(since)),
            began_at_ms: now.wall.as_millisecond(),
            kind: if planned.is_some() { FailoverKind::Switchover } else { kind(reason) },
            // Until it is known who is chosen now.
            again: is_chosen_in_vain(&seen.register),
            is_restarting: self.observed.is_holder_restarting(),
            ..FailoverNote::default()
        };
        let next = Register { failover: Some(note.clone()), ..register_sealed(&seen.register) };
        let is_renewing = memory.observation.as_ref().is_some_and(|it| it.is_renewed_despite_silence(&note.from));
        let is_unrenewed = reason == SuspicionReason::LeaseExpired
            || (find_mode(self.cluster).awaits_fence(&self.cluster.timings)
                && reason != SuspicionReason::Released
                && !is_renewing);
        let written = match &self.observed.register {
            Some(stored) if is_unrenewed => self.replace_exactly(&stored.clone(), &next).await?,
            _ => self.replace_if_same(&seen.register, &next).await?,
        };
        let Some(written) = written else { return Ok(None) };
        // This write is no renewal, so the age of the last one goes on counting.
        if let Some(observation) = memory.observation.as_mut().filter(|_| is_unrenewed) {
            observation.lease_version.clone_from(&written.version);
        }
        let FailoverNote { from, reason, detect_ms, kind, .. } = note;
        let text = format!(
            "{from} is replaced as primary: {reason} (noticed for {detect_ms} ms); term {} begins",
            next.seal_term
        );
        if kind != FailoverKind::Switchover {
            self.tell(EventType::Warning, "FailoverStarted", text);
        }
        Ok(Some(written))
    }

    /// Asks all at once, and stops as soon as waiting longer cannot change who wins, or is not worth it. Returns the
    /// promises and the step that follows from them.
    pub(super) async fn collect_seals(
        &self,
        request: SealRequest,
        pods: &[String],
        seen: &LeaseView,
        memory: &Memory,
    ) -> (Vec<SealReport>, Step) {
        let term = request.term;
        let by_quorum = seen.register.quorum.acks > 0;
        // Of a planned stop somebody else has everything, too.
        let is_spared = by_quorum || seen.register.handover.is_some();
        let is_holder = |pod: &str| seen.register.holder.as_ref().is_some_and(|holder| holder.pod == pod);
        let addresses: Vec<_> = pods.iter().filter_map(|pod| self.observed.pod(pod)?.address(self.cluster)).collect();
        let mut waiting: BTreeSet<String> = addresses.iter().map(|address| address.pod.clone()).collect();
        let mut pending: FuturesUnordered<_> = addresses
            .into_iter()
            .map(|address| {
                let (agents, request, is_holder) = (self.agents.clone(), request.clone(), is_holder(&address.pod));
                async move {
                    if is_holder && is_spared {
                        sleep(HOLDER_LATER).await;
                        self.unroute_before_seal(&address.pod).await;
                    }
                    // A task of its own: an agent that is not waited for must still finish its seal.
                    let pod = address.pod.clone();
                    (pod, tokio::spawn(async move { agents.seal(&address, &request).await }).await)
                }
            })
            .collect();
        let latest = Instant::now() + SEAL_TIMEOUT;
        let (mut deadline, mut grace_ends) = (latest, None);
        let mut reports = Vec::new();
        loop {
            let answer = tokio::select! {
                answer = pending.next() => answer,
                () = sleep_until(deadline) => None,
            };
            let Some((asked, answer)) = answer else { break };
            waiting.remove(&asked);
            reports.extend(promised(answer, term));
            let mut step = self.step_with(seen, &reports, memory);
            let Step::Claim { pod, candidates, .. } = &mut step else { continue };
            if is_complete_target(&seen.register, &reports, pod) {
                // The report must not blame those who were not waited for.
                candidates.retain(|candidate| !waiting.contains(&candidate.pod));
                return (reports, step);
            }
            // All instances have stopped at once, so the last primary may have commits that no replica has got.
            if was_asleep(self.cluster) && waiting.iter().any(|pod| is_holder(pod)) {
                continue;
            }
            let mut others = waiting.iter().filter(|pod| !is_holder(pod)).peekable();
            if others.peek().is_none() && (by_quorum || has_everything(seen, &reports, pod)) {
                break;
            }
            let grace = if by_quorum { GRACE } else { GRACE_WITHOUT_QUORUM };
            let grace_ends = *grace_ends.get_or_insert_with(|| Instant::now() + grace);
            let best = reports.iter().find(|report| report.pod == *pod);
            let may_win = |pod: &str, best: &SealReport| best.archive.may_have_more() || self.may_be_ahead(pod, best);
            let is_worth_it = !by_quorum && best.is_some_and(|best| others.any(|pod| may_win(pod, best)));
            // After a clean stop the first voter that answers could win, but a switchover has named another.
            let target = seen.register.handover.as_ref().and_then(|handover| handover.target.as_ref());
            let awaits_target = by_quorum && target.is_some_and(|target| waiting.contains(target));
            deadline = if is_worth_it || awaits_target { latest } else { latest.min(grace_ends) };
        }
        let next = self.step_with(seen, &reports, memory);
        (reports, next)
    }

    /// An old primary that is down comes back as a standby when it is asked: nobody must be led to that as to a primary.
    async fn unroute_before_seal(&self, pod: &str) {
        let observed = self.observed.pod(pod).filter(|pod| pod.role.as_deref() == Some(ROLE_PRIMARY));
        let Some(observed) = observed else { return };
        let change = RoleChange { pod: observed.name.clone(), uid: observed.uid.clone(), role: None };
        if let Err(error) = self.patch_role_briefly(&change).await {
            tracing::warn!(pod, error = error_chain(&error), "failed to remove the label of an old primary");
        }
    }

    /// When it was last asked, this pod had WAL that the other one does not have, or it had just started and could not tell yet.
    fn may_be_ahead(&self, pod: &str, of: &SealReport) -> bool {
        let Some(status) = self.observed.pod(pod).and_then(ObservedPod::status) else { return false };
        let timeline = status.history.as_ref().map(|history| history.timeline);
        let is_starting = timeline.is_none() && status.phase != Phase::Failed && status.slowness.is_none();
        is_starting
            || (timeline, status.received_lsn.max(status.replayed_lsn)) > (Some(of.history.timeline), of.reach())
    }

    fn step_with(&self, seen: &LeaseView, reports: &[SealReport], memory: &Memory) -> Step {
        self.next_step(Some(seen), Some(reports), memory)
    }

    pub(super) fn next_step(&self, lease: Option<&LeaseView>, reports: Option<&[SealReport]>, memory: &Memory) -> Step {
        lease.map_or(Step::Nothing, |lease| decide_failover_step(self.cluster, lease, self.observed, memory, reports))
    }
}

/// The report of a member that has promised this term.
fn promised(answer: Result<Result<SealReport, AgentCallError>, JoinError>, term: Term) -> Option<SealReport> {
    match answer.inspect_err(|error| tracing::error!(%error, "the task that asks for a seal died")).ok()? {
        Ok(report) if report.sealed_term == term => return Some(report),
        Ok(report) => {
            tracing::warn!(pod = report.pod, promised = report.sealed_term.0, term = term.0, "promised another term");
        }
        Err(error) => tracing::warn!(error = error.to_string(), "failed to seal for a failover"),
    }
    None
}

/// The winner is the one that a switchover asks for, and it has the old primary's last record. No other answer could change the result.
fn is_complete_target(register: &Register, reports: &[SealReport], winner: &str) -> bool {
    let is_target = register.handover.as_ref().is_some_and(|handover| handover.target.as_deref() == Some(winner));
    let is_complete =
        |report: &SealReport| register.reaches_shutdown(report.term, report.history.timeline, report.reach());
    is_target && reports.iter().any(|report| report.pod == winner && is_complete(report))
}

/// After a planned stop the Lease tells where the old primary's WAL ended: who reaches that far has all of it.
fn has_everything(seen: &LeaseView, reports: &[SealReport], winner: &str) -> bool {
    let planned = seen.register.handover.is_some() && seen.register.released;
    planned && reports.iter().any(|report| report.pod == winner && report.reach() >= seen.position.flushed)
}

fn kind(reason: SuspicionReason) -> FailoverKind {
    match reason {
        SuspicionReason::Released => FailoverKind::Released,
        SuspicionReason::LeaseExpired => FailoverKind::LeaseExpired,
        SuspicionReason::HolderPodGone => FailoverKind::PodGone,
        // Of what is left, nobody hears the holder.
        _ => FailoverKind::Silent,
    }
}
