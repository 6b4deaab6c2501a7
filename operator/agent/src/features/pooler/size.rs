//! Enlarges the pools of mode `Session` while PostgreSQL has room. The server is asked only when clients need more than the usual size.

use std::time::Duration;

use pgherd_core::{
    agent_api::{POOLER_ROLE, POSTGRES_PORT, PoolerConfig},
    pooling::size::{Room, USUAL_SIZE, decide_pool_size},
};
use tokio::time::{Instant, timeout};
use tokio_postgres::Config;

use super::{
    Shared,
    console::{ConsoleError, Pool, connect, query, read},
    settings::{POOL_SIZE, pools_sessions},
};
use crate::{base::causes::describe_chain, postgres::roles::FIND_VERIFIER};

/// The server is asked this often while clients wait.
const ASK_WHILE_FULL: Duration = Duration::from_secs(2);
/// It is asked this often while the pools are enlarged, because a new role or more direct clients make them smaller again.
const ASK_WHILE_LARGE: Duration = Duration::from_secs(10);
/// The question waits while there is no primary.
const TIMEOUT: Duration = Duration::from_secs(2);

/// When the server was last asked, and how many pools there were.
#[derive(Default)]
pub(super) struct PoolSize(Option<(Instant, usize)>);

impl PoolSize {
    pub(super) async fn adapt(&mut self, shared: &Shared, config: &PoolerConfig, pools: &[Pool]) {
        let has_own_size = [POOL_SIZE, "reserve_pool_size"].iter().any(|name| config.parameters.contains_key(*name));
        let in_use = pools.iter().map(|pool| pool.in_use).max().unwrap_or_default();
        let is_full = pools.iter().any(|pool| pool.waiting > 0 && pool.in_use >= USUAL_SIZE);
        let is_large = shared.tuning.borrow().pool_size.is_some();
        if has_own_size || !pools_sessions(config) || (in_use < USUAL_SIZE / 2) {
            return set_size(shared, USUAL_SIZE);
        }
        let used = pools.iter().filter(|pool| pool.served + pool.waiting > 0).count();
        let pause = if is_full { ASK_WHILE_FULL } else { ASK_WHILE_LARGE };
        if !(is_full || is_large) || self.0.is_some_and(|(at, known)| known == used && at.elapsed() < pause) {
            return;
        }
        match timeout(TIMEOUT, observe_room(shared)).await {
            Ok(Ok(room)) => {
                let room = Room { pools: room.pools.max(u32::try_from(used).unwrap_or(u32::MAX)), ..room };
                let listed = u32::try_from(shared.listing.borrow().peers.pods().count()).unwrap_or(u32::MAX);
                set_size(shared, decide_pool_size(room, config.instances.unwrap_or(listed), in_use));
            }
            Ok(Err(error)) => tracing::warn!(error = %describe_chain(&error), "failed to ask PostgreSQL for its room"),
            Err(_) => tracing::debug!("PostgreSQL did not say in time how much room it has"),
        }
        self.0 = Some((Instant::now(), used));
    }
}

fn set_size(shared: &Shared, size: u32) {
    let wanted = Some(size).filter(|size| *size > USUAL_SIZE);
    if shared.tuning.send_if_modified(|tuning| std::mem::replace(&mut tuning.pool_size, wanted) != wanted) {
        tracing::info!(size, "the pools get another size");
    }
}

/// The question goes through PgBouncer, over a connection that it has for the lookup of passwords.
async fn observe_room(shared: &Shared) -> Result<Room, ConsoleError> {
    let statement = format!(
        "WITH logins AS (SELECT rolconnlimit FROM pg_roles, {FIND_VERIFIER}(rolname) WHERE rolname !~ '^pgherd_') \
         SELECT least(current_setting('max_connections')::int, (SELECT min(rolconnlimit) FROM logins WHERE rolconnlimit > 0), \
           (SELECT min(datconnlimit) FROM pg_database WHERE datconnlimit > 0)) AS lowest_limit, \
         greatest(0, current_setting('max_connections')::int - current_setting('superuser_reserved_connections')::int \
           - coalesce(current_setting('reserved_connections', true)::int, 0) \
           - (SELECT sum(numbackends) FROM pg_stat_database)) AS free, \
         greatest((SELECT count(*) FROM logins), \
           (SELECT count(*) FROM pg_database WHERE datallowconn AND NOT datistemplate AND datname <> 'postgres')) AS pools"
    );
    let mut config = Config::new();
    config
        .host_path(&shared.folder)
        .port(POSTGRES_PORT)
        .user(POOLER_ROLE)
        .password(&shared.password)
        .dbname("postgres");
    let rows = query(&connect(&mut config).await?, &statement).await?;
    let row = rows.first().ok_or(ConsoleError::Column("free"))?;
    Ok(Room { limit: read(row, "lowest_limit")?, free: read(row, "free")?, pools: read(row, "pools")? })
}
