//! What lies in a store: clusters and their backups. Only `backup.json` makes a backup visible.

mod current;
mod earlier;
mod error;
mod record;
mod resolve;

use futures::{StreamExt, stream};
use pgherd_core::backup::record::{BackupRecord, ClusterLocation};

pub(crate) use self::resolve::list_systems;
pub use current::ClusterFolder;
pub use earlier::find_earlier;
pub use error::CatalogError;
pub use record::{parse_record, read_record, render_checksum};
pub use resolve::{StoredCluster, find_systems, list_clusters, resolve, resolve_system};

use crate::{layout::ObjectKind, store::ObjectStore};

/// Records read at the same time.
const CONCURRENT_READS: usize = 8;

/// All complete backups of a database system, newest last.
///
/// # Errors
/// [`CatalogError`]; also when one record of several is unreadable.
pub async fn list_backups(store: &ObjectStore, location: &ClusterLocation) -> Result<Vec<BackupRecord>, CatalogError> {
    let found = list_readable(store, location).await?;
    match found.unreadable.first() {
        None => Ok(found.backups),
        Some(unreadable) => Err(unreadable.to_error()),
    }
}

/// What of a database system's backups this version can read, and what not.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ReadableBackups {
    /// Complete backups, newest last.
    pub backups: Vec<BackupRecord>,
    /// What has a record that is damaged, or of a later version.
    pub unreadable: Vec<UnreadableBackup>,
}

/// A backup of which nothing more is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnreadableBackup {
    /// Its id, by the name of its folder.
    pub id: String,
    /// Key of its record.
    pub key: String,
    pub problem: String,
}

impl UnreadableBackup {
    /// What reading it ends with.
    #[must_use]
    pub fn to_error(&self) -> CatalogError {
        CatalogError::Record { key: self.key.clone(), problem: self.problem.clone() }
    }
}

impl ReadableBackups {
    /// Adds what a record turned out to be.
    fn add(&mut self, id: String, read: Result<Option<BackupRecord>, CatalogError>) -> Result<(), CatalogError> {
        match read {
            Ok(record) => self.backups.extend(record),
            Err(CatalogError::Record { key, problem }) => self.unreadable.push(UnreadableBackup { id, key, problem }),
            Err(error) => return Err(error),
        }
        Ok(())
    }

    /// Refuses a backup that is there and cannot be read.
    ///
    /// # Errors
    /// [`CatalogError::Record`] with the key.
    pub fn validate_readable(&self, id: &str) -> Result<(), CatalogError> {
        self.unreadable.iter().find(|unreadable| unreadable.id == id).map_or(Ok(()), |found| Err(found.to_error()))
    }

    /// Leaves out what cannot be read, as long as something is left.
    ///
    /// # Errors
    /// [`CatalogError::Record`] of the newest one, if nothing is.
    pub fn skip_unreadable(&self) -> Result<(), CatalogError> {
        match self.unreadable.last().filter(|_| self.backups.is_empty()) {
            Some(newest) => Err(newest.to_error()),
            None => {
                for UnreadableBackup { key, problem, .. } in &self.unreadable {
                    tracing::warn!(key, problem, "skipping a backup whose record cannot be read");
                }
                Ok(())
            }
        }
    }
}

/// The backups of a database system, without giving up at a record that cannot be read. Who deletes wants [`list_backups`].
///
/// # Errors
/// [`CatalogError`] of the store alone.
pub async fn list_readable(store: &ObjectStore, location: &ClusterLocation) -> Result<ReadableBackups, CatalogError> {
    let mut ids = store.list_dirs_even_empty(&ObjectKind::BackupData.folder(location)).await?;
    ids.sort();
    let reads = stream::iter(ids).map(|id| async move { (read_record(store, location, &id).await, id) });
    let mut reads = std::pin::pin!(reads.buffered(CONCURRENT_READS));
    let mut found = ReadableBackups::default();
    while let Some((read, id)) = reads.next().await {
        found.add(id, read)?;
    }
    found.backups.sort_by(|a, b| a.order().cmp(&b.order()));
    Ok(found)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::StoreError;

    const RECORD: &str = r#"{"format":1,"id":"a","cluster":"c","systemId":"7","serverVersion":150013,"timeline":1,"startLsn":"0/1",
        "stopLsn":"0/2","startedAt":"","stoppedAt":"","archives":[],"manifestSha256":"","tarBytes":0,"storedBytes":0,
        "walSegmentBytes":16777216}"#;

    #[test]
    fn one_record_that_cannot_be_read_hides_no_other_unless_it_is_asked_for_or_alone() {
        let record: BackupRecord = serde_json::from_str(RECORD).unwrap();
        let damaged = |id: &str| CatalogError::Record { key: format!("{id}/backup.json"), problem: "x".to_owned() };
        let mut found = ReadableBackups::default();
        found.add("b".to_owned(), Err(damaged("b"))).unwrap();
        assert!(found.skip_unreadable().unwrap_err().to_string().contains("b/backup.json"));
        found.add("a".to_owned(), Ok(Some(record.clone()))).unwrap();
        found.add("c".to_owned(), Ok(None)).unwrap();
        found.skip_unreadable().unwrap();
        assert_eq!(found.backups, [record]);
        assert!(found.validate_readable("b").unwrap_err().to_string().contains("b/backup.json"));
        assert!(found.validate_readable("a").is_ok() && found.validate_readable("c").is_ok());
        let away = CatalogError::Store(StoreError::NoSuchBucket("x".to_owned()));
        assert!(found.add("d".to_owned(), Err(away)).is_err(), "nothing is known of the others");
    }
}
