//! The files of pg_dump in the store. A dump is a folder with the objects of its files, and a record that is written last. Without that
//! record it is never listed. `docs/backup-format.md` describes the format.

mod prune;
mod read;
mod write;

use pgherd_core::backup::record::{ClusterLocation, EncryptionRecord};
use serde::{Deserialize, Serialize};

pub use self::{prune::prune_dumps, read::read_file, write::DumpWriter};
use pgherd_encryption::keys::KeyError;

use crate::{
    catalog::list_systems,
    create::BackupError,
    layout::ObjectKind,
    store::{ObjectStore, StoreError},
};

/// The version of `dump.json`.
const FORMAT: u32 = 1;

/// `dump.json`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpRecord {
    pub format: u32,
    /// The schedule's name, and the time at which the dump began.
    pub id: String,
    pub schedule: String,
    pub system_id: String,
    /// The backup that was restored for it.
    pub backup_id: String,
    /// The end of that backup, in RFC 3339. All files have the data of this moment.
    pub data_time: String,
    /// As `server_version_num`.
    pub server_version: u32,
    pub files: Vec<DumpFile>,
    /// The databases that could not be dumped, and so have no file. The errors are left out, because they can quote rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub failed_databases: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub encryption: Option<EncryptionRecord>,
}

/// What one run of pg_dump or pg_dumpall has printed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpFile {
    /// None for the file with the roles.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    pub bytes: u64,
    pub sha256: String,
    /// The file is the content of these objects, in this order.
    pub objects: Vec<DumpObject>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DumpObject {
    /// Its name in the dump's folder.
    pub name: String,
    /// The bytes of the file that it holds.
    pub bytes: u64,
    /// Its size in the store, which is larger if it is encrypted.
    pub stored_bytes: u64,
}

/// Why a dump can't be written, read or deleted.
#[derive(Debug, thiserror::Error)]
pub enum DumpError {
    #[error("a request to the object store failed")]
    Store(#[from] StoreError),
    #[error("failed to upload a file")]
    Upload(#[source] Box<BackupError>),
    #[error(transparent)]
    Key(#[from] KeyError),
    #[error("failed to {0}")]
    Io(&'static str, #[source] std::io::Error),
    #[error("the object {key} can't be used: {problem}")]
    Damaged { key: String, problem: String },
}

impl From<BackupError> for DumpError {
    fn from(error: BackupError) -> Self {
        Self::Upload(Box::new(error))
    }
}

/// The dumps in a store.
#[derive(Debug, Default)]
pub struct Dumps {
    /// The complete ones, the oldest first.
    pub records: Vec<DumpRecord>,
    /// Why the records of the others can't be read.
    pub unreadable: Vec<DumpError>,
}

/// The dumps of this database, or without a system identifier those of all databases that the cluster has had.
pub async fn list_dumps(store: &ObjectStore, location: &ClusterLocation) -> Result<Dumps, DumpError> {
    let systems = if location.system_id.is_empty() {
        list_systems(store, &location.root()).await?
    } else {
        vec![location.system_id.clone()]
    };
    let mut dumps = Dumps::default();
    for system_id in systems {
        let location = ClusterLocation { system_id, ..location.clone() };
        for (key, _) in store.list(&ObjectKind::DumpRecord.folder(&location)).await? {
            let Some(id) = ObjectKind::DumpRecord.find_name(&location, &key) else { continue };
            // It may have been deleted since the listing.
            let Some(body) = store.get_at_most(&key, ObjectKind::DumpRecord.max_bytes()).await? else { continue };
            match parse_record(&body, &location, id) {
                Ok(record) => dumps.records.push(record),
                Err(problem) => dumps.unreadable.push(DumpError::Damaged { key, problem }),
            }
        }
    }
    dumps.records.sort_by_key(|record| {
        (record.data_time.parse::<jiff::Timestamp>().ok(), record.id.rsplit('-').next().map(str::to_owned))
    });
    Ok(dumps)
}

fn parse_record(body: &[u8], location: &ClusterLocation, id: &str) -> Result<DumpRecord, String> {
    let record: DumpRecord = serde_json::from_slice(body).map_err(|error| error.to_string())?;
    if record.format != FORMAT {
        return Err(format!("it has the format {}, which needs a newer pgherd", record.format));
    }
    if record.id != id || record.system_id != location.system_id {
        return Err(format!("it describes another dump, {}", record.id));
    }
    Ok(record)
}

/// The key of an object in a dump's folder.
fn render_key(location: &ClusterLocation, id: &str, name: &str) -> String {
    ObjectKind::DumpData.key_of(location, &format!("{id}/{name}"))
}
