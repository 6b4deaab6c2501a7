//! What an agent can do, according to the version that it reports. An agent keeps its version until its pod restarts.

use super::InstanceStatus;

/// Something that earlier agents can't do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Feature {
    /// The rules of `pgHba` know groups, lists and keywords, and apply to the superuser.
    HbaForms,
    /// It says which certificates it uses, and ends the sessions of a withdrawn CA.
    CaReplacement,
}

impl Feature {
    /// The first release that has it.
    fn since(self) -> [u32; 3] {
        match self {
            Self::HbaForms | Self::CaReplacement => [0, 10, 0],
        }
    }

    fn is_in(self, version: &str) -> bool {
        version.split(['.', '-', '+']).map_while(|part| part.parse::<u32>().ok()).ge(self.since())
    }
}

impl InstanceStatus {
    /// Whether this agent is new enough for the feature.
    #[must_use]
    pub fn supports(&self, feature: Feature) -> bool {
        self.agent_version.as_deref().is_some_and(|version| feature.is_in(version))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn versions_are_compared_by_their_numbers() {
        let has = |version| Feature::HbaForms.is_in(version);
        assert_eq!(["0.10.0", "0.10.1-rc.1", "1.0.0"].map(has), [true; 3]);
        assert_eq!(["0.9.0", "0.9.11", ""].map(has), [false; 3]);
    }
}
