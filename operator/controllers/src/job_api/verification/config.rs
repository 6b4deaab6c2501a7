//! What the controller tells a Job of verification. Names no secret, only the folders that secrets are mounted at.

use std::path::PathBuf;

use pgherd_core::backup::record::BackupLocation;
use serde::{Deserialize, Serialize};

/// What one run verifies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct VerifyJobConfig {
    /// The backup, by its id.
    pub location: BackupLocation,
    /// The Backup's name.
    pub backup: String,
    /// Its UID: a Backup made again under the same name gets no status from this run.
    pub backup_uid: String,
    /// The backup is read and checked, and not restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_reads: bool,
    /// Where it is restored to.
    pub data: PathBuf,
    /// Where the server's unix socket goes.
    pub sockets: PathBuf,
    /// `shared_preload_libraries` of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preload: Option<String>,
    /// `spec.backup.parallelism`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parallelism: Option<u32>,
    /// Where the statements run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// Statements that must each return a single true.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statements: Vec<String>,
}

/// What one run of a scheduled dump does.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpJobConfig {
    /// The backup, and how it is restored. It has no statements.
    pub restore: VerifyJobConfig,
    /// What is done with it.
    #[serde(rename = "order")]
    pub request: DumpRequest,
}

/// `spec.dump` of a schedule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpRequest {
    /// The schedule's name.
    pub schedule: String,
    /// None for all.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub databases: Option<Vec<String>>,
    /// None to keep all dumps.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_last: Option<u32>,
}
