//! A restore of the cluster itself, by `spec.restore`.

use jiff::Zoned;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{FAILOVER_BLOCKED, STALLED},
        postgres_cluster::{OperationKind, OperationPhase, RestoreStatus},
    },
};

use super::{RestoreEnd, describe_result};
use crate::{
    api::CLUSTERS,
    cli::Change,
    diagnosis::{State, find_state},
    error::{Error, Result},
    objects::{Cluster, Text},
    operations::{self, Requested, Seen},
    request::{Goal, Request},
    session::Session,
    terminal, time,
    verbs::gitops::refuse_if_managed,
    wait::Step,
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
    let before = session.submit(cluster, &request).await?;
    session.finish(&operations::follow(session, &before, &Restore { id: &id, now: &|| session.now() }).await?)
}

struct Restore<'a> {
    id: &'a str,
    now: &'a dyn Fn() -> Zoned,
}

impl Requested for Restore<'_> {
    const KIND: OperationKind = OperationKind::Restore;

    fn is_answered_by(&self, seen: Seen<'_>) -> bool {
        seen.operation.id.strip_prefix("restore-") == Some(self.id)
    }

    fn judge(&self, seen: Seen<'_>) -> Result<Step> {
        match seen.find_blocker(Reason::RestoreRefused) {
            Some(why) => Err(Error::Refused(why)),
            None if seen.operation.phase == OperationPhase::Completed && find_state(seen.cluster) != State::Writes => {
                Ok(Step::Going("waiting until commits work".to_owned()))
            }
            None => seen.describe(|| describe_end(seen.cluster, &(self.now)())),
        }
    }

    fn judge_unanswered(&self, _: &Cluster, cluster: &Cluster) -> Result<Step> {
        match cluster.condition(STALLED, "True").filter(|stalled| stalled.reason == Reason::InvalidSpec) {
            _ if cluster.spec.restore.as_ref().is_none_or(|asked| asked.id != self.id) => {
                Err(Error::Failed("spec.restore was changed meanwhile.".into()))
            }
            Some(invalid) => Err(Error::Refused(invalid.message.clone())),
            None => Ok(Step::Unanswered),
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
        operations::tests::look_at,
        screens::tests::{cluster, now, with},
    };

    #[test]
    fn only_the_answer_to_our_id_counts() {
        let before = cluster();
        let judge = |cluster: &_, id| look_at(&[&before, cluster], &Restore { id, now: &now });
        let mut cluster = with(cluster(), json!({"restore": {"id": "a", "phase": "Completed"}}));
        cluster["spec"]["restore"] = json!({"id": "a", "target": {"time": "2026-12-18T01:50:53Z"}});
        assert_eq!(judge(&cluster, "a").unwrap(), Step::Done("old has what was committed by 02:50:53".into()));
        cluster["spec"]["restore"]["id"] = json!("b");
        assert_eq!(judge(&cluster, "b").unwrap(), Step::Unanswered);
        cluster["status"]["restore"] = json!({"id": "b", "phase": "Failed", "message": "no such key"});
        assert_eq!(judge(&cluster, "b").unwrap_err().to_string(), "The restore has failed: no such key");
    }
}
