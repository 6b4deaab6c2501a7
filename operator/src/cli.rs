//! The subcommands. Each builds the runtime that it needs, if it needs one.

use std::{error::Error, path::PathBuf, process::ExitCode};

use clap::{Parser, Subcommand};
use pgherd_agent::{base::layout::Layout, observe::load::socket::show_load, postgres::extensions::copy};
use pgherd_controllers::settings::OperatorArgs;
use pgherd_core::load::history::LoadRequest;

use crate::commands::standalone::{
    self, BackupArgs, FetchDumpArgs, FetchWalArgs, LocationArgs, LossesArgs, PruneArgs, RestoreArgs, StoreArgs,
    VerifyArgs,
};

/// PostgreSQL on Kubernetes.
#[derive(Debug, Parser)]
#[command(name = "pgherd", version = env!("PGHERD_BUILD"), about)]
pub struct Cli {
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

/// What to do.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Runs the operator.
    Operator(OperatorArgs),
    /// Prints the objects that an operator with these flags would create for the cluster on standard input. `kubectl pgherd check` runs it.
    #[command(hide = true)]
    Preview(OperatorArgs),
    /// Streams one base backup to the object store: by flags, or in a Job by its --config.
    Backup(BackupArgs),
    /// Restores a backup into a directory, verified while it is written.
    Restore(RestoreArgs),
    /// Reads a backup and checks every file against its manifest; with --start it restores it and starts PostgreSQL on it.
    Verify(VerifyArgs),
    /// Lists the backups in the store, one JSON object a line: of a cluster, or without --cluster of all clusters below the prefix.
    ListBackups(LocationArgs),
    /// Lists what was dropped, truncated, or deleted and updated in bulk, one JSON object a line. It reads the WAL archive.
    ListLosses(LossesArgs),
    /// Lists the scheduled dumps in the store, one JSON object a line, the oldest first.
    ListDumps(StoreArgs),
    /// Writes one file of a scheduled dump to standard output.
    FetchDump(FetchDumpArgs),
    /// Restores a backup and dumps it into the store, in a Job by its --config.
    #[command(hide = true)]
    Dump {
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
    },
    /// Says which backups and WAL are beyond the retention; with --apply, or in a Job by its --config, it deletes them.
    Prune(PruneArgs),
    /// Tries everything that pgherd needs of an object store, below the prefix, removes what it wrote, and says what works.
    CheckStore(standalone::CheckStoreArgs),
    /// Copies backups and WAL into a second store, in a Job by its --config.
    #[command(hide = true)]
    Mirror {
        #[arg(long, value_name = "FILE")]
        config: PathBuf,
    },
    /// A restore_command for a data directory that was restored by hand.
    FetchWal(FetchWalArgs),
    /// PID 1 of a PostgreSQL container: starts the agent, reaps children, and kills PostgreSQL when the Lease is lost.
    Agent,
    /// The agent itself; started by `agent`.
    #[command(hide = true)]
    AgentMain,
    /// A backup of this instance from its own files; started by the agent, which says on standard input what to do.
    #[command(hide = true)]
    LocalBackup,
    /// Copies this program into an instance's pod and writes its passwd entry (runs in the init container).
    AgentInstall,
    /// Copies the files of the extension image that it runs in into the pod.
    #[command(hide = true)]
    ExtensionCopy {
        name: String,
        system_libraries: Vec<String>,
        #[arg(long)]
        lib_folder: Option<String>,
        #[arg(long)]
        share_folder: Option<String>,
    },
    /// Checks that PostgreSQL can load the extension images of the pod.
    #[command(hide = true)]
    ExtensionCheck,
    /// Runs PgBouncer in a pooler's pod and leads it to the primary.
    #[command(hide = true)]
    Pooler,
    /// Reports the version of PgBouncer in a pooler's image.
    #[command(hide = true)]
    PoolerVersion,
    /// Forwards the connections of a node's clients to the endpoints of these two Services.
    #[command(hide = true)]
    Relay { primary: String, pooler: String },
    /// A container of the next major version, beside an instance that is to be upgraded.
    #[command(hide = true)]
    UpgradeHelper,
    /// Compares the two servers of a migration, for `kubectl pgherd compare`.
    #[command(hide = true)]
    CompareMigration {
        /// Also compares the schemas, and names the databases that stay behind.
        #[arg(long)]
        schemas: bool,
    },
    /// Carries out an undo, a take or a database restore for `kubectl pgherd`.
    #[command(hide = true)]
    Run,
    /// Loads a whole database from a temporary copy, for `run`.
    #[command(hide = true)]
    LoadDatabase { name: Option<String> },
    /// Has a program of the instance's own version run there, for pg_upgrade beside it.
    #[command(hide = true, disable_help_flag = true)]
    FormerProgram {
        folder: PathBuf,
        program: String,
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        arguments: Vec<String>,
    },
    /// PostgreSQL's archive_command: hands a WAL file to the agent.
    ArchiveWal {
        /// Path of the file, relative to the data directory (%p).
        path: String,
        /// Its name (%f).
        name: String,
    },
    /// PostgreSQL's restore_command: asks the agent for a WAL file.
    RestoreWal {
        /// The file's name (%f).
        name: String,
        /// Where to put it, relative to the data directory (%p).
        path: String,
    },
    /// Makes an idle standby look for new WAL at once. The plugin runs it before a regional switchover.
    #[command(hide = true)]
    ExpectWal,
    /// Prints the load of this instance as lines of JSON, for `kubectl pgherd top`. Without flags, it prints the present.
    #[command(hide = true)]
    ShowLoad {
        #[arg(long, requires = "to_ms")]
        from_ms: Option<i64>,
        #[arg(long, requires = "from_ms")]
        to_ms: Option<i64>,
    },
    /// Prints the custom resource definitions as YAML.
    Crds,
}

/// Runs the subcommand.
///
/// # Errors
/// What failed, for standard error.
pub fn run(cli: Cli) -> Result<ExitCode, Box<dyn Error>> {
    match cli.command {
        Command::Operator(args) => crate::operator::run(args),
        Command::Preview(args) => pgherd_controllers::preview::run(args),
        Command::Backup(args) => match &args.config {
            Some(config) => crate::commands::run_backup(config),
            None => standalone::backup(&args),
        },
        Command::Restore(args) => standalone::restore(&args),
        Command::Verify(args) => match &args.config {
            Some(config) => crate::commands::verification::job::run(config),
            None => standalone::verify(&args),
        },
        Command::ListBackups(args) => standalone::list(&args),
        Command::ListLosses(args) => standalone::list_losses(&args),
        Command::ListDumps(args) => standalone::list_dumps(&args),
        Command::FetchDump(args) => standalone::fetch_dump(&args),
        Command::Dump { config } => crate::commands::verification::job::run_dump(&config),
        Command::Prune(args) => match &args.config {
            Some(config) => crate::commands::prune::run(config),
            None => standalone::prune(&args),
        },
        Command::Mirror { config } => crate::commands::mirror::run(&config),
        Command::CheckStore(args) => standalone::check_store(&args),
        Command::FetchWal(args) => Ok(standalone::fetch_wal(&args)),
        Command::Agent => Ok(pgherd_agent::supervise()),
        Command::AgentMain => Ok(pgherd_agent::run_main()),
        Command::LocalBackup => crate::commands::backup::local::child::run(),
        Command::AgentInstall => Ok(pgherd_agent::install()),
        Command::ExtensionCopy { name, system_libraries, lib_folder, share_folder } => {
            Ok(copy::run(&name, &copy::Folders { lib: lib_folder, share: share_folder, system_libraries }))
        }
        Command::ExtensionCheck => Ok(pgherd_agent::postgres::extensions::check::run()?),
        Command::Pooler => Ok(pgherd_agent::features::pooler::run()),
        Command::PoolerVersion => Ok(pgherd_agent::features::pooler::version::run()),
        Command::Relay { primary, pooler } => Ok(pgherd_agent::features::relay::run(&primary, &pooler)),
        Command::CompareMigration { schemas } => Ok(pgherd_agent::features::migration::compare(schemas)?),
        Command::Run => pgherd_agent::features::runner::run(&Layout::pod()),
        Command::LoadDatabase { name } => {
            pgherd_agent::features::runner::load_database(&Layout::pod(), name.as_deref())
        }
        Command::UpgradeHelper => Ok(pgherd_agent::features::upgrade::helper::serve()?),
        Command::FormerProgram { folder, program, arguments } => {
            Ok(pgherd_agent::features::upgrade::old_programs::call(&folder, &program, arguments)?)
        }
        Command::ArchiveWal { path, name } => Ok(pgherd_agent::archive_wal(&path, &name)),
        Command::RestoreWal { name, path } => Ok(pgherd_agent::restore_wal(&name, &path)),
        Command::ExpectWal => Ok(pgherd_agent::expect_wal()),
        Command::ShowLoad { from_ms, to_ms } => {
            let past = from_ms.zip(to_ms).map(|(from_ms, to_ms)| LoadRequest::Past { from_ms, to_ms });
            show_load(&Layout::pod(), past.unwrap_or(LoadRequest::Present), &mut std::io::stdout().lock())?;
            Ok(ExitCode::SUCCESS)
        }
        Command::Crds => print_crds(),
    }
}

/// Prints what is wrong with the command line, or the help that was asked for. PostgreSQL takes 1 to 125 from a restore_command for "there is
/// no such file" and ends the recovery: a mistyped flag must not.
#[must_use]
pub fn refuse(error: &clap::Error, command: Option<&str>) -> ExitCode {
    let _ = error.print();
    ExitCode::from(decide_exit(error.exit_code(), command))
}

fn decide_exit(code: i32, command: Option<&str>) -> u8 {
    match command {
        Some("fetch-wal" | "restore-wal") if code != 0 => standalone::UNKNOWN,
        _ => u8::try_from(code).unwrap_or(1),
    }
}

fn print_crds() -> Result<ExitCode, Box<dyn Error>> {
    use std::io::Write;

    let mut out = std::io::stdout().lock();
    for crd in pgherd_crds::all() {
        write!(out, "---\n{}", yaml_serde::to_string(&crd)?)?;
    }
    Ok(ExitCode::SUCCESS)
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    use super::*;

    #[test]
    fn the_command_line_is_consistent() {
        Cli::command().debug_assert();
    }

    #[test]
    fn the_operator_is_started_as_the_chart_does() {
        let args = ["pgherd", "operator", "--image=a", "--postgres-images=/etc/x.yaml", "--namespaces=a,b"];
        let Command::Operator(args) = Cli::try_parse_from(args).unwrap().command else { panic!("another command") };
        assert_eq!((args.namespaces, args.listen), (vec!["a".to_owned(), "b".to_owned()], None));
    }

    #[test]
    fn a_backup_is_told_by_a_job_s_file_or_by_flags() {
        let parse = |args: &[&str]| Cli::try_parse_from(args).map(|cli| cli.command);
        let job = parse(&["pgherd", "backup", "--config", "/etc/pgherd/backup/backup.json"]).unwrap();
        assert!(matches!(job, Command::Backup(args) if args.config.is_some()));
        let flags = ["pgherd", "backup", "--host=/tmp", "--endpoint=http://m:9000", "--bucket=b", "--cluster=c"];
        assert!(parse(&flags).is_err(), "without credentials");
        let flags: Vec<&str> = flags.into_iter().chain(["--credentials-dir=/c", "--level=-3"]).collect();
        let by_hand = parse(&flags).unwrap();
        assert!(matches!(by_hand, Command::Backup(args) if args.config.is_none() && args.level() == Ok(-3)));
        let location =
            ["pgherd", "restore", "--location=/l.json", "--target=/d", "--target-latest", "--tablespaces-in-place"];
        assert!(matches!(parse(&location).unwrap(), Command::Restore(args) if args.target_latest));
        let both = ["pgherd", "restore", "--location=/l.json", "--target=/d", "--target-latest", "--target-lsn=0/1"];
        assert!(parse(&both).is_err(), "two targets");
    }

    #[test]
    fn a_mistyped_restore_command_ends_no_recovery() {
        for (args, code) in [
            (["pgherd", "fetch-wal", "--locaton=l.json", "0", "0"].as_slice(), 255),
            (&["pgherd", "restore-wal", "0"], 255),
            (&["pgherd", "fetch-wal", "--help"], 0),
            (&["pgherd", "prune", "--keep"], 2),
            (&["pgherd"], 2),
        ] {
            let error = Cli::try_parse_from(args).unwrap_err();
            assert_eq!(decide_exit(error.exit_code(), args.get(1).copied()), code, "{args:?}");
        }
    }

    #[test]
    fn wal_commands_take_their_arguments_in_postgresqls_order() {
        let parse = |args: [&str; 4]| Cli::try_parse_from(args).unwrap().command;
        let archive = parse(["pgherd", "archive-wal", "pg_wal/000000010000000000000001", "000000010000000000000001"]);
        assert!(
            matches!(archive, Command::ArchiveWal { path, name } if path.starts_with("pg_wal/") && !name.contains('/'))
        );
        let restore = parse(["pgherd", "restore-wal", "00000002.history", "pg_wal/RECOVERYHISTORY"]);
        assert!(
            matches!(restore, Command::RestoreWal { name, path } if path.starts_with("pg_wal/") && !name.contains('/'))
        );
    }
}
