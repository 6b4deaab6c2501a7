//! The user's queries in a scrape: which of them are run and where, what of earlier answers still serves, and what is said of those that
//! don't work. One that is broken keeps no other from being run.

use std::{collections::BTreeMap, fs, time::Duration};

use pgherd_core::agent_api::{METRICS_ROLE, MonitoringConfig};
use pgherd_protocol::queries::{Entry, QuerySet, UserQuery};
use tokio::time::{Instant, timeout};

use super::{
    statement::Connection,
    text::{Exposition, Figure},
};
use crate::{
    base::layout::Layout,
    postgres::sql::{SUPERUSER, Session},
};

/// A query may take this long, in all of its databases together.
const LONGEST: Duration = Duration::from_secs(5);
/// In more databases no query is run.
const MAX_DATABASES: usize = 20;

const FAILED: Figure<'static> = Figure::gauge(
    "pgherd_query_failed",
    "1 for a query of spec.monitoring.queries that does not work; the log says why",
);
const TOOK: Figure<'static> = Figure::gauge("pgherd_query_duration_seconds", "Time that the query took");

/// What the queries are run against.
pub(super) struct Server<'a> {
    pub(super) layout: &'a Layout,
    pub(super) is_primary: bool,
    /// Major and minor.
    pub(super) version: (u32, u32),
}

/// Source and name of a query.
type Key = (String, String);

/// What is remembered from one scrape to the next.
#[derive(Default)]
pub(super) struct Memory {
    answers: BTreeMap<Key, (Instant, Exposition)>,
    /// What was said of queries that don't work.
    told: BTreeMap<Key, String>,
}

impl Memory {
    /// Adds what the queries give until then.
    pub(super) async fn run(
        &mut self,
        server: &Server<'_>,
        config: &MonitoringConfig,
        until: Instant,
        metrics: &mut Exposition,
    ) {
        let queries = read_queries(config);
        self.answers.retain(|key, _| queries.contains_key(key));
        self.told.retain(|key, _| queries.contains_key(key));
        let mut connection = None;
        for (key, entry) in queries {
            let started = Instant::now();
            let answer = match entry {
                Entry::Broken(why) => Err(why),
                Entry::Query(query) if (query.master && !server.is_primary) || !query.is_for(server.version) => {
                    continue;
                }
                Entry::Query(query) => self.answer(&key, &query, server, until, &mut connection).await,
            };
            let outcome = answer.and_then(|found| {
                metrics
                    .merge(found)
                    .map_err(|taken| format!("the metric {taken} exists already: give the query another name"))
            });
            let labels = [("source", key.0.as_str()), ("query", key.1.as_str())];
            // Each key is there once.
            let _ = metrics.add(FAILED, &labels, f64::from(u8::from(outcome.is_err())));
            let _ = metrics.add(TOOK, &labels, started.elapsed().as_secs_f64());
            self.tell(key, outcome.err());
        }
    }

    async fn answer(
        &mut self,
        key: &Key,
        query: &UserQuery,
        server: &Server<'_>,
        until: Instant,
        connection: &mut Option<Connection>,
    ) -> Result<Exposition, String> {
        if let Some((at, answer)) = self.answers.get(key)
            && at.elapsed() < Duration::from_secs(query.cache_seconds)
        {
            return Ok(answer.clone());
        }
        let left = until.saturating_duration_since(Instant::now());
        let mut found = Exposition::default();
        let ran = timeout(LONGEST.min(left), run_everywhere(&key.1, query, server, connection, &mut found)).await;
        let Ok(ran) = ran else {
            // The answer may still come, and would be taken for the next one's.
            *connection = None;
            // The same words each time: they are logged once.
            return Err(match left > LONGEST {
                true => "it was ended after 5 s: make it faster".to_owned(),
                false => {
                    "the queries before it took all the time: make them faster, or give them cache_seconds".to_owned()
                }
            });
        };
        ran?;
        if query.cache_seconds > 0 {
            self.answers.insert(key.clone(), (Instant::now(), found.clone()));
        }
        Ok(found)
    }

    /// Once for each thing that is wrong.
    fn tell(&mut self, key: Key, error: Option<String>) {
        match error {
            Some(error) if self.told.get(&key) != Some(&error) => {
                tracing::warn!(
                    source = key.0,
                    query = key.1,
                    error,
                    "a query of spec.monitoring.queries does not work"
                );
                self.told.insert(key, error);
            }
            Some(_) => {}
            None => {
                if self.told.remove(&key).is_some() {
                    tracing::info!(source = key.0, query = key.1, "the query works again");
                }
            }
        }
    }
}

async fn run_everywhere(
    name: &str,
    query: &UserQuery,
    server: &Server<'_>,
    connection: &mut Option<Connection>,
    found: &mut Exposition,
) -> Result<(), String> {
    let databases = match query.target_databases.as_slice() {
        [] => vec![find_application_database(server.layout).await?],
        [all] if all == "*" => list_databases(server.layout, METRICS_ROLE).await?,
        named => named.to_vec(),
    };
    if databases.len() > MAX_DATABASES {
        let count = databases.len();
        return Err(format!("it would run in {count} databases: name at most {MAX_DATABASES} in target_databases"));
    }
    for database in &databases {
        let mut open = match connection.take().filter(|open| open.database == *database) {
            Some(open) => open,
            None => Connection::open(server.layout, database).await?,
        };
        let ran = open.run(name, query, databases.len() > 1, found).await;
        *connection = Some(open);
        ran.map_err(|error| if databases.len() > 1 { format!("in database {database}: {error}") } else { error })?;
    }
    Ok(())
}

/// Where the application's data is: as the Secret of the role `app` has it. A cluster with roles of its own has no such Secret. There it is the
/// oldest database, since databases are made in the order of the spec; every instance can tell that, and so can a restored cluster.
pub(super) async fn find_application_database(layout: &Layout) -> Result<String, String> {
    const MAINTENANCE: &str = "postgres";
    let named = fs::read_to_string(layout.app.join("dbname")).unwrap_or_default();
    let named = named.trim_end_matches(['\n', '\r']);
    if !named.is_empty() {
        return Ok(named.to_owned());
    }
    let databases = list_databases(layout, SUPERUSER).await?;
    Ok(databases.into_iter().find(|name| name != MAINTENANCE).unwrap_or_else(|| MAINTENANCE.to_owned()))
}

/// The databases that this role may enter, the oldest one first.
async fn list_databases(layout: &Layout, role: &str) -> Result<Vec<String>, String> {
    let statement = "SELECT datname::text FROM pg_database WHERE datallowconn AND datconnlimit <> -2 \
        AND NOT datistemplate AND has_database_privilege($1::name, oid, 'CONNECT') ORDER BY oid";
    let session = Session::connect_own(layout, "postgres", LONGEST).await;
    let rows = session.map_err(|error| error.to_string())?.query(statement, &[&role]).await;
    Ok(rows.map_err(|error| error.to_string())?.iter().map(|row| row.get(0)).collect())
}

/// All queries, by source and name; a text that can't be read is one that is broken.
fn read_queries(config: &MonitoringConfig) -> BTreeMap<Key, Entry> {
    let read = |text: &str| match serde_json::from_str::<QuerySet>(text) {
        Ok(queries) => queries,
        Err(error) => [(
            String::new(),
            Entry::Broken(format!("the instance can't read the queries that the operator wrote: {error}")),
        )]
        .into(),
    };
    let of_source = |source: &str, text: &str| -> Vec<(Key, Entry)> {
        read(text).into_iter().map(|(name, entry)| ((source.to_owned(), name), entry)).collect()
    };
    config.queries.iter().flat_map(|queries| of_source(&queries.source, &queries.text)).collect()
}
