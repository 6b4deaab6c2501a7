//! What a primary has that no replica would have after a switchover: the rows of unlogged tables, and logical slots without a usable copy.
//! What is not known counts as a loss (I27). Pure.

use std::collections::BTreeMap;

use super::view::ClusterView;
use crate::{
    agent_api::{InstanceStatus, UNLOGGED_NAMED},
    postgres::logical_slots::copies::list_unproven,
};

/// What a switchover does about such data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataRule {
    /// It does not begin while it could lose any.
    Keep,
    /// It waits for a limited time until its target has copies of the failover slots, and gives up the rest.
    AwaitSlotCopies,
    /// It does not wait, because a person, a drain or a deletion is waiting for it.
    GiveUp,
}

/// Says what a switchover to `replica` could lose. None only if it is known to lose nothing. Without a replica, no slot has a copy.
#[must_use]
pub fn find_loss(primary: &InstanceStatus, replica: Option<&InstanceStatus>) -> Option<String> {
    let slots = list_unproven(primary, replica);
    let of_slots = (!slots.is_empty()).then(|| format!("lose the logical replication slots {}", slots.join(", ")));
    // A primary that can't say has no such rows if its replica has no such table. So the first rollout from 0.12.0 still switches over.
    let used = primary.health.used_unlogged_relations().or_else(|| replica?.health.unlogged_relations());
    let of_tables = match used {
        Some([]) => None,
        Some(names) => Some(format!("empty the unlogged tables {}", render_relations(names))),
        None if primary.health.unlogged.is_none() => {
            Some(format!("empty unlogged tables, which {} reports only after its next restart", primary.pod))
        }
        None => Some(format!("empty unlogged tables, which {} can't list at present", primary.pod)),
    };
    let losses = Vec::from_iter(of_tables.into_iter().chain(of_slots));
    (!losses.is_empty()).then(|| format!("a switchover could {}", losses.join(", and ")))
}

/// Says what a switchover could lose, if no replica can take over without a loss. `barred` has the pods that must not become primary.
#[must_use]
pub fn find_unavoidable_loss(view: &ClusterView<'_>, barred: &BTreeMap<String, String>) -> Option<String> {
    let primary = view.admitting_primary()?;
    let is_eligible = |it: &&InstanceStatus| !barred.contains_key(&it.pod) && it.health.checksum_failures == 0;
    let replicas = view.others().filter(is_eligible);
    let losses: Option<Vec<String>> = replicas.map(|replica| find_loss(primary, Some(replica))).collect();
    losses?.into_iter().next().or_else(|| find_loss(primary, None))
}

/// A list of an [`crate::agent_api::UnloggedReport`], for people.
#[must_use]
pub fn render_relations(names: &[String]) -> String {
    format!("{}{}", names.join(", "), if names.len() >= UNLOGGED_NAMED { " and perhaps more" } else { "" })
}
