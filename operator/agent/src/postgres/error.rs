//! Why the local PostgreSQL did not do as asked.

use super::{
    binaries::ProgramError, config::ConfigError, control::ControlError, process::ProcessError, roles::RolesError,
    sql::SqlError,
};
use crate::volume::VolumeError;

#[derive(Debug, thiserror::Error)]
pub enum PostgresError {
    #[error(transparent)]
    Program(#[from] ProgramError),
    #[error(transparent)]
    Control(#[from] ControlError),
    #[error(transparent)]
    Config(#[from] ConfigError),
    #[error(transparent)]
    Process(#[from] ProcessError),
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error(transparent)]
    Roles(#[from] RolesError),
    #[error(transparent)]
    Volume(#[from] VolumeError),
    /// With the whole chain of causes.
    #[error("failed to copy the primary: {0}")]
    Copy(String),
    #[error("failed to {action} {path}")]
    Files {
        action: &'static str,
        path: std::path::PathBuf,
        #[source]
        source: std::io::Error,
    },
}
