//! Runs of frames out of objects, plain or encrypted. Of an age file only its header and the chunks around a run are fetched;
//! each chunk is proven to be the one of its place.

use std::{ops::Range, sync::Arc};

use futures::{StreamExt, TryStreamExt, stream};
use pgherd_core::backup::record::{BackupRecord, StoreConfig};
use pgherd_encryption::{
    age::{self, AgeError, CHUNK_BYTES, Opener, SEALED_CHUNK_BYTES, sealed_bytes},
    keys::{Identities, KeyError, Keys},
};

use super::{
    RestoreError,
    plan::{Frame, ObjectPlan},
};
use crate::{
    format::names::render_object_name,
    store::{ObjectStore, RangeReader, StoreError},
};

/// What opens one backup.
pub(super) struct BackupKeys {
    identities: Identities,
    recipients: Vec<String>,
}

impl BackupKeys {
    /// Reads the identity file where the record says that the backup is encrypted.
    pub(super) fn read(config: &StoreConfig, record: &BackupRecord) -> Result<Option<Self>, KeyError> {
        let identities = Keys::of(config)?.identities_for(record)?;
        let recipients = record.encryption.as_ref().map(|encryption| encryption.recipients.clone()).unwrap_or_default();
        Ok(identities.map(|identities| Self { identities, recipients }))
    }

    /// Opens a whole object.
    pub(super) fn open_whole(&self, key: &str, body: Vec<u8>) -> Result<Vec<u8>, KeyError> {
        age::open(self.identities.all(), body).map_err(|error| self.identities.explain(key, &self.recipients, error))
    }

    fn open_begin(&self, key: &str, begin: &[u8]) -> Result<Opener, KeyError> {
        let explain = |error| self.identities.explain(key, &self.recipients, error);
        let (opener, start) = Opener::begin(self.identities.all(), begin).map_err(explain)?;
        // The chunks begin where the sizes say, or this is another object.
        if start == begin.len() { Ok(opener) } else { Err(explain(AgeError::Truncated)) }
    }
}

/// Where archives are read from.
pub(super) struct ArchiveSource<'a> {
    store: &'a ObjectStore,
    /// Key prefix of the backup.
    prefix: &'a str,
    /// None for a plain backup.
    keys: Option<&'a BackupKeys>,
}

/// An object that runs are fetched from.
pub(super) struct OpenObject {
    key: String,
    sealed: Option<SealedObject>,
}

struct SealedObject {
    opener: Arc<Opener>,
    /// Where its chunks begin.
    begin: u64,
    /// Bytes of all its chunks.
    bytes: u64,
}

impl OpenObject {
    /// The bytes of the object that hold these bytes of its frames.
    fn locate(&self, plain: Range<u64>) -> Range<u64> {
        let Some(SealedObject { begin, bytes, .. }) = &self.sealed else { return plain };
        let place = |chunk: u64| begin + chunk.saturating_mul(SEALED_CHUNK_BYTES as u64).min(*bytes);
        place(plain.start / CHUNK_BYTES as u64)..place(plain.end.div_ceil(CHUNK_BYTES as u64))
    }
}

/// Fetches the frames of one run, in their order.
pub(super) struct RunReader<'a> {
    object: &'a OpenObject,
    range: RangeReader<'a>,
    /// The encrypted chunk in which the last frame has ended and the next one begins.
    shared_chunk: Vec<u8>,
}

/// A frame as it came from the store.
pub(super) struct FetchedFrame {
    key: String,
    body: Vec<u8>,
    sealed: Option<SealedFrame>,
}

/// A frame that can be decoded.
pub(super) struct OpenFrame {
    pub(super) key: String,
    memory: Vec<u8>,
    /// Where in the memory the frame lies.
    place: Range<usize>,
}

struct SealedFrame {
    opener: Arc<Opener>,
    first_chunk: u64,
    ends: bool,
    /// Where in the opened chunks the frame lies.
    place: Range<usize>,
}

impl<'a> ArchiveSource<'a> {
    pub(super) fn new(store: &'a ObjectStore, prefix: &'a str, keys: Option<&'a BackupKeys>) -> Self {
        Self { store, prefix, keys }
    }

    /// Reads the headers of an archive's objects, so many at a time. That is one small request for each 5 GiB or so.
    pub(super) async fn open_objects(
        &self,
        archive: &str,
        objects: &[ObjectPlan],
        requests: usize,
    ) -> Result<Vec<OpenObject>, RestoreError> {
        let open = |number: usize| {
            let name = render_object_name(archive, number, self.keys.is_some());
            self.open_object(format!("{}{name}", self.prefix), objects[number])
        };
        stream::iter(0..objects.len()).map(open).buffered(requests).try_collect().await
    }

    async fn open_object(&self, key: String, object: ObjectPlan) -> Result<OpenObject, RestoreError> {
        let Some(keys) = self.keys else { return Ok(OpenObject { key, sealed: None }) };
        let bytes = sealed_bytes(object.plain);
        let begin = object.stored.saturating_sub(bytes);
        let head = self.store.get_range(&key, 0, begin).await.map_err(explain)?;
        let opener = Arc::new(keys.open_begin(&key, &head)?);
        Ok(OpenObject { key, sealed: Some(SealedObject { opener, begin, bytes }) })
    }

    /// `run` has neighbouring frames of one object.
    pub(super) fn open_run<'b>(
        &'b self,
        objects: &'b [OpenObject],
        run: &[Frame],
    ) -> Result<RunReader<'b>, RestoreError> {
        let locate = || Some((objects.get(run.first()?.object as usize)?, run.first()?.offset..run.last()?.end()));
        let (object, plain) = locate().ok_or_else(|| RestoreError::Inconsistent("a frame has no object".to_owned()))?;
        let range = RangeReader::new(self.store, &object.key, object.locate(plain));
        Ok(RunReader { object, range, shared_chunk: Vec::new() })
    }
}

impl RunReader<'_> {
    /// Fetches what holds the run's next frame, into memory that was used before.
    pub(super) async fn fetch(&mut self, frame: Frame, mut body: Vec<u8>) -> Result<FetchedFrame, RestoreError> {
        let (chunk, stored) = (CHUNK_BYTES as u64, self.object.locate(frame.offset..frame.end()));
        let too_long = |_| RestoreError::Inconsistent("a frame is too long".to_owned());
        body.clear();
        body.append(&mut self.shared_chunk);
        let length = usize::try_from(stored.end - stored.start).map_err(too_long)?;
        self.range.fill(&mut body, length).await.map_err(explain)?;
        let key = self.object.key.clone();
        let Some(SealedObject { opener, begin, bytes }) = &self.object.sealed else {
            return Ok(FetchedFrame { key, body, sealed: None });
        };
        if !frame.end().is_multiple_of(chunk) {
            self.shared_chunk.extend_from_slice(body.chunks(SEALED_CHUNK_BYTES).last().unwrap_or_default());
        }
        let skip = usize::try_from(frame.offset % chunk).map_err(too_long)?;
        let sealed = SealedFrame {
            opener: Arc::clone(opener),
            first_chunk: frame.offset / chunk,
            ends: stored.end == begin + bytes,
            place: skip..skip + frame.stored as usize,
        };
        Ok(FetchedFrame { key, body, sealed: Some(sealed) })
    }
}

fn explain(error: StoreError) -> RestoreError {
    match error {
        StoreError::NoSuchObject(key) => RestoreError::MissingObject(key),
        error => error.into(),
    }
}

impl FetchedFrame {
    /// Decrypts the frame in the memory that it came in. Takes processor time.
    pub(super) fn open(self) -> Result<OpenFrame, RestoreError> {
        let Self { key, body, sealed } = self;
        let Some(SealedFrame { opener, first_chunk, ends, place }) = sealed else {
            return Ok(OpenFrame { key, place: 0..body.len(), memory: body });
        };
        let damaged = |problem| KeyError::Object { key: key.clone(), problem };
        let memory = opener.open(first_chunk, ends, body).map_err(damaged)?;
        if memory.len() < place.end {
            return Err(damaged(AgeError::Truncated).into());
        }
        Ok(OpenFrame { key, memory, place })
    }
}

impl OpenFrame {
    pub(super) fn bytes(&self) -> &[u8] {
        self.memory.get(self.place.clone()).unwrap_or_default()
    }

    pub(super) fn into_memory(self) -> Vec<u8> {
        self.memory
    }
}
