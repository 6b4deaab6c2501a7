//! The server process: start, signal, stop. It never stops PostgreSQL in smart mode: sessions that are open would go on
//! committing. Whether it may run is decided elsewhere.

use std::{
    fs, io,
    os::unix::fs::PermissionsExt,
    path::Path,
    process::{ExitStatus, Stdio},
    sync::{
        Arc, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use nix::{
    sys::signal::{Signal, kill},
    unistd::Pid,
};
use pgherd_core::agent_api::WorkKind;
use tokio::{
    process::{Child, Command},
    sync::Mutex,
    time::{Instant, sleep, timeout},
};

use super::{
    activity::{Activity, ActivityMeter, await_stall},
    binaries::Binaries,
    log::{self, LogWatch},
    priority, senders, stray,
};
use crate::{
    base::{allocator, file_work::remove_stale, layout::Layout},
    volume::folders::surely_exists,
};

/// Variables of the environment (of the official image, or of libpq) which the server must not be led by.
const UNWANTED: [&str; 12] = [
    "PGDATA",
    "PGHOST",
    "PGPORT",
    "PGUSER",
    "PGDATABASE",
    "PGPASSWORD",
    "PGOPTIONS",
    "PGSERVICE",
    "PGSSLMODE",
    "POSTGRES_PASSWORD",
    "POSTGRES_USER",
    "POSTGRES_DB",
];

/// A server that lived for less than this was not able to start.
const QUICK_DEATH: Duration = Duration::from_secs(10);
/// From so many on a server is taken for one that can't start.
const TOO_MANY_DEATHS: u32 = 3;
/// A stop looks this often whether all is written.
const STOP_POLL: Duration = Duration::from_millis(5);
/// The statistics are written within this time of the shutdown checkpoint, or lost.
const LAST_WORK: Duration = Duration::from_secs(1);
/// The longest pause between two starts.
const MAX_PAUSE: Duration = Duration::from_secs(15);

/// How to stop.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StopMode {
    /// SIGINT: sessions are cut, a checkpoint is written, and everything is sent to the standbys that follow. Logical consumers and backups
    /// get only a moment.
    Fast,
    /// As `Fast`, but logical consumers get time to confirm all WAL. Otherwise pg_upgrade refuses their slots.
    BeforeUpgrade,
    /// As `Fast`, but a replica outside the cluster gets time to receive the last WAL. No instance may be left to send it later.
    ForOutsideReplica,
    /// SIGQUIT, then SIGKILL after a second: as if the machine had lost power.
    Immediate,
}

/// What the process is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProcessState {
    /// Not started, or stopped by [`Process::stop`].
    Stopped,
    /// Alive, whether or not it answers.
    Running,
    /// It ended without being told to.
    Died(ExitStatus),
}

/// Why the server could not be started or signalled.
#[derive(Debug, thiserror::Error)]
pub enum ProcessError {
    /// It could not be spawned.
    #[error("failed to start postgres")]
    Spawn(#[source] io::Error),
    /// A stale lock file could not be removed.
    #[error("failed to remove a stale lock file")]
    StaleLock(#[source] io::Error),
    /// It runs already.
    #[error("postgres runs already")]
    AlreadyRunning,
}

struct Inner {
    child: Option<Child>,
    died: Option<ExitStatus>,
    started_at: Option<Instant>,
    /// Since when a server that keeps dying right after its start is not to be started, and how often it did.
    quick_deaths: (u32, Option<Instant>),
}

impl Inner {
    fn died(&mut self, status: ExitStatus) {
        let quick = self.started_at.is_some_and(|at| at.elapsed() < QUICK_DEATH);
        let count = if quick { self.quick_deaths.0.saturating_add(1) } else { 0 };
        (self.child, self.died, self.quick_deaths) = (None, Some(status), (count, Some(Instant::now())));
    }
}

/// The postmaster of one data directory.
pub struct Process {
    layout: Layout,
    inner: Mutex<Inner>,
    generation: AtomicU64,
    log: Arc<LogWatch>,
    meter: std::sync::Mutex<ActivityMeter>,
    is_stopping: AtomicBool,
}

impl Process {
    /// No process yet.
    #[must_use]
    pub fn new(layout: Layout) -> Self {
        Self {
            meter: ActivityMeter::new(&layout.pgdata).into(),
            is_stopping: AtomicBool::new(false),
            layout,
            inner: Mutex::new(Inner { child: None, died: None, started_at: None, quick_deaths: (0, None) }),
            generation: AtomicU64::new(0),
            log: Arc::new(LogWatch::default()),
        }
    }

    /// Counts starts and stops: what was observed under another number is about another process.
    #[must_use]
    pub fn generation(&self) -> u64 {
        self.generation.load(Ordering::SeqCst)
    }

    /// What was seen in the log of the server that was started last.
    #[must_use]
    pub fn log(&self) -> &Arc<LogWatch> {
        &self.log
    }

    /// The evidence that the server advances.
    #[must_use]
    pub fn activity(&self) -> Activity {
        self.meter().observe()
    }

    fn meter(&self) -> MutexGuard<'_, ActivityMeter> {
        self.meter.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// A stop has begun and has not ended.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::SeqCst)
    }

    /// Starts the server; returns as soon as the process exists.
    pub async fn start(&self, binaries: &Binaries, options: &[String]) -> Result<(), ProcessError> {
        let mut inner = self.inner.lock().await;
        if inner.child.is_some() {
            return Err(ProcessError::AlreadyRunning);
        }
        // A recovery starts again without the pause. If this server works, the next start must not wait for the rest of that pause.
        inner.quick_deaths.1 = None;
        self.kill_strays().await;
        // The number in a left-over lock file is from another container and may be anybody's by now.
        self.remove_locks().map_err(ProcessError::StaleLock)?;
        reset_mode(&self.layout.pgdata);
        let mut command = Command::new(binaries.program("postgres"));
        command.arg("-D").arg(&self.layout.pgdata).args(["-p", &self.layout.postgres_port.to_string()]);
        command.args(options.iter().flat_map(|option| ["-c", option.as_str()]));
        for name in UNWANTED.into_iter().chain(allocator::list_added()) {
            command.env_remove(name);
        }
        command.stdin(Stdio::null()).stderr(Stdio::piped());
        self.log.reset();
        *self.meter() = ActivityMeter::new(&self.layout.pgdata);
        self.is_stopping.store(false, Ordering::SeqCst);
        let mut child = command.spawn().map_err(ProcessError::Spawn)?;
        priority::lower_child(&child);
        if let Some(stderr) = child.stderr.take() {
            log::follow(stderr, Arc::clone(&self.log));
        }
        self.generation.fetch_add(1, Ordering::SeqCst);
        (inner.child, inner.died, inner.started_at) = (Some(child), None, Some(Instant::now()));
        Ok(())
    }

    /// What the process is doing.
    pub async fn state(&self) -> ProcessState {
        let mut inner = self.inner.lock().await;
        let ended = inner.child.as_mut().and_then(|child| child.try_wait().ok().flatten());
        if let Some(status) = ended {
            tracing::warn!(status = %status, "PostgreSQL ended by itself");
            self.generation.fetch_add(1, Ordering::SeqCst);
            inner.died(status);
            self.kill_strays().await;
        }
        match (&inner.child, inner.died) {
            (Some(_), _) => ProcessState::Running,
            (None, Some(status)) => ProcessState::Died(status),
            (None, None) => ProcessState::Stopped,
        }
    }

    /// How long a start should still wait, because the server ended right after the last ones: twice as long each time, up
    /// to 15 s. None when it may be started.
    pub async fn restart_pause(&self) -> Option<Duration> {
        let (count, since) = self.inner.lock().await.quick_deaths;
        let pause = Duration::from_millis(500).saturating_mul(2_u32.saturating_pow(count.min(6))).min(MAX_PAUSE);
        let left = pause.checked_sub(since?.elapsed())?;
        (count > 0 && !left.is_zero()).then_some(left)
    }

    /// The server ended right after each of its last starts.
    pub async fn keeps_dying(&self) -> bool {
        self.inner.lock().await.quick_deaths.0 >= TOO_MANY_DEATHS
    }

    /// Forgets that the server died, once that was dealt with.
    pub async fn acknowledge_death(&self) {
        self.inner.lock().await.died = None;
    }

    /// SIGHUP: reads the configuration again. That signal ends a server which has only just started and has no handler for it yet. The server
    /// writes its lock file after it has installed the handler, so that file is awaited.
    pub async fn reload(&self) {
        let (lock_file, deadline) = (self.layout.pgdata.join("postmaster.pid"), Instant::now() + QUICK_DEATH);
        while !surely_exists(&lock_file) && self.state().await == ProcessState::Running && Instant::now() < deadline {
            sleep(STOP_POLL).await;
        }
        let inner = self.inner.lock().await;
        send(inner.child.as_ref(), Signal::SIGHUP);
    }

    /// Stops the server; when this returns, no process of it is left. A fast stop that has not advanced for `time_limit`
    /// becomes an immediate one. It ends once everything is on disk and sent: what PostgreSQL still does then is to refuse clients that keep
    /// trying, and to archive, and [`crate::archive::upload::backlog`] brings to the archive what is not there yet.
    pub async fn stop(&self, mode: StopMode, time_limit: Duration) {
        let mut inner = self.inner.lock().await;
        let Some(child) = inner.child.as_mut() else {
            self.is_stopping.store(false, Ordering::SeqCst);
            self.kill_strays().await;
            return;
        };
        self.is_stopping.store(true, Ordering::SeqCst);
        let mut gone = false;
        if mode != StopMode::Immediate {
            let backups = senders::observe_backups(&self.layout).await;
            let outside = senders::observe_outside_replicas(&self.layout, mode).await;
            let (is_before_upgrade, note_wait) = (mode == StopMode::BeforeUpgrade, || self.meter().note_wait());
            send(Some(child), Signal::SIGINT);
            gone = tokio::select! {
                _ = child.wait() => true,
                () = senders::keep_ending(&self.layout, &backups, &outside, is_before_upgrade, note_wait) => false,
                () = await_stall(time_limit, || self.activity().advances(WorkKind::Stop)) => {
                    tracing::warn!(?time_limit, "the clean stop of PostgreSQL does not advance; stopping it at once");
                    false
                }
                () = await_last_write(&self.layout) => {
                    let _ = child.start_kill();
                    let _ = child.wait().await;
                    true
                }
            };
        }
        if !gone {
            send(Some(child), Signal::SIGQUIT);
            if timeout(Duration::from_secs(1), child.wait()).await.is_err() {
                let _ = child.start_kill();
                let _ = child.wait().await;
            }
        }
        self.kill_strays().await;
        if let Err(error) = self.remove_locks() {
            tracing::warn!(error = %error, "failed to remove the lock files of the stopped server");
        }
        self.generation.fetch_add(1, Ordering::SeqCst);
        self.is_stopping.store(false, Ordering::SeqCst);
        (inner.child, inner.died) = (None, None);
    }

    /// Only when no PostgreSQL works on this directory: the volume's lock keeps other pods away, and the strays are gone. The folder of the
    /// socket outlives the container, too.
    fn remove_locks(&self) -> io::Result<()> {
        let of_socket = format!(".s.PGSQL.{}.lock", self.layout.postgres_port);
        remove_stale(&self.layout.pgdata.join("postmaster.pid"))?;
        remove_stale(&self.layout.socket_dir.join(of_socket))
    }

    /// A crashed postmaster's backends can live on in a long computation; they must not outlive this.
    async fn kill_strays(&self) {
        for _ in 0..400 {
            let strays = stray::processes(&self.layout.pgdata);
            if strays.is_empty() {
                return;
            }
            for pid in strays {
                // Each leads a group, in which is what it runs: the archiver's command.
                let _ = kill(Pid::from_raw(-pid.as_raw()), Signal::SIGKILL);
                let _ = kill(pid, Signal::SIGKILL);
            }
            sleep(Duration::from_millis(5)).await;
        }
        tracing::error!(
            "processes of PostgreSQL can't be killed: they are stuck in the kernel, as with a volume that does not answer"
        );
    }
}

/// A kubelet that applies `fsGroup` makes every folder writable for the group, and PostgreSQL refuses such a data directory.
pub(crate) fn reset_mode(pgdata: &Path) {
    // Some file systems have a fixed mode, which PostgreSQL may accept.
    if let Err(error) = fs::set_permissions(pgdata, fs::Permissions::from_mode(0o700)) {
        tracing::warn!(error = %error, "failed to set the mode of the data directory to 0700");
    }
}

/// Until the shutdown checkpoint is written, every standby has it, and the statistics are written: from PostgreSQL 18 on only after the archiver has
/// ended.
async fn await_last_write(layout: &Layout) {
    while !(is_shut_down(layout) && stray::of_kind(&layout.pgdata, "walsender").is_empty()) {
        sleep(STOP_POLL).await;
    }
    for archiver in stray::of_kind(&layout.pgdata, "archiver") {
        // Its group has the command as well. It begins with no other file, and ends at once where a command died of a signal.
        let _ = kill(Pid::from_raw(-archiver.as_raw()), Signal::SIGTERM);
    }
    let end = Instant::now() + LAST_WORK;
    // The next start removes it.
    let statistics = layout.pgdata.join("pg_stat/pgstat.stat");
    while !surely_exists(&statistics) && Instant::now() < end {
        sleep(STOP_POLL).await;
    }
}

/// `DB_SHUTDOWNED`.
fn is_shut_down(layout: &Layout) -> bool {
    has_state(layout, 1)
}

/// `DB_SHUTDOWNING`.
pub(super) fn writes_shutdown_checkpoint(layout: &Layout) -> bool {
    has_state(layout, 3)
}

/// `state` of pg_control follows its identifier and two versions.
fn has_state(layout: &Layout, number: u32) -> bool {
    let control = fs::read(layout.pgdata.join("global/pg_control")).unwrap_or_default();
    control.get(16..20).is_some_and(|state| state == number.to_ne_bytes())
}

fn send(child: Option<&Child>, signal: Signal) {
    let pid = child.and_then(Child::id).and_then(|pid| i32::try_from(pid).ok());
    if let Some(pid) = pid {
        let _ = kill(Pid::from_raw(pid), signal);
    }
}
