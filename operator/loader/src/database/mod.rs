//! Loads one database of a temporary copy into the primary, under a name of its own, and proves the result. It never changes another
//! database. The new one admits only superusers, and is dropped again unless a runner gives it another name.
//!
//! `steps` has the order of the work. `pace` watches the primary meanwhile, and makes the load wait or end before it does harm there.

mod creation;
mod definitions;
mod large_objects;
mod load;
pub mod pace;
mod proof;
mod roles;
mod rows;
mod sequences;
pub(crate) mod sessions;
mod steps;
mod tables;
mod watch;

use std::{path::PathBuf, time::Duration};

use tokio_postgres_rustls::MakeRustlsConnect;

use self::{load::Load, pace::Machine, sessions::Session};
use crate::{
    LoadError,
    control::Folder,
    protocol::{NAME_PREFIX, Report, StartRequest, State},
};

/// A loaded database waits this long for a command that swaps it in.
const WAITS_FOR: Duration = Duration::from_secs(24 * 3600);

/// Where loads run.
#[derive(Clone)]
pub struct Site {
    /// It gets a folder for each load, and the records of the runs.
    pub folder: PathBuf,
    pub pg_dump: PathBuf,
    /// The folder of the primary's socket.
    pub socket: PathBuf,
    pub port: u16,
    /// The major version of the primary and of its copies.
    pub major: u32,
    /// For a copy that encrypts its connections.
    pub tls: Option<MakeRustlsConnect>,
}

/// Carries out the request of the load with this name. `measure` tells how full the primary's memory and volumes are.
///
/// # Errors
/// Only if the load's folder can't be used. All else is in its report.
pub async fn run(site: &Site, name: &str, measure: &dyn Fn() -> Machine) -> Result<(), LoadError> {
    let folder = Folder::new(&site.folder, name)?;
    let _lock = folder.take_lock()?;
    let request: StartRequest = folder.read_json("order")?;
    let StartRequest { wanted, left, notes, .. } = request.clone();
    folder.write_json("report", &Report { name: name.to_owned(), wanted, left, notes, ..Report::default() })?;
    let load = Load::new(site, &folder, &request)?;
    let mut state = match keep(&load, measure).await {
        Ok(state) => state,
        Err(error) => State::Failed(error.to_string()),
    };
    if let Err(error) = clean_up(&load).await {
        let why = if let State::Failed(why) = &state { format!("{why}. ") } else { String::new() };
        state = State::Failed(format!(
            "{why}The primary drops the database {name} later, because that failed now: {error}"
        ));
    }
    load.change_report(|report| report.state = state)
}

/// Returns the last state.
async fn keep(load: &Load<'_>, measure: &dyn Fn() -> Machine) -> Result<State, LoadError> {
    let keeper = Session::with_primary(load.site, "postgres", load.name(), &[]).await?;
    // While this lock is held, the database is no orphan.
    keeper.execute(&format!("SELECT pg_advisory_lock(hashtext('{}'))", load.name())).await?;
    drop_orphans(load.site).await?;
    load.set_shares(watch::decide_shares(&keeper, measure).await?);
    let state = tokio::select! {
        state = steps::load_and_prove(load) => state?,
        error = watch::keep_pace(load, &keeper, measure) => return Err(error),
    };
    if !state.is_alive() {
        return Ok(state);
    }
    load.change_report(|report| report.state = state)?;
    let why = match tokio::time::timeout(WAITS_FOR, watch::await_renaming(load, &keeper, measure)).await {
        Ok(renamed) => renamed.map(|()| "the loaded database was swapped in or dropped")?,
        Err(_) => "nobody has swapped the loaded database in within a day",
    };
    Ok(State::Failed(why.to_owned()))
}

async fn clean_up(load: &Load<'_>) -> Result<(), LoadError> {
    let (name, session) = (load.name(), Session::with_primary(load.site, "postgres", "pgherd", &[]).await?);
    // A statement such as CREATE DATABASE goes on when its client is gone.
    let end =
        format!("SELECT pg_terminate_backend(pid, 10000) FROM pg_stat_activity WHERE application_name = '{name}'");
    session.execute(&end).await?;
    if !session.query("SELECT FROM pg_database WHERE datname = $1", &[&name]).await?.is_empty() {
        session.execute(&format!("DROP DATABASE IF EXISTS {name} WITH (FORCE)")).await?;
        roles::drop_unused(&session, &load.list_placeholders()).await?;
    }
    Ok(())
}

/// Drops the databases of loads that have died, as after a failover. Returns their names.
///
/// # Errors
/// The primary does not answer, or takes no writes.
pub async fn drop_orphans(site: &Site) -> Result<Vec<String>, LoadError> {
    let session = Session::with_primary(site, "postgres", "pgherd", &[]).await?;
    // A database whose drop was interrupted has the limit -2.
    let query = format!(
        "SELECT datname::text FROM pg_database \
         WHERE CASE WHEN datname ~ '^{NAME_PREFIX}[0-9]{{16}}$' AND datconnlimit IN (0, -2) THEN pg_try_advisory_lock(hashtext(datname)) END"
    );
    let orphans = session.list(&query).await?;
    for name in &orphans {
        session.execute(&format!("DROP DATABASE IF EXISTS {name} WITH (FORCE)")).await?;
    }
    Ok(orphans)
}
