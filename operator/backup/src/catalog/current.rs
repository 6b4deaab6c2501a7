//! `current.json` and `knocks/`, beside the databases of one cluster's name. See [`pgherd_core::backup::resume`].

use std::collections::BTreeSet;

use bytes::Bytes;
use pgherd_core::backup::{
    record::{ClusterLocation, StoreConfig},
    resume::CurrentDatabase,
};

use super::resolve::list_systems;
use crate::{
    notes::{NoteError, read, render},
    store::{ObjectStore, PutOutcome, StoreError},
};

const CURRENT: &str = "current.json";
const KNOCKS: &str = "knocks/";
/// Ends the name of the answer to a knock.
const REFUSED: &str = ".refused";
/// Only the names of a knock and of its answer matter, but some stores take an empty object for a folder.
const NO_CONTENT: Bytes = Bytes::from_static(b"{}");

/// `PREFIX/CLUSTER/` in a store.
#[derive(Clone, Debug)]
pub struct ClusterFolder {
    pub store: ObjectStore,
    /// Its system identifier is empty.
    location: ClusterLocation,
}

impl ClusterFolder {
    /// Sends no request yet.
    pub async fn connect(config: &StoreConfig, cluster: &str) -> Result<Self, StoreError> {
        let location = ClusterLocation { store: config.clone(), cluster: cluster.to_owned(), system_id: String::new() };
        Ok(Self { store: ObjectStore::connect(config).await?.with_short_patience(), location })
    }

    /// The archive of one of its databases.
    #[must_use]
    pub fn locate(&self, system_id: &str) -> ClusterLocation {
        ClusterLocation { system_id: system_id.to_owned(), ..self.location.clone() }
    }

    /// The system identifiers of its databases.
    pub async fn list_systems(&self) -> Result<BTreeSet<String>, StoreError> {
        Ok(list_systems(&self.store, &self.key("")).await?.into_iter().collect())
    }

    pub async fn read_current(&self) -> Result<Option<CurrentDatabase>, NoteError> {
        read(&self.store, &self.key(CURRENT)).await
    }

    /// Writes the first record, unless another cluster was faster. Returns the one that counts.
    pub async fn create_current(&self, record: &CurrentDatabase) -> Result<CurrentDatabase, NoteError> {
        match self.store.put_if_absent(&self.key(CURRENT), render(record)).await? {
            PutOutcome::Created => Ok(record.clone()),
            PutOutcome::Exists => self.read_current().await?.ok_or_else(|| NoteError::Vanished(self.key(CURRENT))),
        }
    }

    pub async fn replace_current(&self, record: &CurrentDatabase) -> Result<(), StoreError> {
        self.store.put(&self.key(CURRENT), render(record)).await
    }

    pub async fn delete_current(&self) -> Result<(), StoreError> {
        self.store.delete(&self.key(CURRENT)).await
    }

    /// Writes the knock of a newcomer, unless it is there.
    pub async fn knock(&self, uid: &str) -> Result<PutOutcome, StoreError> {
        let key = self.knock_key(uid);
        if self.store.head(&key).await?.is_some() {
            return Ok(PutOutcome::Exists);
        }
        self.store.put(&key, NO_CONTENT).await.map(|()| PutOutcome::Created)
    }

    pub async fn delete_knock(&self, uid: &str) -> Result<(), StoreError> {
        self.store.delete(&self.knock_key(uid)).await
    }

    /// The UIDs of the newcomers that have no answer yet.
    pub async fn list_knocks(&self) -> Result<Vec<String>, StoreError> {
        let folder = self.key(KNOCKS);
        let objects = self.store.list(&folder).await?;
        let names: BTreeSet<&str> = objects.iter().filter_map(|(key, _)| key.strip_prefix(&folder)).collect();
        let is_open = |name: &&&str| !name.ends_with(REFUSED) && !names.contains(format!("{name}{REFUSED}").as_str());
        Ok(names.iter().filter(is_open).map(ToString::to_string).collect())
    }

    pub async fn refuse(&self, uid: &str) -> Result<(), StoreError> {
        self.store.put(&(self.knock_key(uid) + REFUSED), NO_CONTENT).await
    }

    pub async fn is_refused(&self, uid: &str) -> Result<bool, StoreError> {
        Ok(self.store.head(&(self.knock_key(uid) + REFUSED)).await?.is_some())
    }

    fn knock_key(&self, uid: &str) -> String {
        self.key(KNOCKS) + uid
    }

    /// Without a system identifier, the root ends with the slash after the cluster's name.
    fn key(&self, name: &str) -> String {
        self.location.root() + name
    }
}
