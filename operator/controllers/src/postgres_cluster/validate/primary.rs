//! The preferred place of the primary: `spec.primary`.

use std::collections::BTreeMap;

use pgherd_core::quantity::parse_spec_duration;
use pgherd_crds::PostgresClusterSpec;

use super::{
    Problems,
    pods::{find_key_fault, is_word},
};

const SELECTOR: &str = "spec.primary.preferredNodeSelector";
const DEFAULT_RETURN_MS: u64 = 300_000;
const SOONEST_RETURN_MS: u64 = 10_000;

/// `spec.primary` with its defaults.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidatedPreference {
    /// A preferred node has all of these labels.
    pub labels: BTreeMap<String, String>,
    pub return_after_ms: u64,
}

impl ValidatedPreference {
    /// The labels as `kubectl get nodes -l` takes them.
    #[must_use]
    pub fn render_labels(&self) -> String {
        Vec::from_iter(self.labels.iter().map(|(key, value)| format!("{key}={value}"))).join(",")
    }
}

pub(super) fn validate_preference(spec: &PostgresClusterSpec, problems: &mut Problems) -> Option<ValidatedPreference> {
    let primary = spec.primary.as_ref()?;
    let (labels, known_problems) = (primary.preferred_node_selector.clone(), problems.0.len());
    if labels.is_empty() {
        problems.add(SELECTOR, "is empty: name at least one label of the preferred nodes, or remove spec.primary");
    }
    for (key, value) in &labels {
        let of_value = "has a value that no label can have: write at most 63 letters, digits, '-', '_' and '.'";
        if let Some(fault) = find_key_fault(key).or_else(|| (!is_word(value)).then(|| of_value.to_owned())) {
            problems.add(format!("{SELECTOR}[\"{key}\"]"), fault);
        }
    }
    let parse = |text: &str| u64::try_from(parse_spec_duration(text).ok()?.as_millis()).ok();
    let after_ms = primary.return_after.as_deref().map_or(Some(DEFAULT_RETURN_MS), parse);
    let after_ms =
        after_ms.filter(|ms| *ms >= SOONEST_RETURN_MS).ok_or("must be a duration of 10s or longer, such as 5m");
    let return_after_ms = problems.keep("spec.primary.returnAfter", after_ms)?;
    (problems.0.len() == known_problems).then_some(ValidatedPreference { labels, return_after_ms })
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::{validate, validated};

    #[test]
    fn a_preference_that_can_not_work_is_refused_by_its_field() {
        let spec = |primary: &str| format!("{{instances: 2, storage: {{size: 1Gi}}, primary: {primary}}}");
        let good = validated(&spec("{preferredNodeSelector: {a.b/zone: north, spare: ''}}")).preference.unwrap();
        assert_eq!((good.render_labels().as_str(), good.return_after_ms), ("a.b/zone=north,spare=", 300_000));
        for (primary, field) in [
            ("{preferredNodeSelector: {}}", "spec.primary.preferredNodeSelector: is empty"),
            ("{preferredNodeSelector: {'a b': c}}", "spec.primary.preferredNodeSelector[\"a b\"]: is not a valid key"),
            ("{preferredNodeSelector: {zone: 'a,b'}}", "spec.primary.preferredNodeSelector[\"zone\"]: has a value"),
            ("{preferredNodeSelector: {zone: a}, returnAfter: 9s}", "spec.primary.returnAfter: must be"),
            ("{preferredNodeSelector: {zone: a}, returnAfter: soon}", "spec.primary.returnAfter: must be"),
        ] {
            let said = validate(&spec(primary)).unwrap_err().to_string();
            assert!(said.starts_with(field), "{said}");
        }
    }
}
