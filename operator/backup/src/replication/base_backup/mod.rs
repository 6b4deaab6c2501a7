//! `BASE_BACKUP` on the wire (PostgreSQL 15 and later): typed events up to ReadyForQuery. The end of the connection is
//! never the end of a backup.

mod decoder;
mod lz4;

use std::time::Duration;

use bytes::Bytes;
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};
use postgres_protocol::message::{backend::Message, frontend};

use super::{CHECKPOINT_TIMEOUT, ReplicationClient, ReplicationError, SILENCE_TIMEOUT, ServerError, render_literal};
use decoder::{Decoder, State};
pub(crate) use lz4::PIECE_BYTES;
use lz4::Unpacker;

/// What to ask the server for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BaseBackupOptions {
    /// The label in `backup_label`.
    pub label: String,
    /// An immediate checkpoint instead of a spread one.
    pub fast_checkpoint: bool,
    /// Kilobytes per second (32 to 1048576); `None` for no limit. With a limit the server does not compress, because it would
    /// apply the limit to the compressed bytes, and read its disk many times as fast.
    pub max_rate: Option<u32>,
    /// Ask for a manifest with CRC32C.
    pub manifest: bool,
    /// Ask only for what changed since the backup whose manifest was uploaded on this connection before.
    pub incremental: bool,
}

/// A tablespace, or the data directory itself when `oid` is `None`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tablespace {
    /// The tablespace's OID; `None` for the data directory.
    pub oid: Option<u32>,
    /// Its location; empty for the data directory.
    pub location: String,
    /// The estimated size in bytes.
    pub size: Option<u64>,
}

/// What passes during a base backup, in the order of the wire.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BaseBackupEvent {
    /// The checkpoint is done, data follows.
    Start {
        /// WAL is needed from here.
        lsn: Lsn,
        timeline: TimelineId,
        /// What will be sent.
        tablespaces: Vec<Tablespace>,
    },
    /// A tar archive begins.
    Archive {
        /// `base.tar` or `<oid>.tar`.
        name: String,
        /// The tablespace's path; empty for the data directory.
        path: String,
    },
    /// Bytes of the archive.
    Data(Bytes),
    /// Bytes of the manifest; the last archive is complete.
    Manifest(Bytes),
    /// Bytes done so far by the server's count.
    Progress(u64),
    /// The server is content with everything and ready for the next command.
    End {
        /// Consistent from here on.
        stop_lsn: Lsn,
        /// The timeline at the end.
        timeline: TimelineId,
    },
}

/// Why a base backup failed on the wire.
#[derive(Debug, thiserror::Error)]
pub enum BaseBackupError {
    /// The source has corrupt pages: the server said so after it had sent everything.
    #[error("the source has corrupt pages")]
    CorruptSource(#[source] Box<ServerError>),
    /// Data lies behind a symbolic link. The text is the server's warning.
    #[error("{0}; {advice}", advice = crate::format::linked::ADVICE)]
    Linked(String),
    /// The connection or the server failed.
    #[error("base backup")]
    Replication(#[from] ReplicationError),
    /// Asked for events after the end.
    #[error("the base backup is over already")]
    Finished,
}

/// A running base backup. Dropping it closes the connection, which ends the backup on the server.
#[derive(Debug)]
pub struct BaseBackup {
    client: ReplicationClient,
    decoder: Decoder,
    unpacker: Unpacker,
    /// Was received while the backup was started.
    first: Option<BaseBackupEvent>,
}

/// How the server sends the archives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WireCompression {
    None,
    Lz4,
}

impl BaseBackup {
    /// Sends the command, and waits until the checkpoint is done. It asks for LZ4 on the wire, and does without if the server has none.
    pub async fn start(client: ReplicationClient, options: &BaseBackupOptions) -> Result<Self, BaseBackupError> {
        let mut backup = Self { client, decoder: Decoder::default(), unpacker: Unpacker::default(), first: None };
        let wanted = if options.max_rate.is_some() { WireCompression::None } else { WireCompression::Lz4 };
        let first = match backup.request(options, wanted).await {
            Err(BaseBackupError::Replication(error))
                if wanted == WireCompression::Lz4 && error.code().is_some_and(|code| NO_LZ4.contains(&code)) =>
            {
                tracing::info!(%error, "the server does not compress with LZ4, so it sends the backup uncompressed");
                while !matches!(backup.read(SILENCE_TIMEOUT).await?, Message::ReadyForQuery(_)) {}
                backup.request(options, WireCompression::None).await?
            }
            first => first?,
        };
        Ok(Self { first: Some(first), ..backup })
    }

    async fn request(
        &mut self,
        options: &BaseBackupOptions,
        compression: WireCompression,
    ) -> Result<BaseBackupEvent, BaseBackupError> {
        let command = render_command(options, compression);
        self.client.wire().send(|buffer| frontend::query(&command, buffer)).await?;
        self.decoder = Decoder::default();
        self.next().await
    }

    /// The next event. Safe to cancel.
    ///
    /// # Errors
    /// [`BaseBackupError`]; also for a connection that ends before [`BaseBackupEvent::End`].
    pub async fn next(&mut self) -> Result<BaseBackupEvent, BaseBackupError> {
        if let Some(event) = self.first.take() {
            return Ok(event);
        }
        loop {
            if let Some(piece) = self.unpacker.next_piece()? {
                return Ok(BaseBackupEvent::Data(piece));
            }
            let timeout = match self.decoder.state {
                State::Done => return Err(BaseBackupError::Finished),
                State::Head(_) => CHECKPOINT_TIMEOUT,
                _ => SILENCE_TIMEOUT,
            };
            let message = self.read(timeout).await?;
            if let Some(event) = self.decoder.decode(message)?
                && let Some(event) = self.unpacker.accept(event)?
            {
                return Ok(event);
            }
        }
    }

    async fn read(&mut self, timeout: Duration) -> Result<Message, ReplicationError> {
        tokio::time::timeout(timeout, self.client.wire().read("a base backup"))
            .await
            .map_err(|_| ReplicationError::Timeout { what: "data of the base backup", after: timeout })?
    }
}

/// `BASE_BACKUP` as PostgreSQL 15 and later want it. The WAL comes by [`super::wal_stream`], and the server does not wait for its
/// archiver.
fn render_command(options: &BaseBackupOptions, compression: WireCompression) -> String {
    let mut parts = vec![
        format!("LABEL {}", render_literal(&options.label)),
        "PROGRESS true".to_owned(),
        format!("CHECKPOINT '{}'", if options.fast_checkpoint { "fast" } else { "spread" }),
        "WAL false".to_owned(),
        "WAIT false".to_owned(),
        "TABLESPACE_MAP true".to_owned(),
        "VERIFY_CHECKSUMS true".to_owned(),
    ];
    if options.manifest {
        parts.extend(["MANIFEST 'yes'".to_owned(), "MANIFEST_CHECKSUMS 'CRC32C'".to_owned()]);
    }
    if options.incremental {
        parts.push("INCREMENTAL true".to_owned());
    }
    if compression == WireCompression::Lz4 {
        parts.push("COMPRESSION 'lz4'".to_owned());
    }
    parts.extend(options.max_rate.map(|rate| format!("MAX_RATE {}", rate.clamp(32, 1 << 20))));
    format!("BASE_BACKUP ({})", parts.join(", "))
}

/// A server that was built without LZ4 answers with `syntax_error` or `feature_not_supported`, before it begins the checkpoint.
const NO_LZ4: [&str; 2] = ["42601", "0A000"];

/// Bytes of all tablespaces by the server's count; `None` where it does not say.
pub(crate) fn estimate_bytes(tablespaces: &[Tablespace]) -> Option<u64> {
    tablespaces.iter().try_fold(0u64, |sum, tablespace| Some(sum.saturating_add(tablespace.size?)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_command_quotes_its_label_and_asks_for_what_a_restore_needs() {
        let options = BaseBackupOptions {
            label: "it's".into(),
            fast_checkpoint: true,
            max_rate: Some(1),
            manifest: true,
            incremental: false,
        };
        let command = render_command(&options, WireCompression::None);
        assert!(!command.contains("INCREMENTAL"), "PostgreSQL 16 does not know the word: {command}");
        let incremental = render_command(&BaseBackupOptions { incremental: true, ..options }, WireCompression::None);
        assert!(incremental.contains(", INCREMENTAL true"), "{incremental}");
        assert!(command.starts_with("BASE_BACKUP (LABEL 'it''s', "), "{command}");
        for part in ["WAL false", "WAIT false", "MANIFEST 'yes'", "MANIFEST_CHECKSUMS 'CRC32C'", "MAX_RATE 32"] {
            assert!(command.contains(part), "{part} in {command}");
        }
    }
}
