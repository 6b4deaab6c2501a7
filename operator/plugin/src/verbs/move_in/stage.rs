//! The names of a move's objects, and how far the move is. Pure.

use serde_json::Value;

use super::source::{self, FENCE, MARK};
use crate::{
    error::{Error, Result},
    json::Fields,
    objects::{Cluster, Text},
    request::PROMOTE,
};

pub(super) struct Names {
    pub old: String,
    pub new: String,
    /// The login by which the clusters follow each other.
    pub role: String,
    /// The Secret with the password of that login.
    pub login_secret: String,
}

impl Names {
    pub(super) fn new(old: &str, suffix: &str) -> Self {
        let new = format!("{old}-{suffix}");
        let (role, login_secret) = (format!("mover_{}", new.replace('-', "_")), format!("{new}-mover"));
        Self { old: old.to_owned(), new, role, login_secret }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum MoveStage {
    /// The source takes the writes.
    Serving,
    /// This verb has fenced the source, and the promotion is not complete.
    Stopped,
    /// The new cluster takes the writes, and the source is still fenced.
    Promoted,
    /// The source's spec makes it a replica of the new cluster.
    Demoted,
}

impl MoveStage {
    /// The steps that follow the preparation.
    pub(super) fn describe_rest(self, Names { old, new, .. }: &Names) -> Vec<String> {
        let steps = [
            format!("Stop {old} with CloudNativePG's fence. Writes pause."),
            format!("Promote {new} once it has proved that it has every commit. If it can't, start {old} again."),
            format!("Make {old} a replica of {new}, with the settings that it needs for that."),
            format!("Wait until {old} replays the commits of {new}."),
        ];
        let done = match self {
            Self::Serving => 0,
            Self::Stopped => 1,
            Self::Promoted => 2,
            Self::Demoted => 3,
        };
        steps.into_iter().skip(done).collect()
    }
}

/// Refuses every state that this verb can't have left behind, because either side may have the newer data there.
pub(super) fn decide_stage(names: &Names, old: &Value, new: Option<&Cluster>) -> Result<MoveStage> {
    let Names { old: old_name, new: new_name, .. } = names;
    let is_promoted = new.is_some_and(|new| new.status.system_id.given().is_some());
    let follows = |new: &Cluster| new.spec.source_server_secret().is_some();
    let is_stopped = source::is_fenced(old) && source::read_mark(old).is_some_and(|(target, _)| target == new_name);
    Err(Error::Refused(match new {
        _ if is_promoted && source::is_replica_of(old, new_name) => return Ok(MoveStage::Demoted),
        _ if old.at("spec.replica.enabled") == true || old.given("spec.replica.primary").is_some() => {
            format!(
                "{old_name} has spec.replica, so it follows another cluster or may do so. Move the primary cluster, without that field."
            )
        }
        _ if is_promoted && is_stopped => return Ok(MoveStage::Promoted),
        _ if is_promoted => format!(
            "{new_name} has a database of its own, and {old_name} is not stopped for a move to it. Either may have commits that the \
             other lacks, so both stay as they are. For a new move, choose another --suffix."
        ),
        Some(new) if !follows(new) => {
            format!("{new_name} exists, and follows no running server. Choose another --suffix.")
        }
        Some(_) if is_stopped => return Ok(MoveStage::Stopped),
        None if is_stopped => format!(
            "{old_name} was stopped for a move to {new_name}, which is gone. If that has never taken writes, remove the annotations \
             {FENCE} and {MARK} from {old_name}."
        ),
        _ if source::has_any_fence(old) => match source::read_mark(old) {
            Some((target, _)) if target != new_name => {
                format!("{old_name} is stopped for a move to {target}. Give the --suffix of that move.")
            }
            _ => format!("somebody has fenced instances of {old_name}. Remove its annotation {FENCE} first."),
        },
        Some(new) if new.promote().is_some() => {
            format!("{new_name} has a promotion waiting, although {old_name} is not stopped. Remove {PROMOTE} first.")
        }
        _ => return Ok(MoveStage::Serving),
    }))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::tests::typed;

    fn decide(old: &Value, new: Option<&Value>) -> std::result::Result<MoveStage, String> {
        decide_stage(&Names::new("shop", "pg"), old, new.map(typed)).map_err(|error| error.to_string())
    }

    fn standby(promote: &Value) -> Value {
        let recovery =
            json!({"from": {"connectionSecretRef": {"name": "a"}}, "target": {"standby": {"promote": promote}}});
        json!({"spec": {"bootstrap": {"recovery": recovery}}})
    }

    #[test]
    fn each_state_that_an_interruption_leaves_has_its_stage() {
        let (serving, fenced) = (json!({}), source::build_fence("shop-pg", "1"));
        let (following, asked) = (standby(&Value::Null), standby(&json!({"controlData": "a"})));
        let promoted = json!({"status": {"systemId": "7"}});
        let demoted = json!({"spec": {"replica": {"enabled": true, "source": "shop-pg"}}});
        for (old, new, stage) in [
            (&serving, None, MoveStage::Serving),
            (&serving, Some(&following), MoveStage::Serving),
            (
                &json!({"metadata": {"annotations": {FENCE: "[]", MARK: "shop-pg/1"}}}),
                Some(&following),
                MoveStage::Serving,
            ),
            (&fenced, Some(&following), MoveStage::Stopped),
            (&fenced, Some(&asked), MoveStage::Stopped),
            (&fenced, Some(&promoted), MoveStage::Promoted),
            (&demoted, Some(&promoted), MoveStage::Demoted),
        ] {
            assert_eq!(decide(old, new), Ok(stage), "{old}");
        }
    }

    #[test]
    fn a_source_that_may_have_the_newer_data_is_never_demoted_and_a_foreign_fence_is_never_lifted() {
        let (following, promoted) = (standby(&Value::Null), json!({"status": {"systemId": "7"}}));
        let handed_back = json!({"spec": {"replica": {"enabled": false, "source": "shop-pg"}}});
        let fenced_by_hand = json!({"metadata": {"annotations": {FENCE: r#"["*"]"#}}});
        for (old, new, words) in [
            (&handed_back, Some(&promoted), "both stay as they are"),
            (&json!({"metadata": {"annotations": {MARK: "shop-pg/1"}}}), Some(&promoted), "both stay as they are"),
            (&fenced_by_hand, Some(&promoted), "both stay as they are"),
            (&fenced_by_hand, Some(&following), "somebody has fenced"),
            (&source::build_fence("shop-other", "1"), Some(&following), "a move to shop-other"),
            (&source::build_fence("shop-pg", "1"), None, "which is gone"),
            (
                &json!({"spec": {"replica": {"enabled": true, "source": "shop-pg"}}}),
                Some(&following),
                "has spec.replica",
            ),
            (&json!({}), Some(&standby(&json!({"reached": "a"}))), "promotion waiting"),
            (&json!({}), Some(&json!({"spec": {}})), "follows no running server"),
        ] {
            assert!(decide(old, new).is_err_and(|why| why.contains(words)), "{old}: {:?}", decide(old, new));
        }
    }
}
