//! Reading objects: whole or in ranges, asked for again where the bytes break off, and never more of them than they may have.

use std::{ops::Range, time::Duration};

use backon::{ExponentialBuilder, Retryable};
use bytes::Bytes;
use futures::TryStreamExt;

use super::{
    ObjectStore, StoreError, StoreSource,
    backend::{Body, Notes},
};

/// No object that is read whole is longer: a WAL segment of 1 GiB that does not compress, encrypted, is the longest.
pub const MAX_WHOLE_BYTES: u64 = (1 << 30) + (64 << 20);
/// A body that stops in the middle is asked for again this often.
const BODY_ATTEMPTS: usize = 5;
/// The body of one object or range must come within this time.
const BODY_TIMEOUT: Duration = Duration::from_secs(180);

enum BodyError {
    Answer(StoreError),
    Broken(StoreSource),
    TooLong,
}

impl ObjectStore {
    /// Reads an object whole; `None` only when the store said that there is none.
    ///
    /// # Errors
    /// [`StoreError`]; also for one of more than [`MAX_WHOLE_BYTES`].
    pub async fn get(&self, key: &str) -> Result<Option<Bytes>, StoreError> {
        self.get_at_most(key, MAX_WHOLE_BYTES).await
    }

    /// As [`ObjectStore::get`], of an object that has no more than `limit` bytes: no more of it comes into memory.
    ///
    /// # Errors
    /// [`StoreError`]; [`StoreError::Damaged`] for a longer one.
    pub async fn get_at_most(&self, key: &str, limit: u64) -> Result<Option<Bytes>, StoreError> {
        Ok(self.get_noted(key, limit, "").await?.map(|(body, _)| body))
    }

    /// As [`ObjectStore::get_at_most`], with an entry of the object's metadata, if it has it.
    pub async fn get_noted(
        &self,
        key: &str,
        limit: u64,
        note: &str,
    ) -> Result<Option<(Bytes, Option<String>)>, StoreError> {
        Ok(self.get_with_notes(key, limit).await?.map(|(body, mut notes)| (body, notes.remove(note))))
    }

    pub(crate) async fn get_with_notes(&self, key: &str, limit: u64) -> Result<Option<(Bytes, Notes)>, StoreError> {
        match self.read_body(key, None, limit, &Vec::new).await {
            Ok((body, notes)) => Ok(Some((body.into(), notes))),
            Err(StoreError::NoSuchObject(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Reads `length` bytes from `offset`.
    ///
    /// # Errors
    /// [`StoreError`]; also when the object is absent or shorter.
    pub async fn get_range(&self, key: &str, offset: u64, length: u64) -> Result<Bytes, StoreError> {
        self.get_range_in(key, offset, length, Vec::new).await.map(Bytes::from)
    }

    /// As [`ObjectStore::get_range`], into memory that was used before: `memory` is asked for it at each attempt.
    ///
    /// # Errors
    /// As there.
    pub async fn get_range_in(
        &self,
        key: &str,
        offset: u64,
        length: u64,
        memory: impl Fn() -> Vec<u8>,
    ) -> Result<Vec<u8>, StoreError> {
        if length == 0 {
            return Ok(Vec::new());
        }
        // A store that takes no notice of the range sends the whole object: no more than was asked for is taken.
        let range = offset..offset.saturating_add(length);
        let (body, _) = self.read_body(key, Some(range), length, &memory).await?;
        if body.len() as u64 == length {
            return Ok(body);
        }
        let problem = format!("{} bytes came instead of {length} at {offset}", body.len());
        Err(StoreError::Damaged { key: key.to_owned(), problem })
    }

    /// The bytes, no more than `limit`, and the metadata of an object.
    async fn read_body(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        limit: u64,
        memory: &impl Fn() -> Vec<u8>,
    ) -> Result<(Vec<u8>, Notes), StoreError> {
        self.retry(|| self.try_read_body(key, range.clone(), limit, memory)).await
    }

    async fn try_read_body(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        limit: u64,
        memory: &impl Fn() -> Vec<u8>,
    ) -> Result<(Vec<u8>, Notes), StoreError> {
        let attempt = || async {
            let answer = self.backend.open(key, range.clone()).await.map_err(BodyError::Answer)?;
            collect(answer, limit, memory()).await
        };
        let pause = ExponentialBuilder::default().with_jitter().with_max_times(BODY_ATTEMPTS);
        // A backend retries requests, but not a body that breaks off after a good answer.
        let result = attempt.retry(pause).when(|error| matches!(error, BodyError::Broken(_))).await;
        result.map_err(|error| match error {
            BodyError::Answer(error) => error,
            BodyError::TooLong => {
                StoreError::Damaged { key: key.to_owned(), problem: format!("more than {limit} bytes came") }
            }
            BodyError::Broken(details) => StoreError::Unreachable {
                endpoint: self.bucket.endpoint.clone(),
                what: self.bucket.request("GET", key).what(),
                reason: format!("the object's bytes broke off: {}", super::classify::render_innermost(&*details)),
                details,
            },
        })
    }
}

/// Takes the body as it comes, and never more of it than was announced or is allowed, into this memory.
async fn collect(answer: Body, limit: u64, mut bytes: Vec<u8>) -> Result<(Vec<u8>, Notes), BodyError> {
    let Body { length: announced, notes, mut pieces } = answer;
    if announced.is_some_and(|length| length > limit) {
        return Err(BodyError::TooLong);
    }
    bytes.clear();
    bytes.reserve_exact(usize::try_from(announced.unwrap_or_default()).unwrap_or_default());
    let read = async {
        while let Some(piece) = pieces.try_next().await.map_err(BodyError::Broken)? {
            if (bytes.len() + piece.len()) as u64 > limit {
                return Err(BodyError::TooLong);
            }
            bytes.extend_from_slice(&piece);
        }
        Ok(())
    };
    tokio::time::timeout(BODY_TIMEOUT, read).await.map_err(|error| BodyError::Broken(Box::new(error)))??;
    match announced {
        Some(length) if length != bytes.len() as u64 => {
            Err(BodyError::Broken("the body is shorter than announced".into()))
        }
        _ => Ok((bytes, notes)),
    }
}

#[cfg(test)]
mod tests {
    use crate::store::fake::FakeStore;

    #[tokio::test]
    async fn a_refusal_is_an_absence_where_a_listing_says_so() {
        let fake = FakeStore::start();
        fake.hold(["here".to_owned(), "there.zst".to_owned()]);
        fake.hide_absence();
        let store = fake.connect().await;
        assert_eq!((store.get("there").await.unwrap(), store.head("there").await.unwrap()), (None, None));
        assert_eq!((store.get("here").await.unwrap().unwrap().len(), store.head("here").await.unwrap()), (1, Some(1)));
    }
}
