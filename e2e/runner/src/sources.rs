//! Hashes the files that a result depends on. The programs themselves contain the commit, so their hash would change too often.

use std::{ffi::OsStr, fs, io, os::unix::ffi::OsStrExt, path::Path, process::Command};

use sha2::{Digest, Sha256};

use crate::{Error, part::Part, process, record};

/// The hashes of a checkout at one moment, including what is not committed yet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Sources {
    pub(crate) code: String,
    pub(crate) code_and_pages: String,
}

impl Sources {
    pub(crate) fn observe(root: &Path) -> Result<Self, Error> {
        let mut git = Command::new("git");
        git.current_dir(root).args(["ls-files", "-z", "--cached", "--others", "--exclude-standard"]);
        let listing = process::read_output(&mut git)?;
        let mut names: Vec<&[u8]> = listing.split(|byte| *byte == 0).filter(|name| !name.is_empty()).collect();
        names.sort_unstable();
        names.dedup();
        let (mut code, mut code_and_pages) = (Sha256::new(), Sha256::new());
        for name in names.into_iter().filter(|name| !name.starts_with(record::FILE.as_bytes())) {
            let path = root.join(OsStr::from_bytes(name));
            let Some(content) = read_if_present(&path).map_err(Error::file(&path))? else { continue };
            let line = [name, b"\0", &Sha256::digest(content)].concat();
            if !name.starts_with(b"docs/") && !name.ends_with(b".md") {
                code.update(&line);
            }
            code_and_pages.update(&line);
        }
        Ok(Self { code: abbreviate(code), code_and_pages: abbreviate(code_and_pages) })
    }

    /// The hash that this part's results must have.
    pub(crate) fn of(&self, part: &Part) -> &str {
        if part.reads_pages { &self.code_and_pages } else { &self.code }
    }
}

/// Git still lists a deleted file until the deletion is staged. A symbolic link counts by its target's name.
fn read_if_present(path: &Path) -> io::Result<Option<Vec<u8>>> {
    match fs::symlink_metadata(path) {
        Ok(metadata) if metadata.is_symlink() => Ok(Some(fs::read_link(path)?.as_os_str().as_bytes().to_vec())),
        // Git lists a nested repository as one entry.
        Ok(metadata) if metadata.is_dir() => Ok(None),
        Ok(_) => fs::read(path).map(Some),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn abbreviate(hash: Sha256) -> String {
    hash.finalize().iter().take(6).map(|byte| format!("{byte:02x}")).collect()
}
