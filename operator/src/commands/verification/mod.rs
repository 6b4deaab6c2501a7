//! Verification by restore: a backup comes back into scratch space, every file is checked, by pgherd and by pg_verifybackup, PostgreSQL
//! starts on it without a network, replays the archive's WAL until it is consistent, and then pg_amcheck and the user's statements look at it.
//! The WAL from the backup to the end of the archive is only read.
//!
//! A test restore writes only its lock and the notes about breaks to the store. The server that it starts archives nothing, and listens on a
//! unix socket alone.

mod databases;
pub mod dump;
pub mod failure;
mod files;
pub mod job;
mod read_back;
mod server;
mod stall;
mod statements;
mod wal;

use std::{
    io,
    path::{Path, PathBuf},
    time::Instant,
};

use pgherd_agent::postgres::{
    binaries::{Binaries, ProgramError},
    sql::SqlError,
};
use pgherd_backup::{
    dumps::DumpError,
    memory::observe_transfer_budget,
    recovery_plan::{ProofError, prove_later_wal},
    restore::{
        BackupHold, RestoreError, RestoreOutcome, RestoreProgress, RestoreSettings, TablespacePlaces,
        restore_backup_with,
    },
    store::ObjectStore,
    wal::WalError,
};
use pgherd_core::{
    backup::{
        chain::name_consent,
        record::{BackupLocation, BackupRecord},
        windows::Beside,
    },
    postgres::lsn::Lsn,
};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use self::{
    files::check_files,
    server::{ScratchServer, start_server, validate_version},
    statements::check_statements,
    wal::fetch_wal,
};

/// What is verified, with what, and where.
#[derive(Clone, Debug)]
pub struct Trial {
    /// The backup, resolved.
    pub location: BackupLocation,
    /// An empty or absent folder on a file system with room for the backup. It stays.
    pub data: PathBuf,
    /// A folder for the unix socket, short enough for one.
    pub sockets: PathBuf,
    /// PostgreSQL's programs, of the backup's major version.
    pub binaries: Binaries,
    /// `shared_preload_libraries`, if the cluster has any: replaying may need them.
    pub preload: Option<String>,
    /// Where the statements run; none: `app` if there is one, else `postgres`.
    pub database: Option<String>,
    /// Statements that must each return a single true.
    pub statements: Vec<String>,
    /// `spec.backup.parallelism`.
    pub parallelism: Option<u32>,
}

/// A backup that was restored, started and found good.
#[derive(Clone, Debug)]
pub struct Verified {
    /// What was verified.
    pub record: BackupRecord,
    /// Files that were checked.
    pub files: u64,
    /// Bytes of these files.
    pub bytes: u64,
    /// WAL was replayed up to here.
    pub replayed: Lsn,
    /// What pg_amcheck said.
    pub amcheck: Amcheck,
    /// The first segment that the archive lacks after the backup. The moments before it can be restored.
    pub later_gap: Option<String>,
    /// Seconds that all of it took.
    pub seconds: f64,
}

/// What pg_amcheck said.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Amcheck {
    /// Nothing is wrong with tables and indexes.
    Passed,
    /// It could not be run, for this reason; that says nothing of the backup.
    NotRun(String),
}

/// Why a backup was not found good. [`failure::describe_failure`] tells what the backup is to blame for.
#[derive(Debug, thiserror::Error)]
pub enum VerifyError {
    /// It does not come back, or not whole.
    #[error("restoring")]
    Restore(#[from] RestoreError),
    /// WAL that it needs is not in the archive.
    #[error("the archive lacks {}", .0.join(", "))]
    MissingWal(Vec<String>),
    /// WAL that it needs is in the archive and cannot be used.
    #[error("the archive's {name} cannot be used")]
    Wal {
        /// The file's name.
        name: String,
        #[source]
        source: Box<WalError>,
    },
    /// The backup is good, but the WAL after it has a break, or can't be read.
    #[error("checking the WAL after the backup")]
    LaterWal(#[source] Box<ProofError>),
    /// The archive could not be read.
    #[error("looking at the archive")]
    Archive(#[source] Box<WalError>),
    /// pg_verifybackup found something.
    #[error("pg_verifybackup: {0}")]
    Files(String),
    /// PostgreSQL ended while it started, or before it was consistent.
    #[error("PostgreSQL does not start on it: {0}")]
    Start(String),
    /// PostgreSQL runs on it, and lets nobody in.
    #[error("PostgreSQL refuses the superuser's session")]
    Refused(#[source] SqlError),
    /// Recovery ended before the backup was consistent, although PostgreSQL did not complain.
    #[error("PostgreSQL replayed WAL up to {replayed} only, the backup ends at {stop}")]
    Short {
        /// Up to where it came.
        replayed: Lsn,
        /// The backup's end.
        stop: Lsn,
    },
    /// The image has another version of PostgreSQL than the backup.
    #[error("the programs of PostgreSQL are of version {found}, the backup is of {expected}")]
    Version {
        /// The backup's major version.
        expected: u32,
        /// The programs'.
        found: u32,
    },
    /// A program of PostgreSQL could not be run.
    #[error(transparent)]
    Program(#[from] ProgramError),
    /// pg_amcheck found something.
    #[error("pg_amcheck: {0}")]
    Amcheck(String),
    /// A question of pgherd's own was not answered.
    #[error("asking PostgreSQL")]
    Sql(#[from] SqlError),
    /// There is no such database.
    #[error("the backup has no database \"{0}\"")]
    NoDatabase(String),
    /// A statement of the user does not hold.
    #[error("\"{statement}\" {problem}")]
    Statement {
        /// Its beginning.
        statement: String,
        /// What it returned instead of a single true.
        problem: String,
    },
    /// pg_dump or pg_dumpall has failed.
    #[error("{program} failed: {words}")]
    DumpProgram {
        /// With the database, if it dumps one.
        program: String,
        /// The beginning of what it printed.
        words: String,
    },
    /// A dump could not be stored, or old ones could not be deleted.
    #[error(transparent)]
    Dump(#[from] DumpError),
    /// A local file.
    #[error("{what} {}", path.display())]
    File {
        /// What was done.
        what: &'static str,
        path: PathBuf,
        #[source]
        source: io::Error,
    },
    /// Nothing has advanced for a long time.
    #[error("the test restore has made no progress for {} hours", stall::STALL_HOURS)]
    Stalled,
    /// The process was told to end.
    #[error("the verification was cancelled")]
    Cancelled,
}

impl VerifyError {
    fn file(what: &'static str, path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::File { what, path, source }
    }
}

/// Restores, starts, checks, stops.
///
/// # Errors
/// [`VerifyError`] names the first object, file, WAL segment or statement that is not good.
pub async fn verify_by_restore(
    store: &ObjectStore,
    trial: &Trial,
    cancel: CancellationToken,
) -> Result<Verified, VerifyError> {
    // Retention must not delete the later WAL before it is read.
    let hold = BackupHold::take(store, &trial.location).await?;
    let verified = Box::pin(verify_held(store, trial, cancel)).await;
    hold.release().await;
    verified
}

async fn verify_held(store: &ObjectStore, trial: &Trial, cancel: CancellationToken) -> Result<Verified, VerifyError> {
    let began = Instant::now();
    // The data of a test is thrown away, so a chain that is not trusted can do no harm here.
    let accepted_losses = vec![name_consent(&trial.location.backup_id)];
    let (restored, (replayed, amcheck)) =
        restore_and_start(store, trial, accepted_losses, cancel.clone(), async |server, _, replayed| {
            server.invalidate_unfitting_indexes().await?;
            let amcheck = server.check_relations().await?;
            check_statements(trial, server).await?;
            Ok((replayed, amcheck))
        })
        .await?;
    let later_gap = check_later_wal(store, &trial.location, &restored.record, &cancel).await?;
    let seconds = began.elapsed().as_secs_f64();
    Ok(Verified {
        record: restored.record,
        files: restored.files,
        bytes: restored.bytes,
        replayed,
        amcheck,
        later_gap,
        seconds,
    })
}

/// Reads the archive after the backup. Returns the first segment that it lacks.
async fn check_later_wal(
    store: &ObjectStore,
    location: &BackupLocation,
    record: &BackupRecord,
    cancel: &CancellationToken,
) -> Result<Option<String>, VerifyError> {
    let proven = cancel.run_until_cancelled(prove_later_wal(store, &location.cluster, record)).await;
    proven.ok_or(VerifyError::Cancelled)?.map_err(|error| VerifyError::LaterWal(Box::new(error)))
}

/// Restores, checks the files, starts PostgreSQL, does `work` with it, and stops it. `work` is told up to where WAL was replayed.
async fn restore_and_start<T>(
    store: &ObjectStore,
    trial: &Trial,
    accepted_losses: Vec<String>,
    cancel: CancellationToken,
    work: impl AsyncFnOnce(&mut ScratchServer, &BackupRecord, Lsn) -> Result<T, VerifyError>,
) -> Result<(RestoreOutcome, T), VerifyError> {
    let (progress, _receiver) = watch::channel(RestoreProgress::default());
    let combine = Some(trial.binaries.program("pg_combinebackup"));
    let settings = RestoreSettings {
        places: TablespacePlaces::InPlace,
        combine,
        continues: false,
        accepted_losses,
        transfer_budget: observe_transfer_budget(trial.parallelism),
    };
    let restored =
        restore_backup_with(store, &trial.location, &trial.data, &settings, progress, cancel.clone()).await?;
    let record = &restored.record;
    let window = settings.transfer_budget.wal(Beside::Nobody);
    let checks = async {
        fetch_wal(store, &trial.location.cluster, record, &trial.data, window).await?;
        validate_version(&trial.binaries, record).await?;
        check_files(trial).await?;
        let mut server = start_server(trial, record).await?;
        let outcome = match prepare(&server, record).await {
            Ok(replayed) => work(&mut server, record, replayed).await,
            Err(error) => Err(error),
        };
        server.stop().await;
        outcome
    };
    let outcome = tokio::select! {
        () = cancel.cancelled() => return Err(VerifyError::Cancelled),
        outcome = checks => outcome?,
    };
    Ok((restored, outcome))
}

/// Returns up to where WAL was replayed.
async fn prepare(server: &ScratchServer, record: &BackupRecord) -> Result<Lsn, VerifyError> {
    let replayed = server.observe_replayed().await?;
    if replayed < record.stop_lsn {
        return Err(VerifyError::Short { replayed, stop: record.stop_lsn });
    }
    server.roll_back_prepared().await?;
    Ok(replayed)
}
