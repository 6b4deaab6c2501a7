//! A chain of incremental backups into a data directory. Each member is extracted and verified on its own into a scratch
//! directory beside the target, the full one first; PostgreSQL's `pg_combinebackup` makes one of them, which is verified
//! again and then put in place by a rename: the target is whole or it is not there.
//!
//! All members are proven before anything is written. Needs room for all of them and for the result. Memory is that of one
//! member, and some 100 bytes per incremental file. A later attempt keeps the members that are whole, continues the one that is not, and
//! combines them again.

use std::{collections::HashSet, fs, path::Path};

use pgherd_core::backup::{
    chain::{ChainError, validate_link, validate_trust},
    record::{BackupLocation, BackupRecord},
};
use tokio::task::spawn_blocking;

use super::{
    Restore, RestoreError, SPARE_BYTES, TablespacePlaces, combine, describe_subject, is_restored, list_tablespaces,
    lock::{RestoreLock, refuse_deleted},
    observe::observe_recorded,
    plan::RestorePlan,
    render_tablespace,
    scratch::{Scratch, locate_member},
    take_last_step,
    target::read_subject,
};
use crate::{
    catalog::read_record,
    format::names::{MANIFEST_NAME, RECORD_NAME},
    store::ObjectStore,
};

/// What PostgreSQL puts before the name of a file that holds only some blocks.
const INCREMENTAL_PREFIX: &str = "INCREMENTAL.";

/// Takes a lock on the backup and on all that it needs, and reads their records: the full one first.
pub(super) async fn lock_chain(
    store: &ObjectStore,
    location: &BackupLocation,
    locks: &mut Vec<RestoreLock>,
) -> Result<Vec<BackupRecord>, RestoreError> {
    let key = || format!("{}{RECORD_NAME}", location.cluster.backup_prefix(&location.backup_id));
    let record = lock_member(store, location, locks).await?;
    let mut child = record.ok_or_else(|| RestoreError::MissingObject(key()))?;
    let mut members = Vec::new();
    while let Some(id) = child.parent.as_ref().map(|parent| parent.id.clone()) {
        let parent = lock_member(store, &locate(location, &id), locks).await?;
        let parent = parent.ok_or_else(|| ChainError::Missing { child: child.id.clone(), parent: id })?;
        validate_link(&child, &parent)?;
        members.push(std::mem::replace(&mut child, parent));
    }
    members.push(child);
    members.reverse();
    Ok(members)
}

/// Locks one backup, and reads its record.
async fn lock_member(
    store: &ObjectStore,
    location: &BackupLocation,
    locks: &mut Vec<RestoreLock>,
) -> Result<Option<BackupRecord>, RestoreError> {
    // The lock is there before the record is read: whoever deletes backups looks for it after having said so.
    locks.push(RestoreLock::write(store, location).await);
    let (stays, record) =
        tokio::join!(refuse_deleted(store, location), read_record(store, &location.cluster, &location.backup_id));
    stays?;
    Ok(record?)
}

pub(super) fn locate(location: &BackupLocation, id: &str) -> BackupLocation {
    BackupLocation { cluster: location.cluster.clone(), backup_id: id.to_owned() }
}

/// Restores the last of `members`, which all of them are needed for. Returns the number of files and their bytes.
pub(super) async fn restore_chain(restore: &Restore<'_>, members: &[BackupRecord]) -> Result<(u64, u64), RestoreError> {
    let Restore { store, location, target, settings, progress, writers, last_step } = *restore;
    let Some(record) = members.last().cloned() else { return Err(RestoreError::Inconsistent("an empty chain".into())) };
    let Some(program) = &settings.combine else { return Err(RestoreError::NoCombine(record.id)) };
    if let Some(archive) = members.iter().flat_map(list_tablespaces).next() {
        return Err(RestoreError::Tablespaces(vec![render_tablespace(archive)]));
    }
    validate_trust(&members.iter().collect::<Vec<_>>(), &settings.accepted_losses)?;
    combine::validate_version(program, record.server_version / 10_000, writers.enter()).await?;
    let needed = prove_members(store, location, members).await?.saturating_add(SPARE_BYTES);
    let folders = members.iter().map(|member| locate_member(target, member)).collect::<Result<Vec<_>, _>>()?;
    let is_kept = |folder: &Path, member: &BackupRecord| {
        is_restored(folder) || read_subject(folder) == Some(describe_subject(member, Vec::new()))
    };
    let kept = folders.iter().zip(members).filter(|(folder, member)| is_kept(folder, member));
    let kept = settings.continues.then(|| kept.map(|(folder, _)| folder.clone()).collect::<Vec<_>>());
    let (root, writer) = (target.to_owned(), writers.enter());
    let scratch = spawn_blocking(move || Scratch::prepare(&root, needed, kept.as_deref(), writer)).await??;
    let fill = async {
        scratch.note_backup(&record.id)?;
        for (member, folder) in members.iter().zip(&folders) {
            let observed = observe_recorded(store, location, member.clone()).await?;
            let checked = folder.clone();
            let (is_whole, observed) =
                spawn_blocking(move || (keep_if_whole(&checked, &observed.plan), observed)).await?;
            if is_whole? {
                progress.send_modify(|progress| progress.bytes_done += member.tar_bytes);
            } else {
                restore.extract(observed, folder, &TablespacePlaces::Refuse, None).await?;
            }
        }
        combine::run(program, &folders, &scratch.combined(), writers.enter()).await?;
        let (combined, newest) = (scratch.combined(), locate_member(target, &record)?);
        let counts = spawn_blocking(move || combine::verify(&combined, &newest, &record)).await??;
        take_last_step(last_step, &scratch.combined()).await.map(|()| counts)
    };
    let filled = fill.await;
    spawn_blocking(move || scratch.finish(filled)).await?
}

/// True if an earlier attempt has restored this member. One that has lost files since is removed, because pg_combinebackup would leave
/// them out without a word. That happens when the removal of a scratch directory is interrupted.
fn keep_if_whole(folder: &Path, plan: &RestorePlan) -> Result<bool, RestoreError> {
    if !is_restored(folder) {
        return Ok(false);
    }
    let mut files = plan.archives.iter().flat_map(|archive| &archive.files);
    let is_whole = files.all(|file| fs::metadata(folder.join(&file.path)).is_ok_and(|found| found.len() == file.size))
        && plan.directories.iter().all(|path| folder.join(path).is_dir())
        && folder.join(MANIFEST_NAME).is_file();
    if !is_whole {
        fs::remove_dir_all(folder).map_err(|source| RestoreError::File {
            what: "removing",
            path: folder.to_owned(),
            source,
        })?;
    }
    Ok(is_whole)
}

/// Reads index and manifest of every member, has them agree, and adds up the bytes that a restore needs: those of all members
/// and those of the result.
async fn prove_members(
    store: &ObjectStore,
    location: &BackupLocation,
    members: &[BackupRecord],
) -> Result<u64, RestoreError> {
    let (mut needed, mut wanted) = (0u64, HashSet::new());
    for (newer, member) in members.iter().rev().enumerate() {
        let plan = observe_recorded(store, location, member.clone()).await?.plan;
        needed = needed.saturating_add(plan.bytes);
        for file in plan.archives.iter().flat_map(|archive| &archive.files) {
            let (path, whole) = match find_plain_path(&file.path) {
                Some(path) => (path, false),
                None => (file.path.clone(), true),
            };
            // A block of the result comes from one of these files; it has no more blocks than they have together.
            if newer == 0 || wanted.contains(&path) {
                needed = needed.saturating_add(file.size);
            }
            if whole {
                wanted.remove(&path);
            } else if newer == 0 {
                wanted.insert(path);
            }
        }
    }
    match wanted.into_iter().next() {
        None => Ok(needed),
        Some(path) => Err(RestoreError::Inconsistent(format!("no backup of the chain holds the whole of {path}"))),
    }
}

/// `base/5/16384.1` of `base/5/INCREMENTAL.16384.1`; none for a whole file.
fn find_plain_path(path: &str) -> Option<String> {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let plain = name.strip_prefix(INCREMENTAL_PREFIX)?;
    Some(if folder.is_empty() { plain.to_owned() } else { format!("{folder}/{plain}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_of_some_blocks_names_the_whole_one() {
        assert_eq!(find_plain_path("base/5/INCREMENTAL.16384.1").as_deref(), Some("base/5/16384.1"));
        assert_eq!(find_plain_path("INCREMENTAL.1").as_deref(), Some("1"));
        assert_eq!(find_plain_path("base/5/16384"), None);
        assert_eq!(find_plain_path("INCREMENTAL.d/1"), None);
    }
}
