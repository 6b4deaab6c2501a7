//! Which Kubernetes this is, as `e2e/with/cluster.sh` says it in the environment. It asks no cluster.

use std::env;

use crate::Result;

/// Refuses a `KUBECONFIG` that `make cluster-up` did not choose: it may be production.
///
/// # Errors
/// The program was not started by `e2e/with/cluster.sh`.
pub fn require_chosen() -> Result<()> {
    match env::var_os("PGHERD_ENGINE") {
        Some(_) => Ok(()),
        None => Err("this changes the cluster of KUBECONFIG: run it by make, or by e2e/with/cluster.sh".into()),
    }
}

/// True on a cluster of the user's. Its nodes and its namespaces must be left alone.
#[must_use]
pub fn is_external() -> bool {
    env::var("PGHERD_ENGINE").is_ok_and(|engine| engine == "external")
}

/// True if the nodes and their containers are processes of this machine.
#[must_use]
pub fn is_embedded() -> bool {
    env::var("PGHERD_ENGINE").is_ok_and(|engine| engine == "embedded")
}

/// YAML with its `localhost/` images named as the nodes can pull them.
#[must_use]
pub fn with_registry(yaml: &str) -> String {
    let registry = env::var("PGHERD_REGISTRY").unwrap_or_else(|_| "localhost".into());
    yaml.replace(": localhost/", &format!(": {registry}/"))
}
