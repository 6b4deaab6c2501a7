//! The multipart uploads of S3, and the checksums of their parts.

use std::{sync::atomic::Ordering, time::Duration};

use async_trait::async_trait;
use aws_sdk_s3::{
    operation::create_multipart_upload::CreateMultipartUploadOutput,
    primitives::ByteStream,
    types::{ChecksumAlgorithm, CompletedMultipartUpload, CompletedPart},
};
use base64::{Engine, prelude::BASE64_STANDARD};
use bytes::Bytes;

use super::{S3, errors::status, put::require_etag};
use crate::{
    format::crc,
    store::{
        StoreError,
        backend::{Part, Upload},
        md5::sum_up,
    },
};

/// An upload that comes back is aborted this often.
const ABORT_ATTEMPTS: u32 = 5;

/// What the store compares a part with before it takes it, wherever TLS ended on the way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum PartProof {
    /// The SHA-256 in the request's signature, which costs both sides a tenth of a backup's processor time, and an MD5, for which buckets
    /// that lock what comes in ask.
    Signature,
    /// A CRC32C beside it; only of a store that promised to compare it.
    Crc32c,
}

#[derive(Debug)]
pub(super) struct S3Upload {
    store: S3,
    key: String,
    id: String,
    proof: PartProof,
}

#[async_trait]
impl Upload for S3Upload {
    fn id(&self) -> &str {
        &self.id
    }

    fn can_expire(&self) -> bool {
        true
    }

    async fn probe(&self) -> Result<bool, StoreError> {
        let Self { store, key, id, .. } = self;
        match store.client.list_parts().bucket(&store.bucket.name).key(key).upload_id(id).max_parts(1).send().await {
            Ok(_) => Ok(true),
            Err(error) if status(&error) == Some(404) => Ok(false),
            Err(error) => Err(store.classify("LIST PARTS", key, error)),
        }
    }

    async fn put_part(&self, number: u16, body: Bytes) -> Result<Part, StoreError> {
        let Self { store, key, id, proof } = self;
        let (checksum, md5) = match proof {
            PartProof::Crc32c => (Some(BASE64_STANDARD.encode(crc::sum(&body).to_be_bytes())), None),
            PartProof::Signature => (None, Some(sum_up(&body).await)),
        };
        let request = store.uploads.upload_part().bucket(&store.bucket.name).key(key).upload_id(id);
        let request = request.part_number(number.into()).set_checksum_crc32_c(checksum.clone()).set_content_md5(md5);
        let request = request.body(ByteStream::from(body)).customize();
        let request = if checksum.is_some() { request.disable_payload_signing() } else { request };
        let answer = request.send().await.map_err(|error| store.classify("UPLOAD PART", key, error))?;
        Ok(Part { number, id: require_etag(key, answer.e_tag())?, checksum })
    }

    async fn complete(&self, parts: &[Part]) -> Result<(), StoreError> {
        let Self { store, key, id, .. } = self;
        let describe = |part: &Part| {
            let described = CompletedPart::builder().part_number(part.number.into()).e_tag(&part.id);
            described.set_checksum_crc32_c(part.checksum.clone()).build()
        };
        let parts = CompletedMultipartUpload::builder().set_parts(Some(parts.iter().map(describe).collect())).build();
        let request = store.client.complete_multipart_upload().bucket(&store.bucket.name).key(key).upload_id(id);
        let answer = request.multipart_upload(parts).send().await;
        let answer = answer.map_err(|error| store.classify("COMPLETE UPLOAD", key, error))?;
        require_etag(key, answer.e_tag()).map(drop)
    }

    async fn complete_with(&self, body: Bytes) -> Result<(), StoreError> {
        let part = self.put_part(1, body).await?;
        self.complete(&[part]).await
    }
}

impl S3 {
    pub(super) async fn open_upload(&self, key: &str) -> Result<S3Upload, StoreError> {
        let (id, proof) = match self.begin_with_crc32c(key).await? {
            Some(id) => (id, PartProof::Crc32c),
            None => (self.try_begin_upload(key, None).await?.upload_id.unwrap_or_default(), PartProof::Signature),
        };
        Ok(S3Upload { store: self.clone(), key: key.to_owned(), id, proof })
    }

    /// Begins an upload whose parts have a CRC32C, and returns its id. Returns None without TLS, or unless the store confirms the algorithm.
    async fn begin_with_crc32c(&self, key: &str) -> Result<Option<String>, StoreError> {
        let unconfirmed = &self.bucket.capabilities.leaves_checksums_unconfirmed;
        if !self.is_tls || unconfirmed.load(Ordering::Relaxed) {
            return Ok(None);
        }
        let answer = match self.try_begin_upload(key, Some(ChecksumAlgorithm::Crc32C)).await {
            Err(StoreError::Other { passing: false, code, .. }) => {
                tracing::debug!(key, code, "the store takes no CRC32C for parts: their bodies are signed");
                return Ok(None);
            }
            outcome => outcome?,
        };
        let id = answer.upload_id.unwrap_or_default();
        if answer.checksum_algorithm == Some(ChecksumAlgorithm::Crc32C) {
            return Ok(Some(id));
        }
        // This upload is unusable. The store may not compare a checksum, but it may also expect one: Garage crashes without it.
        unconfirmed.store(true, Ordering::Relaxed);
        if let Err(error) = self.abort_until_gone(key, &id).await {
            tracing::warn!(key, error = %error, "failed to abort an empty upload, which stays open");
        }
        Ok(None)
    }

    async fn try_begin_upload(
        &self,
        key: &str,
        sum: Option<ChecksumAlgorithm>,
    ) -> Result<CreateMultipartUploadOutput, StoreError> {
        let request =
            self.client.create_multipart_upload().bucket(&self.bucket.name).key(key).set_checksum_algorithm(sum);
        request.send().await.map_err(|error| self.classify("BEGIN UPLOAD", key, error))
    }

    /// Ids of the open multipart uploads of exactly this key.
    pub(super) async fn request_uploads(&self, key: &str) -> Result<Vec<String>, StoreError> {
        let mut ids = Vec::new();
        let (mut after_key, mut after_id) = (None, None);
        loop {
            let request = self.client.list_multipart_uploads().bucket(&self.bucket.name).prefix(key);
            let request = request.set_key_marker(after_key.clone()).set_upload_id_marker(after_id.clone());
            let answer = request.send().await.map_err(|error| self.classify("LIST UPLOADS", key, error))?;
            let exact = answer.uploads().iter().filter(|upload| upload.key() == Some(key));
            ids.extend(exact.filter_map(|upload| upload.upload_id().map(str::to_owned)));
            let next = (answer.next_key_marker, answer.next_upload_id_marker);
            // A page that leads nowhere new is the last one.
            if answer.is_truncated != Some(true) || next.0.is_none() || next == (after_key, after_id) {
                return Ok(ids);
            }
            (after_key, after_id) = next;
        }
    }

    /// Aborts until the store does not list it any more: where a part was on its way, S3 asks for that.
    pub(super) async fn abort_until_gone(&self, key: &str, upload_id: &str) -> Result<(), StoreError> {
        for attempt in 0..ABORT_ATTEMPTS {
            let request = self.client.abort_multipart_upload().bucket(&self.bucket.name).key(key).upload_id(upload_id);
            match request.send().await {
                Ok(_) => {}
                Err(error) if status(&error) == Some(404) => {}
                Err(error) => return Err(self.classify("ABORT UPLOAD", key, error)),
            }
            if !self.request_uploads(key).await?.iter().any(|found| found == upload_id) {
                return Ok(());
            }
            tokio::time::sleep(Duration::from_millis(100 << attempt)).await;
        }
        Err(StoreError::Damaged {
            key: key.to_owned(),
            problem: "its upload is listed after it was aborted".to_owned(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::{
        MultipartUpload, ObjectStore,
        fake::{FakeStore, SumSupport},
    };

    async fn connect(fake: &FakeStore, is_tls: bool) -> ObjectStore {
        let store = fake.connect().await;
        let backend = S3 { is_tls, ..S3::connect(&fake.location().store, &store.bucket).unwrap() };
        ObjectStore { backend: std::sync::Arc::new(backend), ..store }
    }

    /// How a part comes to a store.
    async fn upload(support: SumSupport, is_tls: bool) -> (Option<String>, String) {
        let fake = FakeStore::start();
        fake.set_sum_support(support);
        let store = connect(&fake, is_tls).await;
        let mut upload = MultipartUpload::begin(&store, "key", 1).await.unwrap();
        upload.push_part(Bytes::from_static(b"123456789")).await.unwrap();
        upload.complete().await.unwrap();
        let mut parts = fake.part_proofs();
        assert_eq!(parts.len(), 1);
        parts.remove(0)
    }

    #[tokio::test]
    async fn a_part_has_a_checksum_where_the_store_promised_to_compare_it_and_is_signed_otherwise() {
        let signed = (None, "15e2b0d3c33891ebb0f1ef609ec419420c20e320ce94c65fbc8c3312448eb225".to_owned());
        for support in [SumSupport::Ignored, SumSupport::Refused] {
            assert_eq!(upload(support, true).await, signed, "{support:?}");
        }
        // Without TLS nothing but the signature keeps anybody from changing both.
        assert_eq!(upload(SumSupport::Compared, false).await, signed);
        // The check value of CRC-32C, 0xE3069283, as S3 writes it.
        let summed = (Some("4waSgw==".to_owned()), "UNSIGNED-PAYLOAD".to_owned());
        assert_eq!(upload(SumSupport::Compared, true).await, summed);
    }

    #[tokio::test]
    async fn an_upload_whose_checksum_is_not_confirmed_is_replaced_and_the_bucket_is_not_asked_again() {
        let fake = FakeStore::start();
        fake.set_sum_support(SumSupport::Ignored);
        for key in ["first", "second"] {
            MultipartUpload::begin(&connect(&fake, true).await, key, 1).await.unwrap();
        }
        assert_eq!(fake.uploads(), [2, 3], "only upload 1 has asked for a checksum, and it was aborted");
    }
}
