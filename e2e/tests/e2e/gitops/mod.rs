//! Tests of examples/argocd under the real Argo CD, which `make e2e-gitops` starts for them. They run beside each other.

mod application;
mod charts;
mod empty_start;
mod flux;
mod lost_namespace;
mod repository;
mod reverts;
mod shop;

use pgherd_e2e::{Result, kubectl::root};
use serde_json::Value;

use crate::together::manual::parse_documents;

/// The objects in a file of examples/argocd.
fn read_example<const N: usize>(file: &str) -> Result<[Value; N]> {
    let objects = parse_documents(&std::fs::read_to_string(root().join("examples/argocd").join(file))?)?;
    objects.try_into().map_err(|_| format!("{file} does not have {N} objects").into())
}
