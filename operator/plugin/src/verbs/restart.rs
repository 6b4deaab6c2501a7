//! `restart`: asks for a rolling restart, and follows it.

use pgherd_crds::{
    names::keys,
    v1alpha1::postgres_cluster::{OperationKind, RolloutPhase},
};
use serde_json::Value;

use super::annotation::Annotation;
use crate::{
    api::CLUSTERS,
    cli::Change,
    error::Result,
    operations::{Requested, Seen},
    session::Session,
    wait::Step,
};

pub(crate) async fn run(session: &Session, change: &Change) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    let effect = match cluster.spec.instances {
        1 => format!("The only instance of {} restarts. Nobody can connect meanwhile.", change.name),
        _ => format!("The instances of {} restart one by one. Connections end.", change.name),
    };
    let annotation = Annotation { key: keys::RESTART, value: "now".to_owned(), effect, loses_data: false };
    annotation.request(session, change, &cluster, Restart).await
}

struct Restart;

impl Requested for Restart {
    const KIND: OperationKind = OperationKind::Rollout;

    fn is_answered_by(&self, seen: Seen<'_>) -> bool {
        let [earlier, rollout] = [seen.before, seen.cluster].map(|it| it.status.rollout.clone().unwrap_or_default());
        // The operator begins no second restart while one runs.
        let worked = earlier.worked.get("restartedAt").and_then(Value::as_str);
        let was_running = earlier.phase == RolloutPhase::Running && worked != earlier.restarted_at.as_deref();
        was_running || rollout.restarted_at != earlier.restarted_at
    }

    fn judge(&self, seen: Seen<'_>) -> Result<Step> {
        seen.describe(|| format!("all instances of {} have restarted", seen.cluster.name()))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::operations::tests::look_at;

    #[test]
    fn the_end_of_an_earlier_restart_is_not_taken_for_ours() {
        let at = |phase, asked, done| json!({"status": {"rollout": {"phase": phase, "restartedAt": asked, "worked": {"restartedAt": done}}}});
        let (earlier, running, completed) =
            (at("Completed", "1", "1"), at("Running", "2", "1"), at("Completed", "2", "2"));
        assert_eq!(look_at(&[&earlier, &earlier], &Restart).unwrap(), Step::Unanswered);
        assert!(matches!(look_at(&[&earlier, &running], &Restart), Ok(Step::Going(_))));
        assert!(matches!(look_at(&[&earlier, &running, &completed], &Restart), Ok(Step::Done(_))));
        assert!(matches!(look_at(&[&running, &completed], &Restart), Ok(Step::Done(_))));
        assert!(look_at(&[&earlier, &at("Stopped", "2", "1")], &Restart).is_err());
    }
}
