//! `pgherd extension-copy`: runs in an extension image, which has no shell and no C library, and copies its files into the pod.

use std::{
    ffi::OsStr,
    fs, io,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::ExitCode,
};

use pgherd_core::agent_api::paths;

use super::{ExtensionError, list_stems, remove_stale_folder, report};
use crate::volume::folders::{read_entries, surely_exists};

/// The folders of an image that the spec names.
#[derive(Debug, Default)]
pub struct Folders {
    pub lib: Option<String>,
    pub share: Option<String>,
    pub system_libraries: Vec<String>,
}

/// Copies the files of the image that this program runs in. In the pod, they always are in `lib` and `share`.
#[must_use]
pub fn run(name: &str, folders: &Folders) -> ExitCode {
    report(copy_image(Path::new("/"), Path::new(paths::EXTENSIONS), name, folders))
}

fn copy_image(image: &Path, root: &Path, name: &str, folders: &Folders) -> Result<(), ExtensionError> {
    let require = |field, folder: String| match image.join(&folder).is_dir() {
        true => Ok(()),
        false => Err(ExtensionError::NoFolder { name: name.to_owned(), field, folder }),
    };
    folders.lib.iter().try_for_each(|folder| require("libFolder", folder.clone()))?;
    folders.share.iter().try_for_each(|folder| require("shareFolder", format!("{folder}/extension")))?;
    let lib = image.join(folders.lib.as_deref().unwrap_or("lib"));
    let share = image.join(folders.share.as_deref().unwrap_or("share"));
    // A whole operating system has /lib as well, but as a link to /usr/lib.
    let has_modules = !lib.is_symlink() && !list_stems(&lib, "so").is_empty();
    if list_stems(&share.join("extension"), "control").is_empty() && !has_modules {
        return Err(ExtensionError::NoExtension(name.to_owned()));
    }
    folders.system_libraries.iter().try_for_each(|folder| require("systemLibraries", folder.clone()))?;
    let target = root.join(name);
    // The container runs again after a restart of its node.
    remove_stale_folder(&target).map_err(ExtensionError::file("remove", &target))?;
    let system = folders.system_libraries.iter().map(|folder| (image.join(folder), folder.as_str()));
    for (from, folder) in [(lib, "lib"), (share, "share")].into_iter().chain(system) {
        let to = target.join(folder);
        if from.is_dir() && !surely_exists(&to) {
            copy_folder(&from, &to).map_err(ExtensionError::file("copy", &from))?;
        }
    }
    Ok(())
}

fn copy_folder(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for entry in read_entries(from)? {
        let (from, to, kind) = (entry.path(), to.join(entry.file_name()), entry.file_type()?);
        if kind.is_dir() {
            copy_folder(&from, &to)?;
        } else if let Some(neighbour) = find_neighbour(&from) {
            symlink(neighbour, to)?;
        } else if from.extension() == Some(OsStr::new("sql")) && from.is_file() {
            fs::write(to, adapt_script(fs::read(from)?))?;
        } else if from.is_file() {
            fs::copy(from, to)?;
        }
    }
    Ok(())
}

/// The target of a link to a file in the same folder. Any other link would lead nowhere in PostgreSQL's container, so its content is copied.
fn find_neighbour(path: &Path) -> Option<PathBuf> {
    fs::read_link(path).ok().filter(|target| target.file_name() == Some(target.as_os_str()))
}

/// PostgreSQL looks for `$libdir/name` in a `LOAD` statement only among its own modules. PostGIS updates itself with such statements.
fn adapt_script(bytes: Vec<u8>) -> Vec<u8> {
    match String::from_utf8(bytes) {
        Ok(text) => text.replace("LOAD '$libdir/", "LOAD '").into_bytes(),
        Err(other_encoding) => other_encoding.into_bytes(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres::extensions::list_images;

    fn write(root: &Path, path: &str, text: &str) {
        fs::create_dir_all(root.join(path).parent().unwrap()).unwrap();
        fs::write(root.join(path), text).unwrap();
    }

    fn with_system() -> Folders {
        Folders { system_libraries: vec!["system".to_owned()], ..Folders::default() }
    }

    #[test]
    fn files_from_other_folders_are_copied_to_the_usual_ones() {
        let (image, root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let folders =
            Folders { lib: Some("usr/lib/18".into()), share: Some("usr/share/18".into()), ..Folders::default() };
        write(image.path(), "usr/lib/18/vchord.so", "");
        let refusal = copy_image(image.path(), root.path(), "v", &folders).unwrap_err().to_string();
        assert!(refusal.contains("shareFolder: the image has no folder usr/share/18/extension"), "{refusal}");
        write(image.path(), "usr/share/18/extension/vchord.control", "");
        copy_image(image.path(), root.path(), "v", &folders).unwrap();
        let [files] = list_images(root.path()).try_into().unwrap();
        assert_eq!([files.list_extensions(), files.list_modules()], [["vchord"], ["vchord"]]);
    }

    #[test]
    fn modules_scripts_and_system_libraries_are_copied_also_a_second_time() {
        let (image, root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let (image, root) = (image.path(), root.path());
        write(image, "lib/gis-3.so", "module");
        write(image, "share/extension/gis.control", "");
        write(image, "share/extension/gis--1--2.sql", "LOAD '$libdir/gis-3';");
        write(image, "system/libgeos.so.1.2", "geos");
        write(image, "elsewhere/libblas.so", "blas");
        symlink("libgeos.so.1.2", image.join("system/libgeos.so.1")).unwrap();
        symlink(image.join("elsewhere/libblas.so"), image.join("system/libblas.so")).unwrap();
        for _ in 0..2 {
            copy_image(image, root, "gis", &with_system()).unwrap();
        }
        let [files] = list_images(root).try_into().unwrap();
        assert_eq!((files.list_extensions(), files.list_modules()), (vec!["gis".to_owned()], vec!["gis-3".to_owned()]));
        let read = |path: &str| fs::read_to_string(root.join("gis").join(path)).unwrap();
        assert_eq!(read("share/extension/gis--1--2.sql"), "LOAD 'gis-3';");
        assert_eq!([read("system/libgeos.so.1"), read("system/libblas.so")], ["geos", "blas"]);
        assert!(!root.join("gis/system/libblas.so").is_symlink() && !root.join("gis/elsewhere").exists());
    }

    #[test]
    fn an_image_without_an_extension_or_without_the_named_folder_is_refused() {
        let (image, root) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let refusal = || copy_image(image.path(), root.path(), "gis", &with_system()).unwrap_err().to_string();
        assert!(refusal().contains("extensionImages[gis].image is not an extension image"), "{}", refusal());
        write(image.path(), "lib/gis.so", "");
        assert!(refusal().contains("systemLibraries: the image has no folder system"), "{}", refusal());
    }
}
