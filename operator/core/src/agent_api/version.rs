//! The only place that tells whether an agent is too old for this operator. An agent keeps its version until its pod restarts.
//!
//! The status of an outdated agent lacks fields, so it proves nothing that a deletion needs.

use super::InstanceStatus;

/// The previous release. `make drift` compares it with the changelog.
const OLDEST_SUPPORTED: [u32; 3] = [0, 12, 0];

fn is_supported(version: &str) -> bool {
    version.split(['.', '-', '+']).map_while(|part| part.parse::<u32>().ok()).ge(OLDEST_SUPPORTED)
}

impl InstanceStatus {
    /// Whether the agent is older than the oldest supported release, or does not say its version.
    #[must_use]
    pub fn is_agent_outdated(&self) -> bool {
        !self.agent_version.as_deref().is_some_and(is_supported)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        assert_eq!(
            ["0.12.0", "0.12.1-rc.1", "0.13.0", "1.0.0", env!("CARGO_PKG_VERSION")].map(is_supported),
            [true; 5]
        );
        assert_eq!(["0.11.0", "0.11.12", "0.9.0", ""].map(is_supported), [false; 4]);
    }
}
