//! The writers that closing a database does not keep out. The move waits for clients among them, and names the others.

use pgherd_core::moving::{
    facts::SUBSCRIPTIONS,
    findings::{Findings, Severity, tell},
};
use pgherd_sessions::sql::SqlError;

use crate::{MigrationError, servers::side::Side};

/// $1 has the moving databases. The migration's login is never closed out either, so no application may share it.
const CLIENTS: &str = "SELECT DISTINCT rolname::text, rolsuper, format('%I in the database %I', rolname, datname) \
    FROM pg_stat_activity JOIN pg_roles r ON r.oid = usesysid WHERE backend_type = 'client backend' AND datname::text = ANY ($1) \
    AND (rolsuper OR rolname = session_user) AND application_name <> 'pgherd' ORDER BY 3";
/// A worker in any database counts, because a scheduler such as pg_cron starts its jobs in other ones.
const WORKERS: &str = "SELECT format('the background worker \"%s\"', backend_type) FROM pg_stat_activity WHERE datname IS NOT NULL \
      AND backend_type !~* '^(client backend|autovacuum|walsender|parallel worker|logical replication|slotsync|autoprewarm|repack|datachecksum)' \
    UNION SELECT format('the subscription %I in the database %I', name, database) FROM (:subscriptions) it \
      WHERE is_enabled AND name <> 'pgherd_migration' AND database = ANY ($1) ORDER BY 1";

/// One finding for each kind of them on the server that takes the writes.
pub(crate) async fn inspect(leader: &Side, accepted: &[String]) -> Result<Findings, SqlError> {
    let mut found = Findings::of(Severity::Blocker, describe_clients(leader, accepted).await?);
    let clients = leader.admin.query(CLIENTS, &[&leader.names()]).await?;
    let passing = clients.iter().filter(|row| row.get(1) && accepted.contains(&row.get(0))).map(|row| row.get(2));
    let workers = leader.admin.query(&WORKERS.replace(":subscriptions", SUBSCRIPTIONS), &[&leader.names()]).await?;
    let others: Vec<String> = passing.chain(workers.iter().map(|row| row.get(0))).collect();
    found.name(
        Severity::Remark,
        "these can still write to the former server after a move, which does not wait for them",
        &others,
    );
    Ok(found)
}

/// Fails while a client is connected that could go on writing after the move.
pub(crate) async fn refuse_clients(leader: &Side, accepted: &[String]) -> Result<(), MigrationError> {
    let found = describe_clients(leader, accepted).await?;
    if found.is_empty() { Ok(()) } else { Err(MigrationError::Refused(found.join(". "))) }
}

async fn describe_clients(leader: &Side, accepted: &[String]) -> Result<Vec<String>, SqlError> {
    let (mut superusers, mut sharing) = (Vec::new(), Vec::new());
    for row in leader.admin.query(CLIENTS, &[&leader.names()]).await? {
        if !row.get::<_, bool>(1) {
            sharing.push(row.get(2));
        } else if !accepted.contains(&row.get(0)) {
            superusers.push(row.get(2));
        }
    }
    let mut found = Vec::new();
    let what = "writes can't move while superusers are connected, because pgherd can't keep them from writing (stop these clients, or \
        list their roles in spec.migration.acceptedSuperusers)";
    tell(&mut found, what, &superusers);
    let what = "writes can't move while other clients use the migration's login, which stays admitted (stop these clients, or give them \
        another login)";
    tell(&mut found, what, &sharing);
    Ok(found)
}
