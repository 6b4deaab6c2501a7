//! What a rollout carries from one reconcile to the next. Losing it costs time.

use std::collections::BTreeMap;

use pgherd_core::cluster::rollout::{Instance, InstanceState, progress::Progress};
use pgherd_crds::v1alpha1::postgres_cluster::RolloutStatus;
use serde_json::{Map, Value};

use super::{PlanInput, resize::Asked};

/// What is remembered about the rollout of one cluster.
#[derive(Debug, Default)]
pub struct RolloutMemory {
    pub(super) progress: Progress,
    /// Since when clients can't commit.
    away_since_ms: Option<u64>,
    /// What is being brought.
    pub(super) tried: Option<Tried>,
    pub resizes: Asked,
    /// What was decided last, over which published status: a watch may show that one for a while.
    pub(super) decided: Option<(Option<RolloutStatus>, RolloutStatus)>,
}

#[derive(Debug)]
pub(super) struct Tried {
    fields: Map<String, Value>,
    pub(super) since_ms: u64,
    /// An instance runs with them that was restarted for it.
    pub(super) is_proven: bool,
}

impl RolloutMemory {
    /// Takes in the reconcile.
    pub(super) fn observe(&mut self, input: &PlanInput<'_>, instances: &BTreeMap<String, Instance>, has_begun: bool) {
        let now_ms = input.now.monotonic_ms;
        let is_away = input.view.admitting_primary().is_none() || input.view.commits_wait();
        self.away_since_ms = is_away.then(|| self.away_since_ms.unwrap_or(now_ms));
        let fields = &input.cluster.rolled;
        let known = self.tried.take().filter(|tried| tried.fields == *fields);
        let mut tried = known.unwrap_or_else(|| Tried { fields: fields.clone(), since_ms: now_ms, is_proven: false });
        let runs = |instance: &Instance| !instance.is_outdated && instance.state == InstanceState::Settled;
        tried.is_proven |= has_begun && instances.values().any(runs);
        self.tried = Some(tried);
    }

    /// For how long clients could not commit, in milliseconds.
    pub(super) fn away_ms(&self, now_ms: u64) -> u64 {
        self.away_since_ms.map_or(0, |since| now_ms.saturating_sub(since))
    }

    /// The status to go on from.
    pub(super) fn latest(&self, published: &Option<RolloutStatus>) -> Option<RolloutStatus> {
        let decided = self.decided.as_ref().filter(|(seen, _)| seen == published);
        decided.map(|(_, decided)| decided.clone()).or_else(|| published.clone())
    }
}
