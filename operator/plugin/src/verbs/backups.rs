//! `backups`: lists the Backup objects of a cluster.

use jiff::Zoned;
use kube::api::ListParams;
use pgherd_core::postgres::lsn::Lsn;
use pgherd_crds::v1alpha1::backup::BackupPhase;
use serde_json::{Value, json};

use crate::{
    api::{BACKUPS, CLUSTERS},
    error::{DONE, Error, Result},
    objects::{Backup, Cluster, Text},
    screens::layout::{size, table},
    session::Session,
    terminal, time,
};

pub(crate) async fn run(session: &Session, name: &str) -> Result<i32> {
    let backups = list_backups(session, name).await?;
    let cluster = match session.api.get(CLUSTERS, name).await {
        // Backups outlive their cluster.
        Err(Error::NotFound(_)) if !backups.is_empty() => Cluster::read(Value::Null)?,
        outcome => outcome?,
    };
    let replay = measure_replay(&cluster, &backups);
    if session.wants_json {
        let backups: Value =
            backups.iter().map(|backup| json!({"name": backup.name(), "status": backup.json["status"]})).collect();
        return session.print_object(
            &json!({"cluster": name, "backups": backups, "replayBytes": replay.map(|(_, bytes)| bytes)}),
        );
    }
    if backups.is_empty() {
        let command = session.style().command(&format!("kubectl pgherd backup {name}"));
        session.say(&format!("{name} has no Backup objects. To make a backup: {command}"))?;
    } else {
        let mut rows = vec![["NAME", "COMPLETED", "KIND", "STORED", "STATE"].map(String::from).to_vec()];
        rows.extend(backups.iter().map(|backup| build_row(&cluster, backup, &session.now())));
        terminal::print(&table(&rows, terminal::width()).join("\n"))?;
    }
    let listed =
        backups.iter().filter(|it| it.status.restorable == Some(true) && find_other_place(&cluster, it).is_none());
    let stored = cluster.status.backup.as_ref().and_then(|window| window.backups);
    if let Some(stored) = stored.filter(|stored| *stored as usize > listed.count()) {
        session.say(&format!(
            "The object store has {stored} restorable backup(s), including some without a Backup object."
        ))?;
    }
    if let Some((backup, bytes)) = replay {
        session.say(&format!("A restore to the latest moment replays {} of WAL after {backup}.", size(bytes)))?;
    }
    Ok(DONE)
}

/// The newest backup of this database that can be restored, and the bytes of WAL from its start to the end of the archive.
fn measure_replay<'a>(cluster: &Cluster, backups: &'a [Backup]) -> Option<(&'a str, i64)> {
    let is_usable = |backup: &&Backup| {
        backup.status.restorable == Some(true)
            && backup.status.system_id == cluster.status.system_id
            && find_other_place(cluster, backup).is_none()
    };
    let newest = backups.iter().filter(is_usable).max_by_key(|backup| backup.status.completed_at.time())?;
    let [start, end] =
        [newest.status.start_lsn.text(), cluster.status.backup.as_ref()?.latest_lsn.text()].map(str::parse::<Lsn>);
    Some((newest.name(), end.ok()?.0.checked_sub(start.ok()?.0)?.try_into().ok()?))
}

/// The oldest comes first.
pub(super) async fn list_backups(session: &Session, cluster: &str) -> Result<Vec<Backup>> {
    let mut backups = session.api.list(BACKUPS, &ListParams::default()).await?;
    backups.retain(|backup| backup.spec.cluster_ref.name == cluster);
    backups.sort_by_key(Backup::created_at);
    Ok(backups)
}

/// The bucket and the prefix of a backup, if the cluster has other ones now.
pub(super) fn find_other_place<'a>(cluster: &Cluster, backup: &'a Backup) -> Option<&'a str> {
    let folder = format!("/{}/{}/", cluster.name(), backup.status.system_id.given()?);
    let (place, _) = backup.status.destination.text().rsplit_once(&folder)?;
    let prefix = cluster.store_prefix()?;
    let present = format!("{}/{prefix}", cluster.store()?.bucket.given()?);
    (place.split_once("://")?.1 != present.trim_end_matches('/')).then_some(place)
}

fn build_row(cluster: &Cluster, backup: &Backup, now: &Zoned) -> Vec<String> {
    let status = &backup.status;
    let why = status.error.given().or(status.by_hand_reason.given()).map(|why| format!(": {why}")).unwrap_or_default();
    let state = match (status.phase, status.restorable, find_other_place(cluster, backup)) {
        (Some(BackupPhase::Completed), Some(true), Some(place)) => format!("in the earlier store {place}"),
        (Some(BackupPhase::Completed), Some(true), None) => "restorable".to_owned(),
        (Some(BackupPhase::Completed), Some(false), _) => format!("NOT RESTORABLE{why}"),
        (Some(BackupPhase::Running), ..) => format!("running {}{why}", status.progress.text()),
        _ if backup.words.phase.is_empty() => "pending".to_owned(),
        _ => format!("{}{why}", backup.words.phase.to_lowercase()),
    };
    let completed = status.completed_at.time().map(|at| time::minute(at, now));
    let cells = [completed, backup.words.kind.given().map(str::to_lowercase), status.stored_bytes.map(size)];
    [backup.name().to_owned()]
        .into_iter()
        .chain(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())))
        .chain([state])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn a_backup_from_before_a_change_of_the_bucket_or_the_prefix_names_its_place() {
        let backup = json!({"status": {"systemId": "7", "destination": "s3://first/web/shop/7/base/a/"}});
        let find = |bucket: &str, prefix: &str| {
            let (spec, status) = (
                json!({"backup": {"objectStore": {"bucket": bucket}}}),
                json!({"effective": {"objectStorePrefix": prefix}}),
            );
            find_other_place(
                typed(&json!({"metadata": {"name": "shop"}, "spec": spec, "status": status})),
                typed(&backup),
            )
        };
        assert_eq!(
            [find("first", "web"), find("second", "web"), find("first", "")],
            [None, Some("s3://first/web"), Some("s3://first/web")]
        );
    }

    #[test]
    fn a_backup_of_a_newer_operator_shows_its_words() {
        let backup =
            json!({"metadata": {"name": "b"}, "status": {"phase": "Verifying", "kind": "Snapshot", "storedBytes": 7}});
        let row = build_row(typed(&Value::Null), typed(&backup), &crate::screens::tests::now());
        assert_eq!(row, ["b", "-", "snapshot", "7 B", "verifying"]);
    }

    #[test]
    fn the_replay_begins_at_the_newest_backup_that_can_be_restored() {
        let backups = [(1, true), (2, true), (3, false)].map(|(day, restorable)| {
            let status = json!({"restorable": restorable, "startLsn": format!("{day}/0"), "completedAt": format!("2027-01-0{day}T00:00:00Z")});
            Backup::read(json!({"metadata": {"name": format!("b{day}")}, "status": status})).unwrap()
        });
        assert_eq!(
            measure_replay(typed(&json!({"status": {"backup": {"latestLsn": "4/0"}}})), &backups),
            Some(("b2", 8 << 30))
        );
        assert_eq!(measure_replay(typed(&Value::Null), &backups), None);
    }
}
