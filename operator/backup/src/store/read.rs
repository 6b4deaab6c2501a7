//! Reading objects: whole or in ranges, asked for again where the bytes break off, and never more of them than they may have.

use std::{ops::Range, time::Duration};

use backon::{ExponentialBuilder, Retryable};
use bytes::Bytes;
use futures::{TryStreamExt, stream::BoxStream};

use super::{
    ObjectStore, StoreError, StoreSource,
    backend::{Body, Notes},
};

/// No object that is read whole is longer: a WAL segment of 1 GiB that does not compress, encrypted, is the longest.
pub const MAX_WHOLE_BYTES: u64 = (1 << 30) + (64 << 20);
/// A body that stops in the middle is asked for again this often.
const BODY_ATTEMPTS: usize = 5;
/// Each piece of a body must come within this time.
const BODY_TIMEOUT: Duration = Duration::from_secs(180);

pub(super) enum BodyError {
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
        match self.read_body(key, None, limit).await {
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
        if length == 0 {
            return Ok(Bytes::new());
        }
        // A store that takes no notice of the range sends the whole object: no more than was asked for is taken.
        let range = offset..offset.saturating_add(length);
        let (body, _) = self.read_body(key, Some(range), length).await?;
        if body.len() as u64 == length {
            return Ok(body.into());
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
    ) -> Result<(Vec<u8>, Notes), StoreError> {
        self.retry(|| self.try_read_body(key, range.clone(), limit)).await
    }

    async fn try_read_body(
        &self,
        key: &str,
        range: Option<Range<u64>>,
        limit: u64,
    ) -> Result<(Vec<u8>, Notes), StoreError> {
        let attempt = || async {
            let answer = self.backend.open(key, range.clone()).await.map_err(BodyError::Answer)?;
            collect(answer, limit).await
        };
        self.repeat_broken(key, limit, attempt).await
    }

    /// Makes an attempt to read at most `limit` bytes, and makes it again if they break off.
    pub(super) async fn repeat_broken<T, F: Future<Output = Result<T, BodyError>>>(
        &self,
        key: &str,
        limit: u64,
        attempt: impl FnMut() -> F,
    ) -> Result<T, StoreError> {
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

/// The bytes of an answer, as they arrive.
pub(super) type Pieces = BoxStream<'static, Result<Bytes, StoreSource>>;

/// Takes the body as it comes, and never more of it than was announced or is allowed.
async fn collect(answer: Body, limit: u64) -> Result<(Vec<u8>, Notes), BodyError> {
    let Body { length: announced, notes, mut pieces } = answer;
    if announced.is_some_and(|length| length > limit) {
        return Err(BodyError::TooLong);
    }
    let mut bytes = Vec::with_capacity(usize::try_from(announced.unwrap_or_default()).unwrap_or_default());
    let read = async {
        while let Some(piece) = next_piece(&mut pieces).await.map_err(BodyError::Broken)? {
            if (bytes.len() + piece.len()) as u64 > limit {
                return Err(BodyError::TooLong);
            }
            bytes.extend_from_slice(&piece);
        }
        Ok(())
    };
    read.await?;
    match announced {
        Some(length) if length != bytes.len() as u64 => {
            Err(BodyError::Broken("the body is shorter than announced".into()))
        }
        _ => Ok((bytes, notes)),
    }
}

/// A body may take any time, as long as it keeps coming.
pub(super) async fn next_piece(pieces: &mut Pieces) -> Result<Option<Bytes>, StoreSource> {
    tokio::time::timeout(BODY_TIMEOUT, pieces.try_next()).await?
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, stream};

    use super::*;
    use crate::store::fake::FakeStore;

    #[tokio::test(start_paused = true)]
    async fn a_body_is_given_up_only_when_it_has_stopped_coming() {
        let read = |pause| {
            let pieces = stream::iter(0..100).then(move |_| tokio::time::sleep(Duration::from_secs(pause)));
            let pieces = pieces.map(|()| Ok(Bytes::from_static(b"x"))).boxed();
            collect(Body { length: Some(100), notes: Notes::new(), pieces }, 100)
        };
        assert!(read(20).await.is_ok());
        assert!(matches!(read(200).await, Err(BodyError::Broken(_))));
    }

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
