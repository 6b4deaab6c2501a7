//! The flags of the commands by hand. What is not given and has no default is asked for by name.

mod backup;
mod cloud;
mod location;
mod losses;
mod restore;
mod store;
mod unused;

use std::path::PathBuf;

use clap::Args;
use pgherd_core::postgres::lsn::Lsn;

pub use backup::BackupArgs;
pub use location::LocationArgs;
pub use losses::LossesArgs;
pub use restore::RestoreArgs;
pub use store::{CheckStoreArgs, StoreArgs};
pub(super) use unused::Unused;

/// Flags of `pgherd fetch-dump`.
#[derive(Clone, Debug, Args)]
pub struct FetchDumpArgs {
    #[command(flatten)]
    pub store: StoreArgs,
    /// The dump, as `pgherd list-dumps` names it.
    #[arg(long)]
    pub id: String,
    /// The database, which comes in pg_dump's custom format.
    #[arg(long, value_name = "NAME", required_unless_present = "roles")]
    pub database: Option<String>,
    /// The roles instead, as SQL.
    #[arg(long, conflicts_with = "database")]
    pub roles: bool,
}

/// Flags of `pgherd verify`.
#[derive(Clone, Debug, Args)]
pub struct VerifyArgs {
    /// JSON file of a Job that says what to verify; goes with no other flag.
    #[arg(long, value_name = "FILE", exclusive = true)]
    pub config: Option<PathBuf>,
    /// Which backup.
    #[command(flatten)]
    pub location: LocationArgs,
    /// Restore it into this empty or absent folder, start PostgreSQL on it (from PATH or /usr/lib/postgresql, not as root) with the
    /// archive's WAL and without a network, and run pg_amcheck and the statements. The folder stays.
    #[arg(long, value_name = "DIR")]
    pub start: Option<PathBuf>,
    /// The database for the statements; `app` if there is one, else `postgres`.
    #[arg(long, requires = "start")]
    pub database: Option<String>,
    /// A statement that must return a single true. May be given again.
    #[arg(long, value_name = "STATEMENT", requires = "start")]
    pub sql: Vec<String>,
    /// shared_preload_libraries, where replaying needs them.
    #[arg(long, value_name = "LIBRARIES", requires = "start")]
    pub preload: Option<String>,
}

/// Flags of `pgherd prune`.
#[derive(Clone, Debug, Args)]
pub struct PruneArgs {
    /// JSON file of a Job that says what to delete; goes with no other flag.
    #[arg(long, value_name = "FILE", exclusive = true)]
    pub config: Option<PathBuf>,
    /// Where.
    #[command(flatten)]
    pub location: LocationArgs,
    /// Keep this many backups, the newest ones.
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..))]
    pub keep_last: Option<u32>,
    /// Keep what is needed to restore to any time of so many hours.
    #[arg(long)]
    pub keep_for_hours: Option<u32>,
    /// Apply --keep-last and --keep-for-hours only to the backups of this BackupSchedule, and keep all others.
    #[arg(long, value_name = "NAME")]
    pub schedule: Option<String>,
    /// Delete this backup, and no other unless it is named too. May be given again.
    #[arg(long, value_name = "ID", conflicts_with_all = ["keep_last", "keep_for_hours", "schedule"])]
    pub delete: Vec<String>,
    /// Keep this backup whatever else is said, with all WAL since. May be given again.
    #[arg(long, value_name = "ID")]
    pub pin: Vec<String>,
    /// Keep this backup, but only with its own WAL: it can then be restored only to its end. May be given again.
    #[arg(long, value_name = "ID")]
    pub pin_own_wal: Vec<String>,
    /// Delete. Without it, it is only said what would be deleted.
    #[arg(long)]
    pub apply: bool,
}

/// Arguments of `pgherd fetch-wal`.
#[derive(Clone, Debug, Args)]
pub struct FetchWalArgs {
    #[command(flatten)]
    pub location: LocationArgs,
    /// The file's name (%f).
    pub name: String,
    /// Where to put it, relative to the data directory (%p).
    pub path: PathBuf,
    /// The number of the timeline whose history is followed: what an older one wrote after it was left does not count then. As in
    /// recovery_target_timeline.
    #[arg(long, value_name = "NUMBER")]
    pub timeline: Option<u32>,
    /// Give no WAL of that timeline from this position on, so that the recovery ends there.
    #[arg(long, value_name = "LSN", requires = "timeline")]
    pub until: Option<Lsn>,
}
