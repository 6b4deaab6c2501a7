//! The agent's system calls that only Linux has; it shares some more with `pgherd_backup::os`. The agent runs only in Linux containers.
//! The substitutes let it compile on a Mac, where it finds no processes in `/proc`.

use std::os::fd::BorrowedFd;

use nix::time::ClockId;
use rustix::process::{Pid, Resource, Rlimit};

/// The clock that goes on while the machine sleeps.
#[cfg(target_os = "linux")]
pub(crate) const BOOT_CLOCK: ClockId = ClockId::CLOCK_BOOTTIME;
/// Unlike that of Linux, this clock of macOS goes on while the machine sleeps.
#[cfg(not(target_os = "linux"))]
pub(crate) const BOOT_CLOCK: ClockId = ClockId::CLOCK_MONOTONIC;

/// Sets a limit of another process.
#[cfg(target_os = "linux")]
pub(crate) fn set_limit(pid: Pid, resource: Resource, limit: Rlimit) -> rustix::io::Result<()> {
    rustix::process::prlimit(Some(pid), resource, limit).map(drop)
}

/// macOS can't set a limit of another process.
#[cfg(not(target_os = "linux"))]
pub(crate) fn set_limit(_: Pid, _: Resource, _: Rlimit) -> rustix::io::Result<()> {
    Err(rustix::io::Errno::NOSYS)
}

/// Asks for a larger buffer. A failure does not matter, because a smaller pipe works as well.
#[cfg(target_os = "linux")]
pub(crate) fn enlarge_pipe(pipe: BorrowedFd<'_>, bytes: i32) {
    let _ = nix::fcntl::fcntl(pipe, nix::fcntl::FcntlArg::F_SETPIPE_SZ(bytes));
}

/// macOS chooses the size of a pipe itself.
#[cfg(not(target_os = "linux"))]
pub(crate) fn enlarge_pipe(_: BorrowedFd<'_>, _: i32) {}
