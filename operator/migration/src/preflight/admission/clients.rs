//! The roles that applications use on the source. A role stays in use once it was seen, because an application need not be connected at
//! the moment of the move. Each database of this cluster remembers its own roles.

use std::net::IpAddr;

use pgherd_core::postgres::roles::{OWN_ROLES, SUPERUSER};
use pgherd_sessions::sql::{Session, SqlError};

use crate::servers::{plan::Plan, side::Side};

/// The first format has only the column `role`.
const PREPARE: &str = "DO $$ BEGIN IF NOT EXISTS (SELECT FROM pg_attribute \
      WHERE attrelid = to_regclass('pgherd_migration.logins') AND attname = 'is_plain') THEN \
    CREATE TABLE IF NOT EXISTS pgherd_migration.logins (role text PRIMARY KEY); \
    ALTER TABLE pgherd_migration.logins ADD is_plain bool NOT NULL DEFAULT false, ADD has_certificate bool NOT NULL DEFAULT false, \
      ADD tried_verifier text, ADD refused_at timestamptz; \
    END IF; END $$";
/// The roles that are connected to this database, and those of $1 that still could connect. $2 are pgherd's own roles. $3 says that the
/// source is hosted, so that a client on its own machine is the vendor's, which does not move as it is.
const IN_USE: &str = "SELECT rolname::text, sessions, is_plain, has_certificate, addresses FROM pg_roles r, LATERAL ( \
      SELECT count(*), bool_or(NOT ssl AND is_remote), bool_and(client_dn IS NOT NULL), \
        coalesce(array_agg(DISTINCT client_addr) FILTER (WHERE is_remote), '{}') \
      FROM sessions WHERE usesysid = r.oid \
    ) seen (sessions, is_plain, has_certificate, addresses) \
    WHERE NOT rolsuper AND rolname <> session_user AND rolname::text <> ALL ($2) AND (sessions > 0 OR rolname::text = ANY ($1) \
      AND rolcanlogin AND coalesce(rolvaliduntil > now(), true) AND has_database_privilege(r.oid, current_database(), 'CONNECT')) ORDER BY 1";
const SESSIONS: &str = "WITH sessions AS MATERIALIZED (SELECT usesysid, ssl, client_dn, client_addr, \
      client_addr IS NOT NULL AND NOT ($3 AND (client_addr << '127/8'::cidr OR client_addr = '::1')) AS is_remote \
    FROM pg_stat_activity JOIN pg_stat_ssl USING (pid) \
    WHERE backend_type = 'client backend' AND datname = current_database() AND application_name <> 'pgherd')";
const NOTE: &str = "INSERT INTO pgherd_migration.logins (role, is_plain, has_certificate) VALUES ($1, $2, $3) \
    ON CONFLICT (role) DO UPDATE SET is_plain = $2, has_certificate = $3";

/// A role in one database.
#[derive(Clone)]
pub(super) struct Client {
    /// The role's name on the source.
    pub(super) there: String,
    /// Its name in this cluster.
    pub(super) here: String,
    /// The place of the database in the lists of both sides.
    pub(super) database: usize,
    /// `leaveOut.logins` names it.
    pub(super) is_left_out: bool,
    pub(super) habits: Habits,
    /// How many sessions it has now.
    pub(super) sessions: i64,
    /// Where these come from.
    pub(super) addresses: Vec<IpAddr>,
}

/// How a role connected when it was last seen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Habits {
    /// One of its sessions had no TLS.
    pub(super) is_plain: bool,
    /// All of its sessions had a client certificate.
    pub(super) has_certificate: bool,
}

/// The name in this cluster for a role of the source.
pub(super) fn name_here<'a>(plan: &'a Plan<'_>, there: &'a str) -> &'a str {
    plan.former_role.as_deref().filter(|_| there == SUPERUSER).unwrap_or(there)
}

pub(super) fn is_left_out(plan: &Plan<'_>, there: &str) -> bool {
    plan.options().left_out_logins.iter().any(|name| name == there || name == name_here(plan, there))
}

pub(super) async fn observe(plan: &Plan<'_>, [theirs, ours]: [&Side; 2]) -> Result<Vec<Client>, SqlError> {
    let mut clients = Vec::new();
    for (database, (source, own)) in theirs.sessions().zip(ours.sessions()).enumerate() {
        let known = recall(own).await?;
        let names = Vec::from_iter(known.iter().map(|(name, _)| name));
        let query = format!("{SESSIONS} {IN_USE}");
        for row in source.query(&query, &[&names, &OWN_ROLES.as_slice(), &theirs.kind.has_vendor()]).await? {
            let (there, sessions): (String, i64) = (row.get(0), row.get(1));
            let earlier = known.iter().find(|(name, _)| *name == there).map(|(_, habits)| *habits);
            let seen = (sessions > 0).then(|| Habits { is_plain: row.get(2), has_certificate: row.get(3) });
            if let Some(habits) = seen.filter(|_| seen != earlier) {
                own.query(NOTE, &[&there, &habits.is_plain, &habits.has_certificate]).await?;
            }
            clients.push(Client {
                here: name_here(plan, &there).to_owned(),
                is_left_out: is_left_out(plan, &there),
                there,
                database,
                habits: seen.or(earlier).unwrap_or_default(),
                sessions,
                addresses: row.get(4),
            });
        }
    }
    Ok(clients)
}

async fn recall(own: &Session) -> Result<Vec<(String, Habits)>, SqlError> {
    own.execute(PREPARE).await?;
    let rows = own.query("SELECT role, is_plain, has_certificate FROM pgherd_migration.logins", &[]).await?;
    Ok(rows.iter().map(|row| (row.get(0), Habits { is_plain: row.get(1), has_certificate: row.get(2) })).collect())
}
