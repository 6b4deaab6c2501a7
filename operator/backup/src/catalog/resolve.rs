//! Which clusters and database systems a store holds, and which backup is meant where not all of it is named.

use pgherd_core::backup::record::{BackupLocation, BackupRecord, ClusterLocation};

use super::{CatalogError, list_readable, read_record};
use crate::store::{ObjectStore, StoreError};

/// A cluster in a store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredCluster {
    pub name: String,
    /// The database systems that were backed up under this name.
    pub system_ids: Vec<String>,
}

/// The clusters below a prefix of the store (without slashes at its ends; may be empty).
pub async fn list_clusters(store: &ObjectStore, prefix: &str) -> Result<Vec<StoredCluster>, CatalogError> {
    let prefix = prefix.trim_matches('/');
    let prefix = if prefix.is_empty() { String::new() } else { format!("{prefix}/") };
    let mut clusters = Vec::new();
    for name in store.list_dirs(&prefix).await? {
        let system_ids = list_systems(store, &format!("{prefix}{name}/")).await?;
        if !system_ids.is_empty() {
            clusters.push(StoredCluster { name, system_ids });
        }
    }
    Ok(clusters)
}

/// The database systems of a location that may leave the cluster open, its system id, or both.
///
/// # Errors
/// [`CatalogError`]; [`CatalogError::UnknownCluster`] for a named one that is not there.
pub async fn find_systems(
    store: &ObjectStore,
    location: &ClusterLocation,
) -> Result<Vec<ClusterLocation>, CatalogError> {
    let id = &location.system_id;
    let clusters = match (location.cluster.is_empty(), id.is_empty()) {
        (true, _) => list_clusters(store, &location.store.prefix).await?,
        (false, false) => vec![StoredCluster { name: location.cluster.clone(), system_ids: vec![id.clone()] }],
        (false, true) => {
            // With an empty system id, the root ends with the slash after the cluster's name.
            let system_ids = list_systems(store, &location.root()).await?;
            vec![StoredCluster { name: location.cluster.clone(), system_ids }]
        }
    };
    let mut systems = Vec::new();
    for StoredCluster { name, system_ids } in clusters {
        let wanted = system_ids.into_iter().filter(|found| id.is_empty() || found == id);
        systems.extend(wanted.map(|system_id| ClusterLocation {
            cluster: name.clone(),
            system_id,
            store: location.store.clone(),
        }));
    }
    if systems.is_empty() && !location.cluster.is_empty() {
        return Err(explain_unknown(store, location).await);
    }
    Ok(systems)
}

/// Fills in an empty system id (there must be only one) and an empty backup id (the newest).
pub async fn resolve(
    store: &ObjectStore,
    location: &BackupLocation,
) -> Result<(BackupLocation, BackupRecord), CatalogError> {
    let cluster = resolve_system(store, &location.cluster).await?;
    let mut resolved = BackupLocation { cluster, ..location.clone() };
    let record = if resolved.backup_id.is_empty() {
        let mut found = list_readable(store, &resolved.cluster).await?;
        found.skip_unreadable()?;
        found.backups.pop()
    } else {
        read_record(store, &resolved.cluster, &resolved.backup_id).await?
    };
    let root = resolved.cluster.root();
    let record = record.ok_or_else(|| CatalogError::NoBackup { root, id: resolved.backup_id.clone() })?;
    resolved.backup_id.clone_from(&record.id);
    Ok((resolved, record))
}

/// Fills in an empty system id: there must be only one.
pub async fn resolve_system(store: &ObjectStore, location: &ClusterLocation) -> Result<ClusterLocation, CatalogError> {
    let mut resolved = location.clone();
    if resolved.system_id.is_empty() {
        // With an empty system id, the root ends with the slash after the cluster's name.
        let mut system_ids = list_systems(store, &resolved.root()).await?;
        resolved.system_id = match (system_ids.pop(), system_ids.is_empty()) {
            (None, _) => return Err(explain_unknown(store, &resolved).await),
            (Some(only), true) => only,
            (Some(last), false) => {
                system_ids.push(last);
                let systems = describe_systems(store, location, system_ids).await?;
                return Err(CatalogError::AmbiguousSystem { cluster: resolved.cluster, systems });
            }
        };
    }
    Ok(resolved)
}

async fn describe_systems(
    store: &ObjectStore,
    location: &ClusterLocation,
    system_ids: Vec<String>,
) -> Result<Vec<String>, CatalogError> {
    let mut systems = Vec::new();
    for system_id in system_ids {
        let system = ClusterLocation { system_id, ..location.clone() };
        let newest = list_readable(store, &system).await?.backups.pop();
        let holds = newest.map_or("no backup".to_owned(), |backup| format!("newest backup {}", backup.stopped_at));
        systems.push(format!("{} ({holds})", system.system_id));
    }
    Ok(systems)
}

/// Says where was looked, and what is there instead.
async fn explain_unknown(store: &ObjectStore, location: &ClusterLocation) -> CatalogError {
    let prefix = match location.store.prefix.trim_matches('/') {
        "" => String::new(),
        prefix => format!("{prefix}/"),
    };
    match store.list_dirs(&prefix).await {
        Ok(present) => {
            let place = location.store.url(&prefix);
            CatalogError::UnknownCluster { cluster: location.cluster.clone(), place, present }
        }
        Err(error) => error.into(),
    }
}

/// Names of digits only: the database systems of a cluster.
pub(crate) async fn list_systems(store: &ObjectStore, prefix: &str) -> Result<Vec<String>, StoreError> {
    let names = store.list_dirs(prefix).await?;
    Ok(names.into_iter().filter(|name| !name.is_empty() && name.bytes().all(|b| b.is_ascii_digit())).collect())
}
