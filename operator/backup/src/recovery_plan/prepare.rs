//! Gives the pg_wal of a restored backup what its recovery can't fetch. PostgreSQL looks there for each file that the archive lacks.

use std::{fs, io, path::Path};

use pgherd_core::postgres::timeline::TimelineId;

use super::{ProofError, ProvenRecovery, download::read_piece, reach::Piece};
use crate::{
    store::ObjectStore,
    wal::{PLACEHOLDER, WalError, cut_at_switch, place, segment_name},
};

/// A stray object with a huge timeline number must not fill the volume.
const MAX_PLACEHOLDERS: usize = 10_000;

/// What a recovery needs beside its backup.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Additions {
    /// The last segment of its timeline, where the archive has that under another name.
    pub(super) segment: Option<Piece>,
    /// The history file of its timeline.
    pub(super) history: Option<Vec<u8>>,
    /// The highest timeline in the store. The recovery begins one above it, also where history files are missing.
    pub(super) newest: TimelineId,
}

impl ProvenRecovery {
    /// To be called once the backup is restored into `pgdata`, before PostgreSQL starts.
    pub async fn prepare(&self, store: &ObjectStore, pgdata: &Path) -> Result<(), ProofError> {
        let pg_wal = pgdata.join("pg_wal");
        let Additions { segment, history, newest } = &self.additions;
        self.cut_own_wal(&pg_wal).await?;
        if let Some(piece) = segment {
            let name = segment_name(self.timeline, piece.span.start, self.backup.wal_segment_bytes);
            add(&pg_wal, &name, read_piece(store, &self.location.cluster, piece).await?).await?;
        }
        if let Some(content) = history {
            add(&pg_wal, &format!("{}.history", self.timeline), content.clone()).await?;
        }
        for number in (self.timeline.0..=newest.0).skip(1).take(MAX_PLACEHOLDERS) {
            add(&pg_wal, &format!("{}.history", TimelineId(number)), PLACEHOLDER.into()).await?;
        }
        Ok(())
    }

    /// The backup's last segment was copied after its end, and can hold records that are not to be replayed. A standby needs only this
    /// part of [`Self::prepare`].
    pub async fn cut_own_wal(&self, pg_wal: &Path) -> Result<(), WalError> {
        let name = segment_name(self.backup.timeline, self.backup.stop_lsn, self.backup.wal_segment_bytes);
        let path = pg_wal.join(&name);
        let failed = |source| WalError::File { what: "cutting", path: path.clone(), source };
        let content = match tokio::fs::read(&path).await {
            // The backup ends where this segment begins.
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
            content => content.map_err(failed)?,
        };
        match cut_at_switch(content, &name, &self.history) {
            Some(content) => add(pg_wal, &name, content).await,
            None => fs::remove_file(&path).map_err(failed),
        }
    }
}

/// Marks the file as archived: it is not the original of its name, and must never get into an archive.
async fn add(pg_wal: &Path, name: &str, content: Vec<u8>) -> Result<(), WalError> {
    place(Vec::new(), &pg_wal.join(format!("archive_status/{name}.done"))).await?;
    place(content, &pg_wal.join(name)).await
}
