//! Streams the files of one dump into the store, with bounded memory and without a local file.

use std::sync::Arc;

use bytes::Bytes;
use jiff::Timestamp;
use pgherd_core::backup::record::{AGE_SUFFIX, BackupRecord, ClusterLocation};
use pgherd_encryption::keys::Keys;
use sha2::{Digest, Sha256};
use tokio::{
    io::{AsyncRead, AsyncReadExt},
    sync::watch,
};

use super::{DumpError, DumpFile, DumpObject, DumpRecord, FORMAT, render_key};
use crate::{
    create::object::ObjectWriter,
    layout::{Deleter, ObjectKind},
    store::{ObjectStore, PartBuffers},
};

/// This object holds the name of the one that is being uploaded. Some stores list an unfinished upload only by its exact key.
pub(super) const UPLOADING: &str = "uploading";
/// The time in an id.
pub(super) const ID_TIME: &str = "%Y%m%dT%H%M%SZ";
const PART_BYTES: usize = 8 << 20;
/// An object has at most 4 GiB.
const OBJECT_PARTS: u64 = 512;
/// pg_dump compresses on one core, so it is slower than these requests together.
const REQUESTS: usize = 3;

/// A dump that is not listed until [`Self::commit`].
pub struct DumpWriter {
    location: ClusterLocation,
    record: DumpRecord,
    objects: ObjectWriter,
}

impl DumpWriter {
    /// Begins a dump of the data that `backup` has. Sends no request yet.
    pub fn new(
        store: &ObjectStore,
        location: &ClusterLocation,
        schedule: &str,
        backup: &BackupRecord,
        now: Timestamp,
    ) -> Result<Self, DumpError> {
        let keys = Keys::of(&location.store)?;
        let record = DumpRecord {
            format: FORMAT,
            id: format!("{schedule}-{}", now.strftime(ID_TIME)),
            schedule: schedule.to_owned(),
            system_id: location.system_id.clone(),
            backup_id: backup.id.clone(),
            data_time: backup.stopped_at.clone(),
            server_version: backup.server_version,
            files: Vec::new(),
            failed_databases: Vec::new(),
            encryption: keys.record(),
        };
        let objects = ObjectWriter {
            store: store.clone(),
            recipients: keys.recipients().to_vec(),
            concurrency: REQUESTS,
            buffers: PartBuffers::new(REQUESTS + 1, PART_BYTES),
            max_parts: OBJECT_PARTS,
            progress: Arc::new(watch::Sender::default()),
            open: None,
        };
        Ok(Self { location: location.clone(), record, objects })
    }

    /// For tests, which can't write gigabytes.
    #[must_use]
    pub fn with_object_parts(mut self, parts: u64) -> Self {
        self.objects.max_parts = parts;
        self
    }

    /// Uploads all of `input` as the file of a database, or without one as that of the roles.
    pub async fn add(&mut self, database: Option<&str>, input: impl AsyncRead + Unpin) -> Result<(), DumpError> {
        // A database's name may have any character, so it is no part of a key.
        let number = self.record.files.len() + self.record.failed_databases.len();
        let name = database.map_or_else(|| "roles.sql".to_owned(), |_| format!("database-{number}.dump"));
        let uploaded = self.upload(&name, input).await;
        self.objects.abort().await;
        let (objects, sha256) = uploaded?;
        let bytes = objects.iter().map(|object| object.bytes).sum();
        self.record.files.push(DumpFile { database: database.map(str::to_owned), bytes, sha256, objects });
        Ok(())
    }

    /// Notes that a database could not be dumped, and deletes what was added of it.
    pub async fn discard(&mut self, database: &str) -> Result<(), DumpError> {
        self.record.failed_databases.push(database.to_owned());
        let file = self.record.files.pop_if(|file| file.database.as_deref() == Some(database));
        for object in file.iter().flat_map(|file| &file.objects) {
            Deleter::Writer.delete(&self.objects.store, &self.location, &self.key(&object.name)).await?;
        }
        Ok(())
    }

    async fn upload(
        &mut self,
        file: &str,
        mut input: impl AsyncRead + Unpin,
    ) -> Result<(Vec<DumpObject>, String), DumpError> {
        let (mut objects, mut digest, mut buffer) = (Vec::new(), Sha256::new(), vec![0; 256 << 10]);
        let mut read =
            async |buffer: &mut [u8]| input.read(buffer).await.map_err(|error| DumpError::Io("read the dump", error));
        let mut length = read(&mut buffer).await?;
        while length > 0 {
            let suffix = if self.objects.is_sealing() { AGE_SUFFIX } else { "" };
            let (name, mut bytes) = (format!("{file}.{:06}{suffix}", objects.len()), 0);
            self.objects.store.put(&self.key(UPLOADING), Bytes::from(name.clone())).await?;
            self.objects.begin(self.key(&name)).await?;
            while length > 0 && !self.objects.is_full(length as u64) {
                let piece = buffer.get(..length).unwrap_or_default();
                digest.update(piece);
                self.objects.write(piece).await?;
                bytes += length as u64;
                length = read(&mut buffer).await?;
            }
            objects.push(DumpObject { name, bytes, stored_bytes: self.objects.finish().await? });
        }
        Ok((objects, hex::encode(digest.finalize())))
    }

    /// Writes the record. Each file whose program has failed must have been discarded.
    pub async fn commit(self) -> Result<DumpRecord, DumpError> {
        let store = &self.objects.store;
        // A later Job of the schedule removes what it takes for the remains of a dump that was killed.
        for object in self.record.files.iter().flat_map(|file| &file.objects) {
            let key = self.key(&object.name);
            if store.head(&key).await? != Some(object.stored_bytes) {
                return Err(DumpError::Damaged {
                    key,
                    problem: "it has been deleted or changed since its upload".to_owned(),
                });
            }
        }
        Deleter::Writer.delete(store, &self.location, &self.key(UPLOADING)).await?;
        let body = serde_json::to_vec_pretty(&self.record)
            .map_err(|error| DumpError::Io("render the record", error.into()))?;
        store.put(&ObjectKind::DumpRecord.key_of(&self.location, &self.record.id), body.into()).await?;
        Ok(self.record)
    }

    fn key(&self, name: &str) -> String {
        render_key(&self.location, &self.record.id, name)
    }
}
