//! The system calls that only Linux has. No other file of this crate makes one. On a Mac, each has a substitute that lets the tests run.

pub use self::calls::{
    FileSystem, advise_sequential, create_unnamed, link_unnamed, set_keepalive_idle, set_user_timeout, start_writeback,
};

/// A count of blocks has 32 bits on a Mac, and 64 on Linux.
pub fn widen(blocks: impl Into<u64>) -> u64 {
    blocks.into()
}

/// The bytes that a program without privileges can still write to the folder's file system.
pub(crate) fn observe_free_bytes(folder: &std::path::Path) -> std::io::Result<u64> {
    let volume = nix::sys::statvfs::statvfs(folder)?;
    Ok(widen(volume.blocks_available()).saturating_mul(volume.fragment_size()))
}

#[cfg(target_os = "linux")]
mod calls {
    use std::{
        fs::File,
        io,
        os::{
            fd::{AsFd, AsRawFd},
            unix::fs::OpenOptionsExt,
        },
        path::Path,
    };

    use nix::{
        fcntl::{AT_FDCWD, AtFlags, OFlag, PosixFadviseAdvice, posix_fadvise},
        sys::socket::{setsockopt, sockopt},
    };

    /// The file system of a folder.
    #[derive(Debug)]
    pub struct FileSystem(File);

    impl FileSystem {
        /// Call this before the first write. Linux does not tell a later descriptor of a write error that somebody else has seen.
        pub fn open(folder: &Path) -> io::Result<Self> {
            File::open(folder).map(Self)
        }

        /// Brings everything to disk that was written to it.
        pub fn sync(&self) -> io::Result<()> {
            Ok(nix::unistd::syncfs(&self.0)?)
        }
    }

    /// A file on the folder's file system, which is deleted when it is closed without a name.
    pub fn create_unnamed(folder: &Path) -> io::Result<File> {
        File::options().read(true).write(true).mode(0o600).custom_flags(OFlag::O_TMPFILE.bits()).open(folder)
    }

    /// Gives such a file its name. Only the way through `/proc` needs no capability.
    pub fn link_unnamed(file: &File, path: &Path) -> io::Result<()> {
        let opened = format!("/proc/self/fd/{}", file.as_raw_fd());
        Ok(nix::unistd::linkat(AT_FDCWD, Path::new(&opened), AT_FDCWD, path, AtFlags::AT_SYMLINK_FOLLOW)?)
    }

    /// Tells the kernel to read ahead. It is only a hint, so a failure does not matter.
    pub fn advise_sequential(file: &File) {
        let _ = posix_fadvise(file, 0, 0, PosixFadviseAdvice::POSIX_FADV_SEQUENTIAL);
    }

    /// Has the kernel begin to write these bytes. It is only a hint, and the final flush reports a disk that fails.
    pub fn start_writeback(file: &File, start: i64, length: i64) {
        let _ = posix_fadvise(file, start, length, PosixFadviseAdvice::POSIX_FADV_DONTNEED);
    }

    /// Sets for how long a connection is idle before the first keepalive.
    pub fn set_keepalive_idle(socket: &impl AsFd, seconds: u32) -> io::Result<()> {
        Ok(setsockopt(socket, sockopt::TcpKeepIdle, &seconds)?)
    }

    /// Ends the connection if data that was sent is not acknowledged in this time.
    pub fn set_user_timeout(socket: &impl AsFd, milliseconds: u32) -> io::Result<()> {
        Ok(setsockopt(socket, sockopt::TcpUserTimeout, &milliseconds)?)
    }
}

#[cfg(not(target_os = "linux"))]
mod calls {
    use std::{
        fs::{self, File},
        io,
        os::fd::AsFd,
        path::{Path, PathBuf},
    };

    use nix::sys::socket::{setsockopt, sockopt};

    /// A folder, in place of its file system.
    #[derive(Debug)]
    pub struct FileSystem(PathBuf);

    impl FileSystem {
        /// Fails if the folder is missing.
        pub fn open(folder: &Path) -> io::Result<Self> {
            folder.canonicalize().map(Self)
        }

        /// Flushes each file and folder below it. Links are not followed.
        pub fn sync(&self) -> io::Result<()> {
            sync_tree(&self.0)
        }
    }

    fn sync_tree(folder: &Path) -> io::Result<()> {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            match entry.file_type()? {
                kind if kind.is_dir() => sync_tree(&entry.path())?,
                kind if kind.is_file() => File::open(entry.path())?.sync_all()?,
                _ => {}
            }
        }
        File::open(folder)?.sync_all()
    }

    /// A file that is deleted already.
    pub fn create_unnamed(folder: &Path) -> io::Result<File> {
        tempfile::tempfile_in(folder)
    }

    /// macOS can't name such a file, so the caller copies it.
    pub fn link_unnamed(_: &File, _: &Path) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// macOS reads ahead by default.
    pub fn advise_sequential(_: &File) {}

    /// macOS has no such hint, so the final flush takes longer.
    pub fn start_writeback(_: &File, _: i64, _: i64) {}

    pub fn set_keepalive_idle(socket: &impl AsFd, seconds: u32) -> io::Result<()> {
        Ok(setsockopt(socket, sockopt::TcpKeepAlive, &seconds)?)
    }

    /// macOS keeps its own timeout for retransmissions.
    pub fn set_user_timeout(_: &impl AsFd, _: u32) -> io::Result<()> {
        Ok(())
    }
}
