//! `backups`: lists the Backup objects of a cluster.

use jiff::Zoned;
use kube::api::ListParams;
use pgherd_core::postgres::lsn::Lsn;
use serde_json::{Value, json};

use crate::{
    api::{BACKUPS, CLUSTERS},
    error::{DONE, Error, Result},
    json::Fields,
    screens::layout::{size, table},
    session::Session,
    terminal, time,
};

pub(crate) async fn run(session: &Session, name: &str) -> Result<i32> {
    let backups = list_backups(session, name).await?;
    let cluster = match session.api.get(CLUSTERS, name).await {
        // Backups outlive their cluster.
        Err(Error::NotFound(_)) if !backups.is_empty() => Value::Null,
        outcome => outcome?,
    };
    let replay = measure_replay(&cluster, &backups);
    if session.wants_json {
        let backups: Value =
            backups.iter().map(|backup| json!({"name": backup.name(), "status": backup["status"]})).collect();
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
        backups.iter().filter(|it| it.at("status.restorable") == true && find_other_place(&cluster, it).is_none());
    if let Some(stored) = cluster.number("status.backup.backups").filter(|stored| *stored > listed.count() as i64) {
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
fn measure_replay<'a>(cluster: &Value, backups: &'a [Value]) -> Option<(&'a str, i64)> {
    let is_usable = |backup: &&Value| {
        backup.at("status.restorable") == true
            && backup.at("status.systemId") == cluster.at("status.systemId")
            && find_other_place(cluster, backup).is_none()
    };
    let newest = backups.iter().filter(is_usable).max_by_key(|backup| backup.time("status.completedAt"))?;
    let [start, end] = [newest.text("status.startLsn"), cluster.text("status.backup.latestLsn")].map(str::parse::<Lsn>);
    Some((newest.name(), end.ok()?.0.checked_sub(start.ok()?.0)?.try_into().ok()?))
}

/// The oldest comes first.
pub(super) async fn list_backups(session: &Session, cluster: &str) -> Result<Vec<Value>> {
    let mut backups = session.api.list(BACKUPS, &ListParams::default()).await?;
    backups.retain(|backup| backup.text("spec.clusterRef.name") == cluster);
    backups.sort_by_key(|backup| backup.time("metadata.creationTimestamp"));
    Ok(backups)
}

/// The bucket and the prefix of a backup, if the cluster has other ones now.
pub(super) fn find_other_place<'a>(cluster: &Value, backup: &'a Value) -> Option<&'a str> {
    let folder = format!("/{}/{}/", cluster.name(), backup.given("status.systemId")?);
    let (place, _) = backup.text("status.destination").rsplit_once(&folder)?;
    let prefix = cluster.at("status.effective.objectStorePrefix").as_str()?;
    let present = format!("{}/{prefix}", cluster.given("spec.backup.objectStore.bucket")?);
    (place.split_once("://")?.1 != present.trim_end_matches('/')).then_some(place)
}

fn build_row(cluster: &Value, backup: &Value, now: &Zoned) -> Vec<String> {
    let status = &backup["status"];
    let why = status.given("error").or(status.given("byHandReason")).map(|why| format!(": {why}")).unwrap_or_default();
    let state = match (status.text("phase"), status["restorable"].as_bool(), find_other_place(cluster, backup)) {
        ("Completed", Some(true), Some(place)) => format!("in the earlier store {place}"),
        ("Completed", Some(true), None) => "restorable".to_owned(),
        ("Completed", Some(false), _) => format!("NOT RESTORABLE{why}"),
        ("Running", ..) => format!("running {}{why}", status.text("progress")),
        ("", ..) => "pending".to_owned(),
        (phase, ..) => format!("{}{why}", phase.to_lowercase()),
    };
    let completed = status.time("completedAt").map(|at| time::minute(at, now));
    let cells = [completed, status.given("kind").map(str::to_lowercase), status.number("storedBytes").map(size)];
    [backup.name().to_owned()]
        .into_iter()
        .chain(cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned())))
        .chain([state])
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_backup_from_before_a_change_of_the_bucket_or_the_prefix_names_its_place() {
        let backup = json!({"status": {"systemId": "7", "destination": "s3://first/web/shop/7/base/a/"}});
        let find = |bucket: &str, prefix: &str| {
            let (spec, status) = (
                json!({"backup": {"objectStore": {"bucket": bucket}}}),
                json!({"effective": {"objectStorePrefix": prefix}}),
            );
            find_other_place(&json!({"metadata": {"name": "shop"}, "spec": spec, "status": status}), &backup)
        };
        assert_eq!(
            [find("first", "web"), find("second", "web"), find("first", "")],
            [None, Some("s3://first/web"), Some("s3://first/web")]
        );
    }

    #[test]
    fn the_replay_begins_at_the_newest_backup_that_can_be_restored() {
        let backups = [(1, true), (2, true), (3, false)].map(|(day, restorable)| {
            let status = json!({"restorable": restorable, "startLsn": format!("{day}/0"), "completedAt": format!("2027-01-0{day}T00:00:00Z")});
            json!({"metadata": {"name": format!("b{day}")}, "status": status})
        });
        assert_eq!(
            measure_replay(&json!({"status": {"backup": {"latestLsn": "4/0"}}}), &backups),
            Some(("b2", 8 << 30))
        );
        assert_eq!(measure_replay(&Value::Null, &backups), None);
    }
}
