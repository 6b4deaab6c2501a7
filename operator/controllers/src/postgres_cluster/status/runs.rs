//! Puts the undos, takes and database restores that the agents report into `status.operations`. Pure.

use jiff::Timestamp;
use pgherd_core::agent_api::{RunKind, RunPhase, RunStatus};
use pgherd_crds::v1alpha1::postgres_cluster::{Operation, OperationKind, OperationPhase};

use super::input::StatusInput;

const LOADED: &str = "The database is loaded, and waits for a day for the command that swaps it in.";
const LOST: &str = "Its pod no longer reports it. If it was committing just then, only the data shows its result.";

/// A pod's name, and its runs if its agent answers.
type PodRuns<'a> = (&'a str, Option<&'a [RunStatus]>);

pub(super) fn add_runs(input: &StatusInput<'_>) -> Vec<Operation> {
    let pods =
        input.observed.pods.iter().map(|pod| (pod.name.as_str(), pod.status().map(|it| it.health.runs.as_slice())));
    merge(input.cluster.status.operations.clone(), &Vec::from_iter(pods), input.now.wall)
}

fn merge(mut list: Vec<Operation>, pods: &[PodRuns<'_>], now: Timestamp) -> Vec<Operation> {
    let reported = pods.iter().flat_map(|(pod, runs)| runs.iter().copied().flatten().map(|run| convert(run, pod)));
    let reported = Vec::from_iter(reported);
    for open in list.iter_mut().filter(|it| it.kind.is_run() && !it.phase.has_ended()) {
        // An agent that does not answer may still have it.
        if !pods.iter().any(|(pod, runs)| open.pod.as_deref() == Some(pod) && runs.is_none()) {
            (open.phase, open.progress) = (OperationPhase::Failed, Some(LOST.to_owned()));
            open.ended_at = Some(format!("{now:.3}"));
        }
    }
    for run in reported {
        // The list keeps fewer ended operations than an agent does.
        let mut ended = list.iter().filter(|it| it.kind == run.kind && it.phase.has_ended());
        let is_past = run.phase.has_ended() && ended.any(|it| it.started_at > run.started_at);
        match list.iter_mut().find(|known| known.id == run.id) {
            Some(known) => *known = run,
            None if is_past => {}
            None => list.push(run),
        }
    }
    list
}

fn convert(run: &RunStatus, pod: &str) -> Operation {
    let kind = match run.kind {
        RunKind::Undo | RunKind::TakeBack => OperationKind::Undo,
        RunKind::Take => OperationKind::Take,
        RunKind::DatabaseRestore => OperationKind::DatabaseRestore,
    };
    let (phase, progress) = match run.phase {
        RunPhase::Running => (OperationPhase::Running, run.progress.as_str()),
        RunPhase::Loaded => (OperationPhase::Pending, LOADED),
        RunPhase::Succeeded => (OperationPhase::Completed, ""),
        RunPhase::Failed => (OperationPhase::Failed, run.progress.as_str()),
        RunPhase::Cancelled => (OperationPhase::Cancelled, run.progress.as_str()),
    };
    Operation {
        id: run.id.clone(),
        kind,
        target: run.target.clone(),
        phase,
        progress: (!progress.is_empty()).then(|| progress.to_owned()),
        pod: Some(pod.to_owned()),
        started_at: format!("{:.3}", run.started_at),
        ended_at: run.ended_at.map(|time| format!("{time:.3}")),
        ..Operation::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(second: i64, phase: RunPhase) -> RunStatus {
        let started_at = Timestamp::from_second(second).unwrap();
        let ended_at = (phase != RunPhase::Running).then_some(started_at);
        let (id, target, progress) = (second.to_string(), String::new(), String::new());
        RunStatus { id, kind: RunKind::Undo, target, phase, progress, started_at, ended_at }
    }

    #[test]
    fn a_run_stays_open_while_its_agent_is_silent_and_fails_once_its_pod_has_lost_it() {
        let (now, running) = (Timestamp::UNIX_EPOCH, [run(1, RunPhase::Running)]);
        let list = merge(Vec::new(), &[("a", Some(&running))], now);
        assert_eq!(list[0].phase, OperationPhase::Running);
        for pods in [[("a", Some(running.as_slice()))], [("a", None)]] {
            assert_eq!(merge(list.clone(), &pods, now), list);
        }
        for pods in [[("a", Some([].as_slice()))], [("b", None)]] {
            assert_eq!(merge(list.clone(), &pods, now)[0].phase, OperationPhase::Failed);
        }
    }

    #[test]
    fn a_run_that_has_left_the_list_does_not_return() {
        let runs = [1, 2, 3].map(|second| run(second, RunPhase::Succeeded));
        let add = |list| merge(list, &[("a", Some(&runs))], Timestamp::UNIX_EPOCH);
        let list = add(Vec::new()).split_off(1);
        assert_eq!((list.len(), add(list.clone())), (2, list));
    }
}
