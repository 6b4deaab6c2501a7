//! Backups that an earlier database of the same name left in a place.

use pgherd_core::backup::record::{BackupRecord, ClusterLocation};

use super::{CatalogError, list_readable};
use crate::store::ObjectStore;

/// The newest backup of the last other database system that has one. None if that is of another major version than `server_version`:
/// an upgrade changes the system identifier too.
pub async fn find_earlier(
    store: &ObjectStore,
    own: &ClusterLocation,
    server_version: u32,
) -> Result<Option<BackupRecord>, CatalogError> {
    let of = |system_id| ClusterLocation { system_id, ..own.clone() };
    // An identifier begins with the time of its initdb.
    let systems = store.list_dirs_even_empty(&of(String::new()).root()).await?.into_iter().rev();
    for system_id in systems.filter(|id| *id != own.system_id) {
        if let Some(newest) = list_readable(store, &of(system_id)).await?.backups.pop() {
            return Ok((newest.server_version / 10_000 == server_version / 10_000).then_some(newest));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{judge::tests::hold_backup, store::fake::FakeStore};

    #[tokio::test]
    async fn only_another_system_with_a_backup_of_the_same_major_version_counts() {
        let fake = FakeStore::start();
        hold_backup(&fake, "a", 1, 3).await;
        hold_backup(&fake, "b", 1, 7).await;
        fake.hold(["c/8/owner.json".to_owned()]);
        let find = async |system_id: &str, version| {
            let own = ClusterLocation { system_id: system_id.to_owned(), ..fake.location() };
            find_earlier(&fake.connect().await, &own, version).await.unwrap().map(|backup| backup.id)
        };
        assert_eq!(find("9", 170_012).await.as_deref(), Some("b"));
        assert_eq!((find("9", 180_000).await, find("7", 170_012).await), (None, None));
    }
}
