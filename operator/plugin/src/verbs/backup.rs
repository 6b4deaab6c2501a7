//! `backup`: makes a Backup and waits until it is restorable. It harms nothing, so it asks nothing.

use pgherd_crds::v1alpha1::conditions::READY;
use serde_json::{Value, json};

use super::require_store;
use crate::{
    api::{BACKUPS, CLUSTERS, PGHERD},
    cli::Change,
    error::{DONE, Error, Result},
    json::Fields,
    progress::Amount,
    session::Session,
    wait::{self, Step},
};

/// From this size on, PostgreSQL's one WAL sender holds a streamed backup up for minutes (docs/backup.md).
const LOCAL_PAYS_FROM: u64 = 100_000_000_000;

pub(crate) async fn run(session: &Session, change: &Change) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    require_store(&cluster)?;
    if cluster.at("spec.instances") == 0 {
        return Err(Error::Refused(format!("{} is stopped. Raise spec.instances first.", change.name)));
    }
    let name = format!("{}-{}", change.name, session.now().strftime("%Y%m%d-%H%M"));
    let mut backup = json!({
        "apiVersion": PGHERD,
        "kind": "Backup",
        "metadata": {"name": name, "namespace": session.api.namespace},
        "spec": {"clusterRef": {"name": change.name}},
    });
    if change.dry_run {
        return session.print_object(&backup);
    }
    let backup = match session.api.create(BACKUPS, &backup).await {
        // The second one in this minute.
        Err(Error::Conflict(_)) => {
            backup["metadata"] = json!({"generateName": format!("{name}-")});
            session.api.create(BACKUPS, &backup).await?
        }
        outcome => outcome?,
    };
    session.note_begun(backup.name(), &format!("kubectl get pgb {}", backup.name()));
    let backup = wait::follow(session, BACKUPS, backup.name(), async |backup: &Value| judge(backup)).await?;
    advise_method(&backup, &cluster).map_or(Ok(()), |hint| session.say(hint))?;
    if session.wants_json {
        session.print_object(&json!({"cluster": change.name, "backup": backup.name()}))
    } else {
        Ok(DONE)
    }
}

/// A user who has named a method has made that choice already.
fn advise_method(backup: &Value, cluster: &Value) -> Option<&'static str> {
    let status = &backup["status"];
    let is_large = status.text("kind") == "Full" && status["bytesDone"].as_u64() >= Some(LOCAL_PAYS_FROM);
    (is_large && status.text("method") == "Stream" && cluster.at("spec.backup.method").is_null()).then_some(
        "Hint: a backup of this size is faster with spec.backup.method: Local, if the instance has cores to spare.",
    )
}

fn judge(backup: &Value) -> Result<Step> {
    let (name, status) = (backup.name(), &backup["status"]);
    let unready = backup.condition(READY, "False").map(|condition| condition.text("message"));
    let why = status.given("error").or(status.given("byHandReason")).or(unready).unwrap_or_default();
    match (status.text("phase"), status["restorable"].as_bool()) {
        ("", _) => Ok(Step::Unanswered),
        ("Failed", _) => Err(Error::Failed(format!("{name} failed: {why}"))),
        ("Completed", Some(true)) => Ok(Step::Done(format!("{name} is restorable"))),
        ("Completed", Some(false)) => Err(Error::Failed(format!("No cluster can be restored from {name}: {why}"))),
        ("Running", _) if status.given("error").is_none() => {
            let left = status.given("eta").filter(|eta| *eta != "unknown").map(|eta| format!("{eta} left"));
            let parts = [status.given("progress"), status.given("size"), left.as_deref()];
            let text = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
            Ok(match status["bytesDone"].as_u64() {
                None | Some(0) => Step::Going(String::new()),
                Some(done) => Step::Copying(text, Amount { done, total: status["bytesTotal"].as_u64() }),
            })
        }
        _ => Ok(Step::Going(why.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_local_method_is_advised_only_for_a_large_stream_that_nobody_has_chosen() {
        let is_advised = |bytes: u64, method: &str, chosen: Value| {
            let backup = json!({"status": {"kind": "Full", "method": method, "bytesDone": bytes}});
            advise_method(&backup, &json!({"spec": {"backup": {"method": chosen}}})).is_some()
        };
        assert!(is_advised(LOCAL_PAYS_FROM, "Stream", Value::Null));
        assert!(!is_advised(LOCAL_PAYS_FROM - 1, "Stream", Value::Null));
        assert!(!is_advised(LOCAL_PAYS_FROM, "Local", Value::Null));
        assert!(!is_advised(LOCAL_PAYS_FROM, "Stream", json!("Stream")));
    }

    #[test]
    fn only_a_restorable_backup_is_a_success() {
        let judge = |status: Value| judge(&json!({"metadata": {"name": "b"}, "status": status})).ok();
        let running = json!({"phase": "Running", "progress": "25%", "size": "66.1 MiB", "eta": "11 s", "bytesDone": 1, "bytesTotal": 4});
        assert_eq!(
            judge(running),
            Some(Step::Copying("25%, 66.1 MiB, 11 s left".into(), Amount { done: 1, total: Some(4) }))
        );
        assert_eq!(judge(json!({"phase": "Running", "size": "0 B", "bytesDone": 0})), Some(Step::Going(String::new())));
        assert_eq!(
            judge(json!({"phase": "Completed", "restorable": true})),
            Some(Step::Done("b is restorable".into()))
        );
        assert_eq!(judge(json!({"phase": "Completed", "restorable": false})), None);
        assert_eq!(judge(json!({"phase": "Failed"})), None);
    }
}
