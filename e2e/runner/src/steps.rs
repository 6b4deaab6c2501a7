//! Runs the commands of a release check within its time, each with its output in the log of its part.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::ExitStatus,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use crate::{
    Error,
    part::{Part, split},
    process::{self, Running},
};

/// How many of a log's last lines are shown after a failure.
const SHOWN_LINES: usize = 30;

/// How a command has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum End {
    Exited(ExitStatus),
    /// One of its units has taken too long.
    OverLimit,
    /// The check has no time left, or was interrupted. This says nothing about the command.
    Stopped,
}

impl End {
    pub(crate) fn is_success(self) -> bool {
        matches!(self, Self::Exited(status) if status.success())
    }
}

pub(crate) struct Steps {
    pub(crate) root: PathBuf,
    /// The folder of the logs.
    pub(crate) logs: PathBuf,
    pub(crate) deadline: Instant,
    pub(crate) is_interrupted: Arc<AtomicBool>,
}

impl Steps {
    pub(crate) fn time_left(&self) -> Duration {
        if self.is_interrupted.load(Ordering::Relaxed) {
            return Duration::ZERO;
        }
        self.deadline.saturating_duration_since(Instant::now())
    }

    pub(crate) fn name_file(&self, part: &Part, extension: &str) -> PathBuf {
        self.logs.join(format!("{}.{extension}", part.name))
    }

    /// Deletes the log of an earlier check.
    pub(crate) fn begin_log(&self, part: &Part) -> Result<(), Error> {
        fs::create_dir_all(&self.logs).map_err(Error::file(&self.logs))?;
        create(&self.name_file(part, "log")).map(drop)
    }

    pub(crate) fn read_last_lines(&self, part: &Part) -> Result<Vec<String>, Error> {
        let path = self.name_file(part, "log");
        let log = fs::read(&path).map_err(Error::file(&path))?;
        let log = String::from_utf8_lossy(&log);
        let lines: Vec<_> = log.lines().filter(|line| !line.trim().is_empty()).collect();
        Ok(lines[lines.len().saturating_sub(SHOWN_LINES)..].iter().map(|line| (*line).to_owned()).collect())
    }

    pub(crate) fn show_log(&self, part: &Part) -> Result<(), Error> {
        println!("The last lines of {} are:", self.name_file(part, "log").display());
        self.read_last_lines(part)?.iter().for_each(|line| println!("    {line}"));
        Ok(())
    }

    pub(crate) fn make(&self, part: &Part, goals: &[&str]) -> Result<End, Error> {
        self.run(part, &split(&format!("make {}", goals.join(" "))), None, || Ok(false))
    }

    /// This also runs when no time is left, because a check leaves no cluster behind.
    pub(crate) fn take_cluster_down(&self, part: &Part) -> Result<bool, Error> {
        let mut running = self.start(part, &split("make cluster-down"), None)?;
        loop {
            if let Some(status) = running.observe_exit()? {
                return Ok(status.success());
            }
            thread::sleep(process::POLL);
        }
    }

    /// Runs a command until it ends, the time is over, or `is_over_limit` says so. That function is also called after the command's end.
    pub(crate) fn run(
        &self,
        part: &Part,
        words: &[String],
        output: Option<&Path>,
        mut is_over_limit: impl FnMut() -> Result<bool, Error>,
    ) -> Result<End, Error> {
        if self.time_left().is_zero() {
            return Ok(End::Stopped);
        }
        let mut running = self.start(part, words, output)?;
        let end = loop {
            match (running.observe_exit()?, is_over_limit()?) {
                (Some(status), _) => return Ok(End::Exited(status)),
                (None, true) => break End::OverLimit,
                (None, false) if self.time_left().is_zero() => break End::Stopped,
                (None, false) => thread::sleep(process::POLL),
            }
        };
        // Tests fail when they are stopped, so nothing that they report from here on is read.
        running.stop()?;
        Ok(end)
    }

    fn start(&self, part: &Part, words: &[String], output: Option<&Path>) -> Result<Running, Error> {
        let path = self.name_file(part, "log");
        let open_log = || File::options().append(true).open(&path).map_err(Error::file(&path));
        let mut command = process::build_command(&self.root, words);
        // The variables of `make release-check` must not reach other goals. For the soak, MINUTES is its own length.
        command.env_remove("MAKEFLAGS").env_remove("MAKELEVEL").envs(part.variables.iter().copied());
        Running::start(command, output.map_or_else(open_log, create)?, open_log()?)
    }
}

pub(crate) fn create(path: &Path) -> Result<File, Error> {
    File::create(path).map_err(Error::file(path))
}
