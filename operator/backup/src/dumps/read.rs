//! Streams one file of a dump out of the store, decrypts it, and checks it against the record.

use pgherd_core::backup::record::ClusterLocation;
use pgherd_encryption::{
    age::{MAX_HEADER_BYTES, Opener, SEALED_CHUNK_BYTES, sealed_bytes},
    keys::{Identities, Keys},
};
use sha2::{Digest, Sha256};
use tokio::io::{AsyncWrite, AsyncWriteExt};

use super::{DumpError, DumpFile, DumpObject, DumpRecord, render_key};
use crate::store::{ObjectStore, RangeReader};

/// This many encrypted chunks, which are about a megabyte, are in memory at a time.
const CHUNKS: u64 = 16;

/// After an error, `output` has an incomplete or damaged file.
pub async fn read_file(
    store: &ObjectStore,
    location: &ClusterLocation,
    (record, file): (&DumpRecord, &DumpFile),
    output: &mut (impl AsyncWrite + Unpin),
) -> Result<(), DumpError> {
    let location = ClusterLocation { system_id: record.system_id.clone(), ..location.clone() };
    let recipients = record.encryption.as_ref().map(|encryption| encryption.recipients.as_slice());
    let read_identities =
        |recipients| Keys::of(&location.store)?.identities(&format!("the dump {}", record.id), recipients);
    let identities = recipients.map(read_identities).transpose()?;
    let mut digest = Sha256::new();
    for object in &file.objects {
        let key = render_key(&location, &record.id, &object.name);
        let source = Source { store, key: &key, object, keys: identities.as_ref().zip(recipients) };
        source.copy(&mut digest, output).await?;
    }
    if hex::encode(digest.finalize()) != file.sha256 {
        let problem = "the file does not have the checksum that was recorded".to_owned();
        return Err(DumpError::Damaged { key: render_key(&location, &record.id, ""), problem });
    }
    output.flush().await.map_err(|error| DumpError::Io("write the file", error))
}

struct Source<'a> {
    store: &'a ObjectStore,
    key: &'a str,
    object: &'a DumpObject,
    /// The identities, and the recipients for which it was encrypted.
    keys: Option<(&'a Identities, &'a [String])>,
}

impl Source<'_> {
    async fn copy(&self, digest: &mut Sha256, output: &mut (impl AsyncWrite + Unpin)) -> Result<(), DumpError> {
        let mut left = self.object.stored_bytes;
        let mut range = RangeReader::new(self.store, self.key, 0..left);
        let mut take = async |length: u64| {
            let mut piece = Vec::new();
            range.fill(&mut piece, usize::try_from(length).unwrap_or(usize::MAX)).await.map(|()| piece)
        };
        let mut opener = None;
        if let Some((identities, recipients)) = self.keys {
            // The header is followed by 16 bytes of salt.
            let header = left.saturating_sub(sealed_bytes(self.object.bytes)).min(MAX_HEADER_BYTES as u64 + 16);
            let explain = move |error| identities.explain(self.key, recipients, error);
            opener = Some((Opener::begin(identities.all(), &take(header).await?).map_err(explain)?.0, explain));
            left -= header;
        }
        let mut first_chunk = 0;
        while left > 0 {
            let length = left.min(CHUNKS * SEALED_CHUNK_BYTES as u64);
            let mut piece = take(length).await?;
            left -= length;
            if let Some((opener, explain)) = &opener {
                piece = opener.open(first_chunk, left == 0, piece).map_err(explain)?;
                first_chunk += CHUNKS;
            }
            digest.update(&piece);
            output.write_all(&piece).await.map_err(|error| DumpError::Io("write the file", error))?;
        }
        Ok(())
    }
}
