//! Decides whether a cluster needs its user. The alert `PostgresNeedsYou` and the exit code of `kubectl pgherd status` both follow this.

use k8s_openapi::jiff::{SignedDuration, Timestamp};

use crate::{
    PostgresClusterStatus, Reason,
    reasons::Urgency,
    v1alpha1::{
        conditions::{
            FAILOVER_BLOCKED, PRIMARY_AVAILABLE, READY, RECONCILING, RECOVERY_SKIPPED, REPLICAS_READY, STALLED,
        },
        postgres_cluster::RestorePhase,
        shared::Condition,
    },
};

/// A trouble that should pass by itself needs the user after this time.
const PASSES_WITHIN: SignedDuration = SignedDuration::from_mins(15);

impl PostgresClusterStatus {
    /// The words for which the user has to act, each once and in alphabetical order. An unknown word counts as one of them.
    #[must_use]
    pub fn list_needs(&self, now: Timestamp) -> Vec<String> {
        let of_conditions = self.conditions.iter().filter(|condition| self.needs_user(condition, now));
        let mut words: Vec<String> = of_conditions.map(|condition| condition.reason.clone()).collect();
        if self.restore.as_ref().is_some_and(|restore| restore.phase == RestorePhase::Refused) {
            words.push(Reason::RestoreRefused.to_string());
        }
        words.sort_unstable();
        words.dedup();
        words
    }

    /// Whether `attention` has this word.
    #[must_use]
    pub fn calls_attention_to(&self, word: &str) -> bool {
        self.attention.iter().flat_map(|words| words.split(',')).any(|shown| shown == word)
    }

    fn needs_user(&self, condition: &Condition, now: Timestamp) -> bool {
        let reason = Reason::parse(&condition.reason);
        // Neither can be otherwise before there is a database.
        if self.system_id.is_none() && matches!(reason, Some(Reason::NoBackup | Reason::PoolerFailing)) {
            return false;
        }
        let urgency = reason.map_or(Urgency::NeedsYou, |reason| reason.help().urgency);
        match (condition.type_.as_str(), condition.status.as_str()) {
            (STALLED, "True") => true,
            (STALLED | RECONCILING, _) => false,
            // If a passing trouble lasts here, the alerts on readiness and on the primary tell of it.
            (READY | PRIMARY_AVAILABLE | REPLICAS_READY, "False") | (FAILOVER_BLOCKED | RECOVERY_SKIPPED, "True") => {
                urgency == Urgency::NeedsYou
            }
            _ if !self.calls_attention_to(&condition.reason) => false,
            _ => urgency == Urgency::NeedsYou || urgency == Urgency::Passing && self.lasts(condition, now),
        }
    }

    /// A change may wait for as long as a cluster has no instances.
    fn lasts(&self, condition: &Condition, now: Timestamp) -> bool {
        let since = condition.last_transition_time.parse::<Timestamp>();
        self.wanted_instances != Some(0) && since.is_ok_and(|since| now.duration_since(since) >= PASSES_WITHIN)
    }
}
