//! `spec.monitoring`: metrics of PostgreSQL itself.

use pgherd_crds::{PostgresClusterSpec, v1alpha1::shared::KeyReference};

use super::Problems;

/// What is asked for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidatedMonitoring {
    /// A PodMonitor leads a Prometheus to the instances.
    pub pod_monitor: bool,
    /// Keys of ConfigMaps with queries of the user's.
    pub queries: Vec<KeyReference>,
}

/// What the instances are to serve.
pub(super) fn validate_monitoring(spec: &PostgresClusterSpec, problems: &mut Problems) -> Option<ValidatedMonitoring> {
    let monitoring = spec.monitoring.as_ref()?;
    let queries: Vec<KeyReference> =
        monitoring.queries.iter().flatten().map(|source| source.config_map_key_ref.clone()).collect();
    for (index, reference) in queries.iter().enumerate() {
        let field = format!("spec.monitoring.queries[{index}].configMapKeyRef");
        if !is_object_name(&reference.name) {
            let message = format!("\"{}\" is not a valid ConfigMap name: use a-z, 0-9, '.' and '-'", reference.name);
            problems.add(format!("{field}.name"), message);
        }
        if let Some(first) = queries[..index].iter().position(|before| before == reference) {
            problems.add(field, format!("is the same as that of queries[{first}]: leave one out"));
        }
    }
    Some(ValidatedMonitoring { pod_monitor: monitoring.pod_monitor.unwrap_or(false), queries })
}

/// What the API server takes: anything else would be another path.
fn is_object_name(name: &str) -> bool {
    let ends = |c: Option<char>| c.is_some_and(|c| c.is_ascii_lowercase() || c.is_ascii_digit());
    name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || ".-".contains(c))
        && ends(name.chars().next())
        && ends(name.chars().last())
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::{validate, validated};

    fn with(monitoring: &str) -> String {
        format!("{{instances: 1, storage: {{size: 1Gi}}, monitoring: {monitoring}}}")
    }

    #[test]
    fn metrics_are_off_until_they_are_asked_for() {
        assert_eq!(validated("{instances: 1, storage: {size: 1Gi}}").monitoring, None);
        let monitoring = validated(&with("{}")).monitoring.unwrap();
        assert!(!monitoring.pod_monitor && monitoring.queries.is_empty());
    }

    #[test]
    fn a_name_that_is_none_and_a_key_that_is_there_twice_are_refused_with_their_field() {
        let entry = |name: &str| format!("{{configMapKeyRef: {{name: {name}, key: q.yaml}}}}");
        let spec =
            with(&format!("{{queries: [{}, {}, {}]}}", entry("shop"), entry("../secrets/shop-ca"), entry("shop")));
        let refused = validate(&spec).unwrap_err().to_string();
        assert!(
            refused.contains("queries[1].configMapKeyRef.name: \"../secrets/shop-ca\" is not a valid"),
            "{refused}"
        );
        assert!(refused.contains("queries[2].configMapKeyRef: is the same as that of queries[0]"), "{refused}");
        assert!(!refused.contains("queries[0].configMapKeyRef"), "{refused}");
    }
}
