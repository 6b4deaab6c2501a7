//! Reads `status.operations`, and follows one operation to its end.

use jiff::Timestamp;
use pgherd_crds::{
    Reason,
    operations::Transition,
    v1alpha1::postgres_cluster::{Operation, OperationKind, OperationPhase},
};

use crate::{
    api::CLUSTERS,
    error::{Error, Result},
    objects::{Cluster, Text},
    screens::members::describe_work,
    session::Session,
    wait::{self, Step},
};

/// The operations of a cluster, with the oldest first.
pub(crate) fn list(cluster: &Cluster) -> Vec<Operation> {
    update(&[], cluster, cluster)
}

/// An operator of 0.12.0 keeps no list, so the plugin keeps it by the same rule.
fn update(known: &[Operation], before: &Cluster, cluster: &Cluster) -> Vec<Operation> {
    if !cluster.status.operations.is_empty() {
        return cluster.status.operations.clone();
    }
    let (name, spec, now) = (cluster.name(), &cluster.spec, Timestamp::now());
    Transition { name, spec, before: &before.status, after: &cluster.status, now }.record(known)
}

/// What a verb knows about the operation that it has requested.
pub(crate) trait Requested {
    const KIND: OperationKind;

    /// Whether an operation of that kind answers the request. One that had ended before the request is never asked about.
    fn is_answered_by(&self, _seen: Seen<'_>) -> bool {
        true
    }

    /// The step of that operation. It is usually [`Seen::describe`].
    fn judge(&self, seen: Seen<'_>) -> Result<Step>;

    /// The step while there is no such operation.
    fn judge_unanswered(&self, _before: &Cluster, _cluster: &Cluster) -> Result<Step> {
        Ok(Step::Unanswered)
    }
}

/// Follows the operation that answers a request, with a line for each step. `before` is the cluster at the time of the request.
pub(crate) async fn follow(session: &Session, before: &Cluster, requested: &impl Requested) -> Result<Cluster> {
    let mut follower = Follower::new(before);
    wait::follow(session, CLUSTERS, before.name(), async |cluster| follower.look(cluster, requested)).await
}

/// Stays with one operation, whatever other operations begin and end meanwhile.
pub(crate) struct Follower {
    before: Cluster,
    last: Cluster,
    known: Vec<Operation>,
    ended_before: Vec<String>,
    id: Option<String>,
}

impl Follower {
    pub(crate) fn new(before: &Cluster) -> Self {
        let known = list(before);
        let ended_before = known.iter().filter(|it| it.phase.has_ended()).map(|it| it.id.clone()).collect();
        Self { before: before.clone(), last: before.clone(), known, ended_before, id: None }
    }

    pub(crate) fn look<R: Requested>(&mut self, cluster: &Cluster, requested: &R) -> Result<Step> {
        self.known = update(&self.known, &self.last, cluster);
        self.last = cluster.clone();
        let mut all = self.known.iter().map(|operation| Seen { operation, before: &self.before, cluster });
        let ours = all.rfind(|seen| match (&self.id, seen.operation) {
            (Some(id), operation) => operation.id == *id,
            (None, Operation { id, kind, .. }) => {
                *kind == R::KIND && !self.ended_before.contains(id) && requested.is_answered_by(*seen)
            }
        });
        match (ours, &self.id) {
            (Some(seen), _) => {
                self.id = Some(seen.operation.id.clone());
                requested.judge(seen)
            }
            (None, Some(id)) => Err(Error::Failed(format!("The status no longer lists the operation {id}."))),
            (None, None) => requested.judge_unanswered(&self.before, cluster),
        }
    }
}

/// One look at an operation.
#[derive(Clone, Copy)]
pub(crate) struct Seen<'a> {
    pub operation: &'a Operation,
    /// The cluster at the time of the request.
    pub before: &'a Cluster,
    pub cluster: &'a Cluster,
}

impl Seen<'_> {
    /// `done` is the last line of an operation that has completed.
    pub(crate) fn describe(&self, done: impl FnOnce() -> String) -> Result<Step> {
        let Operation { kind, phase, progress, pod, blockers, .. } = self.operation;
        let (kind, progress, member) = (name_kind(kind), progress.text(), self.cluster.member(pod.text()));
        let wait = blockers.first().map_or(progress, |blocker| &blocker.message);
        match (phase, describe_work(member)) {
            (OperationPhase::Completed, _) => Ok(Step::Done(done())),
            (OperationPhase::Refused, _) => Err(Error::Refused(progress.to_owned())),
            (OperationPhase::Failed, _) => Err(Error::Failed(format!("The {kind} has failed: {progress}"))),
            (OperationPhase::Cancelled, _) => Err(Error::Failed(format!("The {kind} is no longer requested."))),
            (OperationPhase::Pending, Some(work)) => Ok(Step::Going(format!("{wait} ({work})"))),
            (_, work) => Ok(Step::of_member(member, work.unwrap_or_else(|| wait.to_owned()))),
        }
    }

    /// The blocker with this word, with its commands on the following lines.
    pub(crate) fn find_blocker(&self, reason: Reason) -> Option<String> {
        let blocker = self.operation.blockers.iter().find(|blocker| blocker.reason == reason)?;
        Some(Vec::from_iter([&blocker.message].into_iter().chain(&blocker.commands).cloned()).join("\n"))
    }
}

/// As `history` and messages spell it.
pub(crate) fn name_kind(kind: &OperationKind) -> String {
    match kind {
        OperationKind::CaReplacement => "replace-ca".to_owned(),
        OperationKind::DatabaseRestore => "restore".to_owned(),
        _ => kind.as_str().to_lowercase(),
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use serde_json::{Value, json};

    use super::*;
    use crate::objects::tests::typed;

    /// The step at the last of these looks. The first one is the cluster at the time of the request.
    pub(crate) fn look_at(clusters: &[&Value], requested: &impl Requested) -> Result<Step> {
        let mut follower = Follower::new(typed(clusters[0]));
        clusters[1..].iter().map(|cluster| follower.look(typed(cluster), requested)).reduce(|_, last| last).unwrap()
    }

    struct Rollout;

    impl Requested for Rollout {
        const KIND: OperationKind = OperationKind::Rollout;

        fn judge(&self, seen: Seen<'_>) -> Result<Step> {
            seen.describe(|| seen.operation.id.clone())
        }
    }

    #[test]
    fn a_command_reports_its_own_operation_and_neither_an_earlier_nor_a_later_one() {
        let with = |phases: &[&str]| {
            let list = phases.iter().zip(["earlier", "ours", "later"]);
            let list = list.map(|(phase, id)| json!({"id": id, "kind": "Rollout", "phase": phase}));
            json!({"status": {"operations": Vec::from_iter(list)}})
        };
        let (before, running) = (with(&["Completed"]), with(&["Completed", "Running"]));
        assert_eq!(look_at(&[&before, &before], &Rollout).unwrap(), Step::Unanswered);
        let end = |ours, later| look_at(&[&before, &running, &with(&["Completed", ours, later])], &Rollout);
        assert_eq!(end("Completed", "Failed").unwrap(), Step::Done("ours".into()));
        assert!(end("Failed", "Completed").is_err());
    }
}
