//! What keeps the runner itself from working. A test that fails is a result, and not an error.

use std::{
    io,
    path::{Path, PathBuf},
    process::ExitStatus,
};

use crate::record;

#[derive(Debug, thiserror::Error)]
pub(crate) enum Error {
    #[error("{}: {source}", path.display())]
    File { path: PathBuf, source: io::Error },
    #[error("failed to run `{command}`: {source}")]
    Process { command: String, source: io::Error },
    #[error("`{command}` failed with {status}")]
    Command { command: String, status: ExitStatus },
    #[error("failed to handle signals: {0}")]
    Signals(io::Error),
    #[error("line {line} of {} is no result. Correct or delete that line", record::FILE)]
    DamagedRecord { line: usize },
    #[error("{} has a line that is no event: {source}", path.display())]
    DamagedEvent { path: PathBuf, source: serde_json::Error },
    #[error("there is no part {name}. Choose from: {known}")]
    UnknownPart { name: String, known: String },
    #[error("the part {part} has two units with the name {unit}. Rename one of them")]
    RepeatedUnit { part: &'static str, unit: String },
    #[error("the variable {0} would change what the record means. Unset it, or run the part with `make test-parts`")]
    ForeignVariable(&'static str),
    #[error("correct e2e/runner/src/table.rs:\n{}", .0.join("\n"))]
    Table(Vec<String>),
}

impl Error {
    pub(crate) fn file(path: &Path) -> impl FnOnce(io::Error) -> Self {
        move |source| Self::File { path: path.to_owned(), source }
    }
}
