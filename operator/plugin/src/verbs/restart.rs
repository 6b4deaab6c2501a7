//! `restart`: asks for a rolling restart, and follows it.

use pgherd_crds::{names::keys, v1alpha1::postgres_cluster::RolloutPhase};
use serde_json::Value;

use super::annotation::Annotation;
use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    objects::{Cluster, Text},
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
    annotation.carry_out(session, change, &cluster, judge).await
}

fn judge(before: &Cluster, now: &Cluster) -> Result<Step> {
    let [earlier, rollout] = [before, now].map(|cluster| cluster.status.rollout.clone().unwrap_or_default());
    // The operator begins no second restart while one runs.
    let worked = earlier.worked.get("restartedAt").and_then(Value::as_str);
    let was_running = earlier.phase == RolloutPhase::Running && worked != earlier.restarted_at.as_deref();
    if !was_running && rollout.restarted_at == earlier.restarted_at {
        return Ok(Step::Unanswered);
    }
    match rollout.phase {
        RolloutPhase::Completed => Ok(Step::Done(format!("all instances of {} have restarted", now.name()))),
        RolloutPhase::Stopped => Err(Error::Failed(format!("The restart was stopped: {}", rollout.message.text()))),
        _ => Ok(Step::Going(rollout.message.text().to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn the_end_of_an_earlier_restart_is_not_taken_for_ours() {
        let at = |phase, asked, done| json!({"status": {"rollout": {"phase": phase, "restartedAt": asked, "worked": {"restartedAt": done}}}});
        let (earlier, running, completed) =
            (at("Completed", "1", "1"), at("Running", "2", "1"), at("Completed", "2", "2"));
        assert_eq!(judge(typed(&earlier), typed(&earlier)).unwrap(), Step::Unanswered);
        assert!(matches!(judge(typed(&earlier), typed(&running)), Ok(Step::Going(_))));
        assert!(matches!(
            (judge(typed(&earlier), typed(&completed)), judge(typed(&running), typed(&completed))),
            (Ok(Step::Done(_)), Ok(Step::Done(_)))
        ));
        assert!(judge(typed(&earlier), typed(&at("Stopped", "2", "1"))).is_err());
    }
}
