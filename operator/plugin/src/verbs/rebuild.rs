//! `rebuild`: a new copy for a replica. Only the operator deletes volumes, after its own checks.

use pgherd_crds::{
    names::keys,
    v1alpha1::postgres_cluster::{MemberStatus, OperationKind},
};

use super::{annotation::Annotation, require_instance};
use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    objects::Text,
    operations::{Requested, Seen},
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
    annotation.request(session, change, &cluster, Rebuild { pod }).await
}

fn is_silent(member: Option<&MemberStatus>) -> bool {
    member.is_none_or(|member| SILENT.contains(&member.phase.as_str()))
}

struct Rebuild<'a> {
    pod: &'a str,
}

impl Requested for Rebuild<'_> {
    const KIND: OperationKind = OperationKind::Rebuild;

    /// The instance may be getting a copy already, which the request replaces.
    fn is_answered_by(&self, seen: Seen<'_>) -> bool {
        seen.operation.target == self.pod
            && seen.cluster.annotation(keys::REBUILD) != seen.before.annotation(keys::REBUILD)
    }

    fn judge(&self, seen: Seen<'_>) -> Result<Step> {
        seen.describe(|| format!("{} streams", self.pod))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{objects::tests::typed, operations::Follower, screens::tests::cluster};

    #[test]
    fn a_rebuild_is_done_when_a_new_data_directory_streams() {
        let (mut before, mut now) = (cluster(), cluster());
        before["metadata"]["annotations"] = json!({keys::REBUILD: "old-1"});
        let mut follower = Follower::new(typed(&before));
        let mut look = |cluster| follower.look(cluster, &Rebuild { pod: "old-1" }).unwrap();
        assert_eq!(look(typed(&before)), Step::Unanswered);
        now["status"]["requests"] =
            json!([{"annotation": keys::REBUILD, "value": "old-1", "phase": "Accepted", "message": "begun"}]);
        assert_eq!(look(typed(&now)), Step::Going("begun".into()));
        now["status"]["members"][1] = json!({"pod": "old-1", "member": "new", "phase": "Starting"});
        assert_eq!(look(typed(&now)), Step::Going(String::new()));
        now["status"]["members"][1]["phase"] = json!("Replica");
        assert_eq!(look(typed(&now)), Step::Done("old-1 streams".into()));
    }
}
