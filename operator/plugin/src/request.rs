//! What the plugin writes into a cluster to ask the operator for a change, and how it takes that back. Pure.

mod migration;

use jiff::Timestamp;
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::STALLED,
        postgres_cluster::{RestorePhase, StandbyPhase},
    },
};
use serde_json::{Value, json};

pub(crate) use self::migration::{CutoverRequest, find_answer};
use pgherd_loader::entry_id::{EntryId, Position};

use crate::{
    error::{Error, Result},
    objects::{Cluster, Text},
};

/// The field, as messages name it.
pub(crate) const PROMOTE: &str = "spec.bootstrap.recovery.target.standby.promote";

#[derive(Clone, Debug)]
pub(crate) enum Request {
    Annotation {
        key: &'static str,
        value: String,
    },
    Restore {
        id: String,
        goal: Goal,
    },
    /// `instances` is the number that the cluster had before.
    Demote {
        instances: u32,
    },
    Promote(PromotionTarget),
    MoveWrites(CutoverRequest),
    EndMigration,
}

/// What a standby must have before it is promoted.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PromotionTarget {
    Reached(Timestamp),
    DemotionToken(String),
    ControlData(String),
}

impl PromotionTarget {
    /// Whether the standby's spec has this promotion target.
    pub(crate) fn is_set(&self, cluster: &Cluster) -> bool {
        let Some(promote) = cluster.promote() else { return false };
        match self {
            Self::Reached(time) => promote.reached.time() == Some(*time),
            Self::DemotionToken(token) => promote.handover.text() == token,
            Self::ControlData(text) => promote.control_data.text() == text,
        }
    }
}

/// What a restore is to reach: a time, a position, or with neither the end of the archive.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Goal {
    pub time: Option<Timestamp>,
    pub position: Option<Position>,
    pub timeline: Option<u32>,
}

impl Goal {
    /// The moment right before an entry of `look --dropped`.
    pub(crate) fn before(id: EntryId) -> Self {
        Self { time: None, position: Some(id.position), timeline: Some(id.timeline) }
    }

    /// The flags of `restore` that name this goal, whenever and wherever they are given.
    pub(crate) fn render_flags(self) -> String {
        match (self.position.zip(self.timeline), self.time) {
            (Some((position, timeline)), _) => format!("--to {}", EntryId { timeline, position }),
            (None, time) => {
                let timeline = self.timeline.map(|timeline| format!(" --timeline {timeline}")).unwrap_or_default();
                format!("--to {}{timeline}", time.map_or_else(|| "latest".to_owned(), |time| time.to_string()))
            }
        }
    }

    /// Adds `target` and `timeline` to `spec.restore` or `spec.bootstrap.recovery`.
    pub(crate) fn write_into(self, request: &mut Value) {
        if let Some(time) = self.time {
            request["target"]["time"] = json!(time.to_string());
        }
        if let Some(position) = self.position {
            request["target"]["lsn"] = json!(position.to_string());
        }
        if let Some(timeline) = self.timeline {
            request["timeline"] = json!(timeline);
        }
    }
}

impl Request {
    /// Refuses what would be carried out later, when the user no longer expects it, or would replace another request.
    pub(crate) fn check(&self, cluster: &Cluster) -> Result<()> {
        let name = cluster.name();
        Err(Error::Refused(match self {
            _ if cluster.spec.suspend == Some(true) => {
                format!("{name} is suspended, so this would be carried out later. Remove spec.suspend first.")
            }
            _ if cluster.spec.instances == 0 => format!("{name} is stopped. Raise spec.instances first."),
            Self::Annotation { key, value }
                if let Some(other) = cluster.annotation(key).filter(|other| other != value) =>
            {
                format!("{name} has another request waiting, in the annotation {key}={other:?}.")
            }
            _ => return Ok(()),
        }))
    }

    /// As a merge patch.
    pub(crate) fn build_patch(&self, cluster: &Cluster) -> Value {
        match self {
            Self::Annotation { key, value } => json!({"metadata": {"annotations": {*key: value}}}),
            Self::Restore { id, goal } => {
                let mut restore = json!({"id": id});
                goal.write_into(&mut restore);
                replace(json!({"spec": {"restore": restore}}), &cluster.json, 2)
            }
            Self::Demote { .. } => json!({"spec": {"retired": true, "instances": 0}}),
            Self::Promote(target) => {
                let (key, value) = match target {
                    PromotionTarget::Reached(time) => ("reached", time.to_string()),
                    PromotionTarget::DemotionToken(token) => ("handover", token.clone()),
                    PromotionTarget::ControlData(text) => ("controlData", text.clone()),
                };
                replace(patch_promote(&json!({key: value})), &cluster.json, 6)
            }
            Self::MoveWrites(request) => request.build_patch(),
            Self::EndMigration => json!({"spec": {"migration": null}}),
        }
    }

    /// It stands in the object and has not begun. The operator checks a refused restore again every minute.
    pub(crate) fn is_open(&self, cluster: &Cluster) -> bool {
        match self {
            Self::Annotation { key, value } => cluster.annotation(key) == Some(value),
            Self::Restore { id, .. } => {
                let is_asked = cluster.spec.restore.as_ref().is_some_and(|restore| restore.id == *id);
                let answer = cluster.status.restore.as_ref().filter(|answer| answer.id == *id);
                is_asked && answer.is_none_or(|answer| answer.phase == RestorePhase::Refused)
            }
            Self::Demote { .. } => cluster.spec.retired == Some(true) && cluster.status.handover.is_none(),
            Self::Promote(target) => {
                let stall = cluster.condition(STALLED, "True").and_then(|stall| Reason::parse(&stall.reason));
                // A token stays unless it is refused: its source has stopped, and clients wait for this promotion.
                let may_go = !matches!(target, PromotionTarget::DemotionToken(_))
                    || matches!(stall, Some(Reason::PromotionRefused | Reason::InvalidSpec));
                may_go && target.is_set(cluster) && cluster.standby().phase == StandbyPhase::Following
            }
            Self::MoveWrites(request) => request.is_open(cluster),
            // Nobody can tell how much of the migration is removed already.
            Self::EndMigration => false,
        }
    }

    pub(crate) fn build_withdrawal(&self) -> Value {
        match self {
            Self::Annotation { key, .. } => json!({"metadata": {"annotations": {*key: null}}}),
            Self::Restore { .. } => json!({"spec": {"restore": null}}),
            Self::Demote { instances } => json!({"spec": {"retired": null, "instances": instances}}),
            Self::Promote(_) => patch_promote(&Value::Null),
            Self::MoveWrites(request) => request.build_withdrawal(),
            Self::EndMigration => json!({}),
        }
    }
}

/// A merge would keep the fields of an earlier request. So from this depth on, the patch removes the fields that it does not set.
fn replace(mut patch: Value, present: &Value, depth: usize) -> Value {
    let Some(fields) = patch.as_object_mut() else { return patch };
    for (name, old) in present.as_object().into_iter().flatten() {
        match fields.get_mut(name) {
            Some(new) => *new = replace(new.take(), old, depth.saturating_sub(1)),
            None if depth == 0 => fields.extend([(name.clone(), Value::Null)]),
            None => {}
        }
    }
    patch
}

/// A patch that sets the fields which are null in `shape` to what the cluster has there, with all that the plugin does not know.
pub(crate) fn build_excerpt(shape: &Value, cluster: &Value) -> Value {
    match shape.as_object() {
        Some(fields) => {
            fields.iter().map(|(name, inner)| (name.clone(), build_excerpt(inner, &cluster[name]))).collect()
        }
        None => cluster.clone(),
    }
}

pub(crate) fn patch_promote(promote: &Value) -> Value {
    json!({"spec": {"bootstrap": {"recovery": {"target": {"standby": {"promote": promote}}}}}})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{json::Fields, objects::tests::typed};

    fn restore() -> Request {
        Request::Restore { id: "new".into(), goal: Goal { time: Some(Timestamp::UNIX_EPOCH), ..Goal::default() } }
    }

    #[test]
    fn a_restore_keeps_nothing_of_an_earlier_one() {
        let cluster = json!({"spec": {"restore": {"id": "old", "timeline": 1, "target": {"lsn": "0/1"}}}});
        let expected = json!({"id": "new", "timeline": null, "target": {"lsn": null, "time": "1970-01-01T00:00:00Z"}});
        assert_eq!(restore().build_patch(typed(&cluster)).at("spec.restore"), &expected);
        let latest =
            Request::Restore { id: "new".into(), goal: Goal { time: None, timeline: Some(2), position: None } };
        assert_eq!(
            latest.build_patch(typed(&cluster)).at("spec.restore"),
            &json!({"id": "new", "timeline": 2, "target": null})
        );
    }

    #[test]
    fn the_id_of_an_entry_replaces_an_earlier_time_with_its_position_and_timeline() {
        let cluster = json!({"spec": {"restore": {"id": "old", "target": {"time": "1970-01-01T00:00:00Z"}}}});
        let request = Request::Restore { id: "new".into(), goal: Goal::before("2:0/E02858".parse().unwrap()) };
        let expected = json!({"id": "new", "timeline": 2, "target": {"lsn": "0/E02858", "time": null}});
        assert_eq!(request.build_patch(typed(&cluster)).at("spec.restore"), &expected);
    }

    #[test]
    fn only_our_own_restore_is_taken_back_and_only_if_it_has_not_begun() {
        let is_open = |asked: &str, id: &str, phase: &str| {
            restore().is_open(typed(
                &json!({"spec": {"restore": {"id": asked}}, "status": {"restore": {"id": id, "phase": phase}}}),
            ))
        };
        assert!(is_open("new", "old", "Completed") && is_open("new", "new", "Refused"));
        assert!(!is_open("new", "new", "Stopping") && !is_open("other", "other", "Refused"));
    }

    #[test]
    fn a_demotion_is_taken_back_until_there_is_a_token_and_a_token_only_if_it_is_refused() {
        let demote = Request::Demote { instances: 3 };
        assert!(demote.is_open(typed(&json!({"spec": {"retired": true}}))));
        assert!(!demote.is_open(typed(&json!({"spec": {"retired": true}, "status": {"handover": "pgherd1-A"}}))));

        let is_open = |target: &PromotionTarget, phase: &str, stall: &str| {
            let request = Request::Promote(target.clone());
            let mut cluster = request.build_patch(typed(&Value::Null));
            let conditions = [json!({"type": "Stalled", "status": "True", "reason": stall})];
            cluster["status"] = json!({"standby": {"phase": phase}, "conditions": conditions});
            request.is_open(typed(&cluster))
        };
        let (time, token) =
            (PromotionTarget::Reached(Timestamp::UNIX_EPOCH), PromotionTarget::DemotionToken("pgherd1-A".into()));
        assert!(is_open(&time, "Following", "") && !is_open(&time, "Promoting", ""));
        assert!(is_open(&token, "Following", "PromotionRefused") && !is_open(&token, "Following", ""));
    }

    #[test]
    fn a_time_replaces_a_token() {
        let standby =
            Request::Promote(PromotionTarget::DemotionToken("pgherd1-A".into())).build_patch(typed(&Value::Null));
        let patch = Request::Promote(PromotionTarget::Reached(Timestamp::UNIX_EPOCH)).build_patch(typed(&standby));
        assert_eq!(patch.at(PROMOTE), &json!({"reached": "1970-01-01T00:00:00Z", "handover": null}));
    }

    #[test]
    fn nothing_is_asked_for_later_or_over_another_request() {
        let request = Request::Annotation { key: "a", value: "any".into() };
        let asked = |value: &str| json!({"metadata": {"annotations": {"a": value}}, "spec": {"instances": 1}});
        for cluster in
            [json!({"spec": {"instances": 1, "suspend": true}}), json!({"spec": {"instances": 0}}), asked("shop-1")]
        {
            assert_eq!(request.check(typed(&cluster)).unwrap_err().exit_code(), 5);
        }
        request.check(typed(&asked("any"))).unwrap();
    }
}
