//! Writes the manifest of every custom resource into a folder, the reference for users into a file, and status-words.md and alerts.md
//! beside it. A third argument gets the schema of the values of the chart postgres-cluster. With `--check` it writes nothing and fails
//! if a file differs. It talks to no cluster.
#![forbid(unsafe_code)]

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use pgherd_crds::{
    chart::render_values_schema,
    manifest::{ManifestError, file_name, render_manifest},
    reasons::page::{render_alerts, render_status_words},
    reference::render_reference,
};

/// Why the manifests were not written.
#[derive(Debug, thiserror::Error)]
enum CrdgenError {
    #[error("usage: crdgen [--check] FOLDER [REFERENCE.md SCHEMA.json]")]
    Usage,
    #[error(transparent)]
    Manifest(#[from] ManifestError),
    #[error("failed to write {path}")]
    Write {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    #[error("{path} is not what the types say: run `make crds`")]
    Drift { path: PathBuf },
}

fn main() -> ExitCode {
    match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let cause = std::error::Error::source(&error).map(|s| format!(": {s}")).unwrap_or_default();
            eprintln!("error: {error}{cause}");
            ExitCode::FAILURE
        }
    }
}

fn run() -> Result<(), CrdgenError> {
    let mut arguments: Vec<String> = std::env::args().skip(1).collect();
    let check = arguments.first().is_some_and(|a| a == "--check");
    if check {
        arguments.remove(0);
    }
    let (folder, files) = match arguments.as_slice() {
        [folder] => (folder, None),
        [folder, reference, schema] => (folder, Some((Path::new(reference), Path::new(schema)))),
        _ => return Err(CrdgenError::Usage),
    };
    for definition in pgherd_crds::all() {
        write(&Path::new(folder).join(file_name(&definition)), &render_manifest(&definition)?, check)?;
    }
    let Some((reference, schema)) = files else { return Ok(()) };
    write(schema, &render_values_schema()?, check)?;
    write(reference, &render_reference()?, check)?;
    write(&reference.with_file_name("status-words.md"), &render_status_words(), check)?;
    write(&reference.with_file_name("alerts.md"), &render_alerts(), check)
}

/// Leaves a file that is current alone, so that its time says when it changed.
fn write(path: &Path, text: &str, check: bool) -> Result<(), CrdgenError> {
    if fs::read_to_string(path).is_ok_and(|old| old == text) {
        return Ok(());
    }
    if check {
        return Err(CrdgenError::Drift { path: path.to_owned() });
    }
    fs::write(path, text).map_err(|source| CrdgenError::Write { path: path.to_owned(), source })?;
    println!("wrote {}", path.display());
    Ok(())
}
