//! Where a recovery stops, compared with backups.

use jiff::Timestamp;
use pgherd_core::{
    agent_api::RecoveryTarget,
    backup::record::BackupRecord,
    postgres::{lsn::Lsn, time::parse_time},
};

use super::{ProofError, RecoveryQuestion};

/// A target that can be compared with backups.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Target {
    Time(Timestamp),
    Lsn(Lsn),
    EndOfBackup,
    Name(String),
    EndOfArchive,
}

impl Target {
    /// Reads the target of a question: a time must be one, and past.
    pub(super) fn parse(question: &RecoveryQuestion) -> Result<Self, ProofError> {
        Ok(match &question.target {
            RecoveryTarget::Time(text) => {
                let time = parse_time(text).ok_or_else(|| ProofError::Time(text.clone()))?;
                if time > question.now {
                    return Err(ProofError::Future(time));
                }
                Self::Time(time)
            }
            RecoveryTarget::Lsn(lsn) => Self::Lsn(*lsn),
            RecoveryTarget::Immediate => Self::EndOfBackup,
            RecoveryTarget::Name(name) => Self::Name(name.clone()),
            RecoveryTarget::Latest => Self::EndOfArchive,
        })
    }

    /// The same target in a form that PostgreSQL can be given.
    pub(super) fn render(&self) -> RecoveryTarget {
        match self {
            Self::Time(time) => RecoveryTarget::Time(time.to_string()),
            Self::Lsn(lsn) => RecoveryTarget::Lsn(*lsn),
            Self::EndOfBackup => RecoveryTarget::Immediate,
            Self::Name(name) => RecoveryTarget::Name(name.clone()),
            Self::EndOfArchive => RecoveryTarget::Latest,
        }
    }

    /// Recovery from this backup can stop there: it is consistent by then.
    pub(super) fn is_after(&self, backup: &BackupRecord) -> bool {
        match *self {
            Self::Time(time) => backup.stopped_at.parse::<Timestamp>().is_ok_and(|stopped| stopped <= time),
            Self::Lsn(lsn) => backup.stop_lsn <= lsn,
            Self::EndOfBackup | Self::EndOfArchive | Self::Name(_) => true,
        }
    }
}
