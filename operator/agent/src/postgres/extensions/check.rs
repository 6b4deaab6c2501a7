//! `pgherd extension-check`: runs in PostgreSQL's image before the server starts. It writes the settings by which PostgreSQL finds the files
//! of the extension images, and has PostgreSQL load their modules. So an unfit image stops a rollout at its first pod.

use std::{ffi::OsStr, fs, io, os::unix::fs::symlink, path::Path, process::ExitCode};

use pgherd_core::{
    agent_api::paths,
    postgres::{quote::quote_conf_value, version::VersionLayout},
};

use super::{ExtensionError, ImageFiles, SETTINGS, list_images, list_paths, remove_stale_folder, report};
use crate::{
    base::runtime::build_runtime,
    postgres::binaries::{Binaries, ProgramError},
};

/// How PostgreSQL's errors begin when a module does not fit the server. Any other error comes from a module that was loaded.
const LOAD_ERRORS: [&str; 2] = ["could not load library", "incompatible library"];

/// Checks the images of this pod.
///
/// # Errors
/// If no runtime can be started.
pub fn run() -> io::Result<ExitCode> {
    Ok(report(build_runtime()?.block_on(check_images(Path::new(paths::EXTENSIONS)))))
}

async fn check_images(root: &Path) -> Result<(), ExtensionError> {
    let (binaries, images) = (Binaries::observe()?, list_images(root));
    let major = binaries.observe_major().await?.unwrap_or_default();
    let layout = VersionLayout::of(major).map_err(ProgramError::UnknownVersion)?;
    // PostgreSQL loads no module without a data directory.
    let data = root.join(".check");
    remove_stale_folder(&data).map_err(ExtensionError::file("remove", &data))?;
    binaries
        .run_initdb(&["--no-sync".as_ref(), "--auth=reject".as_ref(), "--locale=C".as_ref(), data.as_os_str()])
        .await?;
    let server = Trial { binaries: &binaries, data: &data, major };

    let mut settings = render_path("dynamic_library_path", images.iter().map(ImageFiles::libraries), "$libdir");
    if layout.has_extension_path {
        settings.push_str(&render_path("extension_control_path", images.iter().map(ImageFiles::share), "$system"));
    } else {
        settings.push_str(&server.link_below_destdir(&root.join(".linked"), &images).await?);
    }
    let conf = data.join("postgresql.conf");
    fs::write(&conf, &settings).map_err(ExtensionError::file("write", &conf))?;
    for image in &images {
        for module in list_declared_modules(image) {
            server.load(image, &module).await?;
        }
    }
    remove_stale_folder(&data).map_err(ExtensionError::file("remove", &data))?;
    let path = root.join(SETTINGS);
    fs::write(&path, settings).map_err(ExtensionError::file("write", &path))
}

/// The images come first, so that their version of an extension wins over one in PostgreSQL's image.
fn render_path(parameter: &str, folders: impl Iterator<Item = impl AsRef<Path>>, own: &str) -> String {
    let folders: String = folders.map(|folder| format!("{}:", folder.as_ref().display())).collect();
    format!("{parameter} = {}\n", quote_conf_value(&format!("{folders}{own}")))
}

/// The modules that its control files name, or all if they name none. Other modules may load only after these.
fn list_declared_modules(image: &ImageFiles) -> Vec<String> {
    let modules = image.list_modules();
    let declared = image.list_extensions().into_iter().filter_map(|extension| {
        let control = image.read_control(&extension);
        let name = control.get("module_pathname")?.rsplit('/').next()?.trim_end_matches(".so").to_owned();
        modules.contains(&name).then_some(name)
    });
    let mut declared: Vec<String> = declared.collect();
    declared.dedup();
    if declared.is_empty() { modules } else { declared }
}

/// PostgreSQL on an empty data directory. It only reads its configuration and ends.
struct Trial<'a> {
    binaries: &'a Binaries,
    data: &'a Path,
    major: u32,
}

impl Trial<'_> {
    /// PostgreSQL's complaint when it is asked for the value of a parameter.
    async fn ask(&self, parameter: &str, options: &[&str]) -> Result<Option<String>, ProgramError> {
        let mut arguments = vec![OsStr::new("-D"), self.data.as_os_str(), OsStr::new("-C"), OsStr::new(parameter)];
        arguments.extend(options.iter().map(OsStr::new));
        let output = self.binaries.output("postgres", &arguments, &[]).await?;
        Ok((!output.status.success()).then(|| String::from_utf8_lossy(&output.stderr).into_owned()))
    }

    async fn load(&self, image: &ImageFiles, module: &str) -> Result<(), ExtensionError> {
        // To compute this parameter, PostgreSQL loads the preloaded libraries.
        let said = self.ask("shared_memory_size", &["-c", &format!("shared_preload_libraries={module}")]).await?;
        let said = said.unwrap_or_default();
        match LOAD_ERRORS.iter().find_map(|words| said.get(said.find(words)?..)) {
            Some(said) => Err(ExtensionError::Unloadable {
                name: image.name.clone(),
                major: self.major,
                said: said.trim().replace('\n', " "),
            }),
            None => Ok(()),
        }
    }

    /// Before version 18, only Debian's build looks for extensions elsewhere. It has one such folder, which must repeat the server's own paths.
    async fn link_below_destdir(&self, destdir: &Path, images: &[ImageFiles]) -> Result<String, ExtensionError> {
        if self.ask("extension_destdir", &[]).await?.is_some() {
            return Err(ExtensionError::NoSearchPath(self.major));
        }
        let below = async |option: &str| {
            let folder = self.binaries.run("pg_config", &[OsStr::new(option)], &[]).await?;
            Ok::<_, ProgramError>(destdir.join(folder.trim().trim_start_matches('/')))
        };
        let (libraries, controls) = (below("--pkglibdir").await?, below("--sharedir").await?.join("extension"));
        remove_stale_folder(destdir).map_err(ExtensionError::file("remove", destdir))?;
        for image in images {
            for (from, to) in [(image.libraries(), &libraries), (image.controls(), &controls)] {
                link_files(&from, to).map_err(ExtensionError::file("link the files of", &from))?;
            }
        }
        Ok(format!("extension_destdir = {}\n", quote_conf_value(&destdir.display().to_string())))
    }
}

/// If two images have a file of the same name, the first one wins, as in a search path.
fn link_files(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(to)?;
    for file in list_paths(from) {
        let link = to.join(file.file_name().unwrap_or_default());
        if !link.is_symlink() {
            symlink(file, link)?;
        }
    }
    Ok(())
}
