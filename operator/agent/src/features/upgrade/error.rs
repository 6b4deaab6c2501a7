//! Why a part of an upgrade failed.

use std::{
    io,
    path::{Path, PathBuf},
};

use crate::{
    postgres::{binaries::ProgramError, control::ControlError, sql::SqlError},
    volume::VolumeError,
};

#[derive(Debug, thiserror::Error)]
pub enum UpgradeError {
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// pg_upgrade has refused; this is its message.
    #[error("pg_upgrade refuses the data: {0}")]
    Refused(String),
    #[error("in a dry run with the new version, {0}")]
    DryRun(String),
    /// The check had passed, and the primary was stopped.
    #[error("pg_upgrade has failed: {0}")]
    Failed(String),
    #[error(
        "logical replication slots of PostgreSQL before 17 would be lost ({0}): let their consumers catch up, \
         then drop them with pg_drop_replication_slot"
    )]
    LogicalSlots(String),
    #[error(
        "pg_upgrade must run as the server's first role, which is called {role} instead of postgres. Make sure that no application uses \
         {role} or needs to be a member of it, and then run this in one call of psql -c: {remedy}"
    )]
    InstallUser { role: String, remedy: String },
    #[error("PostgreSQL {major} has no parameter {name} ({advice}): remove it from spec.postgresql.parameters")]
    RemovedParameter { major: u32, name: &'static str, advice: &'static str },
    #[error(
        "PostgreSQL {0} can't turn standard_conforming_strings off, so backslashes in string literals would change their meaning: have \
         your applications write E'…' for those, and then remove the parameter from spec.postgresql.parameters"
    )]
    OldStringSyntax(u32),
    #[error("PostgreSQL failed to {action}: {why}")]
    Server { action: &'static str, why: String },
    #[error(transparent)]
    Control(#[from] ControlError),
    #[error(transparent)]
    Sql(#[from] SqlError),
    #[error("failed to {action} {path}")]
    File {
        action: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    #[error(transparent)]
    Volume(#[from] VolumeError),
}

impl UpgradeError {
    pub(super) fn file(action: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let path = path.to_owned();
        move |source| Self::File { action, path, source }
    }
}
