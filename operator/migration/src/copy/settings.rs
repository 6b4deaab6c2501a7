//! Brings over the source's settings that give data its meaning. They become settings of each database, which replicas and backups have too.

use std::collections::BTreeMap;

use pgherd_core::{
    moving::databases::Moving,
    postgres::{
        inherited::INHERITED,
        quote::{quote_identifier, quote_literal},
    },
};
use pgherd_sessions::sql::{Session, SqlError};

use crate::{
    TIMEOUT, connect_here,
    servers::{kind::ServerKind, plan::Plan, records},
};

/// The settings that the session's database has for all roles.
const OF_DATABASE: &str = "SELECT lower(split_part(entry, '=', 1)) FROM pg_db_role_setting, unnest(setconfig) entry \
    WHERE setrole = 0 AND setdatabase IN (0, (SELECT oid FROM pg_database WHERE datname = current_database()))";
/// It says what the numbers in a column of the type money mean.
const OF_MONEY: &str = "SELECT 'lc_monetary' WHERE EXISTS (SELECT FROM pg_attribute WHERE atttypid IN ('money'::regtype, 'money[]'::regtype))";

/// Returns the settings that can't come along, each with the reason. A setting in the spec wins, and so does one of the database.
pub(crate) async fn copy(plan: &Plan<'_>, database: &Moving) -> Result<Vec<String>, SqlError> {
    // A session that has run SET no longer shows where its values came from.
    let (theirs, ours) = tokio::try_join!(
        plan.source.connect(&database.there, TIMEOUT),
        connect_here(plan.server, &database.here, TIMEOUT)
    )?;
    let (there, here) = (observe(&theirs, plan.source.kind()).await?, observe(&ours, ServerKind::SelfManaged).await?);
    let (of_source, of_own, copied) =
        (theirs.list(OF_DATABASE).await?, ours.list(OF_DATABASE).await?, list_copied(&ours).await?);
    let (alter, mut failed) = (format!("ALTER DATABASE {}", quote_identifier(&database.here)), Vec::new());
    for name in [INHERITED.map(str::to_owned).to_vec(), theirs.list(OF_MONEY).await?].concat() {
        if of_source.contains(&name) || of_own.contains(&name) && !copied.contains_key(&name) {
            continue;
        }
        let is_declared = plan.instance.parameters.iter().any(|declared| declared.eq_ignore_ascii_case(&name));
        if !is_declared && !there.contains_key(&name) {
            failed.push(format!("{name} (a setting of the migration's login hides the source's value)"));
            continue;
        }
        let wanted = there
            .get(&name)
            .filter(|value| !is_declared && here.get(&name).is_none_or(|own| normalize(own) != normalize(value)));
        if wanted == copied.get(&name) {
            continue;
        }
        let change = match wanted.map(|value| quote_literal(value)) {
            Some(value) => format!(
                "{alter} SET {name} = {value}; INSERT INTO pgherd_migration.settings VALUES ('{name}', {value})"
            ),
            None => format!("{alter} RESET {name}"),
        };
        let statements = format!(
            "CREATE TABLE IF NOT EXISTS pgherd_migration.settings (name text PRIMARY KEY, value text NOT NULL); \
             DELETE FROM pgherd_migration.settings WHERE name = '{name}'; {change}"
        );
        match ours.execute(&statements).await {
            Err(error) if error.refusal().is_some() => {
                failed.push(format!("{name} ({})", error.refusal().unwrap_or_default()))
            }
            done => done?,
        }
    }
    Ok(failed)
}

/// The settings that the migration has given to this database of the cluster.
pub(crate) async fn list_copied(own: &Session) -> Result<BTreeMap<String, String>, SqlError> {
    if !records::exists(own, "settings").await? {
        return Ok(BTreeMap::new());
    }
    Ok(own.query("TABLE pgherd_migration.settings", &[]).await?.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// The server's own values. The session must not have changed any of them.
pub(crate) async fn observe(session: &Session, kind: ServerKind) -> Result<BTreeMap<String, String>, SqlError> {
    let rows = session.query(kind.settings_query(), &[]).await?;
    Ok(rows.iter().map(|row| (row.get(0), row.get(1))).collect())
}

/// One spelling for the values that initdb writes in several ways.
pub(crate) fn normalize(value: &str) -> &str {
    match value {
        "Etc/UTC" | "GMT" => "UTC",
        "POSIX" | "C.UTF-8" | "C.utf8" => "C",
        // `timezone_abbreviations` gets its default only after the start.
        "Default" => "",
        "iso, mdy" => "ISO, MDY",
        other => other,
    }
}
