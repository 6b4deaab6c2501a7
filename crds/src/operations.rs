//! Keeps `status.operations`. The list follows from the rest of the status, and no decision reads it. Pure.

mod sources;
#[cfg(test)]
mod tests;

use k8s_openapi::jiff::Timestamp;

use self::sources::Sources;
use crate::{
    PostgresClusterSpec, PostgresClusterStatus,
    v1alpha1::postgres_cluster::{Operation, OperationKind, OperationPhase},
};

/// So many ended operations of each kind stay in the list. Frequent rollouts then don't push out the last restore.
const KEPT_OF_A_KIND: usize = 5;

/// One change of a cluster's status.
#[derive(Clone, Copy, Debug)]
pub struct Transition<'a> {
    /// The cluster's name.
    pub name: &'a str,
    /// Its spec.
    pub spec: &'a PostgresClusterSpec,
    /// The status that was published last.
    pub before: &'a PostgresClusterStatus,
    /// The new status.
    pub after: &'a PostgresClusterStatus,
    /// The time of the change.
    pub now: Timestamp,
}

impl Transition<'_> {
    /// Brings the list up to date. The oldest operation comes first. If the status is unchanged, the list is too.
    #[must_use]
    pub fn record(&self, known: &[Operation]) -> Vec<Operation> {
        let read = |status| Sources { name: self.name, spec: self.spec, before: self.before, status, known }.list();
        // An empty list begins with what the status remembers.
        let earlier = if known.is_empty() { Vec::new() } else { read(self.before) };
        let (mut list, found) = (known.to_vec(), read(self.after));
        for open in list.iter_mut().filter(|it| !it.phase.has_ended() && !is_run_by_plugin(&it.kind)) {
            let next = found.iter().find(|found| continues(found, open)).cloned();
            let next = next.unwrap_or_else(|| Operation { phase: OperationPhase::Cancelled, ..open.clone() });
            let from = open.from.take().or(next.from.clone());
            *open = self.stamp(Operation { id: open.id.clone(), started_at: open.started_at.clone(), from, ..next });
        }
        for found in found {
            let was_open = known.iter().any(|it| !it.phase.has_ended() && continues(&found, it));
            let is_past = found.phase.has_ended()
                && (found.phase == OperationPhase::Cancelled
                    || earlier.iter().any(|earlier| is_same_end(earlier, &found))
                    || list.iter().any(|it| it.id == found.id));
            if !was_open && !is_past {
                let new = self.stamp(found);
                list.retain(|it| it.id != new.id);
                list.push(new);
            }
        }
        shorten(list)
    }

    /// Adds the id and the times that a record lacks.
    fn stamp(&self, mut operation: Operation) -> Operation {
        let now = format!("{:.3}", self.now);
        if operation.phase.has_ended() {
            operation.ended_at.get_or_insert_with(|| now.clone());
            operation.blockers.clear();
        } else {
            operation.ended_at = None;
        }
        if operation.started_at.is_empty() {
            operation.started_at = operation.ended_at.clone().unwrap_or(now);
        }
        if operation.id.is_empty() {
            let owner =
                if operation.kind == OperationKind::Rebuild { format!("-{}", operation.target) } else { String::new() };
            let (kind, time) = (operation.kind.as_str().to_lowercase(), self.now.strftime("%Y%m%dT%H%M%S%.3fZ"));
            operation.id = format!("{kind}{owner}-{time}");
        }
        operation
    }
}

/// The agents report these operations themselves, each with its own id.
fn is_run_by_plugin(kind: &OperationKind) -> bool {
    kind.is_run() || matches!(kind, OperationKind::Other(_))
}

/// A record without an id of its own continues the open operation of its kind.
fn continues(found: &Operation, open: &Operation) -> bool {
    match found.kind {
        _ if !found.id.is_empty() => found.id == open.id,
        OperationKind::Rebuild | OperationKind::Upgrade => found.kind == open.kind && found.target == open.target,
        _ => found.kind == open.kind,
    }
}

/// The text of a result can change afterwards, for example when a backup has followed.
fn is_same_end(one: &Operation, other: &Operation) -> bool {
    (&one.kind, &one.id, &one.phase, &one.ended_at) == (&other.kind, &other.id, &other.phase, &other.ended_at)
}

fn shorten(list: Vec<Operation>) -> Vec<Operation> {
    let is_kept = |(index, operation): &(usize, &Operation)| {
        let later = list[*index..].iter().filter(|it| it.kind == operation.kind && it.phase.has_ended());
        !operation.phase.has_ended() || later.count() <= KEPT_OF_A_KIND
    };
    list.iter().enumerate().filter(is_kept).map(|(_, operation)| operation.clone()).collect()
}
