//! `switchover`: a planned change of the primary, or with `--force` a promotion while the failover is blocked.

use pgherd_crds::{
    names::keys,
    v1alpha1::{
        conditions::{FAILOVER_BLOCKED, PRIMARY_AVAILABLE},
        postgres_cluster::{OperationKind, OperationPhase},
    },
};

use super::{annotation::Annotation, require_instance};
use crate::{
    api::CLUSTERS,
    cli::Change,
    diagnosis::{State, find_state},
    error::{Error, Result},
    objects::{Cluster, Text},
    operations::{Requested, Seen},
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
    annotation.request(session, change, &cluster, Switchover { wanted: pod }).await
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

struct Switchover<'a> {
    wanted: Option<&'a str>,
}

impl Requested for Switchover<'_> {
    const KIND: OperationKind = OperationKind::Switchover;

    /// Another switchover may be waiting already.
    fn is_answered_by(&self, seen: Seen<'_>) -> bool {
        seen.cluster.status.switchover != seen.before.status.switchover
    }

    /// Once the role has moved, it only matters who has it, even if a failover came first.
    fn judge(&self, seen: Seen<'_>) -> Result<Step> {
        match seen.operation.phase {
            _ if seen.cluster.status.term > seen.before.status.term => {
                judge_new_term(seen.before, seen.cluster, self.wanted)
            }
            OperationPhase::Running => Ok(Step::Going(format!("{} hands over", seen.before.status.primary.text()))),
            _ => seen.describe(|| format!("{} is the primary", seen.cluster.status.primary.text())),
        }
    }

    fn judge_unanswered(&self, before: &Cluster, cluster: &Cluster) -> Result<Step> {
        if cluster.status.term > before.status.term {
            judge_new_term(before, cluster, self.wanted)
        } else {
            Ok(Step::Unanswered)
        }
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
        operations::tests::look_at,
        screens::tests::{cluster, with},
    };

    #[test]
    fn an_earlier_answer_is_not_taken_for_ours() {
        for phase in ["Completed", "Refused"] {
            let before = with(cluster(), json!({"switchover": {"phase": phase}}));
            assert_eq!(look_at(&[&before, &before], &Switchover { wanted: None }).unwrap(), Step::Unanswered);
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
            look_at(&[&cluster(), &now], &Switchover { wanted }).map_err(|error| error.exit_code())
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
        let step = look_at(&[&cluster(), &with(cluster(), status)], &Switchover { wanted: None }).unwrap();
        assert_eq!(step, Step::Going("waiting (warming its cache: 40%)".into()));
    }
}
