//! Changes of the primary: the one that is being decided, the last one, and those before it.

use std::{cmp::Reverse, collections::BTreeSet};

use jiff::{SignedDuration, Timestamp};
use pgherd_core::{
    agent_api::{DivergentTail, InstanceStatus},
    cluster::{register::Term, removal::commits::Whereabouts, view::receives},
};
use pgherd_crds::v1alpha1::postgres_cluster::{EarlierFailover, ElectionStatus, FailoverCandidate, LastFailover};

use super::{health::find_kill, input::StatusInput};

/// So many are kept beside the last one.
const EARLIER_KEPT: usize = 9;
/// A container that ended within this time before a failover was decided is taken for its cause.
const CAUSED_WITHIN: SignedDuration = SignedDuration::from_mins(1);

/// The newest record there is, completed by what became known later.
pub(super) fn last_failover(input: &StatusInput<'_>) -> Option<LastFailover> {
    let published = input.cluster.status.last_failover.as_ref();
    let is_newer = |record: &&LastFailover| published.is_none_or(|known| known.term < record.term);
    let record = input.memory.last_failover.as_ref().filter(is_newer).or(published)?;
    let outage = input.availability.outage_before(record.term);
    let deleted = outage.filter(|outage| outage.pod_is_gone).map(|_| "its pod was deleted or evicted".to_owned());
    let cause =
        record.cause.clone().or_else(|| find_crash(input, record)).or_else(|| find_kill(input, record)).or(deleted);
    let measured = measure_outage(input, record).filter(|_| record.without_writes_ms.is_none());
    let tail = find_tail(input, record);
    let is_destroyed = tail.is_some_and(|tail| tail.locate_commits() == Whereabouts::Destroyed);
    Some(LastFailover {
        divergent_bytes: record.divergent_bytes.or_else(|| tail.map(|tail| measure_loss(record, tail))),
        loss_unknown: record.loss_unknown.or(is_destroyed.then_some(true)),
        without_writes_ms: record.without_writes_ms.or(measured),
        without_writes_at_least: record
            .without_writes_at_least
            .or((measured.is_some() && outage.is_none()).then_some(true)),
        emptied: record.emptied.clone().or_else(|| list_emptied(input, record)),
        cause: cause.filter(|_| record.planned != Some(true)),
        ..record.clone()
    })
}

/// Before a switchover, the former primary has said which unlogged relations were in use. After a failure, any of them may have been.
fn list_emptied(input: &StatusInput<'_>, record: &LastFailover) -> Option<Vec<String>> {
    // An older record ended before this operator led, so the tables may be newer than it.
    input.memory.last_failover.as_ref().filter(|own| own.term == record.term)?;
    let used = input.memory.used_unlogged.get(&Term(record.term.saturating_sub(1)));
    used.filter(|_| record.planned == Some(true)).cloned().or_else(|| {
        let successor = input.holder_status().filter(|status| status.term.0 == record.term)?;
        successor.health.unlogged_relations().map(<[String]>::to_vec)
    })
}

/// The longer of two lower bounds. An operator that began to lead during the outage has not seen it begin, and one that watched a stalled
/// primary has seen it serve for too long. The record knows of the first sign in both cases.
fn measure_outage(input: &StatusInput<'_>, record: &LastFailover) -> Option<i64> {
    let watched = input.availability.outage_before(record.term).and_then(|outage| i64::try_from(outage.took_ms).ok());
    // An older record ended before this operator led.
    let is_own = input.memory.last_failover.as_ref().is_some_and(|own| own.term == record.term);
    let resumed_at = input.availability.resumed_at(record.term).filter(|_| is_own);
    let since_first_sign = resumed_at.zip(record.at.parse::<Timestamp>().ok()).map(|(resumed_at, decided_at)| {
        record.detect_ms + record.seal_ms + (resumed_at.as_millisecond() - decided_at.as_millisecond()).max(0)
    });
    watched.max(since_first_sign)
}

fn find_crash(input: &StatusInput<'_>, record: &LastFailover) -> Option<String> {
    let crash = input.observed.pod(&record.from)?.last_crash.as_ref()?;
    let before = record.at.parse::<Timestamp>().ok()?.duration_since(crash.at);
    (SignedDuration::ZERO..CAUSED_WITHIN).contains(&before).then(|| crash.why.clone())
}

/// What the old primary of this failover had of its own, on the timeline that the candidates were on.
fn find_tail<'a>(input: &'a StatusInput<'_>, record: &LastFailover) -> Option<&'a DivergentTail> {
    if input.observed.register().is_none_or(|register| register.term.0 != record.term) {
        return None;
    }
    let tail = input.observed.pods.iter().find(|pod| pod.name == record.from)?.status()?.divergent.as_ref()?;
    let left = record.candidates.iter().any(|candidate| candidate.timeline == Some(tail.timeline.0));
    left.then_some(tail)
}

/// After an election that could not rule out a loss, this figure is the loss. WAL without a commit is none. Only agents that report a
/// the tail's storage have looked for commits.
fn measure_loss(record: &LastFailover, tail: &DivergentTail) -> i64 {
    let is_harmless = record.possible_loss_bytes > 0 && tail.lost.is_none() && tail.stored_in.is_some();
    if is_harmless { 0 } else { i64::try_from(tail.to_lsn.bytes_since(tail.from_lsn)).unwrap_or(i64::MAX) }
}

/// The published ones, and the last of them once `last` has taken its place.
pub(super) fn earlier_failovers(input: &StatusInput<'_>, last: Option<&LastFailover>) -> Vec<EarlierFailover> {
    let published = &input.cluster.status;
    let replaced = published.last_failover.iter().filter(|known| last.is_some_and(|last| last.term != known.term));
    let shortened = replaced.cloned().map(|last| EarlierFailover {
        from: last.from,
        to: last.to,
        reason: last.reason,
        at: last.at,
        planned: last.planned,
        cause: last.cause,
        without_writes_ms: last.without_writes_ms,
        without_writes_at_least: last.without_writes_at_least,
        possible_loss_bytes: Some(last.possible_loss_bytes),
        loss_unknown: last.loss_unknown,
        divergent_bytes: last.divergent_bytes,
        forced: last.forced,
    });
    shortened.chain(published.earlier_failovers.iter().cloned()).take(EARLIER_KEPT).collect()
}

/// What a person needs to choose an instance by hand, while a failover is under way or `is_blocked`.
pub(super) fn build_election(input: &StatusInput<'_>, is_blocked: bool) -> Option<ElectionStatus> {
    let view = input.observed.view().filter(|view| is_blocked || view.register.is_sealing())?;
    let register = view.register;
    let answers = view.pods.values().filter_map(|pod| pod.status);
    // An instance whose PostgreSQL is down, as on a full volume, takes no part and can't be forced, so it counts as missing.
    let mut answers: Vec<_> = answers
        .filter(|status| status.postgres_up && status.system_id == register.system_id)
        .filter_map(|status| Some((status, status.member.as_ref()?, status.history.as_ref()?.timeline)))
        .collect();
    // A position that still moves would be a new status in each reconcile.
    let end = |status: &InstanceStatus| (!status.is_primary && !receives(status)).then_some(status.received_lsn);
    answers.sort_by_key(|(status, _, timeline)| Reverse((*timeline, end(status).is_none(), end(status))));
    let holder = register.holder.iter().filter_map(|holder| Some((holder.member.as_ref()?, &holder.pod)));
    let voters = register.sets().flat_map(|set| &set.voters).map(|voter| (&voter.member, &voter.pod));
    let missing = holder.chain(voters).filter(|(wanted, _)| answers.iter().all(|(_, member, _)| member != wanted));
    let missing: BTreeSet<String> = missing.map(|(_, pod)| pod.clone()).collect();
    let answered = answers.iter().map(|(status, _, timeline)| FailoverCandidate {
        pod: status.pod.clone(),
        timeline: Some(timeline.0),
        lsn: end(status).map(|lsn| lsn.to_string()),
        why: format!("it is {:?}", status.phase),
    });
    Some(ElectionStatus { answered: answered.collect(), missing: missing.into_iter().collect() })
}
