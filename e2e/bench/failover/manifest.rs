//! The manifest of a cluster for the benchmarks that need room for some data.

use pgherd_e2e::{Result, postgres::major};
use serde_json::{Value, json};

/// Completes the spec with the version and a volume of 10 GiB. The cluster's pooler may use any mode.
pub(crate) fn render_cluster(name: &str, mut spec: Value) -> Result<String> {
    (spec["version"], spec["storage"]) = (json!(major().parse::<u32>()?), json!({"size": "10Gi"}));
    let metadata = json!({"name": name, "annotations": {"pgherd.dev/accept-pooler-flaw": "CVE-2026-145683"}});
    Ok(json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "metadata": metadata, "spec": spec})
        .to_string())
}
