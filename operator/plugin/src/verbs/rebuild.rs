//! `rebuild`: a new copy for a replica. Only the operator deletes volumes, after its own checks.

use pgherd_crds::{names::keys, v1alpha1::conditions::REPLICAS_READY};
use serde_json::Value;

use super::{annotation::Annotation, require_instance};
use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    json::Fields,
    screens::members::describe_work,
    session::Session,
    wait::Step,
};

/// Phases that come from Kubernetes, because the instance's agent does not answer.
const SILENT: [&str; 8] = [
    "",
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
    if cluster.text("status.primary") == pod {
        let command = session.style().command(&format!("kubectl pgherd switchover {}", change.name));
        return Err(Error::Refused(format!("{pod} is the primary. Make a switchover first: {command}")));
    }
    let is_silent = SILENT.contains(&cluster.member(pod).text("phase"));
    let loses_data = is_silent || delete_volumes;
    if loses_data && cluster.at("status.operator").is_null() {
        return Err(Error::Refused(format!(
            "{pod} needs new volumes, and the operator is too old for that. Upgrade it."
        )));
    }
    let effect = match (is_silent, loses_data) {
        (true, _) => format!("{pod} does not answer. Its volumes are DELETED, and it gets a new copy."),
        (_, true) => format!("The volumes of {pod} are DELETED, and it gets a new copy."),
        _ => format!("{pod} gets a new copy."),
    };
    let value = if loses_data { format!("{pod}:delete-volumes") } else { pod.to_owned() };
    let annotation = Annotation { key: keys::REBUILD, value, refusal: "RebuildRefused", effect, loses_data };
    annotation.carry_out(session, change, &cluster, |before, now| Ok(judge(before, now, pod))).await
}

fn judge(before: &Value, now: &Value, pod: &str) -> Step {
    let member = now.member(pod);
    if now.at("metadata.annotations")[keys::REBUILD] == before.at("metadata.annotations")[keys::REBUILD] {
        return Step::Unanswered;
    }
    // Another replica may be broken too; the condition names each one that does not stream.
    let is_named = |condition: &Value| condition.text("message").split(' ').any(|word| word == pod);
    let streams = member["phase"] == "Replica" && !now.condition(REPLICAS_READY, "False").is_some_and(is_named);
    if streams && member["member"] != before.member(pod)["member"] {
        return Step::Done(format!("{pod} streams"));
    }
    // The operator's answer says what a silent instance waits for.
    let is_ours =
        |answer: &&Value| answer["annotation"] == keys::REBUILD && !before.items("status.requests").contains(answer);
    let answer = now.items("status.requests").iter().find(is_ours).filter(|_| SILENT.contains(&member.text("phase")));
    let answer = answer.map(|answer| answer.text("message").to_owned());
    Step::of_member(member, answer.into_iter().chain(describe_work(member)).collect::<Vec<_>>().join("; "))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::screens::tests::{cluster, set};

    #[test]
    fn a_rebuild_is_done_when_a_new_data_directory_streams() {
        let (mut before, mut now) = (cluster(), cluster());
        before["metadata"]["annotations"] = json!({keys::REBUILD: "old-1"});
        assert_eq!(judge(&before, &before, "old-1"), Step::Unanswered);
        assert_eq!(judge(&before, &now, "old-1"), Step::Going(String::new()));
        now["status"]["members"][1]["member"] = json!("new");
        let now = set(now, "ReplicasReady=False NotStreaming", 1, "0 of 1; old-1 does not stream from the primary yet");
        assert_eq!(judge(&before, &now, "old-1"), Step::Going(String::new()));
        let now = set(now, "ReplicasReady=False NotStreaming", 1, "1 of 2; old-10 is Pending");
        assert_eq!(judge(&before, &now, "old-1"), Step::Done("old-1 streams".into()));
    }
}
