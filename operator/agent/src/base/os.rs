//! The agent's system calls that only Linux has; it shares some more with `pgherd_backup::os`. The agent runs only in Linux containers.
//! The substitutes let it compile on a Mac, where it finds no processes in `/proc`.

use std::{fs::File, ops::Range, os::fd::BorrowedFd};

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
