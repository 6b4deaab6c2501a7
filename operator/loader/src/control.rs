//! Answers the plugin's requests. Each load is a process of its own, so it goes on when the plugin's connection ends.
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
    protocol::{NAME_PREFIX, Report, Request, StartRequest, State},
};

const POLL: Duration = Duration::from_millis(20);
/// A new process takes its lock within this time.
const START_TIMEOUT: Duration = Duration::from_secs(30);
/// A load that was told to end has dropped its database within this time.
const END_TIMEOUT: Duration = Duration::from_secs(120);

/// `launch` starts a process that calls [`database::run`] with the name that it gets.
///
/// # Errors
/// A file can't be used, or a load does not start or end in time.
pub async fn answer(
    site: &Site,
    request: Request,
    launch: impl Fn(&str) -> io::Result<()>,
) -> Result<Vec<Report>, LoadError> {
    fs::create_dir_all(&site.folder)?;
    match request {
        Request::List => list(site),
        Request::Start(request) => Ok(vec![start(site, &request, launch).await?]),
        Request::Watch { name, wait_ms } => {
            let folder = Folder::new(site, &name)?;
            let has_stopped = || Ok(!folder.observe()?.is_some_and(|report| report.state.is_busy()));
            await_condition(Duration::from_millis(wait_ms), has_stopped).await?;
            Ok(folder.observe()?.into_iter().collect())
        }
        Request::End { database } => end(site, database.as_deref()).await,
    }
}

fn list(site: &Site) -> Result<Vec<Report>, LoadError> {
    let mut reports = Vec::new();
    for entry in fs::read_dir(&site.folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            reports.extend(Folder(entry.path()).observe()?);
        }
    }
    Ok(reports)
}

async fn start(
    site: &Site,
    request: &StartRequest,
    launch: impl Fn(&str) -> io::Result<()>,
) -> Result<Report, LoadError> {
    // Two commands must not both find that no load is alive.
    let turn = File::create(site.folder.join("turn"))?;
    turn.lock()?;
    for earlier in list(site)?.into_iter().filter(|earlier| earlier.wanted.database == request.wanted.database) {
        if earlier.state.is_alive() {
            return Ok(earlier);
        }
        Folder::new(site, &earlier.name)?.remove()?;
    }
    let folder = Folder::new(site, &request.name)?;
    fs::create_dir(&folder.0)?;
    folder.write_json("order", request)?;
    launch(&request.name)?;
    await_condition(START_TIMEOUT, || Ok(folder.observe()?.is_some())).await?;
    folder.observe()?.ok_or_else(|| io::Error::other("its process has not started").into())
}

async fn end(site: &Site, database: Option<&str>) -> Result<Vec<Report>, LoadError> {
    let mut reports = list(site)?;
    reports.retain(|report| database.is_none_or(|name| name == report.wanted.database));
    for report in &reports {
        let folder = Folder::new(site, &report.name)?;
        folder.write("end", b"")?;
        if !await_condition(END_TIMEOUT, || Ok(!folder.is_locked()?)).await? {
            return Err(io::Error::other(format!("the load {} has not ended yet", report.name)).into());
        }
        folder.remove()?;
    }
    database::drop_orphans(site).await.map(|_| reports)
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
    pub(crate) fn new(site: &Site, name: &str) -> io::Result<Self> {
        match name.strip_prefix(NAME_PREFIX) {
            Some(digits) if digits.bytes().all(|digit| digit.is_ascii_digit()) => Ok(Self(site.folder.join(name))),
            _ => Err(io::Error::other(format!("{name:?} is not the name of a load"))),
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
        Ok(self.write(name, &serde_json::to_vec(value)?).map(drop)?)
    }

    /// Only this user can read the file, and nobody sees a part of it.
    pub(crate) fn write(&self, name: &str, content: &[u8]) -> io::Result<PathBuf> {
        let (mut file, path) = (NamedTempFile::new_in(&self.0)?, self.0.join(name));
        file.write_all(content)?;
        file.persist(&path)?;
        Ok(path)
    }

    /// None until the load has taken its lock and written its first report.
    fn observe(&self) -> Result<Option<Report>, LoadError> {
        if !self.0.join("report").try_exists()? {
            return Ok(None);
        }
        // A load writes its last report before it frees the lock.
        let is_locked = self.is_locked()?;
        let mut report: Report = self.read_json("report")?;
        if report.state.is_alive() && !is_locked {
            report.state = State::Failed("the process of the load was killed".to_owned());
        }
        Ok(Some(report))
    }

    fn is_locked(&self) -> io::Result<bool> {
        is_locked(&self.0.join("lock"))
    }

    fn remove(&self) -> io::Result<()> {
        fs::remove_dir_all(&self.0)
    }
}

fn is_locked(path: &Path) -> io::Result<bool> {
    match File::open(path)?.try_lock_shared() {
        Ok(()) => Ok(false),
        Err(TryLockError::WouldBlock) => Ok(true),
        Err(TryLockError::Error(error)) => Err(error),
    }
}
