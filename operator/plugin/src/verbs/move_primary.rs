//! `switchover`: a planned change of the primary, or with `--force` a promotion while the failover is blocked.

use pgherd_crds::{
    names::keys,
    v1alpha1::{
        conditions::{FAILOVER_BLOCKED, PRIMARY_AVAILABLE},
        postgres_cluster::SwitchoverPhase,
    },
};

use super::{annotation::Annotation, require_instance};
use crate::{
    api::CLUSTERS,
    cli::Change,
    diagnosis::{State, find_state},
    error::{Error, Result},
    objects::{Cluster, Text},
    screens::{failovers::draw_election, members::describe_work},
    session::Session,
    terminal,
    wait::Step,
};

pub(crate) async fn run(session: &Session, change: &Change, pod: Option<&str>) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    pod.map_or(Ok(()), |pod| require_instance(&cluster, pod))?;
    if cluster.condition(FAILOVER_BLOCKED, "True").is_some() {
        let explain = session.style().command(&format!("kubectl pgherd explain {}", change.name));
        return Err(Error::Refused(format!("the failover is blocked. See what helps: {explain}")));
    }
    let primary = cluster.primary().unwrap_or("The primary");
    if pod == Some(primary) && find_state(&cluster) == State::Writes {
        session.say(&format!("{primary} is the primary already."))?;
        return session.finish(&cluster);
    }
    // This is no part of the question, because `--yes` must not hide it.
    if let Some(warning) = warn_of_lost_slots(&cluster, pod) {
        terminal::warn(&warning);
    }
    let annotation = Annotation {
        key: keys::SWITCHOVER,
        value: pod.unwrap_or("any").to_owned(),
        effect: format!("{primary} hands over to {}. Connections end.", pod.unwrap_or("the best replica")),
        loses_data: false,
    };
    let mut is_answered = false;
    let judge = |before: &Cluster, now: &Cluster| {
        is_answered |= now.status.switchover != before.status.switchover;
        judge_switchover(before, now, pod, is_answered)
    };
    annotation.carry_out(session, change, &cluster, judge).await
}

pub(crate) async fn force(session: &Session, change: &Change, pod: &str) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    require_instance(&cluster, pod)?;
    if cluster.condition(FAILOVER_BLOCKED, "True").is_none() {
        return Err(Error::Refused(format!("no failover of {} is blocked. Leave out --force.", change.name)));
    }
    draw_election(&cluster, &session.style()).iter().for_each(|line| terminal::warn(line));
    let annotation = Annotation {
        key: keys::FORCE_PROMOTE,
        value: format!("{pod}@{}", cluster.status.term.unwrap_or_default()),
        effect: format!("{pod} becomes the primary. Commits that only other instances have are LOST."),
        loses_data: true,
    };
    let judge = |before: &Cluster, now: &Cluster| match find_state(now) {
        _ if now.status.term <= before.status.term => Ok(Step::Unanswered),
        State::CommitsWait if now.status.primary.text() == pod => {
            Ok(Step::Done(format!("{pod} is the primary, but COMMITS WAIT until a replica streams")))
        }
        _ => judge_new_term(before, now, Some(pod)),
    };
    annotation.carry_out(session, change, &cluster, judge).await
}

/// Without a `wanted` pod, the operator prefers the replica that keeps the most slots.
fn warn_of_lost_slots(cluster: &Cluster, wanted: Option<&str>) -> Option<String> {
    let list_missing = |pod: &str| -> Vec<&str> {
        let slots = cluster.status.logical_slots.iter();
        let missing = slots.filter(|slot| slot.missing_on.iter().any(|replica| replica == pod));
        missing.map(|slot| slot.name.as_str()).collect()
    };
    let replicas = cluster.status.members.iter().filter(|member| member.role == "replica");
    let best = replicas.map(|member| member.pod.as_str()).min_by_key(|pod| list_missing(pod).len());
    let pod = wanted.or(best)?;
    let lost = list_missing(pod);
    (!lost.is_empty()).then(|| {
        format!(
            "{pod} has no usable copy of these logical replication slots, so they will be LOST: {}. \
             Their consumers must then copy the tables again.",
            lost.join(", ")
        )
    })
}

/// `status.switchover` tells of an earlier one until `is_answered`.
fn judge_switchover(before: &Cluster, now: &Cluster, wanted: Option<&str>, is_answered: bool) -> Result<Step> {
    let switchover = now.status.switchover.clone().unwrap_or_default();
    match switchover.phase {
        _ if now.status.term > before.status.term => judge_new_term(before, now, wanted),
        SwitchoverPhase::Refused | SwitchoverPhase::Withdrawn if is_answered => {
            Err(Error::Refused(switchover.message.text().to_owned()))
        }
        SwitchoverPhase::Waiting if is_answered => {
            let work = describe_work(now.member(switchover.target.text())).map(|work| format!(" ({work})"));
            Ok(Step::Going(format!("{}{}", switchover.message.text(), work.unwrap_or_default())))
        }
        SwitchoverPhase::Running => Ok(Step::Going(format!("{} hands over", before.status.primary.text()))),
        _ => Ok(Step::Unanswered),
    }
}

fn judge_new_term(before: &Cluster, now: &Cluster, wanted: Option<&str>) -> Result<Step> {
    let primary = now.status.primary.text();
    if find_state(now) != State::Writes {
        let general = now.condition(PRIMARY_AVAILABLE, "False").map(|condition| condition.message.clone());
        return Ok(Step::Going(describe_work(now.member(primary)).or(general).unwrap_or_default()));
    }
    match wanted {
        Some(wanted) if wanted != primary => Err(Error::Refused(format!("{primary} was elected instead of {wanted}."))),
        None if primary == before.status.primary.text() => Err(Error::Refused(format!("{primary} was elected again."))),
        _ => Ok(Step::Done(format!("{primary} is the primary"))),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, with},
    };

    #[test]
    fn an_earlier_answer_is_not_taken_for_ours() {
        for phase in ["Completed", "Refused"] {
            let before = with(cluster(), json!({"switchover": {"phase": phase}}));
            assert_eq!(judge_switchover(typed(&before), typed(&before), None, false).unwrap(), Step::Unanswered);
        }
    }

    #[test]
    fn a_move_names_the_slots_that_its_target_would_lose() {
        let members = ["old-1", "old-2"].map(|pod| json!({"pod": pod, "role": "replica"}));
        let warn = |missing_on: &[&str], wanted| {
            let slots = json!([{"name": "feed", "missingOn": missing_on}, {"name": "safe"}]);
            warn_of_lost_slots(typed(&json!({"status": {"members": members, "logicalSlots": slots}})), wanted)
        };
        assert!(warn(&["old-1"], Some("old-1")).unwrap().contains("LOST: feed."));
        assert!(warn(&["old-1", "old-2"], None).unwrap().contains("LOST: feed."));
        assert_eq!((warn(&["old-1"], Some("old-2")), warn(&["old-1"], None)), (None, None));
    }

    #[test]
    fn a_move_is_done_only_if_the_wanted_instance_serves() {
        let judge = |primary: &str, wanted| {
            let now = with(cluster(), json!({"term": 3, "primary": primary}));
            judge_switchover(typed(&cluster()), typed(&now), wanted, true).map_err(|error| error.exit_code())
        };
        assert_eq!(judge("old-1", None), Ok(Step::Done("old-1 is the primary".into())));
        assert_eq!(judge("old-0", None), Err(5));
        assert_eq!(judge("old-1", Some("old-2")), Err(5));
    }

    #[test]
    fn a_move_that_waits_shows_how_far_its_target_is() {
        let status = json!({
            "switchover": {"phase": "Waiting", "target": "old-1", "message": "waiting"},
            "members": [{"pod": "old-1", "message": "warming its cache: 40%"}],
        });
        let step = judge_switchover(typed(&cluster()), typed(&with(cluster(), status)), None, true).unwrap();
        assert_eq!(step, Step::Going("waiting (warming its cache: 40%)".into()));
    }
}
