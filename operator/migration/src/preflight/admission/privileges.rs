//! Whether the roles in use keep their access to the tables. Both servers are asked what each role may do in effect, so a right that
//! was inherited from a role or an attribute that stays behind is missed too.

use std::collections::{BTreeMap, BTreeSet};

use pgherd_sessions::sql::{Session, SqlError};

use super::{
    clients::{Client, name_here},
    lockouts::{Cause, Lockouts},
};
use crate::{
    MigrationError,
    copy::properties::is_of_vendor,
    servers::{plan::Plan, side::Side, statements::IS_LEFT_OUT},
};

/// Each login of $1 with each other role that it can switch to, as PostgREST does.
const SWITCHES: &str = "SELECT l.rolname::text, r.rolname::text FROM pg_roles l, pg_roles r \
    WHERE l.rolname::text = ANY ($1) AND l.oid <> r.oid AND NOT r.rolsuper AND r.rolname !~ '^pg_' \
      AND pg_has_role(l.oid, r.oid, CASE WHEN current_setting('server_version_num')::int4 >= 160000 THEN 'SET' ELSE 'MEMBER' END)";

/// The privileges of each role.
type Privileges = BTreeMap<String, BTreeSet<String>>;

/// Relations for which all roles have the same privileges.
struct Kind {
    names: Vec<String>,
    privileges: Privileges,
}

pub(super) async fn check(
    plan: &Plan<'_>,
    [theirs, ours]: [&Side; 2],
    clients: &[Client],
    lockouts: &mut Lockouts,
) -> Result<(), MigrationError> {
    for (index, (source, (database, own))) in theirs.sessions().zip(&ours.databases).enumerate() {
        let mut roles = Vec::from_iter(clients.iter().filter(|it| it.database == index).map(|it| it.there.clone()));
        if roles.is_empty() {
            continue;
        }
        let translate = |roles: &[String]| Vec::from_iter(roles.iter().map(|role| name_here(plan, role).to_owned()));
        let kept = list_switches(own, &translate(&roles)).await?;
        // No application switches to a vendor's group. What it inherits from one counts as its own.
        for (login, role) in list_switches(source, &roles).await?.into_iter().filter(|(_, role)| !is_of_vendor(role)) {
            let pair = (name_here(plan, &login).to_owned(), name_here(plan, &role).to_owned());
            if !kept.contains(&pair) {
                lockouts.add(Cause::LostMembership, format!("{} (to {})", pair.0, pair.1));
            } else if !roles.contains(&role) {
                roles.push(role);
            }
        }
        let labels = translate(&roles);
        let (there, here) = (observe(source, &roles, &labels).await?, observe(own, &labels, &labels).await?);
        for (role, (privileges, relations)) in list_losses(&there, &here) {
            let (privileges, first) = (Vec::from_iter(privileges).join(", "), relations.first().unwrap_or(&""));
            let more = if relations.len() > 1 { format!(" and {} more", relations.len() - 1) } else { String::new() };
            let who = format!("{role} ({privileges} on {first}{more} in the database {database})");
            lockouts.add(Cause::LostPrivileges, who);
        }
    }
    Ok(())
}

async fn list_switches(session: &Session, logins: &[String]) -> Result<BTreeSet<(String, String)>, SqlError> {
    Ok(session.query(SWITCHES, &[&logins]).await?.iter().map(|row| (row.get(0), row.get(1))).collect())
}

async fn observe(session: &Session, roles: &[String], labels: &[String]) -> Result<Vec<Kind>, MigrationError> {
    // The planner overrates the rows of functions, and compiling takes longer than running.
    session.execute("SET jit = off").await?;
    let query = include_str!("privileges.sql").replace(":is_left_out", IS_LEFT_OUT);
    let rows = session.query(&query, &[&roles, &labels]).await?;
    rows.iter().map(|row| Ok(Kind { names: row.get(0), privileges: serde_json::from_str(row.get(1))? })).collect()
}

/// For each role, the privileges that it loses, and the relations. Another check names a relation that is missing here.
fn list_losses<'a>(there: &'a [Kind], here: &[Kind]) -> BTreeMap<&'a str, (BTreeSet<&'a str>, BTreeSet<&'a str>)> {
    let own = here.iter().flat_map(|kind| kind.names.iter().map(|name| (name, &kind.privileges)));
    let (own, mut losses) = (BTreeMap::from_iter(own), BTreeMap::<_, (BTreeSet<_>, BTreeSet<_>)>::new());
    for (name, kind) in there.iter().flat_map(|kind| kind.names.iter().map(move |name| (name, kind))) {
        let Some(kept) = own.get(name) else { continue };
        for (role, privileges) in &kind.privileges {
            for lost in privileges.iter().filter(|it| !kept.get(role).is_some_and(|kept| kept.contains(*it))) {
                let (privileges, relations) = losses.entry(role.as_str()).or_default();
                privileges.insert(lost.as_str());
                relations.insert(name.as_str());
            }
        }
    }
    losses
}
