//! The record of the preference as `status.preference` holds it.

use pgherd_core::cluster::place::{Failures, PlaceRecord};
use pgherd_crds::v1alpha1::postgres_cluster::{NodeFailures, PreferenceStatus};

use crate::{clock::render_seconds, postgres_cluster::validate::ValidatedPreference};

/// A new selector is a later request than the user's last switchover, so it ends that choice.
pub(super) fn read_record(stored: Option<&PreferenceStatus>, preference: &ValidatedPreference) -> PlaceRecord {
    let Some(stored) = stored else { return PlaceRecord::default() };
    let read =
        |it: &NodeFailures| Some((it.node.clone(), Failures { count: it.count, last_at: it.last_at.parse().ok()? }));
    PlaceRecord {
        pod: stored.pod.clone(),
        node: stored.node.clone(),
        is_requested: stored.switchover_requested,
        is_chosen: stored.chosen_by_user && stored.node_selector == preference.labels,
        failures: stored.failures.iter().filter_map(read).collect(),
    }
}

pub(super) fn write_record(record: &PlaceRecord, preference: &ValidatedPreference) -> PreferenceStatus {
    let write = |(node, it): (&String, &Failures)| NodeFailures {
        node: node.clone(),
        count: it.count,
        last_at: render_seconds(it.last_at),
    };
    PreferenceStatus {
        node_selector: preference.labels.clone(),
        pod: record.pod.clone(),
        node: record.node.clone(),
        switchover_requested: record.is_requested,
        chosen_by_user: record.is_chosen,
        failures: record.failures.iter().map(write).collect(),
    }
}
