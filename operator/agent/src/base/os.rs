//! The agent's system calls that only Linux has; it shares some more with `pgherd_backup::os`. The agent runs only in Linux containers.
//! The substitutes let it compile on a Mac, where it finds no processes in `/proc`.

use std::os::fd::BorrowedFd;

use nix::time::ClockId;

/// The clock that goes on while the machine sleeps.
#[cfg(target_os = "linux")]
pub(crate) const BOOT_CLOCK: ClockId = ClockId::CLOCK_BOOTTIME;
/// Unlike that of Linux, this clock of macOS goes on while the machine sleeps.
#[cfg(not(target_os = "linux"))]
pub(crate) const BOOT_CLOCK: ClockId = ClockId::CLOCK_MONOTONIC;

/// Asks for a larger buffer. A failure does not matter, because a smaller pipe works as well.
#[cfg(target_os = "linux")]
pub(crate) fn enlarge_pipe(pipe: BorrowedFd<'_>, bytes: i32) {
    let _ = nix::fcntl::fcntl(pipe, nix::fcntl::FcntlArg::F_SETPIPE_SZ(bytes));
}

/// macOS chooses the size of a pipe itself.
#[cfg(not(target_os = "linux"))]
pub(crate) fn enlarge_pipe(_: BorrowedFd<'_>, _: i32) {}
