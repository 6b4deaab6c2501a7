//! What a replica lacks after an upgrade. pg_upgrade takes over the users' files by links, and a replica that stopped where its primary did has the same ones. So the
//! upgraded primary keeps an archive of all others, as they were before the next version first ran, and a replica needs only that: whatever the size of its tables,
//! it follows within seconds.

use std::{
    fs::{self, DirBuilder, File},
    io,
    os::unix::fs::{DirBuilderExt, MetadataExt},
    path::{Path, PathBuf},
};

use pgherd_backup::{
    headers::control::{COPY_AT, POSITION_AT},
    os::FileSystem,
};
use pgherd_core::postgres::{lsn::Lsn, version::VersionLayout};
use serde::{Deserialize, Serialize};

use crate::volume::{
    folders::{read_entries, surely_exists},
    upgrade::CONTROL,
};

/// In the upgraded data directory.
pub const ARCHIVE: &str = "pgherd.upgraded.tar.zst";
/// In the archive: [`Contents`].
const CONTENTS: &str = "pgherd.linked.json";
/// Of the primary alone: its slots, and what pg_upgrade wrote about its work.
const LEFT_OUT: [&str; 2] = ["pg_replslot", "pg_upgrade_output.d"];
/// Speed counts, and catalogs compress well.
const LEVEL: i32 = 1;

#[derive(Debug, Serialize, Deserialize)]
struct Contents {
    /// The last checkpoint of the former server.
    stopped_at: Lsn,
    /// A stored record can lack this.
    #[serde(default)]
    stopped_with: Option<Checkpoint>,
    /// The users' files with their sizes.
    linked: Vec<(PathBuf, u64)>,
}

/// A checkpoint's position does not identify it: a server that stops begins a new segment first, so branches often end at the same one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Checkpoint {
    lsn: Lsn,
    timeline: u32,
    next_transaction: u64,
    /// In seconds. Two promotions can take the same timeline number.
    time: u64,
}

/// Why a replica needs a whole copy.
#[derive(Debug, thiserror::Error)]
pub enum UnfitError {
    #[error("its data ends at {own}, and the primary's was upgraded at {primary}")]
    Elsewhere { own: Lsn, primary: Lsn },
    #[error("its data ends at {0}, but is not known to have the primary's history")]
    OtherHistory(Lsn),
    #[error("its file {0} is not as long as the primary's")]
    Size(String),
    #[error("what the primary kept for it can't be used: {0}")]
    File(#[from] io::Error),
    #[error("what the primary kept for it can't be read: {0}")]
    Contents(#[from] serde_json::Error),
}

/// The last checkpoint of a server that was shut down. It is read from the file, because pg_controldata reads only its own version.
///
/// # Errors
/// If it was not shut down.
pub(super) fn read_end(data: &Path) -> io::Result<Checkpoint> {
    let control = fs::read(data.join(CONTROL))?;
    let short = |at: usize| Some(u32::from_le_bytes(*control.get(at..)?.first_chunk()?));
    let long = |at: usize| Some(u64::from_le_bytes(*control.get(at..)?.first_chunk()?));
    let layout = VersionLayout::of_control(&control)
        .ok_or_else(|| io::Error::other("its control file is of an unknown version"))?;
    let read = || {
        Some(Checkpoint {
            lsn: Lsn(long(POSITION_AT)?),
            timeline: short(COPY_AT + layout.checkpoint.timeline_at)?,
            next_transaction: long(COPY_AT + layout.checkpoint.next_transaction_at)?,
            time: long(COPY_AT + layout.checkpoint.time_at)?,
        })
    };
    // As a primary, or in recovery.
    let is_shut_down = matches!(short(16), Some(1 | 2));
    read().filter(|_| is_shut_down).ok_or_else(|| io::Error::other("the former server was not shut down"))
}

/// Puts the archive into the upgraded data directory `next`, of which no server has run. The former one had stopped at `stopped_at`.
///
/// # Errors
/// If a file can't be read or written.
pub(super) fn keep(next: &Path, stopped_at: Checkpoint) -> io::Result<()> {
    let mut contents = Contents { stopped_at: stopped_at.lsn, stopped_with: Some(stopped_at), linked: Vec::new() };
    let mut others = Vec::new();
    sort_files(next, Path::new(""), &mut contents.linked, &mut others)?;
    let compressed = zstd::Encoder::new(File::create(next.join(ARCHIVE))?, LEVEL)?;
    let mut archive = tar::Builder::new(compressed);
    for path in others {
        archive.append_path_with_name(next.join(&path), &path)?;
    }
    let text = serde_json::to_vec(&contents)?;
    let mut header = tar::Header::new_gnu();
    header.set_size(text.len() as u64);
    header.set_mode(0o600);
    archive.append_data(&mut header, CONTENTS, text.as_slice())?;
    archive.into_inner()?.finish()?.sync_all()
}

fn sort_files(
    root: &Path,
    folder: &Path,
    linked: &mut Vec<(PathBuf, u64)>,
    others: &mut Vec<PathBuf>,
) -> io::Result<()> {
    for entry in read_entries(root.join(folder))? {
        let (path, kind) = (folder.join(entry.file_name()), entry.file_type()?);
        if kind.is_symlink() {
            return Err(io::Error::other(format!("{} leads out of the data directory", path.display())));
        }
        let found = entry.metadata()?;
        if !kind.is_dir() && found.nlink() > 1 {
            linked.push((path, found.len()));
            continue;
        }
        others.push(path.clone());
        if kind.is_dir() && !LEFT_OUT.iter().any(|name| path.starts_with(name)) {
            sort_files(root, &path, linked, others)?;
        }
    }
    Ok(())
}

/// Makes the upgraded data directory `next` of the archive and the replica's `former` one, which stays as good as it was. From where on it needs WAL.
///
/// # Errors
/// [`UnfitError`]; what was made of `next` is of no use then.
pub fn assemble(archive: &Path, former: &Path, next: &Path) -> Result<Lsn, UnfitError> {
    DirBuilder::new().mode(0o700).create(next)?;
    let file_system = FileSystem::open(next)?;
    tar::Archive::new(zstd::Decoder::new(File::open(archive)?)?).unpack(next)?;
    let list = next.join(CONTENTS);
    let Contents { stopped_at, stopped_with, linked } = serde_json::from_slice(&fs::read(&list)?)?;
    fs::remove_file(list)?;
    let own = read_end(former)?;
    if own.lsn != stopped_at {
        return Err(UnfitError::Elsewhere { own: own.lsn, primary: stopped_at });
    }
    if stopped_with != Some(own) {
        return Err(UnfitError::OtherHistory(own.lsn));
    }
    for (path, size) in &linked {
        link(&former.join(path), &next.join(path), *size)?;
    }
    file_system.sync()?;
    Ok(read_end(next)?.lsn)
}

fn link(from: &Path, to: &Path, size: u64) -> Result<(), UnfitError> {
    let found = match fs::metadata(from) {
        Ok(found) => found.len(),
        Err(error) if error.kind() == io::ErrorKind::NotFound && may_lack(from) => return Ok(()),
        Err(error) => return Err(io::Error::new(error.kind(), format!("{}: {error}", from.display())).into()),
    };
    // A free space map is only a hint, and no WAL is written for what it grows by.
    if found > size && !is_free_space_map(from) {
        return Err(UnfitError::Size(from.display().to_string()));
    }
    fs::hard_link(from, to)?;
    if found < size && !is_free_space_map(from) {
        // Pages that the primary made in advance and never used: no WAL is written for them either.
        File::options().write(true).open(to)?.set_len(size)?;
    }
    Ok(())
}

fn is_free_space_map(path: &Path) -> bool {
    path.to_string_lossy().ends_with("_fsm")
}

/// A replica has no rows of unlogged tables, which have an initial fork, and not every free space map. It gets a visibility map only with the
/// first bit that is set in it.
fn may_lack(path: &Path) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
    let relation = name.split(['_', '.']).next().unwrap_or_default();
    is_free_space_map(path) || name.ends_with("_vm") || surely_exists(&path.with_file_name(format!("{relation}_init")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn write(root: &Path, path: &str, content: &[u8]) {
        let path = root.join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, content).unwrap();
    }

    /// A control file as a server leaves it.
    fn control(state: u8, checkpoint: u64) -> Vec<u8> {
        let mut bytes = vec![0; 8192];
        bytes[8..12].copy_from_slice(&1800_u32.to_le_bytes());
        bytes[16] = state;
        bytes[32..40].copy_from_slice(&checkpoint.to_le_bytes());
        bytes
    }

    /// The upgraded data directory of a primary, and what its replica has.
    fn prepare(root: &Path) -> (PathBuf, PathBuf) {
        let (former, next, replica) = (root.join("former"), root.join("next"), root.join("replica"));
        for (path, content) in [
            ("base/5/1", "rows"),
            ("base/5/2", "rows, and a page"),
            ("base/5/2_fsm", "hints"),
            ("base/5/2_vm", "\0"),
            ("base/5/3", "unlogged"),
        ] {
            write(&former, path, content.as_bytes());
            fs::create_dir_all(next.join("base/5")).unwrap();
            fs::hard_link(former.join(path), next.join(path)).unwrap();
        }
        write(&former, "base/5/3_init", b"");
        fs::hard_link(former.join("base/5/3_init"), next.join("base/5/3_init")).unwrap();
        write(&next, "base/5/1259", b"catalog");
        write(&next, CONTROL, &control(1, 900));
        write(&next, "pg_replslot/pgherd_c_1/state", b"slot");
        fs::create_dir(next.join("pg_notify")).unwrap();
        write(&replica, "base/5/1", b"rows");
        write(&replica, "base/5/2", b"rows");
        write(&replica, "base/5/3_init", b"");
        write(&replica, "base/5/1259", b"former catalog");
        write(&replica, CONTROL, &control(2, 700));
        (next, replica)
    }

    #[test]
    fn the_checkpoint_of_postgresql_19_has_its_fields_eight_bytes_later() {
        let root = tempfile::tempdir().unwrap();
        let mut bytes = control(1, 700);
        bytes[8..12].copy_from_slice(&1905_u32.to_le_bytes());
        (bytes[48], bytes[72], bytes[112]) = (2, 3, 4);
        write(root.path(), CONTROL, &bytes);
        assert_eq!(
            read_end(root.path()).unwrap(),
            Checkpoint { lsn: Lsn(700), timeline: 2, next_transaction: 3, time: 4 }
        );
    }

    #[test]
    fn a_replica_is_made_of_its_own_tables_and_the_primarys_catalogs() {
        let root = tempfile::tempdir().unwrap();
        let (next, replica) = prepare(root.path());
        keep(&next, read_end(&replica).unwrap()).unwrap();
        let made = root.path().join("made");
        assert_eq!(assemble(&next.join(ARCHIVE), &replica, &made).unwrap(), Lsn(900));
        let read = |path: &str| fs::read(made.join(path)).map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        assert_eq!(read("base/5/1").unwrap(), "rows");
        assert_eq!(read("base/5/2").unwrap(), format!("rows{}", "\0".repeat(12)));
        assert_eq!(read("base/5/1259").unwrap(), "catalog");
        assert_eq!(read("base/5/3_init").unwrap(), "");
        assert!(made.join("pg_notify").is_dir() && made.join("pg_replslot").is_dir());
        for absent in ["base/5/3", "base/5/2_fsm", "base/5/2_vm", "pg_replslot/pgherd_c_1", ARCHIVE, CONTENTS] {
            assert!(!made.join(absent).exists(), "{absent}");
        }
    }

    #[test]
    fn a_replica_that_stopped_elsewhere_or_was_killed_needs_a_whole_copy() {
        let root = tempfile::tempdir().unwrap();
        let (next, replica) = prepare(root.path());
        keep(&next, read_end(&replica).unwrap()).unwrap();
        let refusal = |control: Vec<u8>, name: &str| {
            write(&replica, CONTROL, &control);
            assemble(&next.join(ARCHIVE), &replica, &root.path().join(name)).unwrap_err().to_string()
        };
        let said = refusal(control(2, 600), "behind");
        assert_eq!(said, "its data ends at 0/258, and the primary's was upgraded at 0/2BC");
        for (field, at) in [("timeline", 48), ("transaction", 64), ("time", 104)] {
            let mut branch = control(1, 700);
            branch[at] = 1;
            assert_eq!(
                refusal(branch, field),
                "its data ends at 0/2BC, but is not known to have the primary's history"
            );
        }
        assert!(refusal(control(5, 700), "killed").contains("was not shut down"));
        write(&replica, "base/5/1", b"more rows");
        assert!(refusal(control(2, 700), "longer").contains("not as long as the primary's"));
    }
}
