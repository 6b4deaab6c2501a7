//! The files of extension images in a pod. An init container for each image [copies](copy) them into a shared folder. A last one, in
//! PostgreSQL's image, [checks](check) that they load, and writes the settings by which PostgreSQL finds them.

pub mod check;
pub mod copy;

use std::{
    collections::BTreeMap,
    ffi::OsStr,
    fs, io,
    path::{Path, PathBuf},
    process::ExitCode,
};

use pgherd_core::postgres::conf_file::merge_conf;

use crate::{
    base::causes::describe_chain,
    postgres::binaries::ProgramError,
    volume::{folders::read_entries, inherited::read_text},
};

/// This file is in the shared folder. It can't collide with an image's folder, because no image has a dot in its name.
const SETTINGS: &str = ".settings.conf";

/// Removes what an earlier run has left in the shared folder. That folder ends with the pod, and is on neither of the instance's volumes.
fn remove_stale_folder(path: &Path) -> io::Result<()> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Why PostgreSQL can't use the extension images.
#[derive(Debug, thiserror::Error)]
pub enum ExtensionError {
    #[error("failed to {action} {path}")]
    Files {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error(
        "spec.postgresql.extensionImages[{0}].image is not an extension image: it needs modules in /lib, or control files in /share/extension; name other folders in libFolder and shareFolder"
    )]
    NoExtension(String),
    #[error("spec.postgresql.extensionImages[{name}].{field}: the image has no folder {folder}; correct or remove it")]
    NoFolder { name: String, field: &'static str, folder: String },
    #[error(
        "spec.postgresql.extensionImages[{name}].image can't be loaded: choose one that is built for PostgreSQL {major} on the same operating system, \
         and name the folder of its libraries in systemLibraries. PostgreSQL says: {said}"
    )]
    Unloadable { name: String, major: u32, said: String },
    #[error(
        "spec.postgresql.extensionImages needs PostgreSQL 18 or later, or an image with Debian's build of PostgreSQL {0}: change spec.image"
    )]
    NoSearchPath(u32),
}

impl ExtensionError {
    fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Files { action, path, source }
    }
}

/// The files of one image.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ImageFiles {
    pub name: String,
    folder: PathBuf,
}

impl ImageFiles {
    fn at(root: &Path, name: &str) -> Self {
        Self { name: name.to_owned(), folder: root.join(name) }
    }

    /// The folder with its modules.
    #[must_use]
    pub fn libraries(&self) -> PathBuf {
        self.folder.join("lib")
    }

    fn share(&self) -> PathBuf {
        self.folder.join("share")
    }

    /// The folder with its control files and scripts.
    fn controls(&self) -> PathBuf {
        self.share().join("extension")
    }

    /// The names of its extensions.
    #[must_use]
    pub fn list_extensions(&self) -> Vec<String> {
        list_stems(&self.controls(), "control")
    }

    /// The settings in the control file of one of its extensions.
    #[must_use]
    pub fn read_control(&self, extension: &str) -> BTreeMap<String, String> {
        merge_conf(&[&read_text(&self.controls().join(format!("{extension}.control")))])
    }

    /// The names of its modules, without `.so`.
    #[must_use]
    pub fn list_modules(&self) -> Vec<String> {
        list_stems(&self.libraries(), "so")
    }
}

/// The images whose files are in the shared folder, by name.
#[must_use]
pub fn list_images(root: &Path) -> Vec<ImageFiles> {
    let names = list_paths(root).into_iter().filter_map(|path| path.file_name()?.to_str().map(str::to_owned));
    names.filter(|name| !name.starts_with('.')).map(|name| ImageFiles::at(root, &name)).collect()
}

/// The lines for postgresql.conf. There are none in a pod without extension images.
#[must_use]
pub fn read_settings(root: &Path) -> String {
    read_text(&root.join(SETTINGS))
}

/// Returns the sorted paths in a folder. A folder that does not exist counts as empty.
fn list_paths(folder: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<PathBuf> = read_entries(folder).into_iter().flatten().map(|entry| entry.path()).collect();
    paths.sort();
    paths
}

fn list_stems(folder: &Path, ending: &str) -> Vec<String> {
    let paths = list_paths(folder).into_iter().filter(|path| path.extension() == Some(OsStr::new(ending)));
    paths.filter_map(|path| path.file_stem()?.to_str().map(str::to_owned)).collect()
}

/// Ends an init container. The kubelet puts what it has printed into the pod's status, where the operator reads it.
fn report(outcome: Result<(), ExtensionError>) -> ExitCode {
    match outcome {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{}", describe_chain(&error));
            ExitCode::FAILURE
        }
    }
}
