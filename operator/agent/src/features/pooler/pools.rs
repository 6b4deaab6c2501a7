//! Looks at PgBouncer's pools four times a second, and does what they call for.

use std::time::Duration;

use pgherd_core::{
    agent_api::{POOLER_ROLE, PoolerConfig},
    pooling::{
        full::{LONG_WAIT, Waits},
        usual_name::NameVote,
    },
};
use tokio::time::{Instant, sleep};

use super::{
    Shared,
    console::{Console, ConsoleError, Server},
    lost::SilentEnds,
    plans::StalePlans,
    settings::pools_sessions,
    size::PoolSize,
};
use crate::base::causes::describe_chain;

/// A client that needs a larger pool waits for so long.
const TICK: Duration = Duration::from_millis(250);
/// The instances are asked for stale plans at each of so many ticks.
const TICKS_OF_PLANS: u32 = 4;
/// The kernel walks through the connections of the whole node to list those of the pod, so that is done less often.
const TICKS_OF_SILENCE: u32 = 8;
/// Each new name costs a reload.
const KEEP_NAME: Duration = Duration::from_secs(10);

/// Ends only when PgBouncer does not answer.
pub(super) async fn watch_pools(shared: Shared) {
    let console = Console::await_open(&shared.folder, TICK).await;
    let mut watch = PoolWatch {
        began: Instant::now(),
        waits: Waits::default(),
        size: PoolSize::default(),
        silent: SilentEnds::default(),
        plans: StalePlans::new(),
        names: NameVote::default(),
        named_at: None,
    };
    for tick in (0..TICKS_OF_SILENCE).cycle() {
        let config = shared.accepted.borrow().as_ref().map(|accepted| accepted.config.clone());
        if let Some(config) = config
            && let Err(error) = watch.look(&shared, &console, &config, tick).await
        {
            return tracing::warn!(error = %describe_chain(&error), "failed to look at PgBouncer's pools");
        }
        sleep(TICK).await;
    }
}

struct PoolWatch {
    began: Instant,
    waits: Waits,
    size: PoolSize,
    silent: SilentEnds,
    plans: StalePlans,
    names: NameVote,
    named_at: Option<Instant>,
}

impl PoolWatch {
    async fn look(
        &mut self,
        shared: &Shared,
        console: &Console,
        config: &PoolerConfig,
        tick: u32,
    ) -> Result<(), ConsoleError> {
        let (pools, now) = (console.list_pools().await?, self.began.elapsed());
        // Clients that wait for a primary are not behind other clients.
        let waiting = pools.iter().filter(|pool| pool.longest_wait >= LONG_WAIT && pool.in_use > 0);
        let full = self.waits.find_full(waiting.map(|pool| pool.name.clone()), now);
        shared.status.send_modify(|status| status.full_pools = full);
        self.size.adapt(shared, config, &pools).await;
        let is_in_use = pools.iter().any(|pool| pool.in_use > 0);
        if tick == 0
            && let Some(limit) = config.keepalives.time_limit(&config.parameters).filter(|_| is_in_use)
        {
            self.silent.close(console, now, limit).await?;
        }
        let asks_for_plans = tick.is_multiple_of(TICKS_OF_PLANS);
        if pools_sessions(config) || pools.is_empty() || !(is_in_use || asks_for_plans) {
            return Ok(());
        }
        let servers = console.list_servers().await?;
        self.count_names(shared, &servers);
        if asks_for_plans { self.plans.renew(console, &servers).await } else { Ok(()) }
    }

    fn count_names(&mut self, shared: &Shared, servers: &[Server]) {
        for server in servers.iter().filter(|server| server.client.is_some() && server.pool.role != POOLER_ROLE) {
            if let Some(name) = self.names.count(&server.application_name)
                && name != shared.tuning.borrow().application_name
                && self.named_at.is_none_or(|at| at.elapsed() >= KEEP_NAME)
            {
                shared.tuning.send_modify(|tuning| name.clone_into(&mut tuning.application_name));
                self.named_at = Some(Instant::now());
            }
        }
    }
}
