//! Listings: whole, page by page, or of folders.

use futures::{
    StreamExt, TryStreamExt,
    stream::{self, BoxStream},
};

use super::{ObjectStore, StoreError, StoredObject};

/// Which keys are listed.
#[derive(Clone, Copy, Debug, Default)]
pub struct Listing<'a> {
    /// They begin with this text.
    pub prefix: &'a str,
    /// They sort after this text. A store may ignore it.
    pub after: Option<&'a str>,
    /// They have no further slash behind the prefix.
    pub is_shallow: bool,
    /// A page has at most so many of them. The default is 1,000.
    pub page_size: Option<u16>,
}

impl ObjectStore {
    /// Keys and sizes below a prefix, sorted by key.
    pub async fn list(&self, prefix: &str) -> Result<Vec<(String, u64)>, StoreError> {
        let objects = self.list_objects(prefix).await?;
        Ok(objects.into_iter().map(|object| (object.key, object.size)).collect())
    }

    /// The objects below a prefix, sorted by key.
    pub async fn list_objects(&self, prefix: &str) -> Result<Vec<StoredObject>, StoreError> {
        self.list_all(Listing { prefix, ..Listing::default() }).await
    }

    /// The object with exactly this key, as a listing shows it: with the time at which it was written.
    pub(crate) async fn find_listed(&self, key: &str) -> Result<Option<StoredObject>, StoreError> {
        Ok(self.list_objects(key).await?.into_iter().find(|object| object.key == key))
    }

    pub(super) async fn list_all(&self, listing: Listing<'_>) -> Result<Vec<StoredObject>, StoreError> {
        let (mut objects, mut token) = (Vec::new(), None);
        loop {
            let (page, next) = self.list_objects_page(listing, token).await?;
            objects.extend(page);
            if next.is_none() {
                break;
            }
            token = next;
        }
        objects.sort_by(|a, b| a.key.cmp(&b.key));
        objects.dedup_by(|a, b| a.key == b.key);
        Ok(objects)
    }

    /// Keys and sizes below a prefix, as many as the store names at once: 1,000 at most. With what leads to the next ones, if there are any.
    pub async fn list_page(
        &self,
        prefix: &str,
        token: Option<String>,
    ) -> Result<(Vec<(String, u64)>, Option<String>), StoreError> {
        let (page, next) = self.list_objects_page(Listing { prefix, ..Listing::default() }, token).await?;
        Ok((page.into_iter().map(|object| (object.key, object.size)).collect(), next))
    }

    /// Up to 1,000 objects, and the token of the next page if there is one.
    pub async fn list_objects_page(
        &self,
        listing: Listing<'_>,
        token: Option<String>,
    ) -> Result<(Vec<StoredObject>, Option<String>), StoreError> {
        self.retry(|| self.backend.list_page(listing, token.clone())).await
    }

    /// Names of the "folders" directly below a prefix that ends with a slash (or is empty), without slashes, sorted.
    pub async fn list_dirs(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let mut names = self.retry(|| self.backend.list_dirs(prefix)).await?;
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// [`Self::list_dirs`] for a caller that looks into each folder anyway. This saves a request for each folder, and may name empty ones.
    pub(crate) async fn list_dirs_even_empty(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let mut names = self.stream_dirs(prefix).try_collect::<Vec<_>>().await?;
        names.sort();
        names.dedup();
        Ok(names)
    }

    /// The same names in the store's own order. A page is requested when its first name is needed.
    pub(crate) fn stream_dirs(&self, prefix: &str) -> BoxStream<'static, Result<String, StoreError>> {
        let request = |next: Option<(Self, String, Option<String>)>| async move {
            let Some((store, prefix, token)) = next else { return Ok::<_, StoreError>(None) };
            let (names, token) = store.retry(|| store.backend.list_dirs_page(&prefix, token.clone())).await?;
            Ok(Some((stream::iter(names).map(Ok), token.is_some().then_some((store, prefix, token)))))
        };
        stream::try_unfold(Some((self.clone(), prefix.to_owned(), None)), request).try_flatten().boxed()
    }

    /// Whether the store refuses to read the object until somebody restores it from an archive class. `None` when there is no such
    /// object. It reads one byte, because some stores serve the objects that they list as [cold](StoredObject::is_cold).
    pub async fn is_frozen(&self, key: &str) -> Result<Option<bool>, StoreError> {
        match self.get_range(key, 0, 1).await {
            // A store that ignores the range sends more than one byte, so it can read the object.
            Ok(_) | Err(StoreError::Damaged { .. }) => Ok(Some(false)),
            Err(error) if error.is_frozen() => Ok(Some(true)),
            Err(StoreError::NoSuchObject(_)) => Ok(None),
            Err(error) => Err(error),
        }
    }
}
