//! Why a backup failed, in a word and a sentence, and whether another attempt may help. Pure.

use pgherd_backup::{
    create::BackupError,
    local::LocalError,
    replication::{ReplicationError, base_backup::BaseBackupError},
    store::StoreError,
    wal::OwnerError,
};
use pgherd_controllers::{job_api::backup::outcome::BackupFailure, telemetry::error_chain};
use pgherd_crds::Reason;

/// What the controller is told. What only the user can change is not tried again.
#[must_use]
pub fn describe_failure(error: &BackupError) -> BackupFailure {
    let (reason, retry) = match error {
        BackupError::Store(error) => return describe_store_failure(error),
        BackupError::Owner(OwnerError::Store(error)) => return describe_store_failure(error),
        BackupError::Owner(error) if error.is_refusal() => (Reason::ForeignArchive, false),
        BackupError::Key(_) => (Reason::EncryptionKey, false),
        BackupError::Replication(error)
        | BackupError::BaseBackup(BaseBackupError::Replication(error))
        | BackupError::Local(LocalError::Session(error)) => (name_source_error(error), true),
        BackupError::BaseBackup(BaseBackupError::CorruptSource(_))
        | BackupError::Local(LocalError::CorruptPage { .. }) => (Reason::CorruptSource, true),
        BackupError::SlotLost(_) => (Reason::SourceLost, true),
        // Around a major upgrade, the next attempt has the new identifier, or another source.
        BackupError::WrongSystem { .. } => (Reason::WrongSystem, true),
        // After a switchover the other replicas are in the same state, so the next attempt reads the primary.
        BackupError::TimelineChanged { .. } => (Reason::SourceBehind, true),
        BackupError::TooManyFiles => (Reason::BackupFailed, false),
        BackupError::Cancelled => (Reason::Cancelled, true),
        _ => (Reason::BackupFailed, true),
    };
    BackupFailure { reason: reason.to_string(), error: error_chain(error), retry }
}

/// The same for the store alone.
#[must_use]
pub fn describe_store_failure(error: &StoreError) -> BackupFailure {
    let (reason, retry) = match error {
        StoreError::Config(_) => (Reason::StoreConfig, false),
        StoreError::CredentialsFile { .. } => (Reason::CredentialsUnreadable, false),
        StoreError::NoCredentials { passing, .. } => (Reason::NoCredentials, *passing),
        StoreError::WrongCredentials { .. } => (Reason::WrongCredentials, error.is_expired()),
        StoreError::NoSuchBucket(_) => (Reason::NoSuchBucket, false),
        StoreError::Tls { .. } => (Reason::StoreTls, false),
        StoreError::Unreachable { .. } => (Reason::StoreUnreachable, true),
        _ => (Reason::StoreFailed, true),
    };
    BackupFailure { reason: reason.to_string(), error: error_chain(error), retry }
}

fn name_source_error(error: &ReplicationError) -> Reason {
    match error {
        ReplicationError::Server(_) => Reason::SourceRefused,
        ReplicationError::Tls(_) | ReplicationError::Handshake { .. } | ReplicationError::TlsRefused(_) => {
            Reason::SourceTls
        }
        _ => Reason::SourceLost,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_only_the_user_can_change_is_not_tried_again() {
        let credentials = StoreError::WrongCredentials {
            detail: None,
            what: "HeadBucket".to_owned(),
            origin: None,
            code: "AccessDenied".to_owned(),
        };
        let failure = describe_failure(&BackupError::Store(credentials));
        assert_eq!((failure.reason.as_str(), failure.retry), ("WrongCredentials", false));
        let failure = describe_failure(&BackupError::Store(StoreError::NoSuchBucket("backups".to_owned())));
        assert_eq!((failure.reason.as_str(), failure.retry), ("NoSuchBucket", false));
        assert!(failure.error.contains("backups"), "{}", failure.error);
    }

    #[test]
    fn a_token_that_has_expired_is_tried_again_because_it_is_renewed() {
        let (what, code) = ("PUT".to_owned(), "ExpiredToken".to_owned());
        let failure = describe_store_failure(&StoreError::WrongCredentials { detail: None, what, origin: None, code });
        assert_eq!((failure.reason.as_str(), failure.retry), ("WrongCredentials", true));
    }

    #[test]
    fn a_lost_source_and_an_unreachable_store_are_tried_again() {
        let lost =
            BackupError::BaseBackup(BaseBackupError::Replication(ReplicationError::UnexpectedEnd("a base backup")));
        let failure = describe_failure(&lost);
        assert_eq!((failure.reason.as_str(), failure.retry), ("SourceLost", true));
        assert!(describe_failure(&BackupError::WrongSystem { expected: "2".into(), found: "1".into() }).retry);
        let unreachable = StoreError::Unreachable {
            endpoint: "https://minio:9000".to_owned(),
            what: "HeadBucket".to_owned(),
            reason: "connection refused".to_owned(),
            details: "dispatch failure".into(),
        };
        let failure = describe_failure(&BackupError::Store(unreachable));
        assert_eq!((failure.reason.as_str(), failure.retry), ("StoreUnreachable", true));
        assert!(!failure.error.contains("dispatch failure"), "{}", failure.error);
    }
}
