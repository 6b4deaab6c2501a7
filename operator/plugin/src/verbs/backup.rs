//! `backup`: makes a Backup and waits until it is restorable. It harms nothing, so it asks nothing.

use pgherd_crds::v1alpha1::{
    backup::{BackupKind, BackupMethod, BackupPhase},
    conditions::READY,
};
use serde_json::json;

use super::require_store;
use crate::{
    api::{BACKUPS, CLUSTERS, PGHERD},
    cli::Change,
    error::{DONE, Error, Result},
    json::Fields,
    objects::{Backup, Cluster, Text},
    progress::Amount,
    session::Session,
    wait::{self, Step},
};

/// From this size on, PostgreSQL's one WAL sender holds a streamed backup up for minutes (docs/backup.md).
const LOCAL_PAYS_FROM: i64 = 100_000_000_000;

pub(crate) async fn run(session: &Session, change: &Change) -> Result<i32> {
    let cluster = session.api.get(CLUSTERS, &change.name).await?;
    require_store(&cluster)?;
    if cluster.spec.instances == 0 {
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
    let backup = wait::follow(session, BACKUPS, backup.name(), async |backup: &Backup| judge(backup)).await?;
    advise_method(&backup, &cluster).map_or(Ok(()), |hint| session.say(hint))?;
    if session.wants_json {
        session.print_object(&json!({"cluster": change.name, "backup": backup.name()}))
    } else {
        Ok(DONE)
    }
}

/// A user who has named a method has made that choice already.
fn advise_method(backup: &Backup, cluster: &Cluster) -> Option<&'static str> {
    let status = &backup.status;
    let is_large = status.kind == Some(BackupKind::Full) && status.bytes_done >= Some(LOCAL_PAYS_FROM);
    (is_large && status.method == Some(BackupMethod::Stream) && cluster.settings.backup.method.is_none()).then_some(
        "Hint: a backup of this size is faster with spec.backup.method: Local, if the instance has cores to spare.",
    )
}

fn judge(backup: &Backup) -> Result<Step> {
    let (name, status) = (backup.name(), &backup.status);
    let unready = status.conditions.iter().find(|it| it.type_ == READY && it.status == "False");
    let why = status
        .error
        .given()
        .or(status.by_hand_reason.given())
        .or(unready.map(|it| it.message.as_str()))
        .unwrap_or_default();
    match (status.phase, status.restorable) {
        _ if backup.words.phase.is_empty() => Ok(Step::Unanswered),
        (Some(BackupPhase::Failed), _) => Err(Error::Failed(format!("{name} failed: {why}"))),
        (Some(BackupPhase::Completed), Some(true)) => Ok(Step::Done(format!("{name} is restorable"))),
        (Some(BackupPhase::Completed), Some(false)) => {
            Err(Error::Failed(format!("No cluster can be restored from {name}: {why}")))
        }
        (Some(BackupPhase::Running), _) if status.error.given().is_none() => {
            let left = status.eta.given().filter(|eta| *eta != "unknown").map(|eta| format!("{eta} left"));
            let parts = [status.progress.given(), status.size.given(), left.as_deref()];
            let text = parts.into_iter().flatten().collect::<Vec<_>>().join(", ");
            Ok(match status.bytes_done.map(i64::unsigned_abs) {
                None | Some(0) => Step::Going(String::new()),
                Some(done) => Step::Copying(text, Amount { done, total: status.bytes_total.map(i64::unsigned_abs) }),
            })
        }
        _ => Ok(Step::Going(why.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn the_local_method_is_advised_only_for_a_large_stream_that_nobody_has_chosen() {
        let is_advised = |bytes: i64, method: &str, chosen: Value| {
            let backup = json!({"status": {"kind": "Full", "method": method, "bytesDone": bytes}});
            advise_method(typed(&backup), typed(&json!({"spec": {"backup": {"method": chosen}}}))).is_some()
        };
        assert!(is_advised(LOCAL_PAYS_FROM, "Stream", Value::Null));
        assert!(!is_advised(LOCAL_PAYS_FROM - 1, "Stream", Value::Null));
        assert!(!is_advised(LOCAL_PAYS_FROM, "Local", Value::Null));
        assert!(!is_advised(LOCAL_PAYS_FROM, "Stream", json!("Stream")));
    }

    #[test]
    fn only_a_restorable_backup_is_a_success() {
        let judge = |status: Value| judge(typed(&json!({"metadata": {"name": "b"}, "status": status}))).ok();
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
        assert_eq!(
            judge(json!({"phase": "Verifying"})),
            Some(Step::Going(String::new())),
            "a newer operator has answered"
        );
    }
}
