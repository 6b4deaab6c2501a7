//! What was decided when the server was started, and holds until its next start: a reload must not make it wait for a restart that nobody asked
//! for, nor turn on what it can only begin with.

use std::{collections::BTreeMap, fs, io, process::Command};

use pgherd_backup::memory::observe_memory_limit;
use pgherd_core::{
    agent_api::{InstanceConfig, InstanceSize},
    postgres::{
        fitting::{fit_defaults, fit_huge_pages},
        logical_slots::{can_copy_slots, wants_copied_slots},
    },
};
use serde::{Deserialize, Serialize};

use super::{ConfigError, observe_slots, write_if_changed};
use crate::{base::layout::Layout, postgres::binaries::Binaries};

/// In the folder that is emptied when the pod goes.
const FILE_NAME: &str = "started.json";

/// Kept for the time that the server runs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(super) struct Started {
    /// The instance's size. More memory gives more shared buffers with the next start.
    pub(super) size: InstanceSize,
    /// As a standby it copies failover slots, and as a primary it has subscribers wait for standbys.
    pub(super) copies_slots: bool,
    /// The slots of these standbys.
    pub(super) standby_slots: Vec<String>,
}

impl Started {
    /// For a server that is about to be started.
    pub(super) fn observe(layout: &Layout, config: &InstanceConfig) -> Self {
        let is_without_logical = observe_slots(&layout.pgdata).is_ok_and(|slots| !slots.any_logical);
        let copies_slots = wants_copied_slots(&config.parameters, !is_without_logical) && is_able_to_copy();
        Self { size: fit_to_limit(config.size, observe_memory_limit()), copies_slots, standby_slots: Vec::new() }
    }

    /// Of the server that runs; nothing before the first start.
    pub(super) fn read(layout: &Layout) -> Self {
        let text = fs::read(layout.run.join(FILE_NAME)).unwrap_or_default();
        serde_json::from_slice(&text).unwrap_or_default()
    }

    pub(super) fn write(&self, layout: &Layout) -> Result<bool, ConfigError> {
        let path = layout.run.join(FILE_NAME);
        let text = serde_json::to_string(self).map_err(io::Error::from);
        let text = text.and_then(|text| fs::create_dir_all(&layout.run).map(|()| text));
        write_if_changed(&path, &text.map_err(|source| ConfigError { path: path.clone(), source })?)
    }

    /// The settings that fit its size, with the parameters as they are now.
    pub(super) fn fit(&self, config: &InstanceConfig, segment_bytes: Option<u64>) -> BTreeMap<String, String> {
        let mut fitted = fit_defaults(self.size, segment_bytes, &config.parameters);
        fitted.extend(fit_huge_pages(self.size, &config.parameters));
        fitted
    }
}

/// A policy or an autoscaler may have given the container less memory than the spec says.
fn fit_to_limit(size: InstanceSize, limit: Option<u64>) -> InstanceSize {
    InstanceSize { memory: size.memory.map(|memory| memory.min(limit.unwrap_or(memory))), ..size }
}

/// The data tells the major version alone. Only asked where there is logical replication: it takes a few milliseconds.
fn is_able_to_copy() -> bool {
    let Ok(binaries) = Binaries::observe() else { return false };
    let output = Command::new(binaries.program("postgres")).arg("--version").output();
    output.is_ok_and(|output| can_copy_slots(&String::from_utf8_lossy(&output.stdout)))
}

#[cfg(test)]
mod tests {
    use pgherd_core::agent_api::Bootstrap;

    use super::*;

    #[test]
    fn another_size_holds_from_the_next_start_on_and_what_the_user_sets_at_once() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout { run: folder.path().join("run"), pgdata: folder.path().into(), ..Layout::pod() };
        let mut config = InstanceConfig::new("shop", "db", 1, Bootstrap::Initdb);
        let fit = |config: &InstanceConfig| Started::read(&layout).fit(config, None);
        assert!(!fit(&config).contains_key("shared_buffers"));
        for (memory, expected) in [(1_u64 << 30, "256MB"), (2 << 30, "512MB")] {
            config.size.memory = Some(memory);
            Started::observe(&layout, &config).write(&layout).unwrap();
            config.size.memory = Some(64 << 30);
            assert_eq!(fit(&config)["shared_buffers"], expected);
        }
        config.parameters.insert("shared_buffers".to_owned(), "1GB".to_owned());
        assert!(!fit(&config).contains_key("shared_buffers"));
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn the_buffers_fit_the_real_limit_if_the_spec_names_more_memory() {
        let folder = tempfile::tempdir().unwrap();
        let layout = Layout { pgdata: folder.path().into(), ..Layout::pod() };
        let mut config = InstanceConfig::new("shop", "db", 1, Bootstrap::Initdb);
        assert_eq!(Started::observe(&layout, &config).size.memory, None);
        config.size.memory = Some(1 << 60);
        assert_eq!(Started::observe(&layout, &config).size.memory, observe_memory_limit());
    }

    #[test]
    fn huge_pages_are_off_unless_the_server_started_with_a_limit_or_the_user_sets_them() {
        let mut config = InstanceConfig::new("shop", "db", 1, Bootstrap::Initdb);
        config.size.has_huge_pages = true;
        let (without_limit, with_limit) = (Started::default(), Started { size: config.size, ..Started::default() });
        assert_eq!(without_limit.fit(&config, None)["huge_pages"], "off");
        assert_eq!(with_limit.fit(&config, None).get("huge_pages"), None);
        config.parameters.insert("Huge_Pages".to_owned(), "try".to_owned());
        assert_eq!(without_limit.fit(&config, None).get("huge_pages"), None);
    }
}
