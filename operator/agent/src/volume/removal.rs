//! The only place that deletes a folder on a volume, or WAL to make room. The caller brings a proof, and [`remove`] checks that it holds for this kind of folder.
//! `docs/developers/safeguards.md` lists each deletion.

use std::{fs, io, path::Path};

use pgherd_backup::wal::PushOutcome;
use pgherd_core::{
    backup::owed::Handling,
    cluster::{
        register::Register,
        removal::{
            Lineage,
            commits::{SafeToDelete, Whereabouts, prove_safe_to_delete},
            decide_directory_removal,
            superseded::may_remove_superseded,
        },
        standby::following::ArchiveOutline,
    },
    postgres::{lsn::Lsn, timeline::TimelineHistory},
};

use super::{
    VolumeError,
    folders::{Kind, exists, list_names, list_wal_links, may_exist, name_of},
    lineage::read_lineage,
    local_state::sync_folder,
    marker::is_disposable,
    orphans::{list_unlinked, may_hold_commits, prove_redundant},
    wal_dir::is_segment_name,
};
use crate::base::{file_work::remove_stale, layout::Layout};

/// Why a folder may go.
#[derive(Clone, Copy, Debug)]
pub enum Proof<'a> {
    /// Its marker says that it was never complete, so no client has written to it.
    Incomplete(&'a Layout),
    /// No server works with it, and none will.
    Unused,
    /// Its successor takes its place.
    Replaced,
    /// A primary serves, and the data directory has no commit that exists nowhere else.
    SafeToDelete(Serving<'a>, SafeToDelete),
    /// A primary serves. The folder's WAL must turn out to lie on its history.
    Primary(Serving<'a>),
    /// The commits in a copy of divergent WAL are in the object store, or nobody needs them.
    Saved(SafeToDelete),
    /// A standby's new copy has replayed up to `lsn` on `history`, if the guard finds that enough.
    CaughtUp { archive: &'a ArchiveOutline, history: &'a TimelineHistory, lsn: Lsn },
}

/// A primary that has just answered.
#[derive(Clone, Copy, Debug)]
pub struct Serving<'a> {
    /// It was read right before the primary was asked.
    pub register: &'a Register,
    pub primary: &'a str,
    pub history: &'a TimelineHistory,
    /// The instance that wants to delete, and its volumes.
    pub pod: &'a str,
    pub layout: &'a Layout,
}

impl Serving<'_> {
    fn ask_guard(&self, lineage: &Lineage, commits: SafeToDelete) -> Result<(), VolumeError> {
        Ok(decide_directory_removal(self.register, Some(self.primary), self.pod, lineage, commits)?)
    }
}

/// Deletes a folder if it exists. A data directory takes its folder on the volume for WAL along.
///
/// # Errors
/// [`VolumeError::Refused`] or [`VolumeError::Unproven`] if it has to stay. After another error, the next call deletes the rest.
pub fn remove(folder: &Path, proof: Proof<'_>) -> Result<(), VolumeError> {
    if !exists(folder)? {
        return Ok(());
    }
    if !is_proven(folder, proof)? {
        return Err(VolumeError::Unproven(folder.to_owned()));
    }
    if Kind::of(folder) == Some(Kind::Data) {
        delete_control_file(folder)?;
    }
    // The WAL goes first, because nothing would tell whose it is once the link is gone.
    delete_wal_of(folder)?;
    delete(folder)
}

/// Deletes the parts of an incremental backup that an interrupted restore has left beside `target`. The object store has them all.
pub fn remove_scratch(target: &Path) -> Result<(), VolumeError> {
    pgherd_backup::restore::remove_scratch(target).map_err(VolumeError::file("remove the scratch directory of", target))
}

/// A segment that may be deleted.
#[derive(Clone, Debug)]
pub struct SpareSegment(String);

impl SpareSegment {
    /// Only an upload that has succeeded has an outcome.
    #[must_use]
    pub fn prove(name: &str, handling: Handling, uploaded: Option<PushOutcome>) -> Option<Self> {
        matches!((handling, uploaded), (Handling::Delete, _) | (Handling::UploadAndDelete, Some(_)))
            .then(|| Self(name.to_owned()))
    }
}

/// Deletes these segments of a stopped server, with their marks.
pub fn remove_segments(pg_wal: &Path, segments: &[SpareSegment]) -> Result<(), VolumeError> {
    for SpareSegment(name) in segments {
        for file in [name.clone(), format!("archive_status/{name}.ready"), format!("archive_status/{name}.done")] {
            let path = pg_wal.join(file);
            remove_stale(&path).map_err(VolumeError::file("remove", &path))?;
        }
    }
    sync_folder(pg_wal).map_err(VolumeError::file("sync", pg_wal))
}

fn is_proven(folder: &Path, proof: Proof<'_>) -> Result<bool, VolumeError> {
    let Some(kind) = Kind::of(folder) else { return Ok(false) };
    let is_unlinked = |layout: &Layout| list_unlinked(layout).map(|all| all.iter().any(|it| it == folder));
    let is_replaced = matches!(proof, Proof::Replaced);
    Ok(match kind {
        Kind::Data => matches!(proof, Proof::Incomplete(layout) if layout.pgdata == folder && is_disposable(layout)),
        Kind::Aside | Kind::Discarded | Kind::BeforeRestore | Kind::Superseded => match proof {
            Proof::SafeToDelete(serving, commits) => {
                serving.ask_guard(&read_lineage(folder), commits).map(|()| true)?
            }
            Proof::CaughtUp { archive, history, lsn } => {
                kind == Kind::Superseded && may_remove_superseded(archive, history, lsn)
            }
            _ => false,
        },
        Kind::Wal => match proof {
            Proof::Incomplete(layout) => is_unlinked(layout)? && !may_hold_commits(folder)?,
            Proof::Primary(serving) if is_unlinked(serving.layout)? => {
                let lineage = prove_redundant(folder, serving.history)?;
                serving.ask_guard(&lineage, prove_safe_to_delete(Whereabouts::Served)?).map(|()| true)?
            }
            _ => false,
        },
        Kind::Incoming
        | Kind::Copied
        | Kind::NextVersion
        | Kind::Slot
        | Kind::UnfinishedWalCopy
        | Kind::UnfinishedLastWal => {
            matches!(proof, Proof::Unused)
        }
        Kind::OldVersion => is_replaced && exists(&folder.with_file_name(Kind::Data.name()))?,
        Kind::MovedWal => is_replaced && exists(&folder.with_file_name("pg_wal"))?,
        Kind::Unarchived => is_replaced,
        Kind::LastWal => {
            matches!(proof, Proof::Unused) && !list_names(folder)?.iter().any(|name| is_segment_name(name))
        }
        Kind::DivergentWal | Kind::LaterDivergentWal => matches!(proof, Proof::Saved(it) if it.holds_without_volume()),
        Kind::Unsaved | Kind::Former | Kind::FormerWal => false,
    })
}

/// What an interrupted deletion leaves must not look like a restored backup, which the next attempt would keep.
fn delete_control_file(directory: &Path) -> Result<(), VolumeError> {
    let global = directory.join("global");
    match fs::remove_file(global.join("pg_control")) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => {
            deleted.and_then(|()| sync_folder(&global)).map_err(VolumeError::file("remove pg_control in", &global))
        }
    }
}

/// A link whose WAL was lost can name the folder of a later data directory, so only the last link takes a folder along.
fn delete_wal_of(directory: &Path) -> Result<(), VolumeError> {
    let Some(volume) = directory.parent().filter(|_| directory.join("pg_wal").is_symlink()) else { return Ok(()) };
    let (own, others): (Vec<_>, Vec<_>) = list_wal_links(volume)?.into_iter().partition(|(of, _)| of == directory);
    match own.first() {
        Some((_, wal)) if Kind::of(wal) == Some(Kind::Wal) && others.iter().all(|(_, other)| other != wal) => {
            delete(wal)?;
            // If the folder returned after a power cut, and its link did not, it would count as the WAL of a lost volume.
            let volume = wal.parent().filter(|volume| may_exist(volume));
            volume.map_or(Ok(()), |volume| sync_folder(volume).map_err(VolumeError::file("sync", volume)))
        }
        _ => Ok(()),
    }
}

fn delete(folder: &Path) -> Result<(), VolumeError> {
    tracing::info!(folder = %name_of(folder), "deleting a folder on the volume");
    match fs::remove_dir_all(folder) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        deleted => deleted.map_err(VolumeError::file("remove", folder)),
    }
}

#[cfg(test)]
mod tests {
    use std::{os::unix::fs::symlink, path::PathBuf};

    use pgherd_core::{cluster::removal::RemovalError, postgres::timeline::TimelineId};
    use serde_json::json;

    use super::*;

    const SEGMENT: &str = "000000010000000000000001";
    const SEGMENT_BYTES: u64 = 1 << 20;

    /// The replica c-1 of the database 7, whose primary has left timeline 1 within the first page of [`SEGMENT`].
    struct Scene {
        layout: Layout,
        register: Register,
        history: TimelineHistory,
        root: tempfile::TempDir,
    }

    impl Scene {
        fn new() -> Self {
            let root = tempfile::tempdir().unwrap();
            let (volume, wal_volume) = (root.path().join("data"), root.path().join("wal"));
            fs::create_dir(&volume).unwrap();
            let layout =
                Layout { pgdata: volume.join("pgdata"), volume, wal_volume: Some(wal_volume), ..Layout::pod() };
            let register = json!({"term": 2, "sealTerm": 2, "holder": {"pod": "c-0", "podUid": "u"}, "systemId": "7"});
            let history = TimelineHistory::root(TimelineId(1)).fork(Lsn(SEGMENT_BYTES + 100), TimelineId(2));
            Self { layout, register: serde_json::from_value(register).unwrap(), history, root }
        }

        fn serving(&self) -> Serving<'_> {
            let Self { layout, register, history, .. } = self;
            Serving { register, primary: "c-0", history, pod: "c-1", layout }
        }

        fn primary(&self) -> Proof<'_> {
            Proof::Primary(self.serving())
        }

        fn served(&self) -> Proof<'_> {
            Proof::SafeToDelete(self.serving(), prove_safe_to_delete(Whereabouts::Served).unwrap())
        }

        fn make(&self, path: &str) -> PathBuf {
            let folder = self.root.path().join(path);
            fs::create_dir_all(&folder).unwrap();
            folder
        }

        /// A folder whose WAL ends after so many bytes of [`SEGMENT`].
        fn make_wal(&self, number: u32, system_id: u64, length: usize) -> PathBuf {
            let mut segment = vec![1; length];
            segment[8..16].copy_from_slice(&SEGMENT_BYTES.to_ne_bytes());
            segment[24..32].copy_from_slice(&system_id.to_ne_bytes());
            segment.resize(usize::try_from(SEGMENT_BYTES).unwrap(), 0);
            let folder = self.make(&format!("wal/pg_wal-{number}"));
            fs::write(folder.join(SEGMENT), segment).unwrap();
            folder
        }
    }

    #[test]
    fn no_proof_deletes_complete_data_a_kept_folder_or_a_folder_of_somebody_else() {
        let scene = Scene::new();
        let in_use = scene.make_wal(1, 7, 100);
        symlink(&in_use, scene.make("data/pgdata").join("pg_wal")).unwrap();
        let others = [
            "data/pgdata",
            "data/pgdata.former-1-of-7",
            "data/pgdata.former-unsaved-1-of-7",
            "data/divergent-wal",
            "wal/pgherd.former-wal-1",
            "data/lost+found",
        ];
        for folder in others.map(|path| scene.make(path)).into_iter().chain([in_use]) {
            let copied = Proof::Saved(prove_safe_to_delete(Whereabouts::CopyOnVolume).unwrap());
            for proof in [
                Proof::Incomplete(&scene.layout),
                Proof::Unused,
                Proof::Replaced,
                scene.primary(),
                scene.served(),
                copied,
            ] {
                assert!(matches!(remove(&folder, proof), Err(VolumeError::Unproven(_))), "{folder:?} {proof:?}");
            }
            assert!(folder.exists());
        }
    }

    #[test]
    fn a_data_directory_takes_its_wal_along_unless_another_one_uses_that() {
        let scene = Scene::new();
        let wal = scene.make_wal(1, 7, 100);
        let [first, second] = ["data/pgdata.aside-1-of-7", "data/pgdata.aside-2-of-7"].map(|path| scene.make(path));
        for directory in [&first, &second] {
            symlink(&wal, directory.join("pg_wal")).unwrap();
        }
        remove(&first, Proof::Unused).unwrap_err();
        remove(&first, scene.primary()).unwrap_err();
        remove(&first, scene.served()).unwrap();
        assert!(!first.exists() && wal.exists());
        remove(&second, scene.served()).unwrap();
        assert!(!second.exists() && !wal.exists());
    }

    #[test]
    fn wal_without_a_data_directory_goes_only_if_the_primary_and_the_archive_have_all_of_it() {
        let scene = Scene::new();
        let unarchived = scene.make_wal(1, 7, 100);
        fs::write(scene.make("wal/pg_wal-1/archive_status").join(format!("{SEGMENT}.ready")), "").unwrap();
        for (folder, why) in [
            (unarchived, RemovalError::Unarchived),
            (scene.make_wal(2, 8, 100), RemovalError::OtherDatabase),
            (scene.make_wal(3, 7, 101), RemovalError::KeptFolder("pg_wal-3".to_owned())),
        ] {
            assert!(matches!(remove(&folder, scene.primary()), Err(VolumeError::Refused(said)) if said == why));
        }
        let redundant = scene.make_wal(4, 7, 100);
        remove(&redundant, Proof::Incomplete(&scene.layout)).unwrap_err();
        remove(&redundant, scene.primary()).unwrap();
        assert!(!redundant.exists());
    }
}
