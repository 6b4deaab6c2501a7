//! Reports the unlogged tables and sequences, so that the operator knows what a switchover would empty.
//!
//! The files say which relations there are, and which tables have pages. A database is asked for their names only when they have changed.
//! So an instance without such a relation opens no session, and no look waits for a lock on a table.

mod files;

use std::{collections::BTreeMap, io, pin::pin, time::Duration};

use pgherd_core::agent_api::{UNLOGGED_NAMED, UnloggedReport};
use tokio::time::{Instant, timeout};

use self::files::{Folders, Forks};
use super::TIMEOUT;
use crate::{
    base::{causes::describe_chain, file_work},
    postgres::sql::{Session, SqlError},
    state::agent::Agent,
};

/// The usual pause between two looks.
const LOOK_EVERY: Duration = Duration::from_secs(2);
/// Where a look takes long, the pause is so many times as long as the look, but at most [`TIMEOUT`].
const REST: u32 = 50;
/// A database is asked again after this time if it did not know one of its files, or admitted no session.
const ASK_SOON: Duration = Duration::from_secs(10);
/// A new name changes no file, so each database is asked again after this time.
const ASK_EVERY: Duration = Duration::from_secs(300);

/// Each unlogged relation with its file, its name, and whether it is a table, or a sequence that matters. The sequence of an unlogged table
/// starts again together with that table. The functions take no lock on the relation.
const RELATIONS: &str = "SELECT pg_relation_filepath(c.oid), format('%I.%I.%I', current_database(), n.nspname, c.relname), \
        c.relkind = 'r', c.relkind = 'S' AND NOT EXISTS (SELECT FROM pg_depend d JOIN pg_class t ON t.oid = d.refobjid \
            WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.refclassid = 'pg_class'::regclass \
            AND d.deptype IN ('a', 'i') AND t.relpersistence = 'u') \
    FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace WHERE c.relpersistence = 'u'";

/// What a file with an init fork belongs to.
#[derive(Clone, Debug)]
enum Relation {
    Table(String),
    /// Its last value may be only in memory, so it always counts as used.
    Sequence(String),
    /// An index, or another part of a table.
    Part,
    /// Its transaction has not committed yet.
    Unlisted,
    /// Its database admits no session, so it may be a sequence.
    Unasked,
}

/// What a database has said of its files.
#[derive(Debug)]
struct Catalog {
    relations: BTreeMap<String, Relation>,
    asked_at: Instant,
}

impl Catalog {
    fn is_current(&self, forks: &Forks) -> bool {
        let is_open = |relation: &Relation| matches!(relation, Relation::Unlisted | Relation::Unasked);
        self.relations.keys().eq(forks.keys())
            && (self.asked_at.elapsed() < ASK_SOON || !self.relations.values().any(is_open))
    }
}

#[derive(Debug, thiserror::Error)]
enum LookError {
    #[error("failed to read the folders of the databases")]
    Files(#[from] io::Error),
    #[error("failed to ask for the name of a database")]
    Sql(#[from] SqlError),
}

/// What one look leaves for the next.
#[derive(Debug, Default)]
struct Known {
    folders: Folders,
    catalogs: BTreeMap<u32, Catalog>,
}

/// Never ends.
pub(super) async fn keep_reporting(agent: &Agent) {
    let show = |report| agent.board.update(|status| status.health.unlogged = Some(report));
    let (mut known, mut has_failed) = (Known::default(), false);
    loop {
        let began = Instant::now();
        if agent.server.sample().is_some() {
            let mut look = pin!(look(agent, &mut known));
            let found = match timeout(TIMEOUT, &mut look).await {
                Ok(found) => found,
                Err(_) => {
                    show(UnloggedReport::Unknown);
                    look.await
                }
            };
            if let Some(error) = found.as_ref().err().filter(|_| !has_failed) {
                tracing::warn!(error = %describe_chain(error), "failed to look for unlogged tables");
            }
            has_failed = found.is_err();
            show(found.unwrap_or(UnloggedReport::Unknown));
        } else {
            show(UnloggedReport::Unknown);
        }
        agent.tick((began.elapsed() * REST).clamp(LOOK_EVERY, TIMEOUT)).await;
    }
}

async fn look(agent: &Agent, known: &mut Known) -> Result<UnloggedReport, LookError> {
    let (mut folders, pgdata) = (std::mem::take(&mut known.folders), agent.layout.pgdata.clone());
    let read = file_work::run(move || folders.observe(&pgdata).map(|found| (folders, found)));
    let (folders, found) = read.await.map_err(io::Error::other)??;
    known.folders = folders;
    if !found.is_empty() && agent.server.sample().is_none_or(|sample| sample.lockout.is_some()) {
        return Ok(UnloggedReport::Unknown);
    }
    // At most one database in each look, so that many of them are not asked at once.
    let aged = known.catalogs.iter().find(|(_, it)| it.asked_at.elapsed() >= ASK_EVERY).map(|(oid, _)| *oid);
    known.catalogs.retain(|oid, it| Some(*oid) != aged && found.get(oid).is_some_and(|forks| it.is_current(forks)));
    let (mut relations, mut used) = (Vec::new(), Vec::new());
    for (database, forks) in &found {
        if used.len() >= UNLOGGED_NAMED {
            break;
        }
        let catalog = match known.catalogs.remove(database) {
            Some(catalog) => catalog,
            None => ask(agent, *database, forks).await?,
        };
        for ((path, relation), has_pages) in catalog.relations.iter().zip(forks.values().copied()) {
            let (name, is_used) = match relation {
                Relation::Table(name) => (name, has_pages),
                Relation::Sequence(name) => (name, true),
                Relation::Unlisted => (path, has_pages),
                Relation::Unasked => (path, true),
                Relation::Part => continue,
            };
            relations.extend((relations.len() < UNLOGGED_NAMED).then(|| name.clone()));
            used.extend((is_used && used.len() < UNLOGGED_NAMED).then(|| name.clone()));
        }
        known.catalogs.insert(*database, catalog);
    }
    relations.sort();
    used.sort();
    Ok(UnloggedReport::Found { relations, used })
}

async fn ask(agent: &Agent, database: u32, forks: &Forks) -> Result<Catalog, SqlError> {
    let query = "SELECT datname::text FROM pg_database WHERE oid = $1 AND datallowconn AND datconnlimit <> -2";
    let open = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?.query(query, &[&database]).await?;
    let unknown = if open.is_empty() { Relation::Unasked } else { Relation::Unlisted };
    let mut relations = BTreeMap::from_iter(forks.keys().map(|path| (path.clone(), unknown.clone())));
    if let Some(name) = open.first().map(|row| row.get::<_, &str>(0)) {
        for row in Session::connect_own(&agent.layout, name, TIMEOUT).await?.query(RELATIONS, &[]).await? {
            if let Some(relation) = row.get::<_, Option<&str>>(0).and_then(|path| relations.get_mut(path)) {
                *relation = match (row.get(2), row.get(3)) {
                    (true, _) => Relation::Table(row.get(1)),
                    (false, true) => Relation::Sequence(row.get(1)),
                    (false, false) => Relation::Part,
                };
            }
        }
    }
    Ok(Catalog { relations, asked_at: Instant::now() })
}
