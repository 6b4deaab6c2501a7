//! Tells others that an undo has changed the data: in an Event, and in an annotation that `history` shows.

use jiff::Timestamp;
use pgherd_crds::names::keys;
use pgherd_loader::{undo::Counts, words::join_names};
use serde_json::{Value, json};

use crate::{
    api::{EVENTS, PGHERD},
    objects::Cluster,
    session::{Session, update},
    terminal,
    verbs::history::list_undos,
};

/// The annotation keeps so many undos.
const KEPT: usize = 10;

/// `what` is the beginning of a sentence. The change is committed already, so a failure here is only a warning.
pub(super) async fn announce(
    session: &Session,
    cluster: &Cluster,
    reason: &str,
    what: &str,
    tables: &[(String, Counts)],
) {
    let changed = tables.iter().filter(|(_, counts)| counts.inserted + counts.reverted + counts.removed > 0);
    let names: Vec<String> = changed.map(|(name, _)| name.clone()).collect();
    let message =
        if names.is_empty() { what.to_owned() } else { format!("{what}, which changed {}", join_names(&names)) };
    let at = format!("{:.0}", Timestamp::now());
    let record = json!({"at": at, "message": message, "run": session.run_id.take()});
    if let Err(error) = update(&session.api, cluster.name(), |cluster| Ok(Some(build_patch(cluster, &record)))).await {
        terminal::warn(&format!("The cluster's history lacks this change. {error}"));
    }
    let event = json!({
        "metadata": {"generateName": format!("{}-", cluster.name())},
        "involvedObject": {
            "apiVersion": PGHERD, "kind": "PostgresCluster", "namespace": session.api.namespace, "name": cluster.name(),
            "uid": cluster.metadata.uid,
        },
        "type": "Normal", "reason": reason, "message": message, "source": {"component": "kubectl-pgherd"},
        "firstTimestamp": at, "lastTimestamp": at, "count": 1,
    });
    if let Err(error) = session.api.create(EVENTS, &event).await {
        terminal::warn(&format!("No Event tells of this change. {error}"));
    }
}

fn build_patch(cluster: &Cluster, record: &Value) -> Value {
    let undos: Value = [record.clone()].into_iter().chain(list_undos(cluster)).take(KEPT).collect();
    json!({"metadata": {"annotations": {keys::UNDOS: undos.to_string()}}})
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn the_annotation_keeps_the_newest_undos() {
        let cluster = (0..12).fold(Value::Null, |cluster, number| build_patch(typed(&cluster), &json!(number)));
        assert_eq!(list_undos(typed(&cluster)), (2..12).rev().map(Value::from).collect::<Vec<_>>());
    }
}
