//! `restart`: asks for a rolling restart, and follows it.

use pgherd_crds::names::keys;
use serde_json::Value;

use super::annotation::Annotation;
use crate::{
    api::CLUSTERS,
    cli::Change,
    error::{Error, Result},
    json::Fields,
    session::Session,
    wait::Step,
};

pub(crate) async fn run(session: &Session, change: &Change) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    let effect = match cluster.number("spec.instances") {
        Some(1) => format!("The only instance of {} restarts. Nobody can connect meanwhile.", change.name),
        _ => format!("The instances of {} restart one by one. Connections end.", change.name),
    };
    let annotation = Annotation {
        key: keys::RESTART,
        value: "now".to_owned(),
        refusal: "RestartRefused",
        effect,
        loses_data: false,
    };
    annotation.carry_out(session, change, &cluster, judge).await
}

fn judge(before: &Value, now: &Value) -> Result<Step> {
    let (earlier, rollout) = (before.at("status.rollout"), now.at("status.rollout"));
    // The operator begins no second restart while one runs.
    let was_running = earlier["phase"] == "Running" && earlier.at("worked.restartedAt") != earlier.at("restartedAt");
    if !was_running && rollout["restartedAt"] == earlier["restartedAt"] {
        return Ok(Step::Unanswered);
    }
    match rollout.text("phase") {
        "Completed" => Ok(Step::Done(format!("all instances of {} have restarted", now.name()))),
        "Stopped" => Err(Error::Failed(format!("The restart was stopped: {}", rollout.text("message")))),
        _ => Ok(Step::Going(rollout.text("message").to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_end_of_an_earlier_restart_is_not_taken_for_ours() {
        let at = |phase, asked, done| json!({"status": {"rollout": {"phase": phase, "restartedAt": asked, "worked": {"restartedAt": done}}}});
        let (earlier, running, completed) = (at("Completed", 1, 1), at("Running", 2, 1), at("Completed", 2, 2));
        assert_eq!(judge(&earlier, &earlier).unwrap(), Step::Unanswered);
        assert!(matches!(judge(&earlier, &running), Ok(Step::Going(_))));
        assert!(matches!(
            (judge(&earlier, &completed), judge(&running, &completed)),
            (Ok(Step::Done(_)), Ok(Step::Done(_)))
        ));
        assert!(judge(&earlier, &at("Stopped", 2, 1)).is_err());
    }
}
