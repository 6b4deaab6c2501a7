//! Where a backup's archives come from. Everything behind this file gets the events of a walsender and does not know who makes them.
//!
//! There are two sources: the server's `BASE_BACKUP`, which is here, and the files of the data directory, in [`crate::local`].

use futures::future::BoxFuture;
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};

use super::{BackupError, BackupOptions, begin::BackupIdentity};
use crate::{
    format::frames::{Frame, FramePool},
    replication::{
        ReplicationClient, ReplicationError,
        base_backup::{BaseBackup, BaseBackupEvent, BaseBackupOptions, Tablespace},
    },
};

/// What a source gives.
#[derive(Debug)]
pub(crate) enum SourceEvent {
    /// What a walsender sends.
    Plain(BaseBackupEvent),
    /// The next bytes of the archive, which the source has compressed already.
    Frame(Frame),
}

/// Gives what a walsender sends behind [`BaseBackupEvent::Start`].
pub(crate) trait Source: Send {
    /// The next event. Safe to cancel.
    fn next_event(&mut self) -> BoxFuture<'_, Result<SourceEvent, BackupError>>;
}

/// A base backup whose checkpoint is done.
pub(crate) struct Started {
    pub(crate) source: Box<dyn Source>,
    /// What the record says of the source; nothing where it is the server.
    pub(crate) method: Option<&'static str>,
    /// The frames for the bytes that the source does not compress itself.
    pub(crate) frames: FramePool,
    pub(crate) lsn: Lsn,
    pub(crate) timeline: TimelineId,
    pub(crate) tablespaces: Vec<Tablespace>,
}

impl Started {
    /// Has the server send a backup over this connection.
    pub(super) async fn by_server(
        client: ReplicationClient,
        options: &BackupOptions,
        identity: &BackupIdentity,
        incremental: bool,
    ) -> Result<Self, BackupError> {
        let wire_options = BaseBackupOptions {
            label: identity.render_label(),
            fast_checkpoint: options.fast_checkpoint,
            max_rate: options.max_rate,
            manifest: true,
            incremental,
        };
        let frames = options.build_frame_pool()?;
        let mut backup = BaseBackup::start(client, &wire_options).await?;
        match backup.next().await? {
            BaseBackupEvent::Start { lsn, timeline, tablespaces } => {
                Ok(Self { source: Box::new(backup), method: None, frames, lsn, timeline, tablespaces })
            }
            _ => Err(ReplicationError::Protocol("a base backup without a start".to_owned()).into()),
        }
    }
}

impl Source for BaseBackup {
    fn next_event(&mut self) -> BoxFuture<'_, Result<SourceEvent, BackupError>> {
        Box::pin(async move { Ok(SourceEvent::Plain(self.next().await?)) })
    }
}
