//! `current.json` and the liveness probes in `knocks/`, beside the databases of one cluster's name. See [`pgherd_core::backup::resume`].

use std::collections::BTreeSet;

use bytes::Bytes;
use pgherd_core::backup::{
    record::{ClusterLocation, StoreConfig},
    resume::CurrentDatabase,
};

use super::{CatalogError, ReadableBackups, list_readable, resolve::list_systems};
use crate::{
    layout::{Deleter, ObjectKind},
    notes::{NoteError, read, render},
    store::{ObjectStore, PutOutcome, StoreError},
};

/// Only the names of a liveness probe and of its answer matter, but some stores take an empty object for a folder.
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
        Ok(Self { store: ObjectStore::connect(config).await?.with_short_timeouts(), location })
    }

    /// The archive of one of its databases.
    #[must_use]
    pub fn locate(&self, system_id: &str) -> ClusterLocation {
        ClusterLocation { system_id: system_id.to_owned(), ..self.location.clone() }
    }

    /// The system identifiers of its databases.
    pub async fn list_systems(&self) -> Result<BTreeSet<String>, StoreError> {
        Ok(list_systems(&self.store, &self.location.root()).await?.into_iter().collect())
    }

    /// The newest of its databases that has a backup, with its system identifier. A backup whose record can't be read counts too.
    pub async fn find_backups(&self) -> Result<Option<(String, ReadableBackups)>, CatalogError> {
        // An identifier begins with the time of its initdb.
        for system_id in self.list_systems().await?.into_iter().rev() {
            let found = list_readable(&self.store, &self.locate(&system_id)).await?;
            if !found.backups.is_empty() || !found.unreadable.is_empty() {
                return Ok(Some((system_id, found)));
            }
        }
        Ok(None)
    }

    pub async fn read_current(&self) -> Result<Option<CurrentDatabase>, NoteError> {
        read(&self.store, ObjectKind::CurrentDatabase, &self.current_key()).await
    }

    /// Writes the first record, unless another cluster was faster. Returns the one that counts.
    pub async fn create_current(&self, record: &CurrentDatabase) -> Result<CurrentDatabase, NoteError> {
        match self.store.put_if_absent(&self.current_key(), render(record)).await? {
            PutOutcome::Created => Ok(record.clone()),
            PutOutcome::Exists => self.read_current().await?.ok_or_else(|| NoteError::Vanished(self.current_key())),
        }
    }

    pub async fn replace_current(&self, record: &CurrentDatabase) -> Result<(), StoreError> {
        self.store.put(&self.current_key(), render(record)).await
    }

    pub async fn delete_current(&self) -> Result<(), StoreError> {
        Deleter::Writer.delete(&self.store, &self.location, &self.current_key()).await
    }

    /// Writes the liveness probe of a newcomer, unless it is there.
    pub async fn send_liveness_probe(&self, uid: &str) -> Result<PutOutcome, StoreError> {
        let key = self.liveness_probe_key(uid);
        if self.store.head(&key).await?.is_some() {
            return Ok(PutOutcome::Exists);
        }
        self.store.put(&key, NO_CONTENT).await.map(|()| PutOutcome::Created)
    }

    pub async fn delete_liveness_probe(&self, uid: &str) -> Result<(), StoreError> {
        Deleter::Writer.delete(&self.store, &self.location, &self.liveness_probe_key(uid)).await
    }

    /// The UIDs of the newcomers that have no answer yet.
    pub async fn list_liveness_probes(&self) -> Result<Vec<String>, StoreError> {
        let objects = self.store.list(&ObjectKind::LivenessProbe.folder(&self.location)).await?;
        let list_uids = |kind: ObjectKind| -> BTreeSet<&str> {
            let of_kind = objects.iter().filter(|(key, _)| ObjectKind::of(&self.location, key) == Some(kind));
            of_kind.filter_map(|(key, _)| kind.find_name(&self.location, key)).collect()
        };
        let (liveness_probes, refused) =
            (list_uids(ObjectKind::LivenessProbe), list_uids(ObjectKind::LivenessProbeRefusal));
        Ok(liveness_probes.difference(&refused).map(ToString::to_string).collect())
    }

    pub async fn refuse(&self, uid: &str) -> Result<(), StoreError> {
        self.store.put(&ObjectKind::LivenessProbeRefusal.key_of(&self.location, uid), NO_CONTENT).await
    }

    pub async fn is_refused(&self, uid: &str) -> Result<bool, StoreError> {
        Ok(self.store.head(&ObjectKind::LivenessProbeRefusal.key_of(&self.location, uid)).await?.is_some())
    }

    fn liveness_probe_key(&self, uid: &str) -> String {
        ObjectKind::LivenessProbe.key_of(&self.location, uid)
    }

    fn current_key(&self) -> String {
        ObjectKind::CurrentDatabase.key(&self.location)
    }
}
