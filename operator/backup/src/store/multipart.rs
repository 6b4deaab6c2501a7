//! Multipart uploads: parts go up concurrently; an upload ends by [`MultipartUpload::complete`]
//! or must be aborted by [`MultipartUpload::abort`]. A process that dies leaves it open: see `abort_stale_uploads`.

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use tokio::task::JoinSet;

use super::{
    ObjectStore, StoreError,
    backend::{Part, Upload},
};

/// How long an abort waits for parts on their way.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(5);

/// An upload in parts.
#[derive(Debug)]
pub struct MultipartUpload {
    store: ObjectStore,
    key: String,
    upload: Arc<dyn Upload>,
    concurrency: usize,
    next_part: u16,
    bytes: u64,
    running: JoinSet<Result<Part, StoreError>>,
    done: Vec<Part>,
}

impl MultipartUpload {
    /// Begins an upload with at most `concurrency` parts on their way.
    pub async fn begin(store: &ObjectStore, key: &str, concurrency: usize) -> Result<Self, StoreError> {
        Ok(Self {
            store: store.clone(),
            key: key.to_owned(),
            upload: store.retry(|| store.backend.begin_upload(key)).await?,
            concurrency: concurrency.max(1),
            next_part: 1,
            bytes: 0,
            running: JoinSet::new(),
            done: Vec::new(),
        })
    }

    /// Sends the next part; waits while `concurrency` parts are on their way. All but the last must have at least 5 MiB.
    ///
    /// # Errors
    /// [`StoreError`] of this or an earlier part.
    pub async fn push_part(&mut self, body: Bytes) -> Result<(), StoreError> {
        while self.running.len() >= self.concurrency {
            self.wait_for_part().await?;
        }
        let number = self.next_part;
        self.next_part += 1;
        self.bytes += body.len() as u64;
        let (store, upload) = (self.store.clone(), Arc::clone(&self.upload));
        self.running.spawn(async move { store.retry(|| upload.put_part(number, body.clone())).await });
        Ok(())
    }

    async fn wait_for_part(&mut self) -> Result<(), StoreError> {
        match self.running.join_next().await {
            None => Ok(()),
            Some(Ok(part)) => {
                self.done.push(part?);
                Ok(())
            }
            Some(Err(error)) => Err(StoreError::Other {
                what: format!("UPLOAD PART {}", self.key),
                code: "task".to_owned(),
                message: error.to_string(),
                passing: false,
            }),
        }
    }

    /// Waits for all parts, makes the object appear and checks its size.
    ///
    /// # Errors
    /// [`StoreError`], then the upload is still open: abort it.
    pub async fn complete(&mut self) -> Result<u64, StoreError> {
        while !self.running.is_empty() {
            self.wait_for_part().await?;
        }
        self.done.sort_by_key(|part| part.number);
        self.store.retry(|| self.confirm(self.upload.complete(&self.done))).await
    }

    /// Makes the object appear with this content, in place of any parts. On every kind of store either this or an abort by another
    /// process takes effect, and never both.
    ///
    /// # Errors
    /// [`StoreError::Aborted`] if the abort came first.
    pub async fn complete_with(mut self, body: Bytes) -> Result<(), StoreError> {
        self.bytes = body.len() as u64;
        self.store.retry(|| self.confirm(self.upload.complete_with(body.clone()))).await.map(drop)
    }

    async fn confirm(&self, completion: impl Future<Output = Result<(), StoreError>>) -> Result<u64, StoreError> {
        let failure = completion.await.err();
        // A completion whose answer was lost has happened all the same: the object's size tells.
        match (self.store.backend.head(&self.key).await?.map(|head| head.size), failure) {
            (Some(size), _) if size == self.bytes => Ok(size),
            (_, Some(failure)) => Err(failure),
            (size, None) => Err(self.damaged(&format!("{} bytes instead of {}", size.unwrap_or(0), self.bytes))),
        }
    }

    fn damaged(&self, problem: &str) -> StoreError {
        StoreError::Damaged { key: self.key.clone(), problem: problem.to_owned() }
    }

    /// Whether the store still lists it: then nobody has aborted it. The caller holds `others` more uploads of the key open.
    ///
    /// Some stores, such as Cloudflare R2, list an upload under another id each time. So if the list has an entry that could be this
    /// upload, the store is asked by the upload's own id.
    pub async fn is_open(&self, others: usize) -> Result<bool, StoreError> {
        let listed = self.store.list_uploads(&self.key).await?;
        if listed.iter().any(|id| id == self.upload.id()) {
            return Ok(true);
        }
        Ok(listed.len() > others && self.upload.probe().await?)
    }

    /// The store may forget an upload after some hours, even while parts arrive.
    #[must_use]
    pub fn can_expire(&self) -> bool {
        self.upload.can_expire()
    }

    /// Lets the parts on their way arrive, for a moment, and removes what was uploaded. An upload that is gone already is fine.
    pub async fn abort(mut self) -> Result<(), StoreError> {
        // A part that arrives after the abort stays, and some stores go on with one whose connection was closed.
        let arrive = async { while self.running.join_next().await.is_some() {} };
        if tokio::time::timeout(ARRIVAL_TIMEOUT, arrive).await.is_err() {
            self.running.shutdown().await;
        }
        self.store.backend.abort_upload(&self.key, self.upload.id()).await
    }
}

impl ObjectStore {
    /// Aborts every open multipart upload of exactly these keys; returns how many there were. (MinIO lists uploads by exact
    /// key only.)
    pub async fn abort_stale_uploads(&self, keys: &[String]) -> Result<usize, StoreError> {
        let mut aborted = 0;
        for key in keys {
            for upload_id in self.list_uploads(key).await? {
                self.backend.abort_upload(key, &upload_id).await?;
                aborted += 1;
            }
        }
        Ok(aborted)
    }

    /// Ids of the open multipart uploads of exactly this key.
    pub async fn list_uploads(&self, key: &str) -> Result<Vec<String>, StoreError> {
        self.backend.list_uploads(key).await
    }
}
