//! `run-tests` runs the parts in [`table`]. `make` builds what they need, and nextest runs the tests.
//!
//! Call it through `make`, which starts it in the root of the checkout.
#![forbid(unsafe_code)]

mod batch;
mod by_hand;
mod check;
mod coverage;
mod error;
mod events;
mod part;
mod plan;
mod process;
mod record;
mod sources;
mod steps;
mod summary;
mod table;

use std::{
    env,
    path::{self, Path, PathBuf},
    process::ExitCode,
    sync::Arc,
    time::{Duration, Instant},
};

use clap::{Args, Parser};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};

use crate::{
    check::Check,
    error::Error,
    part::{Part, Set, minutes},
    plan::Share,
    record::RecordFile,
    steps::Steps,
    summary::CheckOutcome,
};

/// The check stops its tests this long before its end, to let them clean up and to take the cluster down.
const RESERVE: Duration = Duration::from_secs(45);
/// Beside those of the table, these variables change what tests do.
const SWITCHES: [&str; 5] =
    ["PGHERD_E2E_EARLIER", "PGHERD_E2E_INSTALLED", "PGHERD_E2E_RULES", "PGHERD_PG_BIN", "PGHERD_TEST_STORE"];

#[derive(Parser)]
enum Cli {
    /// Print the table.
    List,
    /// Run whole parts on the terminal, and record nothing.
    Run {
        /// Run the parts of this set, and stop at the first failure.
        #[arg(long, conflicts_with = "parts", required_unless_present = "parts")]
        set: Option<Set>,
        parts: Vec<String>,
        /// Further arguments for the command of each part.
        #[arg(last = true)]
        arguments: Vec<String>,
    },
    /// Run the units that have failed, are missing or are outdated. The exit code is 1 after a failure, and 3 if units are left.
    Check(CheckOptions),
    /// Check that the release check leaves no test out.
    Coverage {
        /// The folder for the list of each part's tests.
        lists: PathBuf,
    },
}

#[derive(Args)]
struct CheckOptions {
    /// End within so many minutes. With 0, only print the summary.
    #[arg(long, value_parser = clap::value_parser!(u64).range(..100_000))]
    minutes: u64,
    /// The seconds of those minutes that the build of this program has taken.
    #[arg(long, default_value_t = 0)]
    spent: u64,
    /// Take only one share of the parts, such as 2/3.
    #[arg(long)]
    share: Option<Share>,
    /// The folder for the log of each part.
    #[arg(long)]
    logs: PathBuf,
    /// Take only these parts.
    parts: Vec<String>,
}

fn main() -> ExitCode {
    let (root, table) = (Path::new("."), table::list_parts());
    let outcome = match Cli::parse() {
        Cli::List => {
            print!("{}", table::render(&table));
            Ok(ExitCode::SUCCESS)
        }
        Cli::Run { set, parts, arguments } => run_by_hand(root, &table, set, &parts, &arguments),
        Cli::Check(options) => run_check(root, &table, &options),
        Cli::Coverage { lists } => coverage::check(root, &table, &lists).map(|count| {
            println!("Each of the {count} tests and faults is in a part of the release check.");
            ExitCode::SUCCESS
        }),
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::FAILURE
    })
}

fn run_by_hand(
    root: &Path,
    table: &[Part],
    set: Option<Set>,
    names: &[String],
    arguments: &[String],
) -> Result<ExitCode, Error> {
    let parts = match set {
        Some(set) => table.iter().filter(|part| part.sets.contains(&set)).collect(),
        None => table::find_parts(&table.iter().collect::<Vec<_>>(), names)?,
    };
    let mut failed = Vec::new();
    for part in parts {
        if !by_hand::run_part(root, part, arguments)? {
            failed.push(part.name);
            if set.is_some() {
                break;
            }
        }
    }
    if failed.is_empty() {
        return Ok(ExitCode::SUCCESS);
    }
    eprintln!("\nThese parts have failed: {}", failed.join(" "));
    Ok(ExitCode::FAILURE)
}

fn run_check(root: &Path, table: &[Part], options: &CheckOptions) -> Result<ExitCode, Error> {
    let released: Vec<_> = table.iter().filter(|part| part.sets.contains(&Set::Release)).collect();
    let parts = if options.parts.is_empty() { released.clone() } else { table::find_parts(&released, &options.parts)? };
    let parts = options.share.map_or_else(|| parts.clone(), |share| share.choose(&parts));
    // The engine is the developer's choice. A part that can't run on it is skipped.
    let of_table = table.iter().flat_map(|part| &part.variables).map(|(name, _)| *name);
    let mut switches = of_table.chain(SWITCHES).filter(|name| *name != "PGHERD_ENGINE");
    if let Some(name) = switches.find(|name| env::var_os(name).is_some()) {
        return Err(Error::ForeignVariable(name));
    }
    RecordFile::in_checkout(root)
        .update(|record| record.retain(|unit| released.iter().any(|part| part.name == unit.part)))?;
    let time = minutes(options.minutes).saturating_sub(RESERVE).saturating_sub(Duration::from_secs(options.spent));
    let steps = Steps {
        root: root.to_owned(),
        logs: path::absolute(&options.logs).map_err(Error::file(&options.logs))?,
        deadline: Instant::now() + time,
        is_interrupted: Arc::default(),
    };
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::clone(&steps.is_interrupted)).map_err(Error::Signals)?;
    }
    let summary = Check::new(steps).run(&parts)?;
    println!("\n{summary}");
    Ok(match summary.outcome() {
        CheckOutcome::Passed => ExitCode::SUCCESS,
        CheckOutcome::Failed => ExitCode::FAILURE,
        CheckOutcome::Incomplete => ExitCode::from(3),
    })
}
