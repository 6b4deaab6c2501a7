//! From the source's events to the archives, with the WAL among their files. The manifest is kept compressed.
//!
//! A backup is complete only when the server said so after everything else ([`BaseBackupEvent::End`]).

use std::io::Write;

use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};
use sha2::{Digest, Sha256};

use super::{
    BackupError,
    archives::{Archives, MAX_MANIFEST_BYTES, ScannedArchive},
    interleave::Weaver,
    source::{Source, SourceEvent},
};
use crate::{
    format::{
        manifest::FilesSummary,
        spool::{Spool, SpoolWriter},
    },
    replication::base_backup::BaseBackupEvent,
};

/// What passed of the whole backup.
#[derive(Debug)]
pub(super) struct ScannedBackup {
    pub(super) archives: Vec<ScannedArchive>,
    pub(super) files: FilesSummary,
    pub(super) manifest: Spool,
    pub(super) manifest_sha256: String,
    pub(super) stop_lsn: Lsn,
    pub(super) stop_timeline: TimelineId,
}

/// The manifest so far.
struct OpenManifest {
    text: SpoolWriter,
    sum: Sha256,
    bytes: usize,
}

/// Reads everything after [`BaseBackupEvent::Start`] and feeds the pipeline.
pub(super) async fn read_backup(
    mut source: Box<dyn Source>,
    mut weaver: Weaver,
    mut archives: Archives<'_>,
) -> Result<ScannedBackup, BackupError> {
    let mut manifest = OpenManifest::begin()?;
    let (stop_lsn, stop_timeline) = loop {
        let event = match source.next_event().await? {
            SourceEvent::Plain(event) => event,
            SourceEvent::Frame(frame) => {
                weaver.write_frame(&mut archives, frame).await?;
                continue;
            }
        };
        match event {
            BaseBackupEvent::Start { .. } => return Err(BackupError::Interrupted),
            BaseBackupEvent::Progress(_) => {}
            BaseBackupEvent::Archive { name, path } => {
                weaver.end_archive(&mut archives).await?;
                archives.begin(&name, path).await?;
            }
            BaseBackupEvent::Data(data) => weaver.write(&mut archives, &data).await?,
            BaseBackupEvent::Manifest(data) => manifest.push(&data)?,
            BaseBackupEvent::End { stop_lsn, timeline } => break (stop_lsn, timeline),
        }
    };
    // The rest of the WAL may need the source's WAL sender.
    drop(source);
    weaver.finish(&mut archives, stop_lsn).await?;
    let ((archives, files), (manifest, manifest_sha256)) = (archives.finish(), manifest.finish()?);
    Ok(ScannedBackup { archives, files, manifest, manifest_sha256, stop_lsn, stop_timeline })
}

impl OpenManifest {
    fn begin() -> Result<Self, BackupError> {
        Ok(Self { text: Spool::writer().map_err(BackupError::Spool)?, sum: Sha256::new(), bytes: 0 })
    }

    fn push(&mut self, piece: &[u8]) -> Result<(), BackupError> {
        self.bytes += piece.len();
        if self.bytes > MAX_MANIFEST_BYTES {
            return Err(BackupError::TooManyFiles);
        }
        self.sum.update(piece);
        self.text.write_all(piece).map_err(BackupError::Spool)
    }

    /// The text and its SHA-256.
    fn finish(self) -> Result<(Spool, String), BackupError> {
        Ok((self.text.finish().map_err(BackupError::Spool)?, hex::encode(self.sum.finalize())))
    }
}
