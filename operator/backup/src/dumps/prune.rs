//! Deletes the old dumps of one schedule, and the remains of those that were killed. The dumps of other schedules stay, and so do those
//! of the cluster's other databases.

use std::collections::BTreeMap;

use jiff::civil::DateTime;
use pgherd_core::backup::record::ClusterLocation;

use super::{
    DumpError, DumpRecord, list_dumps, render_key,
    write::{ID_TIME, UPLOADING},
};
use crate::{
    layout::{Deleter, ObjectKind},
    store::ObjectStore,
};

/// Removes the remains of the schedule's dumps. With `keep`, which is a dump that was just completed and a number, it also deletes all
/// but that many complete ones, and returns their ids. No other dump of the schedule may be running.
pub async fn prune_dumps(
    store: &ObjectStore,
    location: &ClusterLocation,
    schedule: &str,
    keep: Option<(&DumpRecord, usize)>,
) -> Result<Vec<String>, DumpError> {
    let mut expired = Vec::new();
    if let Some((newest, count)) = keep {
        let others = list_dumps(store, location).await?.records.into_iter().rev();
        let others = others.filter(|record| record.schedule == schedule && record.id != newest.id);
        expired.extend(others.skip(count.saturating_sub(1)).map(|record| record.id));
    }
    for id in &expired {
        Deleter::DumpRetention.delete(store, location, &ObjectKind::DumpRecord.key_of(location, id)).await?;
    }
    let (folder, mut keys_by_id) = (ObjectKind::DumpData.folder(location), BTreeMap::<String, Vec<String>>::new());
    for (key, _) in store.list(&format!("{folder}{schedule}-")).await? {
        if let Some((id, _)) = key.strip_prefix(&folder).and_then(|path| path.split_once('/')) {
            keys_by_id.entry(id.to_owned()).or_default().push(key);
        }
    }
    for (id, keys) in keys_by_id.into_iter().filter(|(id, _)| is_of_schedule(id, schedule)) {
        // A listing can be out of date, so the record is asked for by its key.
        if store.head(&ObjectKind::DumpRecord.key_of(location, &id)).await?.is_some() {
            continue;
        }
        if let Some(name) = store.get_at_most(&render_key(location, &id, UPLOADING), 1 << 10).await? {
            store.abort_stale_uploads(&[render_key(location, &id, &String::from_utf8_lossy(&name))]).await?;
        }
        Deleter::DumpRetention.delete_all(store, location, &keys).await?;
    }
    Ok(expired)
}

/// The name of one schedule can be the beginning of another one's.
fn is_of_schedule(id: &str, schedule: &str) -> bool {
    id.rsplit_once('-').is_some_and(|(name, time)| name == schedule && DateTime::strptime(ID_TIME, time).is_ok())
}
