//! The data that an upgrade would lose.
//!
//! With replicas, the upgraded server is elected and promoted like any new primary, and a promotion empties the unlogged tables and
//! resets the unlogged sequences. Before PostgreSQL 17, pg_upgrade also forgets how far each subscription has come.

use std::time::Duration;

use pgherd_core::{
    agent_api::UpgradeLosses,
    moving::facts::{SUBSCRIPTIONS, UNLOGGED},
};
use sha2::{Digest, Sha256};

use crate::{
    postgres::{
        config::observe_major,
        sort_order::list_databases,
        sql::{Session, SqlError},
    },
    state::agent::Agent,
};

const TIMEOUT: Duration = Duration::from_secs(30);
/// So many of each kind are named.
const NAMED: usize = 5;
/// pg_upgrade keeps the state of the subscriptions of this version and of later ones.
const KEEPS_SUBSCRIPTIONS: u32 = 17;
/// Whether the row `it` of [`UNLOGGED`] may hold something. The sequence of an unlogged table starts again together with that table.
const IS_USED: &str = "CASE WHEN NOT is_sequence THEN pg_relation_size(it.name::regclass) > 0 \
    ELSE pg_sequence_last_value(it.name::regclass) IS NOT NULL AND NOT EXISTS (SELECT FROM pg_depend d JOIN pg_class t ON t.oid = d.refobjid \
        WHERE d.classid = 'pg_class'::regclass AND d.objid = it.name::regclass AND d.refclassid = 'pg_class'::regclass \
        AND d.deptype IN ('a', 'i') AND t.relpersistence = 'u') END";
const ALL_KINDS: &str = "unlogged-data-and-subscriptions";

/// What an upgrade would not keep. Each name begins with that of its database.
#[derive(Debug, Default)]
pub struct Losses {
    /// Every unlogged table and sequence. A consent also covers the empty ones, because a cache can fill at any moment.
    unlogged: Vec<String>,
    /// The first of them that hold something.
    used: Vec<String>,
    subscriptions: Vec<String>,
}

impl Losses {
    /// Asks the instance's running server.
    ///
    /// # Errors
    /// If a database does not answer. Its losses are then unknown.
    pub async fn observe(agent: &Agent) -> Result<Self, SqlError> {
        let mut losses = Self::default();
        let session = Session::connect_own(&agent.layout, "postgres", TIMEOUT).await?;
        if observe_major(&agent.layout.pgdata) < KEEPS_SUBSCRIPTIONS {
            let query = format!("SELECT format('%I.%I', database, name) FROM ({SUBSCRIPTIONS}) it ORDER BY 1");
            losses.subscriptions = session.query(&query, &[]).await?.iter().map(|row| row.get(0)).collect();
        }
        let has_voters = agent.lease.known().is_some_and(|register| register.sets().any(|set| !set.voters.is_empty()));
        if agent.config().instances > 1 || has_voters {
            for database in list_databases(&session).await? {
                losses.add_unlogged(agent, &database).await?;
            }
        }
        Ok(losses)
    }

    async fn add_unlogged(&mut self, agent: &Agent, database: &str) -> Result<(), SqlError> {
        let connect = || Session::connect_own(&agent.layout, database, TIMEOUT);
        let query = format!(
            "SELECT format('%I.%s', current_database(), name), name, is_sequence, {IS_USED} FROM ({UNLOGGED}) it ORDER BY is_sequence, 1"
        );
        for row in connect().await?.query(&query, &[]).await? {
            let (name, relation, is_sequence, is_used): (String, &str, bool, bool) =
                (row.get(0), row.get(1), row.get(2), row.get(3));
            if is_used && self.used.len() <= NAMED && (is_sequence || connect().await?.has_rows(relation).await?) {
                self.used.push(name.clone());
            }
            self.unlogged.push(name);
        }
        Ok(())
    }

    /// None if nothing would be lost.
    #[must_use]
    pub fn summarize(&self) -> Option<UpgradeLosses> {
        let unlogged =
            format!("empties the unlogged tables and sequences, because it has replicas: {}", name_some(&self.used));
        let subscriptions = format!("ends the subscriptions: {}", name_some(&self.subscriptions));
        let (kinds, description) = match (self.used.is_empty(), self.subscriptions.is_empty()) {
            (true, true) => return None,
            (false, true) => ("unlogged-data", unlogged),
            (true, false) => ("subscriptions", subscriptions),
            (false, false) => (ALL_KINDS, format!("{unlogged}. It also {subscriptions}")),
        };
        Some(UpgradeLosses { name: self.name(kinds), description: format!("this upgrade {description}") })
    }

    /// The losses, unless `accepted` names them. It no longer does once an unlogged table or a subscription has come or gone.
    #[must_use]
    pub fn find_unaccepted(&self, accepted: Option<&str>) -> Option<UpgradeLosses> {
        self.summarize()
            .filter(|losses| accepted.is_none_or(|name| name != losses.name && name != self.name(ALL_KINDS)))
    }

    fn name(&self, kinds: &str) -> String {
        let mut all: Vec<&str> = self.unlogged.iter().chain(&self.subscriptions).map(String::as_str).collect();
        all.sort_unstable();
        format!("{kinds}-{}", hex::encode(&Sha256::digest(all.join("\n"))[..3]))
    }
}

fn name_some(names: &[String]) -> String {
    let more = if names.len() > NAMED { " and more" } else { "" };
    format!("{}{more}", names.get(..NAMED).unwrap_or(names).join(", "))
}
