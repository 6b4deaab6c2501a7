//! Reads a long range of an object by one request, as its bytes come. Few of them are in memory at a time.
//!
//! If the bytes break off, only the rest is asked for. The retries and their budget begin anew with every byte that arrives, so a read
//! is given up only when it does not advance.

use std::ops::Range;

use bytes::Bytes;

use super::{
    ObjectStore, StoreError, StoreSource,
    backend::Body,
    read::{BodyError, Pieces, next_piece},
};

/// See the module. The first read sends the request.
pub(crate) struct RangeReader<'a> {
    store: &'a ObjectStore,
    key: &'a str,
    /// What has not arrived yet.
    awaited: Range<u64>,
    answer: Option<Pieces>,
    /// What has arrived, and was not read yet.
    arrived: Bytes,
}

impl<'a> RangeReader<'a> {
    pub(crate) fn new(store: &'a ObjectStore, key: &'a str, range: Range<u64>) -> Self {
        Self { store, key, awaited: range, answer: None, arrived: Bytes::new() }
    }

    /// Appends the next bytes of the range to `buffer`, until that has `length` bytes.
    ///
    /// # Errors
    /// [`StoreError`]; also when the object is absent or shorter than the range.
    pub(crate) async fn fill(&mut self, buffer: &mut Vec<u8>, length: usize) -> Result<(), StoreError> {
        buffer.reserve_exact(length.saturating_sub(buffer.len()));
        while buffer.len() < length {
            if self.arrived.is_empty() {
                self.arrived = self.receive().await?;
                self.awaited.start += self.arrived.len() as u64;
            }
            let count = self.arrived.len().min(length - buffer.len());
            buffer.extend_from_slice(&self.arrived.split_to(count));
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<Bytes, StoreError> {
        if let Some(answer) = &mut self.answer {
            match receive_piece(answer).await {
                Ok(piece) => return Ok(piece),
                Err(error) => tracing::info!(key = self.key, %error, "a download broke off; asking for its rest"),
            }
        }
        self.answer = None;
        let (store, key, range) = (self.store, self.key, &self.awaited);
        let length = range.end.saturating_sub(range.start);
        let (piece, answer) = store.retry(|| store.repeat_broken(key, length, || ask(store, key, range))).await?;
        self.answer = Some(answer);
        Ok(piece)
    }
}

/// Sends the request, and waits for the first bytes.
async fn ask(store: &ObjectStore, key: &str, range: &Range<u64>) -> Result<(Bytes, Pieces), BodyError> {
    let Body { length, mut pieces, .. } =
        store.backend.open(key, Some(range.clone())).await.map_err(BodyError::Answer)?;
    let wanted = range.end.saturating_sub(range.start);
    // A store that takes no notice of the range announces the whole object.
    if let Some(length) = length.filter(|length| *length != wanted) {
        let problem = format!("{length} bytes came instead of {wanted} at {}", range.start);
        return Err(BodyError::Answer(StoreError::Damaged { key: key.to_owned(), problem }));
    }
    Ok((receive_piece(&mut pieces).await.map_err(BodyError::Broken)?, pieces))
}

/// Receives at least one byte.
async fn receive_piece(pieces: &mut Pieces) -> Result<Bytes, StoreSource> {
    loop {
        let piece = next_piece(pieces).await?.ok_or("the body is shorter than announced")?;
        if !piece.is_empty() {
            return Ok(piece);
        }
    }
}
