//! Which backups a place holds. Each look lists all their objects, but reads a record only when its folder has changed.

use std::collections::{BTreeMap, HashSet};

use pgherd_core::backup::record::BackupRecord;

use super::segments::ListedArchive;
use crate::{
    catalog::{CatalogError, ReadableBackups, UnreadableBackup, read_record},
    format::names::{OWN_WAL_NAME, RECORD_NAME},
    judge::Exceptions,
    layout::ObjectKind,
    store::StoredObject,
};

/// A folder that has a record.
#[derive(Debug)]
struct Folder {
    objects: Vec<StoredObject>,
    record: Result<BackupRecord, UnreadableBackup>,
    /// The key of an object that can't be read, because it is in an archive class.
    frozen: Option<String>,
}

/// What is known of the backups.
#[derive(Debug, Default)]
pub(super) struct KnownBackups {
    /// The folders, by the id of their backup.
    folders: BTreeMap<String, Folder>,
    /// Each look reads one unchanged folder again, since a listing does not show every damage. This one was the last.
    read_again: String,
}

impl KnownBackups {
    pub(super) async fn update(&mut self, place: ListedArchive<'_>) -> Result<(), CatalogError> {
        let later = self.folders.keys().find(|id| **id > self.read_again);
        if let Some(id) = later.or(self.folders.keys().next()).cloned() {
            self.folders.entry(id.clone()).and_modify(|folder| folder.objects.clear());
            self.read_again = id;
        }
        // A listing that ran while a backup ended may name its record, and lack an object that was written just before.
        if self.list(place).await? {
            self.list(place).await?;
        }
        Ok(())
    }

    /// True if it found a new backup.
    async fn list(&mut self, place: ListedArchive<'_>) -> Result<bool, CatalogError> {
        let base = ObjectKind::BackupData.folder(place.location);
        let mut listed: BTreeMap<String, Vec<StoredObject>> = BTreeMap::new();
        for object in place.store.list_objects(&base).await? {
            if let Some((id, _)) = object.key.strip_prefix(&base).and_then(|path| path.split_once('/')) {
                listed.entry(id.to_owned()).or_default().push(object);
            }
        }
        listed.retain(|id, objects| objects.iter().any(|object| object.key == format!("{base}{id}/{RECORD_NAME}")));
        self.folders.retain(|id, _| listed.contains_key(id));
        let has_new = self.folders.len() < listed.len();
        for (id, objects) in listed {
            if self.folders.get(&id).is_none_or(|known| known.objects != objects) {
                match observe_folder(place, &id, objects).await? {
                    Some(folder) => self.folders.insert(id, folder),
                    None => self.folders.remove(&id),
                };
            }
        }
        Ok(has_new)
    }

    pub(super) fn records(&self) -> ReadableBackups {
        let mut found = ReadableBackups::default();
        for folder in self.folders.values() {
            match folder.record.clone() {
                Ok(record) => found.backups.push(record),
                Err(unreadable) => found.unreadable.push(unreadable),
            }
        }
        found.backups.sort_by(|a, b| a.order().cmp(&b.order()));
        found
    }

    /// `<id>/<name>` of each object.
    pub(super) fn objects(&self) -> HashSet<String> {
        self.folders.iter().flat_map(|(id, folder)| folder.names().map(move |name| format!("{id}/{name}"))).collect()
    }

    pub(super) fn exceptions(&self) -> Exceptions {
        let released = self.folders.iter().filter(|(_, folder)| folder.names().any(|name| name == OWN_WAL_NAME));
        Exceptions {
            frozen: self.folders.iter().filter_map(|(id, folder)| Some((id.clone(), folder.frozen.clone()?))).collect(),
            own_wal_only: released.map(|(id, _)| id.clone()).collect(),
            ..Exceptions::default()
        }
    }
}

impl Folder {
    fn names(&self) -> impl Iterator<Item = &str> {
        self.objects.iter().filter_map(|object| object.key.rsplit('/').next())
    }
}

/// None if the record has been deleted since the listing.
async fn observe_folder(
    ListedArchive { store, location }: ListedArchive<'_>,
    id: &str,
    objects: Vec<StoredObject>,
) -> Result<Option<Folder>, CatalogError> {
    let key = format!("{}{RECORD_NAME}", location.backup_prefix(id));
    let unreadable = |problem| UnreadableBackup { id: id.to_owned(), key, problem };
    let record = match read_record(store, location, id).await {
        Ok(None) => return Ok(None),
        Ok(Some(record)) => Ok(record),
        Err(CatalogError::Record { problem, .. }) => Err(unreadable(problem)),
        Err(CatalogError::Store(error)) if error.is_frozen() => Err(unreadable(error.to_string())),
        Err(error) => return Err(error),
    };
    let mut cold = objects.iter().filter(|object| object.is_cold).map(|object| object.key.clone());
    let (ends, mut frozen) = ([cold.next(), cold.next_back()], None);
    for key in ends.into_iter().flatten() {
        if store.is_frozen(&key).await? == Some(true) {
            frozen = Some(key);
            break;
        }
    }
    Ok(Some(Folder { objects, record, frozen }))
}
