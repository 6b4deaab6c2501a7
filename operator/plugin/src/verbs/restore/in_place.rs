//! A restore of the cluster itself, by `spec.restore`.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{FAILOVER_BLOCKED, STALLED},
        postgres_cluster::{RestorePhase, RestoreStatus},
    },
};

use super::{RestoreEnd, describe_result};
use crate::{
    api::CLUSTERS,
    cli::Change,
    diagnosis::{State, find_state},
    error::{Error, Result},
    objects::{Cluster, Text},
    request::{Goal, Request},
    screens::members::describe_work,
    session::Session,
    terminal, time,
    verbs::gitops::refuse_if_managed,
    wait::{self, Step},
};

pub(super) async fn run(session: &Session, change: &Change, cluster: &Cluster, goal: Goal) -> Result<i32> {
    let (name, now) = (cluster.name(), session.now());
    let id = now.timestamp().strftime("%Y%m%dT%H%M%S%.3fZ").to_string();
    let request = Request::Restore { id: id.clone(), goal };
    request.check(cluster)?;
    if cluster.condition(FAILOVER_BLOCKED, "True").is_some() {
        return Err(Error::Refused(
            "the failover is blocked, and the old primary may still serve. Leave out --in-place.".into(),
        ));
    }
    if change.dry_run {
        return session.print_object(&request.build_patch(cluster));
    }
    refuse_if_managed(session, cluster, &request)?;
    session.api.require("patch", CLUSTERS, name).await?;
    let effect = match (goal.time, goal.position, goal.timeline) {
        (Some(target), ..) => format!("{name} stops, and LOSES what was written after {}.", time::second(target, &now)),
        (None, Some(position), _) => {
            format!("{name} stops, and LOSES what was committed after the WAL position {position}.")
        }
        (None, None, Some(timeline)) => {
            format!("{name} stops, and LOSES what is not on the history of timeline {timeline}.")
        }
        (None, None, None) => format!("{name} stops, and LOSES what is not in the archive."),
    };
    terminal::confirm_loss(change, &effect).await?;
    session.submit(cluster, &request).await?;
    let look = async |cluster: &Cluster| judge(cluster, &id, &session.now());
    session.finish(&wait::follow(session, CLUSTERS, name, look).await?)
}

fn judge(cluster: &Cluster, id: &str, now: &Zoned) -> Result<Step> {
    let Some(restore) = cluster.status.restore.as_ref().filter(|restore| restore.id == id) else {
        let invalid = cluster.condition(STALLED, "True").filter(|stalled| stalled.reason == Reason::InvalidSpec);
        return match invalid {
            _ if cluster.spec.restore.as_ref().is_none_or(|asked| asked.id != id) => {
                Err(Error::Failed("spec.restore was changed meanwhile.".into()))
            }
            Some(invalid) => Err(Error::Refused(invalid.message.clone())),
            None => Ok(Step::Unanswered),
        };
    };
    match &restore.phase {
        RestorePhase::Refused | RestorePhase::Ignored => Err(Error::Refused(restore.message.text().to_owned())),
        RestorePhase::Failed => Err(Error::Failed(format!("The restore has failed: {}", restore.message.text()))),
        RestorePhase::Completed if find_state(cluster) == State::Writes => Ok(Step::Done(describe_end(cluster, now))),
        RestorePhase::Completed => Ok(Step::Going("waiting until commits work".to_owned())),
        phase => {
            let general = restore.message.given().map_or_else(|| phase.as_str().to_lowercase(), String::from);
            let member = cluster.member(restore.pod.text());
            Ok(Step::of_member(member, describe_work(member).unwrap_or(general)))
        }
    }
}

pub(super) fn describe_end(cluster: &Cluster, now: &Zoned) -> String {
    let RestoreStatus { source_timeline, last_transaction, differences, .. } =
        cluster.status.restore.clone().unwrap_or_default();
    let outcome = RestoreEnd { source_timeline, last_transaction: last_transaction.time(), differences: &differences };
    describe_result(cluster.name(), cluster.spec.restore.as_ref().and_then(|it| it.target.as_ref()), &outcome, now)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, now, with},
    };

    #[test]
    fn only_the_answer_to_our_id_counts() {
        let mut cluster = with(cluster(), json!({"restore": {"id": "a", "phase": "Completed"}}));
        cluster["spec"]["restore"] = json!({"id": "a", "target": {"time": "2026-12-18T01:50:53Z"}});
        assert_eq!(
            judge(typed(&cluster), "a", &now()).unwrap(),
            Step::Done("old has what was committed by 02:50:53".into())
        );
        cluster["spec"]["restore"]["id"] = json!("b");
        assert_eq!(judge(typed(&cluster), "b", &now()).unwrap(), Step::Unanswered);
        cluster["status"]["restore"] = json!({"id": "b", "phase": "Failed", "message": "no such key"});
        assert_eq!(judge(typed(&cluster), "b", &now()).unwrap_err().to_string(), "The restore has failed: no such key");
    }
}
