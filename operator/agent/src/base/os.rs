//! The agent's system calls that only Linux has; it shares some more with `pgherd_backup::os`. The agent runs only in Linux containers.
//! The substitutes let it compile on a Mac, where it finds no processes in `/proc`.

use std::{fs::File, io, ops::Range, os::fd::BorrowedFd, time::Duration};

use nix::{
    sys::socket::{setsockopt, sockopt},
    time::ClockId,
};
use pgherd_core::pooling::keepalives::Keepalives;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::net::TcpStream;

/// The clock that goes on while the machine sleeps.
#[cfg(target_os = "linux")]
pub(crate) const BOOT_CLOCK: ClockId = ClockId::CLOCK_BOOTTIME;
/// Unlike that of Linux, this clock of macOS goes on while the machine sleeps.
#[cfg(not(target_os = "linux"))]
pub(crate) const BOOT_CLOCK: ClockId = ClockId::CLOCK_MONOTONIC;

/// Rings at a time of [`BOOT_CLOCK`], also if the machine has slept through that time.
#[cfg(target_os = "linux")]
pub(crate) struct BootAlarm(nix::sys::timerfd::TimerFd);

#[cfg(target_os = "linux")]
impl BootAlarm {
    pub(crate) fn new() -> io::Result<Self> {
        use nix::sys::timerfd::{ClockId, TimerFd, TimerFlags};
        Ok(Self(TimerFd::new(ClockId::CLOCK_BOOTTIME, TimerFlags::TFD_CLOEXEC)?))
    }

    /// Replaces the former time.
    pub(crate) fn set(&self, since_boot: Duration) -> io::Result<()> {
        use nix::sys::timerfd::{Expiration, TimerSetTimeFlags};
        Ok(self.0.set(Expiration::OneShot(since_boot.into()), TimerSetTimeFlags::TFD_TIMER_ABSTIME)?)
    }

    pub(crate) fn wait(&self) -> io::Result<()> {
        Ok(self.0.wait()?)
    }
}

/// macOS has none.
#[cfg(not(target_os = "linux"))]
pub(crate) struct BootAlarm(io::ErrorKind);

#[cfg(not(target_os = "linux"))]
impl BootAlarm {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(io::ErrorKind::Unsupported))
    }

    pub(crate) fn set(&self, _: Duration) -> io::Result<()> {
        Err(self.0.into())
    }

    pub(crate) fn wait(&self) -> io::Result<()> {
        Err(self.0.into())
    }
}

/// Asks for a larger buffer. A failure does not matter, because a smaller pipe works as well.
#[cfg(target_os = "linux")]
pub(crate) fn enlarge_pipe(pipe: BorrowedFd<'_>, bytes: i32) {
    let _ = nix::fcntl::fcntl(pipe, nix::fcntl::FcntlArg::F_SETPIPE_SZ(bytes));
}

/// macOS chooses the size of a pipe itself.
#[cfg(not(target_os = "linux"))]
pub(crate) fn enlarge_pipe(_: BorrowedFd<'_>, _: i32) {}

/// Has the kernel begin to read these bytes in one request. A failure does not matter, because the read that follows gets them too.
#[cfg(target_os = "linux")]
pub(crate) fn read_ahead(file: &File, bytes: &Range<u64>) {
    use nix::fcntl::{PosixFadviseAdvice::POSIX_FADV_WILLNEED, posix_fadvise};
    let _ =
        posix_fadvise(file, bytes.start.cast_signed(), (bytes.end - bytes.start).cast_signed(), POSIX_FADV_WILLNEED);
}

/// macOS reads ahead by itself.
#[cfg(not(target_os = "linux"))]
pub(crate) fn read_ahead(_: &File, _: &Range<u64>) {}

/// The numbers of the processors that this thread may use. The list is empty if they are unknown.
#[cfg(target_os = "linux")]
pub(crate) fn list_processors() -> Vec<usize> {
    use nix::sched::{CpuSet, sched_getaffinity};
    let allowed = sched_getaffinity(nix::unistd::Pid::from_raw(0)).unwrap_or_default();
    (0..CpuSet::count()).filter(|processor| allowed.is_set(*processor) == Ok(true)).collect()
}

/// macOS binds no thread to a processor.
#[cfg(not(target_os = "linux"))]
pub(crate) fn list_processors() -> Vec<usize> {
    Vec::new()
}

/// Binds this thread to one processor. A failure does not matter, because the thread then works on any.
#[cfg(target_os = "linux")]
pub(crate) fn stay_on_processor(processor: usize) {
    let mut only = nix::sched::CpuSet::new();
    let _ = only.set(processor).and_then(|()| nix::sched::sched_setaffinity(nix::unistd::Pid::from_raw(0), &only));
}

/// macOS binds no thread to a processor.
#[cfg(not(target_os = "linux"))]
pub(crate) fn stay_on_processor(_: usize) {}

/// A proxy needs a file for each connection, and containerd 2 begins with a soft limit of 1,024.
pub(crate) fn raise_file_limit() -> io::Result<()> {
    let limit = getrlimit(Resource::Nofile);
    Ok(setrlimit(Resource::Nofile, Rlimit { current: limit.maximum, ..limit })?)
}

pub(crate) fn set_keepalives(stream: &TcpStream, keepalives: Keepalives) -> io::Result<()> {
    setsockopt(stream, sockopt::KeepAlive, &true)?;
    #[cfg(target_os = "linux")]
    setsockopt(stream, sockopt::TcpKeepIdle, &keepalives.idle)?;
    setsockopt(stream, sockopt::TcpKeepInterval, &keepalives.interval)?;
    Ok(setsockopt(stream, sockopt::TcpKeepCount, &keepalives.count)?)
}

/// Whether closing the socket resets its connection. That also holds if the process dies.
pub(crate) fn set_reset_on_close(stream: &TcpStream, resets: bool) -> io::Result<()> {
    Ok(setsockopt(stream, sockopt::Linger, &nix::libc::linger { l_onoff: resets.into(), l_linger: 0 })?)
}
