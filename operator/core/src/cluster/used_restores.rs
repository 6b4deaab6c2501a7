//! The ids of the restores in place that must not run again (I19). Pure.
//!
//! The register carries the ids to every agent, and each agent keeps them on its volume. A register that has lost them gets them back from
//! the agents.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::register::{Register, Term};

/// Only so many ids are kept, because the size of a Lease is limited.
const MAX_IDS: usize = 500;

/// The ids of restores that have begun or were ignored. Each has the term in which it was noted, which tells the oldest one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct UsedRestores(BTreeMap<String, Term>);

impl UsedRestores {
    /// No id is known.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// This id must not begin another restore.
    #[must_use]
    pub fn contains(&self, id: &str) -> bool {
        self.0.contains_key(id)
    }

    /// These ids and `id`.
    #[must_use]
    pub fn with(mut self, id: &str, term: Term) -> Self {
        self.0.entry(id.to_owned()).or_insert(term);
        if self.0.len() > MAX_IDS
            && let Some(oldest) = self.0.iter().min_by_key(|(_, term)| **term).map(|(id, _)| id.clone())
        {
            self.0.remove(&oldest);
        }
        self
    }

    /// These ids and those of `other`.
    #[must_use]
    pub fn union(self, other: &Self) -> Self {
        other.0.iter().fold(self, |all, (id, term)| all.with(id, *term))
    }
}

impl Register {
    /// All ids that the register names, including those of its last restores.
    #[must_use]
    pub fn list_used_restores(&self) -> UsedRestores {
        let earlier = self.earlier_restore.iter().map(|restore| &restore.id);
        let ids = earlier.chain(self.restore.iter().map(|entry| &entry.id));
        ids.fold(self.used_restores.clone(), |all, id| all.with(id, self.term))
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_register_without_the_list_names_its_last_two_restores() {
        let register = json!({"term": 3, "sealTerm": 3, "restore": {"id": "b"},
            "earlierRestore": {"id": "a", "term": 2, "leftTimeline": 1}});
        let used = serde_json::from_value::<Register>(register).unwrap().list_used_restores();
        assert_eq!(json!(used), json!({"a": 3, "b": 3}));
    }

    #[test]
    fn a_full_list_drops_its_oldest_id_and_an_old_volume_does_not_bring_it_back() {
        let old = UsedRestores::default().with("oldest", Term(0));
        let full = (1..=MAX_IDS as u64).fold(old.clone(), |all, n| all.with(&n.to_string(), Term(n)));
        assert!(!full.contains("oldest") && full.contains("1"));
        assert_eq!(full.clone().union(&old), full);
        assert_eq!(old.union(&full), full);
    }
}
