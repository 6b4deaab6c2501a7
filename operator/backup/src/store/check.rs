//! Tries on a store what pgherd asks of one, in a folder of its own, and removes what it wrote.

use bytes::Bytes;
use pgherd_core::backup::fault::OLD_VERSIONS;
use uuid::Uuid;

use super::{Listing, MultipartUpload, ObjectStore, PutOutcome, StoreError};

/// The smallest part that S3 takes, but for the last one.
const PART_BYTES: usize = 5 << 20;
const TEXT: &[u8] = b"0123456789";

/// What became of a try.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// It does what it should.
    Works,
    /// It does not, and pgherd works all the same: how.
    Otherwise(String),
    /// It does not, and pgherd needs it: what it said.
    Fails(String),
}

/// Something that pgherd needs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Tried {
    /// What was tried, in a few words.
    pub what: &'static str,
    /// What became of it.
    pub finding: Finding,
}

/// Tries all of it below `prefix`, which ends with a slash or is empty. Where nothing can be listed, nothing else is tried.
pub async fn check_store(store: &ObjectStore, prefix: &str) -> Vec<Tried> {
    let folder = format!("{prefix}pgherd-check-{}/", Uuid::new_v4().simple());
    let mut tried = Vec::new();
    let mut note = |what, found: Result<Finding, StoreError>| {
        let finding = found.unwrap_or_else(|error| Finding::Fails(error.to_string()));
        tried.push(Tried { what, finding });
    };
    let reached = store.probe().await.map(|()| Finding::Works);
    let is_reached = reached.is_ok();
    note("list objects below the prefix", reached);
    if is_reached {
        note("tell the time", store.observe_time().await.map(|_| Finding::Works));
        note("write an object, and replace it", try_replace(store, &format!("{folder}replaced")).await);
        note("refuse to replace an object", try_create_only(store, &format!("{folder}created")).await);
        note("keep a note beside an object", try_note(store, &format!("{folder}noted")).await);
        note("read a part of an object", try_range(store, &format!("{folder}replaced")).await);
        note("take an object in parts", try_upload(store, &format!("{folder}uploaded")).await);
        note("forget an upload", try_abort(store, &format!("{folder}forgotten")).await);
        note("list objects page by page", try_pages(store, &folder).await);
        note("delete objects", try_delete(store, &folder).await);
    }
    tried
}

fn claim(holds: bool, problem: &str) -> Result<Finding, StoreError> {
    Ok(if holds { Finding::Works } else { Finding::Fails(problem.to_owned()) })
}

async fn try_replace(store: &ObjectStore, key: &str) -> Result<Finding, StoreError> {
    store.put(key, Bytes::from_static(b"before")).await?;
    store.put(key, Bytes::from_static(TEXT)).await?;
    claim(store.get(key).await?.as_deref() == Some(TEXT), "it returns other data than was written last")
}

async fn try_create_only(store: &ObjectStore, key: &str) -> Result<Finding, StoreError> {
    // The first write finds its own object if it was repeated after a lost answer, so only the content tells what became of it.
    store.put_if_absent(key, Bytes::from_static(TEXT)).await?;
    let second = store.put_if_absent(key, Bytes::from_static(b"another")).await?;
    if second != PutOutcome::Exists || store.get(key).await?.as_deref() != Some(TEXT) {
        return claim(false, "an object was replaced that should have stayed");
    }
    let risk = store.create_only().and_then(super::CreateOnly::describe_risk);
    Ok(risk.map_or(Finding::Works, |risk| Finding::Otherwise(risk.to_owned())))
}

async fn try_note(store: &ObjectStore, key: &str) -> Result<Finding, StoreError> {
    const NAME: &str = "pgherd-check";
    store.put_if_absent_noted(key, Bytes::from_static(TEXT), Some((NAME, "a:b"))).await?;
    let kept = store.head_note(key, NAME).await?.as_deref() == Some("a:b");
    let without = "it drops the metadata of objects: files that are archived again are read to compare them, and damage in a .history file may not be found";
    Ok(if kept { Finding::Works } else { Finding::Otherwise(without.to_owned()) })
}

async fn try_range(store: &ObjectStore, key: &str) -> Result<Finding, StoreError> {
    claim(store.get_range(key, 3, 4).await? == TEXT[3..7], "it returns another part than was asked for")
}

async fn try_upload(store: &ObjectStore, key: &str) -> Result<Finding, StoreError> {
    let mut upload = MultipartUpload::begin(store, key, 2).await?;
    let done = async {
        upload.push_part(Bytes::from(vec![0; PART_BYTES])).await?;
        upload.push_part(Bytes::from_static(TEXT)).await?;
        upload.complete().await
    };
    if let Err(error) = done.await {
        // What went wrong first is what is told.
        let _ = upload.abort().await;
        return Err(error);
    }
    let end = store.get_range(key, PART_BYTES as u64 - 1, 3).await?;
    claim(*end == [0, b'0', b'1'], "the parts are not put together in their order")
}

async fn try_abort(store: &ObjectStore, key: &str) -> Result<Finding, StoreError> {
    let upload = MultipartUpload::begin(store, key, 1).await?;
    let is_listed = upload.is_open(0).await;
    // Also where the store can't list it: nothing is to be left.
    let aborted = upload.abort().await;
    if !is_listed? {
        return claim(false, "it does not list open uploads, so what a killed backup leaves can't be found");
    }
    aborted?;
    // What keeps a backup that was taken for dead from becoming visible.
    let upload = MultipartUpload::begin(store, key, 1).await?;
    store.abort_stale_uploads(&[key.to_owned()]).await?;
    let is_refused = upload.complete_with(Bytes::from_static(TEXT)).await.is_err();
    claim(is_refused && store.head(key).await?.is_none(), "it completes an upload that was aborted")
}

async fn try_pages(store: &ObjectStore, folder: &str) -> Result<Finding, StoreError> {
    let paged = store.list_all(Listing { prefix: folder, page_size: Some(1), ..Listing::default() }).await?;
    claim(paged.len() == store.list(folder).await?.len(), "it ends a listing early, and calls it complete")
}

async fn try_delete(store: &ObjectStore, folder: &str) -> Result<Finding, StoreError> {
    let keys: Vec<String> = store.list(folder).await?.into_iter().map(|(key, _)| key).collect();
    store.delete_all(&keys).await?;
    store.delete_folder(folder).await?;
    if !store.list(folder).await?.is_empty() {
        return claim(false, "deleted objects are still listed");
    }
    Ok(if store.keeps_versions() { Finding::Otherwise(OLD_VERSIONS.to_owned()) } else { Finding::Works })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::fake::FakeStore;

    #[tokio::test]
    async fn a_write_that_was_repeated_after_a_lost_answer_has_replaced_nothing() {
        let fake = FakeStore::start();
        fake.lose_answer_to_write("created");
        assert_eq!(try_create_only(&fake.connect().await, "created").await.unwrap(), Finding::Works);
    }

    #[tokio::test]
    async fn a_store_may_list_an_upload_under_changing_ids() {
        let fake = FakeStore::start();
        fake.change_upload_ids();
        assert_eq!(try_abort(&fake.connect().await, "forgotten").await.unwrap(), Finding::Works);
        assert_eq!(fake.uploads(), [0; 0]);
    }

    #[tokio::test]
    async fn a_store_may_allow_only_one_write_a_second_for_each_key() {
        let fake = FakeStore::start();
        fake.limit_writes();
        let store = fake.connect().await;
        let found = tokio::try_join!(try_replace(&store, "replaced"), try_create_only(&store, "created"));
        assert_eq!(found.unwrap(), (Finding::Works, Finding::Works));
    }
}
