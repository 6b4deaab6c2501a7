//! `history`: what the status remembers of changes of the primary, restores and upgrades, and the undos that the plugin has noted.

use jiff::Timestamp;
use pgherd_crds::names::keys;
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    api::CLUSTERS,
    error::{DONE, Result},
    json::Fields,
    screens::{failovers, layout::table},
    session::Session,
    terminal, time,
};

#[derive(Serialize)]
struct Entry {
    at: Timestamp,
    kind: &'static str,
    message: String,
    /// The record as the status has it.
    details: Value,
}

pub(crate) async fn run(session: &Session, name: &str) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, name).await?;
    let (entries, now) = (list_entries(&cluster), session.now());
    if session.wants_json {
        return session.print_object(&json!({"cluster": name, "history": entries}));
    }
    if entries.is_empty() {
        return session
            .say(&format!("{name} remembers no failover, switchover, restore, upgrade or undo."))
            .map(|()| DONE);
    }
    let mut rows = vec![["TIME", "KIND", "WHAT"].map(String::from).to_vec()];
    rows.extend(
        entries.into_iter().map(|entry| vec![time::second(entry.at, &now), entry.kind.to_owned(), entry.message]),
    );
    terminal::print(&table(&rows, None).join("\n")).map(|()| DONE)
}

/// The newest comes first. An annotation that somebody has damaged counts as none.
pub(super) fn list_undos(cluster: &Value) -> Vec<Value> {
    let text = cluster.at("metadata.annotations")[keys::UNDOS].as_str();
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// The oldest comes first.
fn list_entries(cluster: &Value) -> Vec<Entry> {
    let of_failover = |details: &Value| {
        let kind = if failovers::is_planned(cluster, details) { "switchover" } else { "failover" };
        Some(Entry { at: details.time("at")?, kind, message: failovers::describe(details), details: details.clone() })
    };
    let mut entries: Vec<Entry> = failovers::list_all(cluster).filter_map(of_failover).collect();
    for (kind, path) in
        [("restore", "status.earlierRestore"), ("restore", "status.restore"), ("upgrade", "status.upgrade")]
    {
        let details = cluster.at(path);
        let Some(at) = details.time("completedAt").or(details.time("startedAt")) else { continue };
        let subject = match details.given("id") {
            Some(id) => format!("in place, with the id {id}"),
            None => format!("from PostgreSQL {} to {}", details["from"], details["version"]),
        };
        entries.push(Entry {
            at,
            kind,
            message: format!("{subject}: {}", details.text("phase")),
            details: details.clone(),
        });
    }
    entries.extend(list_undos(cluster).into_iter().rev().filter_map(|details| {
        Some(Entry { at: details.time("at")?, kind: "undo", message: details.text("message").to_owned(), details })
    }));
    entries.sort_by_key(|entry| entry.at);
    entries
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::screens::tests::{cluster, with};

    #[test]
    fn a_failover_of_long_ago_is_listed_with_its_pause_and_its_loss() {
        let failover = json!({"at": "2025-01-01T00:00:00Z", "from": "a", "to": "b", "reason": "silent", "withoutWritesMs": 4200, "possibleLossBytes": 0});
        let restore = json!({"id": "x", "phase": "Completed", "completedAt": "2026-01-01T00:00:00Z"});
        let cluster = with(cluster(), json!({"earlierFailovers": [failover], "restore": restore}));
        let entries = list_entries(&cluster);
        assert_eq!(entries.iter().map(|entry| entry.kind).collect::<Vec<_>>(), ["failover", "restore", "switchover"]);
        assert_eq!(entries[0].message, "a to b, 4.2 s without writes, nothing lost: silent");
    }
}
