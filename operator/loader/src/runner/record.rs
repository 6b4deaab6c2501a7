//! The records from which the agent reports the runs in its pod.
//!
//! A run has the file `ID.run`, and each process that works on it shares a lock on `ID.lock`. A run with a load outlives those
//! processes: it goes on for as long as its load does.

use std::{
    fs::{self, File, TryLockError},
    io,
    path::{Path, PathBuf},
};

use jiff::Timestamp;
use pgherd_core::agent_api::{RunKind, RunPhase, RunStatus};

use crate::{
    LoadError,
    control::{Folder, unless_gone, write_json},
    protocol::{NAME_PREFIX, State},
};

/// So many records of runs that have ended are kept.
const KEPT: usize = 10;

pub(super) struct Record {
    folder: PathBuf,
    status: RunStatus,
    _lock: File,
}

impl Record {
    /// Goes on with the record of this `id`, if there is one.
    pub(super) fn open(folder: &Path, id: &str, kind: RunKind, target: String) -> Result<Self, LoadError> {
        for old in list(folder)?.iter().rev().filter(|run| run.ended_at.is_some()).skip(KEPT) {
            for extension in ["run", "lock"] {
                unless_gone(fs::remove_file(folder.join(&old.id).with_extension(extension)))?;
            }
        }
        let lock = open_lock(folder, id)?;
        lock.lock_shared()?;
        let started_at = read(folder, id)?.map_or_else(Timestamp::now, |earlier| earlier.started_at);
        let (id, phase, progress) = (id.to_owned(), RunPhase::Running, String::new());
        let status = RunStatus { id, kind, target, phase, progress, started_at, ended_at: None };
        write(folder, &status)?;
        Ok(Self { folder: folder.to_owned(), status, _lock: lock })
    }

    pub(super) fn note_progress(&mut self, step: &str) -> Result<(), LoadError> {
        step.clone_into(&mut self.status.progress);
        write(&self.folder, &self.status)
    }

    pub(super) fn end(self, phase: RunPhase) -> Result<(), LoadError> {
        if phase != RunPhase::Succeeded && observe_load(&self.folder, &self.status.id)?.is_some_and(|it| it.is_alive())
        {
            return Ok(());
        }
        end(&self.folder, self.status, phase).map(drop)
    }
}

/// The runs in the order of their starts. `folder` is that of the [`Site`](crate::database::Site).
///
/// # Errors
/// A file can't be used.
pub fn list(folder: &Path) -> Result<Vec<RunStatus>, LoadError> {
    let mut runs = Vec::new();
    for entry in unless_gone(fs::read_dir(folder))?.into_iter().flatten() {
        if let Some(id) = entry?.file_name().to_str().and_then(|name| name.strip_suffix(".run")) {
            runs.extend(observe(folder, id)?);
        }
    }
    runs.sort_by_key(|run| run.started_at);
    Ok(runs)
}

/// Notes that the user ends the load with this name.
pub(super) fn cancel(folder: &Path, load: &str) -> Result<(), LoadError> {
    let status = read(folder, load.trim_start_matches(NAME_PREFIX))?.filter(|status| status.ended_at.is_none());
    status.map_or(Ok(()), |status| end(folder, status, RunPhase::Cancelled).map(drop))
}

/// Ends the record of a run that has neither a process nor a load any more.
fn observe(folder: &Path, id: &str) -> Result<Option<RunStatus>, LoadError> {
    let lock = open_lock(folder, id)?;
    let has_process = match lock.try_lock() {
        Ok(()) => false,
        Err(TryLockError::WouldBlock) => true,
        Err(TryLockError::Error(error)) => return Err(error.into()),
    };
    let Some(status) = read(folder, id)? else { return Ok(None) };
    if has_process || status.ended_at.is_some() {
        return Ok(Some(status));
    }
    Ok(Some(match observe_load(folder, id)? {
        Some(State::Starting) => status,
        Some(State::Working(progress)) => RunStatus { progress, ..status },
        Some(State::Loaded { .. }) => RunStatus { phase: RunPhase::Loaded, progress: String::new(), ..status },
        Some(State::Refused(_) | State::Failed(_)) | None => end(folder, status, RunPhase::Failed)?,
    }))
}

fn observe_load(folder: &Path, id: &str) -> Result<Option<State>, LoadError> {
    Ok(Folder::new(folder, &format!("{NAME_PREFIX}{id}"))?.observe()?.map(|report| report.state))
}

fn end(folder: &Path, status: RunStatus, phase: RunPhase) -> Result<RunStatus, LoadError> {
    let status = RunStatus { phase, ended_at: Some(Timestamp::now()), ..status };
    write(folder, &status).map(|()| status)
}

fn open_lock(folder: &Path, id: &str) -> io::Result<File> {
    File::create(folder.join(id).with_extension("lock"))
}

fn read(folder: &Path, id: &str) -> Result<Option<RunStatus>, LoadError> {
    let bytes = unless_gone(fs::read(folder.join(id).with_extension("run")))?;
    Ok(bytes.map(|bytes| serde_json::from_slice(&bytes)).transpose()?)
}

/// Two commands can follow one load. The first end of their run stays, but a commit wins over any other end.
fn write(folder: &Path, status: &RunStatus) -> Result<(), LoadError> {
    let turn = File::create(folder.join("records"))?;
    turn.lock()?;
    if status.phase == RunPhase::Succeeded || read(folder, &status.id)?.is_none_or(|known| known.ended_at.is_none()) {
        write_json(folder, &format!("{}.run", status.id), status)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_run_whose_process_is_gone_has_failed_and_a_commit_is_never_forgotten() {
        let folder = tempfile::tempdir().unwrap();
        let open = |id: &str| Record::open(folder.path(), id, RunKind::Undo, String::new()).unwrap();
        let list_phases = || Vec::from_iter(list(folder.path()).unwrap().iter().map(|run| run.phase));
        let killed = open("1");
        assert_eq!(list_phases(), [RunPhase::Running]);
        drop(killed);
        let [winner, loser] = [open("2"), open("2")];
        winner.end(RunPhase::Succeeded).unwrap();
        loser.end(RunPhase::Failed).unwrap();
        assert_eq!(list_phases(), [RunPhase::Failed, RunPhase::Succeeded]);
        (3..30).for_each(|id| open(&id.to_string()).end(RunPhase::Cancelled).unwrap());
        assert_eq!(list_phases(), [RunPhase::Cancelled; KEPT + 1]);
    }
}
