//! Names the replication slots and transactions that have held WAL or transaction IDs for long. It never ends one.

use std::{collections::BTreeMap, time::Duration};

use pgherd_core::{
    message::render_command,
    postgres::quote::{quote_identifier, quote_literal},
};
use tokio::time::Instant;

use crate::postgres::sql::{Session, SqlError};

/// A slot may stand still for this long, and a transaction may stay prepared for this long.
const LONG: Duration = Duration::from_secs(3600);
/// A slot that holds less WAL does no harm.
const INACTIVE_BYTES: i64 = 16 << 20;
/// The slot of a connected consumer also stands still during a long transaction, so it may hold more.
const ACTIVE_BYTES: i64 = 1 << 30;
/// At most this many are named.
const NAMED: usize = 5;

/// pgherd's own slots are left out, because it drops them itself. Only PostgreSQL 17 and later have `inactive_since`.
const SLOTS: &str = "SELECT slot_name::text, active, restart_lsn::text, (pg_current_wal_lsn() - restart_lsn)::int8, \
    coalesce(extract(epoch FROM now() - (to_jsonb(slot) ->> 'inactive_since')::timestamptz), 0)::int8, \
    greatest(age(xmin), age(catalog_xmin), 0) > current_setting('autovacuum_freeze_max_age')::int \
    FROM pg_replication_slots slot \
    WHERE restart_lsn IS NOT NULL AND NOT temporary AND NOT starts_with(slot_name, 'pgherd_') ORDER BY 1";
const PREPARED: &str = "SELECT gid, database::text FROM pg_prepared_xacts \
    WHERE prepared < now() - make_interval(secs => $1) \
    OR age(transaction) > current_setting('autovacuum_freeze_max_age')::int ORDER BY prepared";
/// The snapshots of all sessions are as old as the oldest transaction ID, so a snapshot counts only if it is older than that.
/// The snapshot of a VACUUM holds nothing back.
const SESSIONS: &str = "SELECT pid FROM pg_stat_activity \
    WHERE backend_type = 'client backend' AND pid NOT IN (SELECT pid FROM pg_stat_progress_vacuum) \
    AND greatest(age(backend_xid), nullif(age(backend_xmin), age(pg_snapshot_xmin(pg_current_snapshot())::xid))) \
    > current_setting('autovacuum_freeze_max_age')::int ORDER BY 1";

#[derive(Clone, Default)]
struct Slot {
    name: String,
    is_active: bool,
    /// Where its WAL begins.
    position: String,
    held_bytes: i64,
    /// Zero if PostgreSQL does not say.
    inactive_for: Duration,
    /// It holds a transaction ID that autovacuum should have frozen.
    holds_old_id: bool,
}

/// All slots of users, and the transactions that are too old.
#[derive(Default)]
pub(super) struct Holders {
    slots: Vec<Slot>,
    /// The identifier and the database of each prepared transaction.
    prepared: Vec<(String, String)>,
    /// The process IDs of sessions.
    sessions: Vec<i32>,
}

pub(super) async fn observe_holders(session: &Session) -> Result<Holders, SqlError> {
    let slots = session.query(SLOTS, &[]).await?.into_iter().map(|row| Slot {
        name: row.get(0),
        is_active: row.get(1),
        position: row.get(2),
        held_bytes: row.get(3),
        inactive_for: Duration::from_secs(row.get::<_, i64>(4).max(0).unsigned_abs()),
        holds_old_id: row.get(5),
    });
    Ok(Holders {
        slots: slots.collect(),
        prepared: session
            .query(PREPARED, &[&LONG.as_secs_f64()])
            .await?
            .iter()
            .map(|row| (row.get(0), row.get(1)))
            .collect(),
        sessions: session.query(SESSIONS, &[]).await?.iter().map(|row| row.get(0)).collect(),
    })
}

/// Since when each slot has been at its position, by its name and that position.
#[derive(Default)]
pub(super) struct Standstills(BTreeMap<(String, String), Instant>);

impl Standstills {
    /// Returns a sentence for each holder that needs a person. It has the statement that ends the holder.
    pub(super) fn name_blockers(&mut self, holders: Holders, now: Instant) -> Vec<String> {
        let before = std::mem::take(&mut self.0);
        let mut blockers = Vec::new();
        for slot in holders.slots {
            let key = (slot.name.clone(), slot.position.clone());
            let since = before.get(&key).copied().unwrap_or(now);
            self.0.insert(key, since);
            blockers.extend(describe_slot(&slot, now.duration_since(since)));
        }
        blockers.extend(holders.prepared.iter().map(|(id, database)| {
            let (id, database) = (quote_literal(id), quote_identifier(database));
            let end = render_command(format!("ROLLBACK PREPARED {id};"));
 format!("the old prepared transaction {id} holds transaction IDs. Commit it or roll it back, in the database {database}{end}")
        }));
        blockers.extend(holders.sessions.iter().map(|pid| {
            let end = render_command(format!("SELECT pg_terminate_backend({pid});"));
            format!("the process {pid} holds old transaction IDs, so end it{end}")
        }));
        blockers.truncate(NAMED);
        blockers
    }
}

fn describe_slot(slot: &Slot, standing_for: Duration) -> Option<String> {
    let allowed_bytes = if slot.is_active { ACTIVE_BYTES } else { INACTIVE_BYTES };
    let holds_wal = standing_for.max(slot.inactive_for) >= LONG && slot.held_bytes >= allowed_bytes;
    let what = if slot.holds_old_id { "holds old transaction IDs" } else { "has held WAL for over an hour" };
    (holds_wal || slot.holds_old_id).then(|| {
        let name = quote_literal(&slot.name);
        let end = render_command(format!("SELECT pg_drop_replication_slot({name});"));
        format!("the replication slot {name} {what}. Repair its consumer, or stop that and drop the slot{end}")
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_is_named_when_it_has_stood_still_for_an_hour_and_holds_wal() {
        let unused = Slot { name: "feed".into(), position: "0/1".into(), held_bytes: 64 << 20, ..Slot::default() };
        let is_named = |slot: Slot, minutes: u64| {
            let (mut standstills, began) = (Standstills::default(), Instant::now());
            let holders = |slot| Holders { slots: vec![slot], ..Holders::default() };
            standstills.name_blockers(holders(unused.clone()), began);
            !standstills.name_blockers(holders(slot), began + Duration::from_secs(minutes * 60)).is_empty()
        };
        assert!(!is_named(unused.clone(), 59) && is_named(unused.clone(), 60));
        assert!(is_named(Slot { inactive_for: LONG, ..unused.clone() }, 0));
        assert!(!is_named(Slot { position: "0/2".into(), ..unused.clone() }, 60));
        assert!(!is_named(Slot { held_bytes: 100, ..unused.clone() }, 60));
        assert!(!is_named(Slot { is_active: true, ..unused.clone() }, 60));
        assert!(is_named(Slot { is_active: true, held_bytes: 2 << 30, ..unused.clone() }, 60));
    }
}
