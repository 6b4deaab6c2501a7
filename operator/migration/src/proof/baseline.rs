//! Observes the baseline of the proofs: the streams of changes, and a stamp for each table. It reads only the catalogs.

use std::collections::BTreeMap;

use pgherd_sessions::sql::{Session, SqlError};

use crate::{
    follow::follower_writes::count_transactions,
    memory::proofs::{Baseline, Stamp},
    servers::{
        pair::Pair,
        statements::{SLOT, TABLES},
        table::render_name,
    },
};

/// The worker starts again after each change of its subscription.
const APPLIER: &str = "SELECT pid::text FROM pg_stat_subscription w JOIN pg_subscription s ON s.oid = subid JOIN pg_database d ON d.oid = subdbid \
    WHERE s.subname = 'pgherd_migration' AND datname = current_database() AND subpublications = '{pgherd_migration}' \
    AND pid IS NOT NULL AND relid IS NULL AND to_jsonb(w) ->> 'leader_pid' IS NULL";

struct Described {
    oid: u32,
    stamp: String,
    is_published: bool,
    is_subscribed: bool,
}

pub(crate) async fn observe(pair: Pair<'_>) -> Result<Baseline, SqlError> {
    let mut baseline = Baseline { streams: observe_streams(pair).await?, ..Baseline::default() };
    for ((database, own), (_, source)) in pair.ours.databases.iter().zip(&pair.theirs.databases) {
        let (there, here) = tokio::try_join!(describe(source), describe(own))?;
        // A failback needs only its stream, so it asks nothing about the source's clients.
        let writes = if pair.we_lead { BTreeMap::new() } else { count_transactions(own).await? };
        let (led, followed) = if pair.we_lead { (&here, &there) } else { (&there, &here) };
        for (name, table) in led {
            if pair.plan.options().left_out_rows.contains(name) {
                continue;
            }
            let is_sent = table.is_published && followed.get(name).is_some_and(|other| other.is_subscribed);
            let key = (database.clone(), name.clone());
            match there.get(name).zip(here.get(name)).filter(|_| is_sent) {
                Some((there, here)) => {
                    let writes = writes.get(&here.oid).copied().unwrap_or_default();
                    baseline
                        .tables
                        .insert(key, Stamp { definitions: [there.stamp.clone(), here.stamp.clone()], writes });
                }
                None => baseline.unsent.push(key),
            }
        }
    }
    Ok(baseline)
}

/// Names the processes that send and apply the changes of all databases. None while one of them is missing.
pub(crate) async fn observe_streams(pair: Pair<'_>) -> Result<Option<String>, SqlError> {
    let sender = format!(
        "SELECT concat(pid, ' ', extract(epoch FROM backend_start)) FROM pg_replication_slots JOIN pg_stat_activity ON pid = active_pid \
         WHERE slot_name = ({SLOT}) AND backend_type = 'walsender'"
    );
    let mut processes = Vec::new();
    for ((_, leader), (_, follower)) in pair.leader().databases.iter().zip(&pair.follower().databases) {
        let (senders, appliers) = tokio::try_join!(leader.list(&sender), follower.list(APPLIER))?;
        if senders.is_empty() || appliers.is_empty() {
            return Ok(None);
        }
        processes.extend(senders.into_iter().chain(appliers));
    }
    Ok(Some(processes.join(", ")))
}

async fn describe(session: &Session) -> Result<BTreeMap<String, Described>, SqlError> {
    session.execute("SET jit = off").await?;
    let rows = session.query(&include_str!("baseline.sql").replace(":tables", TABLES), &[]).await?;
    let read = |row: &tokio_postgres::Row| {
        let table =
            Described { oid: row.get(2), stamp: row.get(3), is_published: row.get(4), is_subscribed: row.get(5) };
        (render_name([row.get(0), row.get(1)]), table)
    };
    Ok(rows.iter().map(read).collect())
}
