//! Why a backup was not found good, in a word and a sentence, and whether it is the backup's own fault. Pure.

use pgherd_agent::postgres::sql::SqlError;
use pgherd_backup::{
    catalog::CatalogError, dumps::DumpError, recovery_plan::ProofError, restore::RestoreError, store::StoreError,
    wal::WalError,
};
use pgherd_controllers::{job_api::verification::outcome::VerifyFailure, telemetry::error_chain};
use pgherd_crds::Reason;

use super::VerifyError;
use crate::commands::backup::failure::describe_store_failure;

enum Blame {
    /// The backup's objects: it does not come back.
    Data,
    /// The WAL beside it, or what is in it.
    Content,
    /// Something else: it is not known whether the backup is good.
    Circumstances,
}

/// What PostgreSQL says at FATAL or PANIC of data that it cannot start on.
const NAMES_DATA: [&str; 13] = [
    "invalid checkpoint record",
    "could not locate a valid checkpoint record",
    "could not locate required checkpoint record",
    "could not find redo location",
    "WAL ends before",
    "control file contains invalid",
    "WAL contains references to invalid pages",
    "invalid data in file",
    "invalid page in block",
    "incorrect checksum",
    "incorrect resource manager data checksum",
    "page verification failed",
    "database files are incompatible",
];

/// The same words may follow from these, of which the data knows nothing.
const NAMES_MACHINE: [&str; 6] = [
    "No space left on device",
    "Disk quota exceeded",
    "Input/output error",
    "Cannot allocate memory",
    "Too many open files",
    "Permission denied",
];

/// Whether a server that ended named the data as the reason, and not the machine. Anything else says nothing of it.
fn names_data(words: &str) -> bool {
    let mut severe = words.split("; ").filter(|line| line.contains("FATAL:") || line.contains("PANIC:"));
    !names_machine(words) && severe.any(|line| NAMES_DATA.iter().any(|phrase| line.contains(phrase)))
}

fn names_machine(words: &str) -> bool {
    NAMES_MACHINE.iter().any(|phrase| words.contains(phrase))
}

/// What the controller is told.
#[must_use]
pub fn describe_failure(error: &VerifyError) -> VerifyFailure {
    let (reason, blame) = match error {
        VerifyError::Restore(error) => judge_restore(error),
        VerifyError::MissingWal(_) => (Reason::WalMissing.to_string(), Blame::Content),
        VerifyError::Wal { .. } => (Reason::WalDamaged.to_string(), Blame::Content),
        VerifyError::LaterWal(error) => match &**error {
            ProofError::EndsEarly(_) | ProofError::History { .. } => (Reason::WalDamaged.to_string(), Blame::Content),
            _ => (Reason::ArchiveUnreadable.to_string(), Blame::Circumstances),
        },
        VerifyError::Archive(error) => match &**error {
            WalError::Store(error) => judge_store(error),
            _ => (Reason::ArchiveUnreadable.to_string(), Blame::Circumstances),
        },
        // The image, the node and the scratch space can all keep a good backup from starting.
        VerifyError::Start(words) if names_data(words) => (Reason::DoesNotStart.to_string(), Blame::Data),
        VerifyError::Files(words) if names_machine(words) => (Reason::AttemptFailed.to_string(), Blame::Circumstances),
        VerifyError::Files(_) => (Reason::VerifyBackupFailed.to_string(), Blame::Content),
        VerifyError::Short { .. } => (Reason::WalDamaged.to_string(), Blame::Content),
        VerifyError::Amcheck(_) => (Reason::AmcheckFailed.to_string(), Blame::Content),
        VerifyError::NoDatabase(_) => (Reason::NoDatabase.to_string(), Blame::Content),
        VerifyError::Statement { .. } => (Reason::StatementFailed.to_string(), Blame::Content),
        VerifyError::Sql(SqlError::Timeout)
        | VerifyError::Stalled
        | VerifyError::Start(_)
        | VerifyError::Refused(_)
        | VerifyError::Version { .. }
        | VerifyError::Program(_)
        | VerifyError::File { .. } => (Reason::AttemptFailed.to_string(), Blame::Circumstances),
        VerifyError::Sql(_) => (Reason::ServerFailed.to_string(), Blame::Content),
        VerifyError::Dump(DumpError::Store(error)) => judge_store(error),
        VerifyError::Dump(_) | VerifyError::DumpProgram { .. } => {
            (Reason::DumpFailed.to_string(), Blame::Circumstances)
        }
        VerifyError::Cancelled => (Reason::Cancelled.to_string(), Blame::Circumstances),
    };
    VerifyFailure {
        reason,
        error: error_chain(error),
        blames_backup: !matches!(blame, Blame::Circumstances),
        unusable: matches!(blame, Blame::Data),
    }
}

fn judge_restore(error: &RestoreError) -> (String, Blame) {
    match error {
        RestoreError::Store(error) | RestoreError::Catalog(CatalogError::Store(error)) => judge_store(error),
        RestoreError::Index(_)
        | RestoreError::Manifest(_)
        | RestoreError::Tar(_)
        | RestoreError::Frame { .. }
        | RestoreError::Damaged { .. }
        | RestoreError::Inconsistent(_)
        | RestoreError::MissingObject(_)
        | RestoreError::Chain(_)
        | RestoreError::Catalog(CatalogError::Record { .. }) => (Reason::Damaged.to_string(), Blame::Data),
        RestoreError::BeingDeleted(_) | RestoreError::Deleted(_) => {
            (Reason::BackupGone.to_string(), Blame::Circumstances)
        }
        RestoreError::Cancelled => (Reason::Cancelled.to_string(), Blame::Circumstances),
        _ => (Reason::AttemptFailed.to_string(), Blame::Circumstances),
    }
}

fn judge_store(error: &StoreError) -> (String, Blame) {
    match error {
        StoreError::Damaged { .. } | StoreError::NoSuchObject(_) => (Reason::Damaged.to_string(), Blame::Data),
        // The object is shorter than its index says.
        StoreError::Other { code, .. } if code == "InvalidRange" || code == "416" => {
            (Reason::Damaged.to_string(), Blame::Data)
        }
        error => (describe_store_failure(error).reason, Blame::Circumstances),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_store_that_does_not_answer_says_nothing_of_the_backup() {
        let away = StoreError::NoSuchBucket("backups".to_owned());
        let failure = describe_failure(&VerifyError::Restore(RestoreError::Store(away)));
        assert_eq!((failure.reason.as_str(), failure.blames_backup), ("NoSuchBucket", false));
        let full = VerifyError::Restore(RestoreError::NoSpace { needed: 2, free: 1 });
        assert!(!describe_failure(&full).blames_backup);
    }

    #[test]
    fn what_pg_verifybackup_could_not_read_says_nothing_of_the_backup() {
        let judge = |words: &str| describe_failure(&VerifyError::Files(words.to_owned()));
        let read = judge("pg_verifybackup: error: could not read file \"base/5/1259\": Input/output error");
        assert!(!read.blames_backup, "{read:?}");
        let found = judge("pg_verifybackup: error: WAL parsing failed for timeline 1");
        assert!(found.blames_backup && !found.unusable && found.reason == "VerifyBackupFailed", "{found:?}");
    }

    #[test]
    fn a_server_that_does_not_start_condemns_a_backup_only_if_it_names_the_data() {
        let judge = |words: &str| describe_failure(&VerifyError::Start(words.to_owned()));
        for words in [
            "FATAL:  could not access file \"timescaledb\": No such file or directory (exit status: 1)",
            "FATAL:  could not write to file \"pg_wal/xlogtemp.5\": No space left on device",
            "PANIC:  could not read file: Input/output error; PANIC:  could not locate a valid checkpoint record",
            "FATAL:  recovery aborted because of insufficient parameter settings",
            "LOG:  startup process (PID 5) was terminated by signal 9: Killed; LOG:  invalid checkpoint record",
            " (signal: 9 (SIGKILL))",
        ] {
            let failure = judge(words);
            assert!(!failure.blames_backup && !failure.unusable, "{words}");
            assert_eq!(failure.reason, "AttemptFailed");
        }
        for words in [
            "PANIC:  could not locate a valid checkpoint record at 0/3000028 (signal: 6 (SIGABRT))",
            "FATAL:  could not locate required checkpoint record at 0/3000028",
            "FATAL:  could not find redo location 0/2 referenced by checkpoint record at 0/3",
            "FATAL:  WAL ends before end of online backup",
            "PANIC:  WAL contains references to invalid pages",
            "FATAL:  incorrect checksum in control file",
            "FATAL:  database files are incompatible with server",
        ] {
            let failure = judge(words);
            assert!(failure.blames_backup && failure.unusable, "{words}");
            assert_eq!(failure.reason, "DoesNotStart");
        }
    }

    #[test]
    fn what_is_damaged_missing_or_false_is_the_backups_fault_and_is_named() {
        let lost = VerifyError::MissingWal(vec!["000000010000000000000003".to_owned()]);
        let failure = describe_failure(&lost);
        assert!(failure.blames_backup && !failure.unusable && failure.error.contains("000000010000000000000003"));
        let damaged = RestoreError::MissingObject("p/base.tar.zst.0000".to_owned());
        let failure = describe_failure(&VerifyError::Restore(damaged));
        assert!(failure.unusable && failure.error.contains("base.tar.zst.0000"), "{}", failure.error);
        let statement = VerifyError::Statement { statement: "select false".into(), problem: "returned false".into() };
        let failure = describe_failure(&statement);
        assert_eq!(
            (failure.reason.as_str(), failure.error.as_str()),
            ("StatementFailed", "\"select false\" returned false")
        );
    }
}
