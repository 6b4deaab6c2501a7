//! Conditions of Backups, BackupSchedules and PostgresRoles: between the API's form and core's merge. Pure.

use jiff::Timestamp;
use pgherd_core::conditions::{Condition as CoreCondition, merge_conditions};
use pgherd_crds::{Reason, v1alpha1::shared::Condition};

use crate::clock::render_seconds;

/// A condition to publish.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewCondition {
    pub type_: &'static str,
    /// `True` or `False`.
    pub holds: bool,
    /// One word in PascalCase.
    pub reason: String,
    pub message: String,
}

impl NewCondition {
    pub fn new(type_: &'static str, holds: bool, reason: Reason, message: impl Into<String>) -> Self {
        Self { type_, holds, reason: reason.to_string(), message: message.into() }
    }

    /// The published condition of this type, as it is.
    #[must_use]
    pub fn published(type_: &'static str, conditions: &[Condition]) -> Option<Self> {
        let found = conditions.iter().find(|condition| condition.type_ == type_)?;
        Some(Self {
            type_,
            holds: found.status == "True",
            reason: found.reason.clone(),
            message: found.message.clone(),
        })
    }
}

/// `new` in its order, each with the transition time of the published condition if its status stays. What can't be
/// parsed of the published ones counts as absent.
#[must_use]
pub fn build_conditions(
    old: &[Condition],
    new: impl IntoIterator<Item = NewCondition>,
    generation: Option<i64>,
    now: Timestamp,
) -> Vec<Condition> {
    let old: Vec<CoreCondition> = old.iter().filter_map(parse_condition).collect();
    let new = new.into_iter().map(|new| CoreCondition {
        type_: new.type_.to_owned(),
        status: if new.holds { "True" } else { "False" }.to_owned(),
        reason: new.reason,
        message: new.message,
        observed_generation: generation,
        last_transition: now,
    });
    merge_conditions(&old, new.collect(), now).into_iter().map(render_condition).collect()
}

fn parse_condition(condition: &Condition) -> Option<CoreCondition> {
    Some(CoreCondition {
        type_: condition.type_.clone(),
        status: condition.status.clone(),
        reason: condition.reason.clone(),
        message: condition.message.clone(),
        observed_generation: condition.observed_generation,
        last_transition: condition.last_transition_time.parse().ok()?,
    })
}

fn render_condition(condition: CoreCondition) -> Condition {
    Condition {
        type_: condition.type_,
        status: condition.status,
        reason: condition.reason,
        message: condition.message,
        last_transition_time: render_seconds(condition.last_transition),
        observed_generation: condition.observed_generation,
    }
}
