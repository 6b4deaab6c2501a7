//! Writes that must not replace anything. S3 refuses them where there is an object of the name, if they say `If-None-Match: *`. Some stores
//! take no notice of that (Google Cloud Storage, Garage), or refuse the header (Backblaze B2): there it is looked before the write whether the
//! name is free, and afterwards whether what was written is still there. Between a look and the write another writer can come still.

use bytes::Bytes;
use uuid::Uuid;

use super::{
    S3,
    errors::status,
    put::{Payload, require_etag},
};
use crate::store::{
    CreateOnly, PutOutcome, StoreError,
    backend::{Backend, Notes},
};

/// A store that cannot decide between two writers says so; it is asked again this often.
const CONFLICT_ATTEMPTS: usize = 5;
/// What is written twice to find out what a store does.
const TRIAL: &[u8] = b"Written by pgherd to find out whether this store replaces objects. It can be deleted.\n";

impl S3 {
    pub(super) async fn try_put_if_absent(&self, key: &str, payload: &Payload) -> Result<PutOutcome, StoreError> {
        match self.find_create_only(key).await? {
            CreateOnly::Enforced => self.put_on_condition(key, payload).await,
            CreateOnly::Ignored | CreateOnly::Refused => Box::pin(self.put_between_looks(key, payload)).await,
        }
    }

    /// Leaves it to the store.
    async fn put_on_condition(&self, key: &str, payload: &Payload) -> Result<PutOutcome, StoreError> {
        let mut attempt = 0;
        loop {
            let error = match self.build_put(key, payload).if_none_match("*").send().await {
                Ok(answer) => return require_etag(key, answer.e_tag()).map(|_| PutOutcome::Created),
                Err(error) => error,
            };
            match status(&error) {
                Some(412) => return Ok(PutOutcome::Exists),
                Some(409) if attempt < CONFLICT_ATTEMPTS => {
                    attempt += 1;
                    tokio::time::sleep(std::time::Duration::from_millis(50 << attempt)).await;
                }
                _ => return Err(self.classify("PUT", key, error)),
            }
        }
    }

    /// What is there afterwards with another ETag was written by somebody else, who came in between: the caller compares.
    async fn put_between_looks(&self, key: &str, payload: &Payload) -> Result<PutOutcome, StoreError> {
        if self.head(key).await?.is_some() {
            return Ok(PutOutcome::Exists);
        }
        let written = self.put_once(key, payload).await?;
        let found = self.client.head_object().bucket(&self.bucket.name).key(key).send().await;
        let found = found.map_err(|error| self.classify("HEAD", key, error))?;
        Ok(if found.e_tag() == Some(written.as_str()) { PutOutcome::Created } else { PutOutcome::Exists })
    }

    /// What the store does, according to a recent trial. What is wrong with more than the condition is told by the write that this is for.
    async fn find_create_only(&self, key: &str) -> Result<CreateOnly, StoreError> {
        let capabilities = &self.bucket.capabilities;
        let _trial = capabilities.trial_lock.lock().await;
        if let Some(found) = capabilities.trusted_create_only() {
            return Ok(found);
        }
        match Box::pin(self.try_create_only(key)).await {
            Ok(found) => {
                capabilities.record_trial(found);
                Ok(found)
            }
            Err(error) if error.may_pass() => Err(error),
            Err(_) => Ok(CreateOnly::Enforced),
        }
    }

    /// Writes a small object twice, in the folder of the one that is to be written: there it may be. Its name is new each time, since two
    /// processes that try at once would remove each other's. Where it can't be removed (objects are locked) a few bytes stay for each trial.
    async fn try_create_only(&self, key: &str) -> Result<CreateOnly, StoreError> {
        let folder = key.rfind('/').and_then(|end| key.get(..=end)).unwrap_or_default();
        let key = format!("{folder}trial-{}", Uuid::new_v4().simple());
        let payload = Payload::new(Bytes::from_static(TRIAL), &Notes::new()).await;
        let found = match self.put_on_condition(&key, &payload).await {
            Ok(PutOutcome::Created) => match self.put_on_condition(&key, &payload).await {
                Ok(PutOutcome::Created) => Ok(CreateOnly::Ignored),
                Err(error) if error.may_pass() => Err(error),
                // Also one that refuses to replace anything, whatever is asked.
                Ok(PutOutcome::Exists) | Err(_) => Ok(CreateOnly::Enforced),
            },
            // The answer to a first attempt was lost.
            Ok(PutOutcome::Exists) => Ok(CreateOnly::Enforced),
            Err(StoreError::Other { code, .. }) if is_unknown_header(&code) => return Ok(CreateOnly::Refused),
            Err(error) => return Err(error),
        };
        if let Err(error) = self.delete(&key).await {
            tracing::debug!(key, error = %error, "failed to remove the test object for create-only writes");
        }
        if let Some(risk) = found.as_ref().ok().and_then(|found: &CreateOnly| found.describe_risk()) {
            tracing::warn!(endpoint = self.bucket.endpoint, bucket = self.bucket.name, "{risk}");
        }
        found
    }
}

/// How stores refuse a header that they do not know.
fn is_unknown_header(code: &str) -> bool {
    matches!(code, "NotImplemented" | "501" | "InvalidArgument")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        store::{capabilities::TRIAL_LIFETIME, fake::FakeStore},
        wal::{WalError, push},
    };

    #[tokio::test]
    async fn nothing_is_replaced_whatever_the_store_makes_of_the_condition() {
        for capability in [CreateOnly::Enforced, CreateOnly::Ignored, CreateOnly::Refused] {
            let fake = FakeStore::start();
            fake.set_create_only(capability);
            let store = fake.connect().await;
            assert_eq!(store.create_only(), None);
            assert_eq!(store.put_if_absent("a/b", Bytes::from_static(b"one")).await.unwrap(), PutOutcome::Created);
            assert_eq!(fake.connect().await.create_only(), Some(capability), "it is found out once");
            assert_eq!(store.put_if_absent("a/b", Bytes::from_static(b"two")).await.unwrap(), PutOutcome::Exists);
            assert_eq!(store.get("a/b").await.unwrap().unwrap(), "one", "{capability:?}");
            assert_eq!(fake.keys(), ["a/b"], "{capability:?}: nothing is left of the trial");
        }
    }

    #[tokio::test]
    async fn who_writes_between_the_looks_is_found() {
        let (fake, folder) = (FakeStore::start(), tempfile::tempdir().unwrap());
        fake.set_create_only(CreateOnly::Refused);
        let (store, location) = (fake.connect().await, fake.location());
        let archive = async |name: &str| {
            let file = folder.path().join(name);
            std::fs::write(&file, "1\t0/3000060\tno recovery target specified\n").unwrap();
            push(&store, &location, &file, name).await
        };
        archive("00000002.history").await.unwrap();
        fake.let_rival_write(b"1\t0/5000060\tno recovery target specified\n");
        let error = archive("00000003.history").await.unwrap_err();
        assert!(matches!(error, WalError::WalConflict { .. }), "{error:?}");
    }

    #[tokio::test]
    async fn a_bucket_that_stops_enforcing_the_condition_is_noticed_by_the_next_trial() {
        let fake = FakeStore::start();
        let store = fake.connect().await;
        store.put_if_absent("a", "one".into()).await.unwrap();
        let before = fake.requests();
        store.put_if_absent("b", "one".into()).await.unwrap();
        assert_eq!(fake.requests(), before + 1, "a recent trial is not repeated");

        fake.set_create_only(CreateOnly::Ignored);
        tokio::time::pause();
        tokio::time::advance(TRIAL_LIFETIME).await;
        tokio::time::resume();
        assert_eq!(store.put_if_absent("a", "two".into()).await.unwrap(), PutOutcome::Exists);
        assert_eq!(store.get("a").await.unwrap().unwrap(), "one");
        assert_eq!(store.create_only(), Some(CreateOnly::Ignored));
    }
}
