//! Finds, follows and ends the load of a whole database. It runs in the primary's pod, and goes on without the plugin.

use std::time::{Duration, Instant};

use pgherd_loader::{
    protocol::{Report, WantedDatabase},
    runner::messages::Request,
};

use super::runner::{Listener, Runner};
use crate::{
    error::{Error, Result},
    exec::{Instance, Server},
    session::Session,
    terminal,
    wait::PAUSE,
};

/// So many connections in a row may be lost.
const TRIES: usize = 5;
/// A connection that has lasted this long begins a new count.
const STABLE: Duration = Duration::from_secs(60);

/// The load that an earlier command for the same database and moment has begun. Another load of the same database is refused.
pub(super) async fn find(
    primary: &impl Server,
    wanted: &WantedDatabase,
    listener: Listener<'_>,
) -> Result<Option<Report>> {
    match Runner::start_if_present(primary).await? {
        Some(mut runner) => runner.ask(&Request::FindLoad(wanted.clone()), listener).await,
        None => Ok(None),
    }
}

/// Returns the report once the database is loaded and proven.
pub(super) async fn follow(
    primary: &impl Server,
    name: &str,
    accepts_differences: bool,
    listener: Listener<'_>,
) -> Result<Report> {
    let (request, mut tries) = (Request::FollowLoad { name: name.to_owned(), accepts_differences }, 1);
    loop {
        let began = Instant::now();
        match async { Runner::start(primary, &[]).await?.ask(&request, listener).await }.await {
            Err(Error::Disconnected(_)) if began.elapsed() >= STABLE => tries = 1,
            Err(Error::Disconnected(_)) if tries < TRIES => tries += 1,
            outcome => return outcome,
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Ends the load with this name, or all loads. What they have loaded is dropped, unless it was swapped in. Returns their number.
pub(super) async fn end(mut runner: Runner, name: Option<&str>) -> Result<i64> {
    runner.ask(&Request::EndLoads { name: name.map(String::from) }, &|_| Ok(())).await
}

/// Ends the load that the user has interrupted, if there is one. A load that the plugin leaves for any other reason goes on.
pub(crate) async fn cancel(session: &Session) {
    let Some(load) = session.take_load() else { return };
    let primary = Instance { session, pod: &load.pod };
    match async { end(Runner::start(&primary, &[]).await?, Some(&load.name)).await }.await {
        Ok(0) => terminal::warn("The load no longer runs."),
        Ok(_) => terminal::warn("The load was cancelled."),
        Err(error) => terminal::warn(&format!("The load may go on. To end it, run look --end. {error}")),
    }
}
