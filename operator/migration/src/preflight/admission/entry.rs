//! Whether a role in use could log in to its database here. It asks what PostgreSQL asks at a login.

use pgherd_core::postgres::{quote::quote_literal, roles::MIGRATION_ROLE};
use pgherd_sessions::sql::SqlError;

use super::{
    clients::{Client, Habits},
    lockouts::{Cause, Lockouts},
    passwords,
    rules::{Method, Rules},
};
use crate::{
    TIMEOUT, connect_here,
    servers::{plan::Plan, side::Side},
};

/// $3 is the number of the role's sessions on the source.
const ROLE: &str = "SELECT rolpassword, NOT rolcanlogin, coalesce(rolvaliduntil < now(), false), rolconnlimit BETWEEN 0 AND greatest($3::int8, 1) - 1, \
    NOT has_database_privilege(oid, $2::text, 'CONNECT') FROM pg_authid WHERE rolname = $1";
/// The most specific setting of each name counts.
const LIBRARIES: &str = "SELECT btrim(library, ' \"') FROM ( \
      SELECT DISTINCT ON (split_part(setting, '=', 1)) setting FROM pg_db_role_setting, unnest(setconfig) setting \
      WHERE setting ~ '^session_preload_libraries=' AND setrole IN (0, quote_ident($1)::regrole) \
        AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = $2)) \
      ORDER BY split_part(setting, '=', 1), setrole DESC, setdatabase DESC \
    ) it, string_to_table(split_part(setting, '=', 2), ',') library WHERE btrim(library, ' \"') <> ''";

pub(super) async fn check(
    plan: &Plan<'_>,
    sides: [&Side; 2],
    client: &Client,
    lockouts: &mut Lockouts,
) -> Result<(), SqlError> {
    let ([theirs, ours], role) = (sides, client.here.as_str());
    let Some((database, _)) = ours.databases.get(client.database) else { return Ok(()) };
    let Some(row) = ours.admin.query(ROLE, &[&role, database, &client.sessions]).await?.pop() else {
        lockouts.add(Cause::NoLogin, role.to_owned());
        return Ok(());
    };
    let in_database = format!("{role} in the database {database}");
    let causes = [(Cause::NoLogin, role), (Cause::Expired, role), (Cause::ConnectionLimit, role)];
    for (column, (cause, who)) in (1_usize..).zip(causes.into_iter().chain([(Cause::NoConnect, in_database.as_str())]))
    {
        if row.get(column) {
            lockouts.add(cause, who.to_owned());
        }
    }
    let rules = Rules::observe(&ours.admin, role, database).await?;
    let method = check_rules(theirs, &rules, client, &in_database, lockouts).await?;
    if matches!(method, Method::Scram | Method::Md5)
        && !client.is_left_out
        && let Some(cause) = passwords::check(plan, sides, client, row.get(0), method).await?
    {
        lockouts.add(cause, role.to_owned());
    }
    for library in ours.admin.query(LIBRARIES, &[&role, database]).await? {
        // A library stays loaded, so the attempt has a session of its own.
        let (library, session): (&str, _) = (library.get(0), connect_here(plan.server, database, TIMEOUT).await?);
        match session.execute(&format!("LOAD {}", quote_literal(library))).await {
            Err(error) if error.refusal().is_some() => {
                lockouts.add(Cause::MissingLibrary, format!("{role} ({library})"));
            }
            loaded => loaded?,
        }
    }
    Ok(())
}

/// Returns what the client is asked for, once it uses TLS.
async fn check_rules(
    theirs: &Side,
    rules: &Rules,
    client: &Client,
    who: &str,
    lockouts: &mut Lockouts,
) -> Result<Method, SqlError> {
    let with_tls = Habits { is_plain: false, ..client.habits };
    let method = rules.find_method(with_tls, None);
    if !method.admits(with_tls) {
        lockouts.add(if method == Method::Reject { Cause::Rejected } else { Cause::NoCertificate }, who.to_owned());
        return Ok(method);
    }
    let lacks_tls = !rules.find_method(client.habits, None).admits(client.habits);
    let is_refused = |address: &&_| !rules.find_method(with_tls, Some(**address)).admits(with_tls);
    let refused = client.addresses.iter().find(is_refused);
    if !lacks_tls && refused.is_none() {
        return Ok(method);
    }
    let source = theirs.admin.one("SELECT current_setting('ssl')::bool, session_user = $1", &[&MIGRATION_ROLE]).await?;
    let (offers_tls, is_cluster): (bool, bool) = (source.get(0), source.get(1));
    // Most clients use TLS if the server offers it.
    match (lacks_tls, offers_tls) {
        (true, true) => lockouts.add(Cause::NoTls, who.to_owned()),
        (true, false) => lockouts.add_possible(Cause::NoTls, who.to_owned()),
        (false, _) => {}
    }
    // A server outside this Kubernetes may see the address of a gateway.
    match refused.map(|address| format!("{who} from {address}")) {
        Some(who) if is_cluster => lockouts.add(Cause::RejectedAddress, who),
        Some(who) => lockouts.add_possible(Cause::RejectedAddress, who),
        None => {}
    }
    Ok(method)
}
