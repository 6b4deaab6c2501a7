//! Collects the figures of the tables. Their counters are visible only inside their database, so this opens a short session in the
//! busiest databases.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use pgherd_core::load::{
    shape::Shape,
    summary::Summary,
    tables::{TableFigures, watch::TableWatch},
};
use tokio::time::sleep;

use crate::{
    base::clock::{Boottime, wall_time},
    postgres::{
        load::tables::{observe_counters, observe_layouts, observe_most_written},
        sql::{Session, SqlError},
    },
    state::agent::Agent,
    volume::folders::may_exist,
};

const LOOK_EVERY_MS: u64 = 10_000;
/// The first look finds no rates, so the second one comes sooner.
const SECOND_LOOK_MS: u64 = 4_000;
/// The pause after a look is this many times as long as the look, and this many milliseconds for each table in use.
const PAUSE_FACTOR: u64 = 15;
const PAUSE_MS_PER_TABLE: u64 = 3;
const LONGEST_PAUSE_MS: u64 = 60_000;
const MAX_DATABASES: usize = 2;
/// `DROP DATABASE` and `CREATE DATABASE` wait five seconds for other sessions to end.
const TIMEOUT: Duration = Duration::from_secs(4);
const SETTINGS: [(&str, &str); 5] = [
    ("statement_timeout", "4s"),
    ("lock_timeout", "200ms"),
    ("jit", "off"),
    ("max_parallel_workers_per_gather", "0"),
    ("stats_fetch_consistency", "none"),
];

/// Never ends.
pub async fn keep_looking(agent: Arc<Agent>) {
    let mut watch = TableWatch::default();
    loop {
        agent.load.busy.notified().await;
        let pause_ms = if may_connect(&agent) { look(&agent, &mut watch).await } else { LOOK_EVERY_MS };
        agent.load.tables_at.send_replace(Some(Boottime::now()));
        sleep(Duration::from_millis(pause_ms)).await;
    }
}

/// Returns the pause until the next look, in milliseconds.
async fn look(agent: &Agent, watch: &mut TableWatch) -> u64 {
    let (began, mut tables, mut covered_ms, mut has_answer) = (Boottime::now(), Vec::new(), None, false);
    let databases = choose_databases(agent).await;
    if databases.is_empty() {
        return 0;
    }
    let mut in_use = 0;
    for database in &databases {
        match timed(observe(agent, watch, database)).await {
            Ok((found, ms, count)) => {
                in_use += count;
                tables.extend(found);
                (covered_ms, has_answer) = (covered_ms.max(ms), true);
            }
            Err(error) => tracing::debug!(%error, database, "failed to read the statistics of the tables"),
        }
    }
    let is_first = covered_ms.is_none() && has_answer;
    agent.load.recorder().note_tables(tables, covered_ms.unwrap_or_default(), wall_time().as_millisecond());
    let pause_ms = (Boottime::now().millis_since(began) * PAUSE_FACTOR).max(in_use * PAUSE_MS_PER_TABLE);
    if is_first { SECOND_LOOK_MS } else { pause_ms.clamp(LOOK_EVERY_MS, LONGEST_PAUSE_MS) }
}

/// The session must be gone in time, however many queries it has.
async fn timed<T>(work: impl Future<Output = Result<T, SqlError>>) -> Result<T, SqlError> {
    tokio::time::timeout(TIMEOUT, work).await.map_err(|_| SqlError::Timeout)?
}

/// The last free connections belong to the failover and to the administrator. A copy that is being masked is left alone.
fn may_connect(agent: &Agent) -> bool {
    let status = agent.board.status();
    let is_masking = !agent.config().copy_scripts.is_empty() && may_exist(&agent.layout.building_marker());
    status.postgres_up && !status.health.are_connections_taken && !status.is_ending && !is_masking
}

async fn connect(agent: &Agent, database: &str) -> Result<Session, SqlError> {
    let began = Boottime::now();
    let session = Session::connect_own_with(&agent.layout, database, &SETTINGS, TIMEOUT).await?;
    let took_us = u64::try_from(Boottime::now().since(began).as_micros()).unwrap_or_default();
    // One late connection says little, so the figure rises only halfway.
    let known_us = agent.load.connect_us.load(Ordering::Relaxed);
    agent.load.connect_us.store(took_us.min(known_us.midpoint(took_us)), Ordering::Relaxed);
    Ok(session)
}

/// Somebody who asks an idle instance still wants to know about dead rows and stale statistics.
async fn choose_databases(agent: &Agent) -> Vec<String> {
    let mut databases = agent.load.recorder().list_working_databases(wall_time().as_millisecond());
    if databases.is_empty() && agent.load.is_asked() {
        match timed(async { observe_most_written(&connect(agent, "postgres").await?).await }).await {
            Ok(found) => databases = found,
            Err(error) => tracing::debug!(%error, "failed to list the databases"),
        }
    }
    // A name that was not printable is not the database's real name.
    databases.retain(|name| !name.contains(char::REPLACEMENT_CHARACTER));
    databases.truncate(MAX_DATABASES);
    databases
}

/// The figures, the milliseconds that they cover, and the number of tables in use.
async fn observe(
    agent: &Agent,
    watch: &mut TableWatch,
    database: &str,
) -> Result<(Vec<TableFigures>, Option<u64>, u64), SqlError> {
    let session = connect(agent, database).await?;
    let (counters, now_ms) = (observe_counters(&session).await?, wall_time().as_millisecond());
    let (chosen, ms) = watch.note(database, &counters, now_ms);
    let present = agent.load.recorder().present(now_ms).unwrap_or_default();
    Ok((
        observe_layouts(&session, database, chosen, &list_words(&present.summary, database)).await?,
        ms,
        counters.len() as u64,
    ))
}

fn list_words(summary: &Summary, database: &str) -> Vec<String> {
    let mut words = BTreeSet::new();
    for share in summary.list_seen_statements(database) {
        words.extend(Shape::new(&share.name).words().map(str::to_owned));
    }
    words.into_iter().collect()
}
