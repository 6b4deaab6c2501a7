//! `pgherd run`, which the plugin starts for an undo, a take or a database restore, and the process of a load. [`pgherd_loader`] does
//! the work.

use std::{
    error::Error,
    io::{self, BufReader},
    os::unix::process::CommandExt,
    process::{Command, ExitCode, Stdio},
};

use pgherd_backup::memory::LimitedGroup;
use pgherd_loader::{database, runner};

use crate::{
    base::layout::Layout,
    postgres::loader::{observe_machine, observe_site},
};

/// Carries out the request on its standard input.
///
/// # Errors
/// PostgreSQL is not running, or the plugin can't be answered.
pub fn run(layout: &Layout) -> Result<ExitCode, Box<dyn Error>> {
    runner::serve(&observe_site(layout)?, &launch, BufReader::new(io::stdin()), io::stdout())?;
    Ok(ExitCode::SUCCESS)
}

/// The process of the load with this `name`. Only the plugin of 0.12.0 gives none.
///
/// # Errors
/// PostgreSQL is not running, or the load's folder can't be used.
pub fn load_database(layout: &Layout, name: Option<&str>) -> Result<ExitCode, Box<dyn Error>> {
    let name = name.ok_or("this instance is newer than your plugin. Upgrade the plugin")?;
    let (site, group) = (observe_site(layout)?, LimitedGroup::observe());
    // Handing each row to another thread would cost more than a second thread gains.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    runtime.block_on(database::run(&site, name, &|| observe_machine(layout, group.as_ref())))?;
    Ok(ExitCode::SUCCESS)
}

/// The new process shares nothing with `kubectl exec`, and so outlives it. The container's first process reaps it.
fn launch(name: &str) -> io::Result<()> {
    let mut program = Command::new(std::env::current_exe()?);
    program.args(["load-database", name]).process_group(0);
    program.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().map(drop)
}
