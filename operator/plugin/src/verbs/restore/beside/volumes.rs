//! Decides whether a copy's volumes are deleted with it. A copy has no backups, so they stay if it may be the only database. Pure.

use pgherd_crds::v1alpha1::conditions::{DATA_INTACT, HISTORY_COMPLETE, PRIMARY_AVAILABLE, VOLUMES_STAY};
use serde_json::Value;

use crate::json::Fields;

/// The copy's `deletionPolicy`.
pub(super) fn decide_policy(source: &Value) -> &'static str {
    // Only a serving primary proves that the data is there. A hibernated cluster may have lost its volumes without knowing it.
    let has_data = source.condition(PRIMARY_AVAILABLE, "True").is_some();
    let is_losing =
        [DATA_INTACT, HISTORY_COMPLETE, VOLUMES_STAY].iter().any(|it| source.condition(it, "False").is_some());
    let is_going = !source.at("metadata.deletionTimestamp").is_null();
    if has_data && !is_losing && !is_going { "Delete" } else { "Retain" }
}
