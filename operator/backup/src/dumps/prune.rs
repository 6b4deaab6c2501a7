//! Deletes the old dumps of one schedule, and the remains of those that were killed. The dumps of other schedules stay, and so do those
//! of the cluster's other databases.

use std::collections::{BTreeMap, BTreeSet};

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

/// Removes the remains of the schedule's dumps. With `keep`, which is a dump that was just completed and a number, it also deletes those
/// that are not needed for that many different backups, and returns their ids. No other dump of the schedule may be running.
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
        expired = decide_expired(&Vec::from_iter([newest.clone()].into_iter().chain(others)), count);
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

/// The ids of the dumps that `keepLast: count` deletes. `records` has the newest first.
///
/// It keeps the newest file of each database for each of the last `count` backups, so repeated dumps of one backup displace no other.
/// For a database that has failed in one of those dumps, it also keeps the newest file, however old that is.
fn decide_expired(records: &[DumpRecord], count: usize) -> Vec<String> {
    let (mut backups, mut failed) = (BTreeSet::new(), BTreeSet::new());
    let (mut kept_files, mut kept_databases) = (BTreeSet::new(), BTreeSet::new());
    let mut expired = Vec::new();
    for record in records {
        if backups.len() < count.max(1) {
            backups.insert(&record.backup_id);
        }
        let mut databases = record.files.iter().map(|file| file.database.as_ref());
        let is_needed = if backups.contains(&record.backup_id) {
            failed.extend(record.failed_databases.iter().map(Some));
            databases.any(|database| !kept_files.contains(&(&record.backup_id, database)))
        } else {
            databases.any(|database| failed.contains(&database) && !kept_databases.contains(&database))
        };
        if !is_needed {
            expired.push(record.id.clone());
            continue;
        }
        for database in record.files.iter().map(|file| file.database.as_ref()) {
            kept_files.insert((&record.backup_id, database));
            kept_databases.insert(database);
        }
    }
    expired
}

/// The name of one schedule can be the beginning of another one's.
fn is_of_schedule(id: &str, schedule: &str) -> bool {
    id.rsplit_once('-').is_some_and(|(name, time)| name == schedule && DateTime::strptime(ID_TIME, time).is_ok())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Each dump is its backup, its databases and its failed ones, with a letter for each database. The newest is first.
    fn expire(dumps: &[(&str, &str, &str)], count: usize) -> Vec<String> {
        let record = |(place, (backup, databases, failed)): (usize, &(&str, &str, &str))| {
            let files =
                databases.chars().map(|name| json!({"database": name, "bytes": 1, "sha256": "", "objects": []}));
            // These are the fields that 0.8.0 writes.
            let record = json!({
                "format": 1, "id": place.to_string(), "schedule": "s", "systemId": "7", "backupId": backup, "dataTime": "",
                "serverVersion": 170_000, "files": Vec::from_iter(files),
            });
            let failed_databases = failed.chars().map(String::from).collect();
            DumpRecord { failed_databases, ..serde_json::from_value(record).unwrap() }
        };
        decide_expired(&Vec::from_iter(dumps.iter().enumerate().map(record)), count)
    }

    #[test]
    fn a_second_dump_of_a_backup_replaces_the_first_only_if_it_has_all_its_databases() {
        assert_eq!(expire(&[("2", "ab", ""), ("2", "a", "b"), ("1", "ab", "")], 2), ["1"]);
        assert_eq!(expire(&[("2", "a", ""), ("2", "ab", ""), ("1", "ab", "")], 1), ["2"]);
    }

    #[test]
    fn each_failing_database_keeps_its_last_file_until_it_has_a_new_one() {
        let dumps = [("5", "a", "bc"), ("4", "a", "bc"), ("3", "ab", "c"), ("2", "abc", ""), ("1", "abc", "")];
        assert_eq!(expire(&dumps, 1), ["1", "4"]);
        assert_eq!(expire(&[("3", "ab", ""), ("2", "a", "b"), ("1", "ab", "")], 2), ["2"]);
    }
}
