//! The WAL from a backup's start to its end, from the archive and not from the copy that the backup carries: what is
//! proven is that a recovery can read the archive.

use std::path::Path;

use pgherd_backup::{
    store::{ObjectStore, StoreError},
    wal::{Downloads, WalError, place, segment_name, segment_names},
};
use pgherd_core::backup::{
    record::{BackupRecord, ClusterLocation},
    windows::WalWindow,
};

use super::VerifyError;

/// Puts the archive's segments in the place of the backup's own. Only the one in which a recovery goes on must be there: earlier ones may
/// have gone to another prefix.
pub(super) async fn fetch_wal(
    store: &ObjectStore,
    location: &ClusterLocation,
    record: &BackupRecord,
    data: &Path,
    window: WalWindow,
) -> Result<(), VerifyError> {
    let (from, to, bytes) = (record.start_lsn, record.stop_lsn, record.wal_segment_bytes);
    let (folder, needed) = (data.join("pg_wal"), segment_name(record.timeline, to, bytes));
    let downloads = Downloads::ending_with(segment_names(record.timeline, from, to, bytes).last());
    for name in segment_names(record.timeline, from, to, bytes) {
        let fetched = match downloads.read(store, location, &name, window).await {
            Ok(Some(content)) => place(content, &folder.join(&name)).await,
            Ok(None) if name == needed => return Err(VerifyError::MissingWal(vec![name])),
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        match fetched {
            Ok(()) => {}
            // The object is there: what is wrong with it is the archive's fault, unless the store did not answer.
            Err(error @ WalError::Store(StoreError::Damaged { .. })) => return Err(VerifyError::wal(name, error)),
            Err(error @ (WalError::Store(_) | WalError::File { .. } | WalError::Task(_))) => {
                return Err(VerifyError::Archive(Box::new(error)));
            }
            Err(error) => return Err(VerifyError::wal(name, error)),
        }
    }
    Ok(())
}

impl VerifyError {
    fn wal(name: String, source: WalError) -> Self {
        Self::Wal { name, source: Box::new(source) }
    }
}

/// The backup's last record is the last of its segment.
pub(super) fn ends_with_segment(record: &BackupRecord) -> bool {
    record.stop_lsn.0.checked_rem(record.wal_segment_bytes) == Some(0)
}
