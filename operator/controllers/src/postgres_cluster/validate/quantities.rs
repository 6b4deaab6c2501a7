//! Sizes of volumes, requests and limits. What no pod can run with is refused; what only looks mistyped gets a warning.

use k8s_openapi::api::core::v1::ResourceRequirements;
use pgherd_core::quantity::parse_bytes;
use pgherd_crds::{PostgresClusterSpec, v1alpha1::postgres_cluster::Storage};

use super::{Problems, ValidatedStorage, pods::validate_claims};
use crate::kubernetes::resources::find_crossed;

const MEBIBYTE: u64 = 1 << 20;

/// `field` is the one that holds it.
pub(super) fn validate_storage(field: &str, storage: &Storage, problems: &mut Problems) -> ValidatedStorage {
    let (of_size, of_limit) = (format!("{field}.size"), format!("{field}.autoGrow.maxSize"));
    let parsed = problems.keep(&of_size, parse_bytes(&storage.size));
    let bytes = parsed.unwrap_or_default();
    if parsed == Some(0) {
        problems.add(&of_size, "must be more than 0, such as 10Gi");
    }
    let limit = storage.auto_grow.as_ref().map(|grow| &grow.max_size);
    let max_bytes = limit.and_then(|limit| problems.keep(&of_limit, parse_bytes(limit)));
    if max_bytes.is_some_and(|limit| limit < bytes) {
        problems.add(&of_limit, format!("must be at least {of_size} ({})", storage.size));
    }
    ValidatedStorage {
        size: storage.size.clone(),
        bytes,
        max_bytes,
        class: storage.storage_class_name.clone(),
        claims: validate_claims(field, storage, problems),
    }
}

pub(super) fn check_resources(field: &str, resources: Option<&ResourceRequirements>, problems: &mut Problems) {
    let Some(resources) = resources else { return };
    for (side, amounts) in [("limits", &resources.limits), ("requests", &resources.requests)] {
        for (name, amount) in amounts.iter().flatten() {
            let (field, text) = (format!("{field}.{side}.{name}"), amount.0.trim());
            if parse_bytes(text).is_err() {
                let example = if name == "cpu" { "500m or 2" } else { "512Mi or 2Gi" };
                problems.add(field, format!("is {text:?}, but must be a quantity such as {example}"));
            } else if let Some(why) = explain_tiny(text).filter(|_| side == "limits" && name == "memory") {
                problems.add(field, why);
            }
        }
    }
    if let Some(name) = find_crossed(resources) {
        let message = format!("is above limits.{name}: lower it, or raise the limit");
        problems.add(format!("{field}.requests.{name}"), message);
    }
}

/// Clusters run with these: a request limits nothing, and storage classes round sizes up.
pub(super) fn find_tiny_sizes(spec: &PostgresClusterSpec) -> Vec<String> {
    fn request(resources: Option<&ResourceRequirements>) -> Option<&String> {
        Some(&resources?.requests.as_ref()?.get("memory")?.0)
    }
    let max_lag = spec.failover.as_ref().and_then(|failover| failover.max_lag.as_ref());
    let sizes = [
        ("storage.size", Some(&spec.storage.size)),
        ("walStorage.size", spec.wal_storage.as_ref().map(|storage| &storage.size)),
        ("resources.requests.memory", request(spec.resources.as_ref())),
        ("pooler.resources.requests.memory", spec.pooler.as_ref().and_then(|of| request(of.resources.as_ref()))),
        (
            "replicaPooler.resources.requests.memory",
            spec.replica_pooler.as_ref().and_then(|of| request(of.resources.as_ref())),
        ),
        ("backup.resources.requests.memory", spec.backup.as_ref().and_then(|of| request(of.resources.as_ref()))),
        // A lag of a few bytes can be meant.
        ("failover.maxLag", max_lag.filter(|text| text.ends_with('m'))),
    ];
    sizes.into_iter().filter_map(|(field, text)| Some(format!("spec.{field}: {}", explain_tiny(text?)?))).collect()
}

fn explain_tiny(text: &str) -> Option<String> {
    let bytes = parse_bytes(text).ok().filter(|bytes| (1..MEBIBYTE).contains(bytes))?;
    Some(match text.strip_suffix('m') {
        Some(number) => format!("is {text}, and m means thousandths of a byte: write {number}Mi"),
        None => format!("is only {bytes} bytes: write it with the unit Mi or Gi"),
    })
}

#[cfg(test)]
mod tests {
    use crate::postgres_cluster::test_support::{validate, validated};

    #[test]
    fn resources_that_no_pod_runs_with_are_refused_with_field_and_fix() {
        for (field, place) in [
            ("spec.resources", "resources: ?"),
            ("spec.pooler.resources", "pooler: {resources: ?}"),
            ("spec.backup.resources", "backup: {objectStore: {endpoint: 'https://s3', bucket: abc}, resources: ?}"),
        ] {
            for (resources, expected) in [
                ("{limits: {memory: 1GB}}", r#"limits.memory: is "1GB", but must be a quantity such as 512Mi or 2Gi"#),
                ("{requests: {cpu: two}}", r#"requests.cpu: is "two", but must be a quantity such as 500m or 2"#),
                ("{limits: {memory: 512m}}", "limits.memory: is 512m, and m means thousandths of a byte: write 512Mi"),
                ("{limits: {memory: '512'}}", "limits.memory: is only 512 bytes: write it with the unit Mi or Gi"),
                (
                    "{limits: {cpu: 500m}, requests: {cpu: '1'}}",
                    "requests.cpu: is above limits.cpu: lower it, or raise the limit",
                ),
            ] {
                let spec = format!("{{instances: 1, storage: {{size: 1Gi}}, {}}}", place.replace('?', resources));
                assert_eq!(validate(&spec).unwrap_err().to_string(), format!("{field}.{expected}"));
            }
        }
    }

    #[test]
    fn sizes_that_work_and_look_mistyped_get_a_warning() {
        let tiny =
            "{instances: 1, storage: {size: '10'}, resources: {requests: {memory: 512m}}, failover: {maxLag: 16m}}";
        let expected = [
            "spec.storage.size: is only 10 bytes: write it with the unit Mi or Gi",
            "spec.resources.requests.memory: is 512m, and m means thousandths of a byte: write 512Mi",
            "spec.failover.maxLag: is 16m, and m means thousandths of a byte: write 16Mi",
        ];
        assert_eq!(validated(tiny).tiny_sizes, expected);
        // Kubernetes itself writes 1.2Gi like this.
        let meant = "{instances: 1, storage: {size: 1Gi}, failover: {maxLag: 8Ki}, \
                     resources: {limits: {memory: 1288490188800m}, requests: {memory: '0', cpu: 1m}}}";
        assert_eq!(validated(meant).tiny_sizes, [""; 0]);
    }
}
