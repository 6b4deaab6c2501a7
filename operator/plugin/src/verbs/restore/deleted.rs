//! A restore of a cluster that was deleted. Its Backups know the bucket, but only the cluster knew the store's endpoint and Secrets. So the
//! user gets a manifest that lacks only those.

use kube::api::ListParams;
use serde_json::{Value, json};

use super::beside::{choose_judge, find_old_claims};
use crate::{
    api::{BACKUPS, CLAIMS, PGHERD},
    cli::Restore,
    error::Error,
    objects::{Backup, Text},
    request::Goal,
    session::Session,
};

/// This many Backups are named.
const NAMED: usize = 5;

/// Prints the manifest if Backups of that cluster are left, and gives the error that ends the call. `why` says that the cluster was not found.
pub(super) async fn explain(session: &Session, call: &Restore, goal: Goal, why: String) -> Error {
    let (name, all) = (&call.change.name, ListParams::default());
    // What the user may not list is left out of the advice.
    let backups = session.api.list(BACKUPS, &all).await.unwrap_or_default();
    let claims = session.api.list(CLAIMS, &all).await.unwrap_or_default();
    let mut text = why;
    if !find_old_claims(&claims, name).is_empty() {
        text += &format!(
            "\nThe volumes of {name} are still there. Apply its manifest again, and it goes on with their data."
        );
    }
    let usable = find_usable(&backups, name, goal);
    let copy = call.into.clone().unwrap_or_else(|| format!("{name:.31}-restored"));
    let Some(manifest) = usable.first().and_then(|newest| build_manifest(newest, &copy, goal)) else {
        return Error::NotFound(text);
    };
    if let Err(error) = session.print_object(&choose_judge(manifest, call)) {
        return error;
    }
    let names: Vec<&str> = usable.iter().take(NAMED).map(|backup| backup.name()).collect();
    Error::NotFound(format!(
        "{text}\nThese Backups of {name} are left: {}. The manifest above restores from their bucket. Replace the words in capitals, \
         add the roles, the encryption and the store's caSecretRef that {name} had, and apply it. See \"The bucket\" in docs/recover.md.",
        names.join(", ")
    ))
}

/// The restorable Backups of the cluster, newest first. Those from before the target come before all others.
fn find_usable<'a>(backups: &'a [Backup], cluster: &str, goal: Goal) -> Vec<&'a Backup> {
    let is_usable =
        |backup: &&Backup| backup.spec.cluster_ref.name == cluster && backup.status.restorable == Some(true);
    let mut usable: Vec<&Backup> = backups.iter().filter(is_usable).collect();
    usable.sort_by_key(|backup| {
        let completed = backup.status.completed_at.time();
        std::cmp::Reverse((goal.time.is_none_or(|target| completed <= Some(target)), completed))
    });
    usable
}

/// None if the Backup does not say where it is.
fn build_manifest(backup: &Backup, name: &str, goal: Goal) -> Option<Value> {
    let (cluster, system_id) = (&backup.spec.cluster_ref.name, backup.status.system_id.given()?);
    let (scheme, path) = backup.status.destination.given()?.split_once("://")?;
    let (bucket, key) = path.split_once('/')?;
    let (prefix, _) = key.rsplit_once(&format!("{cluster}/{system_id}/base/"))?;
    let mut store = json!({
        "endpoint": "https://ENDPOINT", "bucket": bucket, "prefix": prefix.trim_end_matches('/'), "credentialsSecretRef": {"name": "SECRET"},
    });
    match scheme {
        "az" => store["azure"] = json!({"account": "ACCOUNT"}),
        "gs" => store["google"] = json!({}),
        _ => {}
    }
    let mut recovery = json!({"from": {"cluster": cluster, "systemId": system_id, "objectStore": store}});
    goal.write_into(&mut recovery);
    let version = backup.status.server_version? / 10_000;
    Some(json!({
        "apiVersion": PGHERD, "kind": "PostgresCluster", "metadata": {"name": name, "namespace": backup.metadata.namespace},
        "spec": {"version": version, "instances": 1, "storage": {"size": "SIZE"}, "bootstrap": {"recovery": recovery}},
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json::Fields;

    fn backup(cluster: &str, hour: u32, system_id: &str) -> Backup {
        Backup::read(json!({"spec": {"clusterRef": {"name": cluster}}, "status": {
            "restorable": true, "completedAt": format!("2026-12-26T{hour}:00:00Z"), "systemId": system_id, "serverVersion": 150_004,
            "destination": format!("s3://backups/a/b/{cluster}/{system_id}/base/id/"), }})).unwrap()
    }

    #[test]
    fn the_manifest_leads_to_the_database_that_existed_at_the_target() {
        let backups = [backup("shop", 10, "7"), backup("blog", 11, "8"), backup("shop", 12, "9")];
        let goal = Goal { time: "2026-12-26T11:30:00Z".parse().ok(), ..Goal::default() };
        let newest_first = find_usable(&backups, "shop", Goal { time: None, ..goal });
        assert_eq!(Vec::from_iter(newest_first.iter().map(|it| it.status.system_id.text())), ["9", "7"]);
        let manifest = build_manifest(find_usable(&backups, "shop", goal)[0], "copy", goal).unwrap();
        let from = manifest.at("spec.bootstrap.recovery.from");
        assert_eq!(
            ["systemId", "objectStore.bucket", "objectStore.prefix"].map(|path| from.text(path)),
            ["7", "backups", "a/b"]
        );
        assert_eq!(manifest.number("spec.version"), Some(15));
        assert_eq!(manifest.time("spec.bootstrap.recovery.target.time"), goal.time);
    }
}
