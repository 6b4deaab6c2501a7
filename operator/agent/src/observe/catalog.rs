//! What the catalogs hold that somebody should know of, looked at from time to time. A replica looks only at collations and its processor:
//! its image may be another one than the primary's.
//!
//! - Whether text still sorts as it did when the databases' indexes were built: an image with another glibc or ICU, or data from
//!   elsewhere, can change that, and PostgreSQL only warns.
//! - Whether another kind of processor has built the indexes, by [`processor`]. Its record is all that a look changes.
//! - Which roles and databases have a `synchronous_commit` of their own that waits for no replica's disk: what they commit is not
//!   under the cluster's promise.
//! - What nobody can use, by [`crate::postgres::access`].

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use tokio::time::Instant;
use tokio_postgres::Row;

use crate::{
    postgres::{
        access::{Closed, observe_closed},
        processor,
        sort_order::{list_databases, observe_orders},
        sql::{Session, SqlError},
    },
    state::agent::Agent,
};

/// The catalogs are looked at this often at most: somebody may have mended or changed something.
const LOOK_EVERY: Duration = Duration::from_secs(300);
/// The same while the indexes don't fit, so that the end of their repair soon lets a rollout go on.
const LOOK_SOON: Duration = Duration::from_secs(30);
/// Whether it is time for a look is asked this often.
const TICK: Duration = Duration::from_secs(5);
const TIMEOUT: Duration = Duration::from_secs(20);
/// The default collations, which nearly all indexes have. Those that a column names are in each database's own `pg_collation`.
/// musl has no versions, and template0 records none.
const STALE: &str = "SELECT datname::text, datcollversion, pg_database_collation_actual_version(oid) FROM pg_database \
    WHERE datname <> 'template0' AND datcollversion IS DISTINCT FROM pg_database_collation_actual_version(oid) ORDER BY 1";
/// The status has the sort orders of so many databases: each needs a session.
const MAX_DATABASES: usize = 100;

/// Settings of roles and databases; only `on` and `remote_apply`, and what PostgreSQL takes for the former, wait for a replica's disk.
const WEAK: &str = "SELECT r.rolname::text, d.datname::text, setting FROM pg_db_role_setting s \
    CROSS JOIN unnest(s.setconfig) setting LEFT JOIN pg_roles r ON r.oid = s.setrole LEFT JOIN pg_database d ON d.oid = s.setdatabase \
    WHERE setting ~* '^synchronous_commit=' AND setting !~* '=(on|remote_apply|true|yes|1)$' ORDER BY 1 NULLS FIRST, 2 NULLS FIRST";

/// Keeps the status current; never ends.
pub async fn keep_looking(agent: Arc<Agent>) {
    let mut looked: Option<((u64, bool), Instant)> = None;
    loop {
        agent.tick(TICK).await;
        let status = agent.board.status();
        if !status.postgres_up
            || status.health.lockout.is_some()
            || (!status.is_primary && status.weak_commits.is_some())
        {
            if status.stale_collations.is_some() || status.weak_commits.is_some() {
                agent.board.update(|status| {
                    (status.stale_collations, status.weak_commits) = (None, None);
                    (status.closed_databases, status.closed_roles) = (None, None);
                    status.sort_orders.clear();
                });
            }
            looked = None;
            continue;
        }
        // A promotion does not restart the server.
        let generation = (agent.server.postgres.generation(), status.is_primary);
        let differs =
            status.stale_collations.iter().flatten().next().is_some() || status.health.other_processor.is_some();
        let pause = if differs { LOOK_SOON } else { LOOK_EVERY };
        if looked.is_some_and(|(of, at)| of == generation && at.elapsed() < pause) {
            continue;
        }
        looked = Some((generation, Instant::now()));
        // First: a rollout goes on once `stale_collations` is there.
        match observe_sort_orders(&agent).await {
            Ok(orders) => agent.board.update(|status| status.sort_orders = orders),
            Err(error) => tracing::warn!(error = %error, "failed to check how the image sorts text"),
        }
        match processor::check(&agent.layout, processor::name_own()).await {
            Ok(other) => agent.board.update(|status| status.health.other_processor = other),
            Err(error) => tracing::warn!(error = %error, "failed to check which processor has built the indexes"),
        }
        if !status.is_primary {
            match observe_collations(&agent).await {
                Ok(stale) => agent.board.update(|status| status.stale_collations = Some(stale)),
                Err(error) => tracing::warn!(error = %error, "failed to check collations in the catalogs"),
            }
            continue;
        }
        match observe(&agent).await {
            Ok(Found { stale_collations, weak_commits, closed }) => agent.board.update(|status| {
                (status.stale_collations, status.weak_commits) = (Some(stale_collations), Some(weak_commits));
                (status.closed_databases, status.closed_roles) = (Some(closed.databases), Some(closed.roles));
            }),
            Err(error) => {
                tracing::warn!(error = %error, "failed to check collations, synchronous_commit and access in the catalogs")
            }
        }
    }
}

/// Databases that another version sorted, with both versions.
async fn observe_collations(agent: &Agent) -> Result<Vec<String>, SqlError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    Ok(session.query(STALE, &[]).await?.iter().map(render_stale).collect())
}

/// How the image sorts, by database and collation.
pub async fn observe_sort_orders(agent: &Agent) -> Result<BTreeMap<String, String>, SqlError> {
    let databases = list_databases(&Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?).await?;
    let mut all = BTreeMap::new();
    for database in databases.iter().take(MAX_DATABASES) {
        let look = async { observe_orders(&Session::connect_own(&agent.layout, database, TIMEOUT).await?).await };
        match look.await {
            Ok(orders) => all.extend(orders.into_iter().map(|found| (found.name, found.order))),
            Err(error) => tracing::warn!(database, error = %error, "failed to check how a database sorts text"),
        }
    }
    Ok(all)
}

/// What a look found.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Found {
    /// Databases that another version sorted, with both versions.
    pub stale_collations: Vec<String>,
    /// Roles and databases whose commits wait for no replica's disk, with their setting.
    pub weak_commits: Vec<String>,
    /// What nobody can use.
    pub closed: Closed,
}

/// Looks.
pub async fn observe(agent: &Agent) -> Result<Found, SqlError> {
    let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
    let stale_collations = session.query(STALE, &[]).await?.iter().map(render_stale).collect();
    let weak_commits = session.query(WEAK, &[]).await?.iter().map(render_weak).collect();
    let closed = observe_closed(&session, &agent.config().hba).await?;
    Ok(Found { stale_collations, weak_commits, closed })
}

fn render_stale(row: &Row) -> String {
    let version = |column: usize| row.get::<_, Option<&str>>(column).unwrap_or("no version");
    let (database, made, now): (&str, _, _) = (row.get(0), version(1), version(2));
    format!("{database} (made with {made}, now {now})")
}

fn render_weak(row: &Row) -> String {
    let (role, database, setting): (Option<String>, Option<String>, String) = (row.get(0), row.get(1), row.get(2));
    let whom = match (role, database) {
        (Some(role), Some(database)) => format!("role {role} in database {database}"),
        (Some(role), None) => format!("role {role}"),
        (None, Some(database)) => format!("database {database}"),
        (None, None) => "all roles".to_owned(),
    };
    format!("{whom}: {setting}")
}
