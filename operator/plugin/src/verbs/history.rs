//! `history`: the changes of the primary, the operations, and the cutovers of a migration.

use jiff::Timestamp;
use pgherd_crds::{
    names::keys,
    v1alpha1::postgres_cluster::{Operation, OperationKind, OperationPhase},
};
use serde::Serialize;
use serde_json::{Value, json};

use crate::{
    api::CLUSTERS,
    error::{DONE, Result},
    json::Fields,
    objects::{Cluster, Text},
    operations,
    screens::{failovers, layout::table, migration},
    session::Session,
    terminal, time,
};

#[derive(Serialize)]
struct Entry {
    at: Timestamp,
    kind: String,
    message: String,
    /// The record as the status has it.
    details: Value,
    /// The entry of `status.operations`.
    #[serde(skip_serializing_if = "Option::is_none")]
    operation: Option<Operation>,
}

pub(crate) async fn run(session: &Session, name: &str) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, name).await?;
    let (entries, now) = (list_entries(&cluster), session.now());
    if session.wants_json {
        return session.print_object(&json!({"cluster": name, "history": entries}));
    }
    if entries.is_empty() {
        return session.say(&format!("{name} remembers no failover and no operation.")).map(|()| DONE);
    }
    let mut rows = vec![["TIME", "KIND", "WHAT"].map(String::from).to_vec()];
    rows.extend(entries.into_iter().map(|entry| vec![time::second(entry.at, &now), entry.kind, entry.message]));
    terminal::print(&table(&rows, None).join("\n")).map(|()| DONE)
}

/// The newest comes first. An annotation that somebody has damaged counts as none.
pub(super) fn list_undos(cluster: &Cluster) -> Vec<Value> {
    let text = cluster.annotation(keys::UNDOS);
    text.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
}

/// The oldest comes first.
fn list_entries(cluster: &Cluster) -> Vec<Entry> {
    let new =
        |at, kind: &str, message, details| Some(Entry { at, kind: kind.to_owned(), message, details, operation: None });
    let of_failovers = failovers::list_all(cluster).filter_map(|failover| {
        let kind = if failover.is_planned { "switchover" } else { "failover" };
        new(failover.record.at.time()?, kind, failovers::describe(&failover), failover.json.clone())
    });
    let moves = cluster.status.migration.iter().flat_map(|it| &it.moves).zip(cluster.records.migration.items("moves"));
    let of_moves =
        moves.filter_map(|(it, json)| new(it.at.time()?, "migration", migration::describe_move(it), json.clone()));
    let undos = list_undos(cluster).into_iter().rev();
    let announced = Vec::from_iter(undos.clone().map(|json| json.text("run").to_owned()));
    let of_undos = undos.filter_map(|json| new(json.time("at")?, "undo", json.text("message").to_owned(), json));
    // The record of the new primary says more about a switchover that has completed, and the annotation about an undo.
    let is_listed = |it: &Operation| {
        (it.kind != OperationKind::Switchover || it.phase != OperationPhase::Completed) && !announced.contains(&it.id)
    };
    let of_operations =
        operations::list(cluster).into_iter().filter(is_listed).filter_map(|it| build_entry(cluster, it));
    let mut entries = Vec::from_iter(of_failovers.chain(of_moves).chain(of_undos).chain(of_operations));
    entries.sort_by_key(|entry| entry.at);
    entries
}

fn build_entry(cluster: &Cluster, operation: Operation) -> Option<Entry> {
    let (Operation { id, kind, from, target, phase, .. }, records) = (&operation, &cluster.records);
    let what = match (kind, id.strip_prefix("restore-")) {
        (OperationKind::Restore, Some(id)) => format!("in place, with the id {id}"),
        (OperationKind::Restore, None) => format!("of the new cluster, to {target}"),
        (OperationKind::Upgrade, _) => format!("from PostgreSQL {} to {target}", from.text()),
        (OperationKind::Migration, _) if phase.has_ended() => "it ended".to_owned(),
        (OperationKind::Migration, _) => format!("from {}", from.text()),
        (OperationKind::Switchover | OperationKind::Rollout, _) => format!("to {target}"),
        _ => target.clone(),
    };
    let why = operation.blockers.first().map(|blocker| blocker.message.as_str()).or(operation.progress.given());
    let why = why.filter(|_| *phase != OperationPhase::Completed).map(|why| format!(": {why}")).unwrap_or_default();
    // The status has a longer record only of the newest operation of a kind.
    let ends_alike = |record: &&Value, end: &str| {
        record.text(end) == operation.ended_at.text() || record.text("phase") == phase.as_str()
    };
    let record = match kind {
        OperationKind::Restore => [&records.restore, &records.earlier_restore]
            .into_iter()
            .find(|it| Some(it.text("id")) == id.strip_prefix("restore-")),
        OperationKind::Upgrade => Some(&records.upgrade)
            .filter(|it| ends_alike(it, "completedAt") && it["version"].as_u64() == target.parse().ok()),
        OperationKind::Migration => Some(&records.migration).filter(|it| ends_alike(it, "endedAt")),
        _ => None,
    };
    Some(Entry {
        at: operation.ended_at.time().or(operation.started_at.time())?,
        kind: operations::name_kind(kind),
        message: format!("{what}: {phase}{why}"),
        details: record.cloned().unwrap_or_else(|| json!(operation)),
        operation: Some(operation),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, with},
    };

    #[test]
    fn a_failover_of_long_ago_is_listed_with_its_pause_and_its_loss() {
        let failover = json!({"at": "2025-01-01T00:00:00Z", "from": "a", "to": "b", "reason": "silent", "withoutWritesMs": 4200, "possibleLossBytes": 0});
        let restore = json!({"id": "x", "phase": "Completed", "completedAt": "2026-01-01T00:00:00Z"});
        let cluster = with(cluster(), json!({"earlierFailovers": [failover], "restore": restore}));
        let entries = list_entries(typed(&cluster));
        assert_eq!(
            entries.iter().map(|entry| entry.kind.as_str()).collect::<Vec<_>>(),
            ["failover", "restore", "switchover"]
        );
        assert_eq!(entries[0].message, "a to b, 4.2 s without writes, nothing lost: silent");
    }

    #[test]
    fn each_move_of_a_migration_is_listed_with_its_end() {
        let moves = json!([
            {"at": "2026-01-01T00:00:00Z", "to": "Source", "pauseMilliseconds": 1300},
            {"at": "2026-01-02T00:00:00Z", "to": "Here", "missing": "the last changes"},
        ]);
        let migration = json!({"phase": "Completed", "moves": moves, "endedAt": "2026-01-03T00:00:00Z"});
        let entries = list_entries(typed(&json!({"status": {"migration": migration}})));
        let expected = [
            "the writes moved back to the source, 1.3 s without writes",
            "the writes moved here, BY FORCE: the last changes",
            "it ended: Completed",
        ];
        assert_eq!(Vec::from_iter(entries.iter().map(|entry| &entry.message)), expected);
    }

    #[test]
    fn a_cluster_that_has_restored_itself_remembers_that() {
        let recovery = json!({"from": "b1", "completedAt": "2026-01-01T00:00:00Z"});
        let entries = list_entries(typed(&json!({"status": {"recovery": recovery}})));
        assert_eq!(entries[0].message, "of the new cluster, to the end of the archive: Completed");
    }
}
