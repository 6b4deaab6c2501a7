//! What a planned move loses although it keeps every commit, because WAL does not carry it.

use pgherd_core::moving::facts::{SUBSCRIPTIONS, UNLOGGED};
use serde_json::Value;

use crate::{
    error::Result,
    exec::{Instance, Server},
    json::Fields,
};

/// What the question says when the source can't be asked.
pub(super) const UNKNOWN_LOSSES: &str =
    "Unlogged tables become EMPTY, replication slots are LOST, and subscriptions are disabled.";

/// So many objects of each kind are named.
const NAMED: usize = 10;

/// pgherd makes its own slots again, and a temporary slot ends with its session anyway.
const OF_SERVER: &str = "SELECT json_build_object(
    'databases', ARRAY(SELECT datname FROM pg_database WHERE datallowconn AND datconnlimit <> -2 ORDER BY 1),
    'slots', ARRAY(SELECT slot_name FROM pg_replication_slots WHERE NOT temporary AND NOT starts_with(slot_name, 'pgherd_') ORDER BY 1),
    'subscriptions', ARRAY(SELECT name FROM (:subscriptions) it WHERE is_enabled ORDER BY 1))";
const OF_DATABASE: &str = "SELECT json_build_object('unlogged', ARRAY(
    SELECT format('%I.%s', current_database(), name) FROM (:unlogged) it ORDER BY is_sequence, 1))";

/// One sentence for each kind of loss that the source has.
pub(super) async fn observe_losses(primary: Instance<'_>) -> Result<Vec<String>> {
    let server = primary.query("postgres", &OF_SERVER.replace(":subscriptions", SUBSCRIPTIONS), &[]).await?;
    let (mut unlogged, mut unread) = (Vec::new(), Vec::new());
    for database in server.items("databases").iter().filter_map(Value::as_str) {
        match primary.query(database, &OF_DATABASE.replace(":unlogged", UNLOGGED), &[]).await {
            Ok(found) => unlogged.extend_from_slice(found.items("unlogged")),
            // A database that nobody can open must not prevent the move of all others.
            Err(error) => {
                unread.push(format!("The database {database} may have unlogged tables, which become EMPTY ({error})."))
            }
        }
    }
    let sentences = [
        name_all("These unlogged tables become EMPTY", &unlogged),
        name_all("These replication slots are LOST", server.items("slots")),
        name_all("These subscriptions are disabled", server.items("subscriptions")),
    ];
    Ok(sentences.into_iter().flatten().chain(unread).collect())
}

fn name_all(what: &str, names: &[Value]) -> Option<String> {
    let named: Vec<&str> = names.iter().take(NAMED).filter_map(Value::as_str).collect();
    let more = if names.len() > NAMED { format!(", and {} more", names.len() - NAMED) } else { String::new() };
    (!names.is_empty()).then(|| format!("{what}: {}{more}.", named.join(", ")))
}
