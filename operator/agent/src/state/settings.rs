//! How the cluster is configured: a file that may change at any time. Reads only.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use pgherd_core::agent_api::InstanceConfig;
use tokio::sync::watch;

use crate::{
    base::{layout::Layout, status_board::Board},
    postgres::parameters::accept_parameters,
};

/// The configuration file is looked at this often. The kubelet needs up to a minute to bring a change anyway.
const RELOAD_EVERY: Duration = Duration::from_secs(2);
/// A standby's configuration brings the request to promote it, for which clients wait.
const RELOAD_STANDBY_EVERY: Duration = Duration::from_millis(200);

/// Why the configuration is not known.
#[derive(Debug, thiserror::Error)]
pub enum SettingsError {
    /// The configuration file can't be read.
    #[error("failed to read {path}")]
    Read {
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// The configuration file is not what it should be.
    #[error("failed to parse {path}: {source}")]
    Parse { path: PathBuf, source: serde_json::Error },
}

/// Reads the configuration file.
///
/// # Errors
/// [`SettingsError`] when it can't be read or parsed.
pub fn read_config(path: &Path) -> Result<InstanceConfig, SettingsError> {
    let text = fs::read(path).map_err(|source| SettingsError::Read { path: path.to_owned(), source })?;
    serde_json::from_slice(&text).map_err(|source| SettingsError::Parse { path: path.to_owned(), source })
}

/// Publishes the configuration, with parameters that PostgreSQL takes, whenever the file differs from what was `read`; keeps the last
/// good one while the file is broken. Without `read`, it publishes the first file that it can read. Never ends.
pub async fn watch_config(
    layout: Layout,
    board: Board,
    mut read: Option<InstanceConfig>,
    sender: watch::Sender<Arc<InstanceConfig>>,
) {
    loop {
        let is_standby = sender.borrow().standby.is_some();
        tokio::time::sleep(if is_standby { RELOAD_STANDBY_EVERY } else { RELOAD_EVERY }).await;
        match read_config(&layout.config) {
            Ok(config) if read.as_ref() == Some(&config) => {}
            Ok(config) => {
                read = Some(config.clone());
                sender.send_replace(Arc::new(accept_parameters(&layout, &board, config).await));
            }
            Err(error) => tracing::warn!(error = %error, "failed to read the new configuration; keeping the last one"),
        }
    }
}
