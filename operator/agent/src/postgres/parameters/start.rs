//! What `postgres -C` takes and a start does not: settings that don't go with each other, and libraries that the image lacks. PostgreSQL
//! looks at them only once it has a data directory and its shared memory.

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs,
    path::{Path, PathBuf},
};

use pgherd_core::postgres::parameters::LIBRARIES;

use crate::postgres::{
    binaries::{Binaries, ProgramError},
    extensions::list_images,
};

/// `PKGLIBDIR` beside the programs, in the packages and images that there are. The first that has [`ALWAYS_THERE`] is it.
const FOLDERS: [&str; 5] = ["../lib", "../lib/postgresql", "../lib64/pgsql", "../lib/pgsql", "../lib64/postgresql"];
/// Every server has it, since no replica would stream without it.
const ALWAYS_THERE: &str = "libpqwalreceiver.so";

/// The three numbers that are compared.
const CONNECTIONS: [&str; 3] = ["max_connections", "superuser_reserved_connections", "reserved_connections"];
const WAL_SIZES: [&str; 2] = ["min_wal_size", "max_wal_size"];
/// What initdb makes (MiB).
const USUAL_SEGMENT: u64 = 16;

/// A configuration that `postgres -C` has read without complaint.
pub(super) struct Candidate<'a> {
    pub(super) binaries: &'a Binaries,
    /// With its postgresql.conf.
    pub(super) folder: &'a Path,
    /// The folder with the files of extension images.
    pub(super) extensions: &'a Path,
    pub(super) parameters: &'a BTreeMap<String, String>,
    /// Bytes per WAL segment, where there is a data directory.
    pub(super) segment_bytes: Option<u64>,
}

impl Candidate<'_> {
    /// Why a server would not start, or let nobody in; None where nothing speaks against it.
    pub(super) async fn find_blocker(&self) -> Result<Option<String>, ProgramError> {
        if let Some(missing) = self.find_missing_library() {
            return Ok(Some(missing));
        }
        if self.sets(&CONNECTIONS) {
            let [most, superusers, others] = [
                self.number(CONNECTIONS[0]).await?,
                self.number(CONNECTIONS[1]).await?,
                self.number(CONNECTIONS[2]).await?,
            ];
            // The last one came with PostgreSQL 16.
            let reserved = superusers.unwrap_or_default().saturating_add(others.unwrap_or_default());
            if most.is_some_and(|most| reserved >= most) {
                return Ok(Some(format!(
                    "{reserved} connections are reserved, which must be fewer than max_connections"
                )));
            }
        }
        let least = self.segment_bytes.map_or(USUAL_SEGMENT, |bytes| bytes >> 20).saturating_mul(2);
        for name in WAL_SIZES {
            if self.sets(&[name]) && self.number(name).await?.is_some_and(|megabytes| megabytes < least) {
                return Ok(Some(format!("it must be at least twice the size of a WAL segment, {least}MB")));
            }
        }
        Ok(None)
    }

    fn sets(&self, names: &[&str]) -> bool {
        self.parameters.keys().any(|given| names.iter().any(|name| given.eq_ignore_ascii_case(name)))
    }

    /// In PostgreSQL's own unit; None where it has no such parameter.
    async fn number(&self, name: &str) -> Result<Option<u64>, ProgramError> {
        let args = [OsStr::new("-D"), self.folder.as_os_str(), OsStr::new("-C"), OsStr::new(name)];
        let output = self.binaries.output("postgres", &args, &[]).await?;
        Ok(String::from_utf8_lossy(&output.stdout).trim().parse().ok())
    }

    /// With `dynamic_library_path` libraries are elsewhere, and an image may keep them where nobody looks: then nothing is said.
    fn find_missing_library(&self) -> Option<String> {
        if self.sets(&["dynamic_library_path"]) {
            return None;
        }
        let folder = find_libraries(&self.binaries.program("postgres"))?;
        let lists =
            self.parameters.iter().filter(|(name, _)| LIBRARIES.iter().any(|list| name.eq_ignore_ascii_case(list)));
        let names = lists.flat_map(|(list, names)| names.split(',').map(move |name| (list, name.trim())));
        let images = list_images(self.extensions);
        let is_missing = |(list, name): &(&String, &str)| {
            let file = format!("{}.so", name.strip_suffix(".so").unwrap_or(name));
            let is_there = match list.eq_ignore_ascii_case("local_preload_libraries") {
                true => folder.join("plugins").join(&file).is_file(),
                false => {
                    folder.join(&file).is_file() || images.iter().any(|image| image.libraries().join(&file).is_file())
                }
            };
            !name.is_empty() && !is_there
        };
        let missing: Vec<&str> = names.filter(is_missing).map(|(_, name)| name).collect();
        (!missing.is_empty()).then(|| format!("the image has no library {}", missing.join(", ")))
    }
}

fn find_libraries(postgres: &Path) -> Option<PathBuf> {
    let postgres = fs::canonicalize(postgres).ok()?;
    let folders = FOLDERS.iter().map(|folder| postgres.with_file_name(folder));
    folders.into_iter().find(|folder| folder.join(ALWAYS_THERE).is_file())
}
