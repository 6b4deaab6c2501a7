//! What a proven backup leaves in the store: the index, the manifest, and the record that will say what it is. Nothing here makes it
//! visible: [`super::claim`] does.

use std::io::Read;

use pgherd_core::backup::record::{ArchiveRecord, BackupRecord, EncryptionRecord, FULL_FORMAT, INCREMENTAL_FORMAT};
use sha2::{Digest, Sha256};

use super::{
    BackupError, archives::ScannedArchive, begin::BackupIdentity, object::ObjectWriter, scan::ScannedBackup,
    upload::StoredArchive,
};
use crate::format::{
    index::{EncodedArchive, INDEX_FORMAT, encode_index},
    names::{INDEX_NAME, MANIFEST_NAME, render_stored_name},
    spool::Spool,
};

/// The manifest is decoded in pieces of this size.
const COPY_BYTES: usize = 64 << 10;

/// Builds the record and the index.
pub(super) fn build_record(
    identity: BackupIdentity,
    scanned: ScannedBackup,
    stored: Vec<StoredArchive>,
    stopped_at: String,
    encryption: Option<EncryptionRecord>,
) -> Result<(BackupRecord, Spool), BackupError> {
    let ScannedBackup { archives, manifest_sha256, stop_lsn, .. } = scanned;
    if archives.len() != stored.len() {
        return Err(BackupError::Interrupted);
    }
    let mut record = BackupRecord {
        format: if identity.parent.is_some() { INCREMENTAL_FORMAT } else { FULL_FORMAT },
        id: identity.id,
        cluster: identity.cluster,
        system_id: identity.system_id,
        server_version: identity.server_version,
        timeline: identity.timeline,
        start_lsn: identity.start_lsn,
        stop_lsn,
        started_at: identity.started_at,
        stopped_at,
        archives: Vec::new(),
        manifest_sha256,
        tar_bytes: 0,
        stored_bytes: 0,
        wal_segment_bytes: identity.wal_segment_bytes,
        index_sha256: None,
        encryption,
        parent: identity.parent,
        method: identity.method,
        made_by: identity.made_by,
        own_wal_only: identity.own_wal_only,
        checksum: None,
    };
    let mut encoded = Vec::new();
    for (ScannedArchive { name, path, entries, tar_bytes }, StoredArchive { segments, sizes }) in
        archives.into_iter().zip(stored)
    {
        let decoded: u64 = segments.iter().flatten().map(|(_, decoded)| u64::from(*decoded)).sum();
        if decoded != tar_bytes {
            return Err(BackupError::Interrupted);
        }
        record.tar_bytes += tar_bytes;
        record.stored_bytes += sizes.iter().sum::<u64>();
        record.archives.push(ArchiveRecord { name: name.clone(), tablespace_path: path, segments: sizes, tar_bytes });
        encoded.push(EncodedArchive { name, segments, entries });
    }
    Ok((record, encode_index(INDEX_FORMAT, encoded)?))
}

/// Writes index and manifest; returns the SHA-256 of the index as it is before it is encrypted.
pub(super) async fn write_companions(
    objects: &mut ObjectWriter,
    prefix: &str,
    index: Spool,
    manifest: Spool,
) -> Result<String, BackupError> {
    let sealed = objects.is_sealing();
    let key = |name: &str| format!("{prefix}{}", render_stored_name(name, sealed));
    let mut sum = Sha256::new();
    objects.begin(key(INDEX_NAME)).await?;
    for piece in index.into_pieces() {
        sum.update(&piece);
        objects.write(&piece).await?;
    }
    objects.finish().await?;
    objects.begin(key(MANIFEST_NAME)).await?;
    let mut text = manifest.decode().map_err(BackupError::Spool)?;
    let mut piece = vec![0; COPY_BYTES];
    loop {
        let read = text.read(&mut piece).map_err(BackupError::Spool)?;
        if read == 0 {
            break;
        }
        objects.write(piece.get(..read).unwrap_or_default()).await?;
    }
    objects.finish().await?;
    Ok(hex::encode(sum.finalize()))
}
