//! Finds the large tables that are read whole. Their counters are visible only inside their database, so this opens a short session in
//! the busiest databases.

use std::{sync::Arc, time::Duration};

use pgherd_core::load::scans::{ScanWatch, TableScans};
use tokio::time::{Instant, sleep};

use crate::{
    base::clock::{Boottime, wall_time},
    postgres::{
        load::observe_scans,
        sql::{Session, SqlError},
    },
    state::agent::Agent,
    volume::folders::may_exist,
};

const LOOK_EVERY: Duration = Duration::from_secs(10);
/// The pause after a look is this many times as long as the look, which is slow in a database with very many tables.
const PAUSE_FACTOR: u32 = 100;
const LONGEST_PAUSE: Duration = Duration::from_secs(60);
const MAX_DATABASES: usize = 2;
/// `DROP DATABASE` and `CREATE DATABASE` wait five seconds for other sessions to end.
const TIMEOUT: Duration = Duration::from_secs(2);
const SETTINGS: [(&str, &str); 4] =
    [("statement_timeout", "2s"), ("lock_timeout", "200ms"), ("jit", "off"), ("max_parallel_workers_per_gather", "0")];

/// Never ends.
pub async fn keep_looking(agent: Arc<Agent>) {
    let mut watch = ScanWatch::default();
    loop {
        agent.load.busy.notified().await;
        if !may_connect(&agent) {
            sleep(LOOK_EVERY).await;
            continue;
        }
        let (began, mut counters) = (Instant::now(), Vec::new());
        let databases = agent.load.recorder().list_working_databases(wall_time().as_millisecond());
        // A name that was not printable is not the database's real name.
        for database in databases.iter().filter(|name| !name.contains(char::REPLACEMENT_CHARACTER)).take(MAX_DATABASES)
        {
            match observe(&agent, database).await {
                Ok(found) => counters.extend(found),
                Err(error) => tracing::debug!(%error, database, "failed to read the counters of the tables"),
            }
        }
        if !databases.is_empty() {
            let news = watch.find_news(counters, Boottime::now().0 / 1_000_000);
            agent.load.recorder().note_scans(news, wall_time().as_millisecond());
            sleep((began.elapsed() * PAUSE_FACTOR).clamp(LOOK_EVERY, LONGEST_PAUSE)).await;
        }
    }
}

/// The last free connections belong to the failover and to the administrator. A copy that is being masked is left alone.
fn may_connect(agent: &Agent) -> bool {
    let status = agent.board.status();
    let is_masking = !agent.config().copy_scripts.is_empty() && may_exist(&agent.layout.building_marker());
    status.postgres_up && !status.health.are_connections_taken && !status.is_ending && !is_masking
}

async fn observe(agent: &Agent, database: &str) -> Result<Vec<TableScans>, SqlError> {
    observe_scans(&Session::connect_own_with(&agent.layout, database, &SETTINGS, TIMEOUT).await?, database).await
}
