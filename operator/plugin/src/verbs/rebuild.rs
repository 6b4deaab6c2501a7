//! `rebuild`: a new copy for a replica. Only the operator deletes volumes, after its own checks.

use pgherd_crds::{
    Reason,
    names::keys,
    v1alpha1::{
        conditions::REPLICAS_READY,
        postgres_cluster::{MemberPhase::Known, MemberStatus, RequestStatus},
        shared::Condition,
    },
};

use super::{annotation::Annotation, require_instance};
use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    objects::{Cluster, Text},
    screens::members::describe_work,
    session::Session,
    wait::Step,
};

/// Phases that come from Kubernetes, because the instance's agent does not answer.
const SILENT: [&str; 7] = [
    "Pending",
    "Unreachable",
    "Unschedulable",
    "Terminating",
    "CrashLoopBackOff",
    "CreateContainerError",
    "RunContainerError",
];

pub(crate) async fn run(session: &Session, change: &Change, pod: &str, delete_volumes: bool) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    require_instance(&cluster, pod)?;
    if cluster.status.primary.text() == pod {
        let command = session.style().command(&format!("kubectl pgherd switchover {}", change.name));
        return Err(Error::Refused(format!("{pod} is the primary. Make a switchover first: {command}")));
    }
    let is_silent = is_silent(cluster.member(pod));
    let loses_data = is_silent || delete_volumes;
    let effect = match (is_silent, loses_data) {
        (true, _) => format!("{pod} does not answer. Its volumes are DELETED, and it gets a new copy."),
        (_, true) => format!("The volumes of {pod} are DELETED, and it gets a new copy."),
        _ => format!("{pod} gets a new copy."),
    };
    let value = if loses_data { format!("{pod}:delete-volumes") } else { pod.to_owned() };
    let annotation = Annotation { key: keys::REBUILD, value, effect, loses_data };
    annotation.carry_out(session, change, &cluster, |before, now| Ok(judge(before, now, pod))).await
}

fn is_silent(member: Option<&MemberStatus>) -> bool {
    member.is_none_or(|member| SILENT.contains(&member.phase.as_str()))
}

fn judge(before: &Cluster, now: &Cluster, pod: &str) -> Step {
    let member = now.member(pod);
    if now.annotation(keys::REBUILD) == before.annotation(keys::REBUILD) {
        return Step::Unanswered;
    }
    // Another replica may be broken too; the condition names each one that does not stream.
    let is_named = |condition: &Condition| condition.message.split(' ').any(|word| word == pod);
    let streams = member.is_some_and(|it| it.phase == Known(Reason::Replica))
        && !now.condition(REPLICAS_READY, "False").is_some_and(is_named);
    if streams && member.and_then(|it| it.member.given()) != before.member(pod).and_then(|it| it.member.given()) {
        return Step::Done(format!("{pod} streams"));
    }
    // The operator's answer says what a silent instance waits for.
    let is_ours =
        |answer: &&RequestStatus| answer.annotation == keys::REBUILD && !before.status.requests.contains(answer);
    let answer = now.status.requests.iter().find(is_ours).filter(|_| is_silent(member));
    let answer = answer.map(|answer| answer.message.clone());
    Step::of_member(member, answer.into_iter().chain(describe_work(member)).collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, set},
    };

    #[test]
    fn a_rebuild_is_done_when_a_new_data_directory_streams() {
        let (mut before, mut now) = (cluster(), cluster());
        before["metadata"]["annotations"] = json!({keys::REBUILD: "old-1"});
        assert_eq!(judge(typed(&before), typed(&before), "old-1"), Step::Unanswered);
        assert_eq!(judge(typed(&before), typed(&now), "old-1"), Step::Going(String::new()));
        now["status"]["members"][1]["member"] = json!("new");
        let now = set(now, "ReplicasReady=False NotStreaming", 1, "0 of 1; old-1 does not stream from the primary yet");
        assert_eq!(judge(typed(&before), typed(&now), "old-1"), Step::Going(String::new()));
        let now = set(now, "ReplicasReady=False NotStreaming", 1, "1 of 2; old-10 is Pending");
        assert_eq!(judge(typed(&before), typed(&now), "old-1"), Step::Done("old-1 streams".into()));
    }
}
