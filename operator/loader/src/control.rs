//! Starts, lists and ends loads. Each is a process of its own, so it goes on when the plugin's connection ends.
//!
//! A load has a folder with its `order`, and with the `report` that it keeps up to date. It holds the file `lock` as long as it lives,
//! and ends when the file `end` appears.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Write},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use serde::{Serialize, de::DeserializeOwned};
use tempfile::NamedTempFile;

use crate::{
    LoadError,
    database::{self, Site},
    protocol::{NAME_PREFIX, Report, StartRequest, State},
    runner::Launch,
};

const POLL: Duration = Duration::from_millis(20);
/// A new process takes its lock within this time.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// A load that was told to end has dropped its database within this time.
const END_TIMEOUT: Duration = Duration::from_secs(120);

/// The reports of all loads.
///
/// # Errors
/// A file can't be used.
pub fn list(site: &Site) -> Result<Vec<Report>, LoadError> {
    list_folders(site)?.iter().filter_map(|folder| folder.observe().transpose()).collect()
}

fn list_folders(site: &Site) -> io::Result<Vec<Folder>> {
    let entries = unless_gone(fs::read_dir(&site.folder))?.into_iter().flatten().collect::<io::Result<Vec<_>>>()?;
    let is_load = |entry: &&fs::DirEntry| entry.file_name().to_string_lossy().starts_with(NAME_PREFIX);
    Ok(entries.iter().filter(is_load).map(|entry| Folder(entry.path())).collect())
}

/// Begins a load, unless one of the same database is alive. Reports the load that is alive then.
pub(crate) async fn start(site: &Site, request: &StartRequest, launch: Launch<'_>) -> Result<Report, LoadError> {
    // Two commands must not both find that no load is alive.
    let _turn = take_turn(site)?;
    for earlier in list(site)?.into_iter().filter(|earlier| earlier.wanted.database == request.wanted.database) {
        if earlier.state.is_alive() {
            return Ok(earlier);
        }
        Folder::new(&site.folder, &earlier.name)?.remove()?;
    }
    let folder = Folder::new(&site.folder, &request.name)?;
    fs::create_dir(&folder.0)?;
    folder.write_json("order", request)?;
    launch(&request.name)?;
    await_condition(START_TIMEOUT, || Ok(folder.observe()?.is_some())).await?;
    folder.observe()?.ok_or_else(|| io::Error::other("the process of the load has not started").into())
}

/// Ends the load with this name, or all loads, and drops what they have loaded. A database that was swapped in stays.
pub(crate) async fn end(site: &Site, name: Option<&str>) -> Result<(), LoadError> {
    let folders = match name {
        Some(name) => vec![Folder::new(&site.folder, name)?],
        None => list_folders(site)?,
    };
    for folder in folders {
        take_turn(site).and_then(|_turn| unless_gone(File::create(folder.0.join("end"))))?;
        if !await_condition(END_TIMEOUT, || Ok(!folder.is_locked()?)).await? {
            return Err(io::Error::other("the load has not ended yet").into());
        }
        take_turn(site).and_then(|_turn| folder.remove())?;
    }
    database::drop_orphans(site).await.map(drop)
}

/// Only one command at a time makes or removes folders. Its turn ends when the file is closed.
fn take_turn(site: &Site) -> io::Result<File> {
    let file = File::create(site.folder.join("turn"))?;
    file.lock().map(|()| file)
}

/// None if the file does not exist. Another command can remove one at any time.
pub(crate) fn unless_gone<T>(outcome: io::Result<T>) -> io::Result<Option<T>> {
    match outcome {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        outcome => outcome.map(Some),
    }
}

/// False if the time is over.
async fn await_condition(timeout: Duration, holds: impl Fn() -> Result<bool, LoadError>) -> Result<bool, LoadError> {
    let began = Instant::now();
    while !holds()? {
        if began.elapsed() >= timeout {
            return Ok(false);
        }
        tokio::time::sleep(POLL.max(timeout / 100).min(10 * POLL)).await;
    }
    Ok(true)
}

/// The folder of one load.
pub(crate) struct Folder(PathBuf);

impl Folder {
    /// The name also becomes part of SQL, so it must have the usual form.
    pub(crate) fn new(loads: &Path, name: &str) -> Result<Self, LoadError> {
        match name.strip_prefix(NAME_PREFIX) {
            Some(digits) if digits.bytes().all(|digit| digit.is_ascii_digit()) => Ok(Self(loads.join(name))),
            _ => Err(io::Error::other(format!("{name:?} is not the name of a load")).into()),
        }
    }

    /// The load counts as alive until the file is closed.
    pub(crate) fn take_lock(&self) -> io::Result<File> {
        let file = File::create(self.0.join("lock"))?;
        file.lock().map(|()| file)
    }

    pub(crate) fn is_told_to_end(&self) -> io::Result<bool> {
        self.0.join("end").try_exists()
    }

    pub(crate) fn read_json<T: DeserializeOwned>(&self, name: &str) -> Result<T, LoadError> {
        Ok(serde_json::from_slice(&fs::read(self.0.join(name))?)?)
    }

    pub(crate) fn write_json(&self, name: &str, value: &impl Serialize) -> Result<(), LoadError> {
        write_json(&self.0, name, value)
    }

    /// None until the load has taken its lock and written its first report, and once it is removed.
    pub(crate) fn observe(&self) -> Result<Option<Report>, LoadError> {
        if !self.0.join("report").try_exists()? {
            return Ok(None);
        }
        // A load writes its last report before it frees the lock.
        let is_locked = self.is_locked()?;
        let Some(bytes) = unless_gone(fs::read(self.0.join("report")))? else { return Ok(None) };
        let mut report: Report = serde_json::from_slice(&bytes)?;
        if report.state.is_alive() && !is_locked {
            report.state = State::Failed("the process of the load was killed".to_owned());
        }
        Ok(Some(report))
    }

    fn is_locked(&self) -> io::Result<bool> {
        match unless_gone(File::open(self.0.join("lock")))?.map(|file| file.try_lock_shared()) {
            None | Some(Ok(())) => Ok(false),
            Some(Err(TryLockError::WouldBlock)) => Ok(true),
            Some(Err(TryLockError::Error(error))) => Err(error),
        }
    }

    fn remove(&self) -> io::Result<()> {
        unless_gone(fs::remove_dir_all(&self.0)).map(drop)
    }
}

/// Only this user can read the file, and nobody sees a part of it.
pub(crate) fn write_json(folder: &Path, name: &str, value: &impl Serialize) -> Result<(), LoadError> {
    let mut file = NamedTempFile::new_in(folder)?;
    file.write_all(&serde_json::to_vec(value)?)?;
    Ok(file.persist(folder.join(name)).map(drop).map_err(io::Error::from)?)
}
