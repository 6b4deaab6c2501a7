//! Listings that show what S3 would show. They hide empty objects, which are folders or the placeholders of uploads: pgherd writes no
//! other empty object. They also hide folders that hold nothing else, or retention would take them for running backups.

use futures::{StreamExt, TryStreamExt, stream};
use jiff::Timestamp;
use object_store::list::{PaginatedListOptions, PaginatedListResult};

use super::{CONCURRENT, CloudStore, Connection, transport::RawAnswer, xml::list_archived};
use crate::store::{Listing, StoreError, StoredObject, backend::Page};

/// As many as S3 lists at once.
const PAGE: usize = 1_000;
/// Enough to get past the placeholders of a folder as a rule.
const GLANCE: usize = 10;

impl CloudStore {
    async fn request_page(
        &self,
        connection: &Connection,
        prefix: &str,
        options: PaginatedListOptions,
    ) -> Result<PaginatedListResult, StoreError> {
        let token = options.page_token.clone();
        let page = connection.client.list_paginated(Some(prefix).filter(|prefix| !prefix.is_empty()), options).await;
        let mut page = page.map_err(|error| self.classify("LIST", prefix, error))?;
        page.page_token.take_if(|next| next.is_empty());
        if token.is_some() && page.page_token == token {
            return Err(StoreError::listing_without_end(prefix));
        }
        Ok(page)
    }

    pub(super) async fn request_date(&self, connection: &Connection) -> Result<Option<Timestamp>, StoreError> {
        let page = self.request_page(connection, &self.bucket.prefix, ask_for(1, None)).await?;
        Ok(page.result.extensions.get::<RawAnswer>().and_then(|answer| answer.date))
    }

    pub(super) async fn list_visible(&self, listing: Listing<'_>, token: Option<String>) -> Result<Page, StoreError> {
        let options = PaginatedListOptions {
            offset: listing.after.filter(|_| token.is_none()).map(str::to_owned),
            delimiter: listing.is_shallow.then(|| "/".into()),
            ..ask_for(listing.page_size.map_or(PAGE, usize::from), token)
        };
        // On Azure the crate leaves out the blob whose name is the prefix itself, and pgherd asks for single objects in that way.
        let shortened = listing.prefix.strip_suffix(|last| last != '/').filter(|_| self.is_azure);
        let page = self.request_page(&self.usual, shortened.unwrap_or(listing.prefix), options).await?;
        let answer = page.result.extensions.get::<RawAnswer>().filter(|_| self.is_azure);
        let archived = answer.map(|answer| list_archived(&answer.body)).unwrap_or_default();
        let objects = page.result.objects.into_iter().map(|object| StoredObject {
            is_cold: archived.contains(object.location.as_ref()),
            key: object.location.into(),
            size: object.size,
            modified: Timestamp::from_second(object.last_modified.timestamp()).ok(),
            etag: object.e_tag,
        });
        let is_wanted = |object: &StoredObject| object.size > 0 && object.key.starts_with(listing.prefix);
        Ok((objects.filter(is_wanted).collect(), page.page_token))
    }

    /// This includes the folders that hold only empty objects.
    pub(super) async fn list_all_folders(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let (mut folders, mut token) = (Vec::new(), None);
        loop {
            let options = PaginatedListOptions { delimiter: Some("/".into()), ..ask_for(PAGE, token) };
            let page = self.request_page(&self.usual, prefix, options).await?;
            let names = page.result.common_prefixes.iter().filter_map(|folder| folder.as_ref().strip_prefix(prefix));
            folders.extend(names.map(str::to_owned));
            token = page.page_token;
            if token.is_none() {
                return Ok(folders);
            }
        }
    }

    pub(super) async fn list_used_folders(&self, prefix: &str) -> Result<Vec<String>, StoreError> {
        let folders = self.list_all_folders(prefix).await?;
        let keep_if_used = |name: String| async move {
            self.holds_object(&format!("{prefix}{name}/")).await.map(|is_used| is_used.then_some(name))
        };
        let checked: Vec<_> = stream::iter(folders).map(keep_if_used).buffered(CONCURRENT).try_collect().await?;
        Ok(checked.into_iter().flatten().collect())
    }

    async fn holds_object(&self, folder: &str) -> Result<bool, StoreError> {
        let mut token = None;
        loop {
            let page = self.request_page(&self.usual, folder, ask_for(GLANCE, token)).await?;
            let is_used = page.result.objects.iter().any(|object| object.size > 0);
            if is_used || page.page_token.is_none() {
                return Ok(is_used);
            }
            token = page.page_token;
        }
    }
}

fn ask_for(keys: usize, page_token: Option<String>) -> PaginatedListOptions {
    PaginatedListOptions { max_keys: Some(keys), page_token, ..PaginatedListOptions::default() }
}
