//! The poolers' ConfigMap. It is watched, because the mounted copy can be a minute late.

use std::{collections::BTreeMap, fs, io, path::Path};

use futures::StreamExt;
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    runtime::{WatchStreamExt, watcher},
};
use pgherd_core::agent_api::{ParameterRecord, PoolerConfig, PoolerPeers, paths};
use serde::de::DeserializeOwned;
use tokio::sync::watch;

/// A watch that died silently is replaced after this.
const WATCH_SECONDS: u32 = 30;

/// What the operator tells the poolers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Listing {
    pub(super) config: PoolerConfig,
    pub(super) peers: PoolerPeers,
    pub(super) record: ParameterRecord,
}

impl Listing {
    pub(super) fn read_mounted() -> io::Result<Self> {
        let mut files = BTreeMap::new();
        for key in [PoolerConfig::KEY, PoolerPeers::KEY, ParameterRecord::KEY] {
            match fs::read_to_string(Path::new(paths::POOLER_CONFIG).with_file_name(key)) {
                Ok(text) => _ = files.insert(key.to_owned(), text),
                Err(error) if error.kind() == io::ErrorKind::NotFound => {}
                Err(error) => return Err(error),
            }
        }
        Self::parse(&files)
    }

    fn parse(files: &BTreeMap<String, String>) -> io::Result<Self> {
        let config = parse_file(files, PoolerConfig::KEY)?;
        Ok(Self {
            config: config.ok_or_else(|| io::Error::other(format!("the ConfigMap lacks {}", PoolerConfig::KEY)))?,
            peers: parse_file(files, PoolerPeers::KEY)?.unwrap_or_default(),
            record: parse_file(files, ParameterRecord::KEY)?.unwrap_or_default(),
        })
    }
}

fn parse_file<T: DeserializeOwned>(files: &BTreeMap<String, String>, key: &str) -> serde_json::Result<Option<T>> {
    files.get(key).map(|text| serde_json::from_str(text)).transpose()
}

/// Follows the ConfigMap `name`.
pub(super) async fn watch_listing(api: Api<ConfigMap>, name: String, listing: watch::Sender<Listing>) {
    let config = watcher::Config::default().timeout(WATCH_SECONDS).fields(&format!("metadata.name={name}"));
    let mut maps = Box::pin(watcher(api, config).default_backoff().applied_objects());
    while let Some(map) = maps.next().await {
        match map.map(|map| Listing::parse(&map.data.unwrap_or_default())) {
            Ok(Ok(listed)) => _ = listing.send_replace(listed),
            Ok(Err(error)) => tracing::warn!(%error, name, "failed to parse the poolers' ConfigMap"),
            Err(error) => tracing::warn!(%error, name, "failed to watch the poolers' ConfigMap"),
        }
    }
}
