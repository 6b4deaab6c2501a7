//! Chooses which admission rules of `e2e/cluster/rules.yaml` hold in a namespace.

use crate::{Result, kubectl::kubectl};

/// The label by which the rules' bindings select a namespace.
pub(crate) const LABEL: &str = "pgherd.dev/rules";

/// The lines of a spec with which a cluster meets [`Rules::All`].
pub const SETTINGS: &str = "  inheritedMetadata: {labels: {team: shop}}\n  resources: {requests: {cpu: 10m, memory: 128Mi}, limits: {memory: 1Gi}}\n";

/// A set of rules.
#[derive(Clone, Copy, Debug)]
pub enum Rules {
    /// For an earlier operator, which does not meet them.
    Off,
    /// Those that pgherd meets with any manifest. Every test's namespace begins with them.
    Common,
    /// Also those that need [`SETTINGS`].
    All,
}

impl Rules {
    /// The value of [`LABEL`]. No rule holds while the tests run an earlier operator, or with `PGHERD_E2E_RULES=off`.
    pub(crate) fn label(self) -> &'static str {
        let is_off = std::env::var_os("PGHERD_E2E_EARLIER").is_some()
            || std::env::var("PGHERD_E2E_RULES").is_ok_and(|value| value == "off");
        match self {
            Self::Common if !is_off => "common",
            Self::All if !is_off => "all",
            _ => "none",
        }
    }

    /// Makes these rules hold in the namespace.
    ///
    /// # Errors
    /// kubectl failed.
    pub async fn enforce(self, namespace: &str) -> Result<()> {
        let label = format!("{LABEL}={}", self.label());
        kubectl(namespace, &["label", "namespace", namespace, "--overwrite", &label]).await.map(drop)
    }
}
