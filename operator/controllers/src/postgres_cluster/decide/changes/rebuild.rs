//! An instance is to be built anew, because somebody asked for it by annotation. Pure; whether it may begin is decided in
//! `pgherd_core`. The request is dropped before it is carried out: at most once, and never again by an old manifest.

use pgherd_core::cluster::{
    rebuild::{RebuildRequest, check_commits_go_on, decide_rebuild},
    removal::RemovalError,
};
use pgherd_crds::names::keys;

use super::{
    Action, Plan, PlanInput, PlannedAction,
    claims::find_deleted_primary,
    switchover::{Answer, Request},
};

/// Adds the step, or the refusal. A plan that has another step comes first: the request waits a reconcile.
pub(super) fn plan_rebuild(input: &PlanInput<'_>, plan: &mut Plan) {
    let Some(value) = input.cluster.requests.rebuild.clone() else { return };
    let request = Request { key: keys::REBUILD, value };
    match check_request(input, &request.value).map(|pod| check_commits_go_on(input.view, pod)) {
        Err(why) => plan.changes.answers.push(Answer { request, refused: Some(why) }),
        // In mode `Preferred`, the request itself takes the instance out of the voters.
        Ok(Err(_)) if plan.voters.is_some() => {}
        Ok(Err(why)) => plan.changes.answers.push(Answer { request, refused: Some(why.to_string()) }),
        Ok(Ok(())) if plan.action == Action::Nothing && plan.stalled.is_none() => {
            plan.action = Action::Planned(PlannedAction::Rebuild(request))
        }
        Ok(Ok(())) => {}
    }
}

/// The pod that is built anew as soon as commits can do without it.
#[must_use]
pub fn find_rebuilt_pod<'a>(input: &PlanInput<'a>) -> Option<&'a str> {
    let request = input.cluster.requests.rebuild.as_deref().filter(|_| !input.cluster.suspended)?;
    check_request(input, request).ok()
}

/// The pod that the request names, or why it is refused.
fn check_request<'a>(input: &PlanInput<'_>, request: &'a str) -> Result<&'a str, String> {
    decide_rebuild(input.view, request).map_err(|why| why.to_string())?;
    let pod = RebuildRequest::parse(request).pod;
    spare_lasting_copy(input, pod).map(|()| pod)
}

/// An agent does not see claims, and deletes its old data directory once the primary serves. So a replica that streams is not rebuilt while
/// the primary's own volume is about to go. A broken one is, because it can't save the data as it is.
fn spare_lasting_copy(input: &PlanInput<'_>, pod: &str) -> Result<(), String> {
    let streams = input.observed.pod(pod).and_then(|pod| pod.status()).is_some_and(|it| input.view.streams(it));
    match find_deleted_primary(input.observed).filter(|_| streams) {
        Some(primary) => Err(format!("{pod} keeps its data: {}", RemovalError::PrimaryDeleted(primary.name.clone()))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::{
        decide::{Memory, decide},
        observe::testing::{at, delete_claim, settled},
        test_support::{MINIMAL, validated},
    };

    #[test]
    fn a_streaming_replica_is_not_rebuilt_while_the_claim_of_the_primary_is_being_deleted() {
        let (mut cluster, mut seen) = (validated(MINIMAL), settled(at(1), "1", 1));
        cluster.requests.rebuild = Some("shop-1".to_owned());
        delete_claim(&mut seen.pods[0]);
        let answers = decide(&cluster, &seen, &mut Memory::default(), at(1)).changes.answers;
        assert!(answers[0].refused.as_ref().unwrap().starts_with("shop-1 keeps its data"), "{answers:?}");
    }
}
