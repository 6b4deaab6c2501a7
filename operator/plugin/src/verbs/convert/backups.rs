//! Translates the object store and the schedules. The new archive lies beside Barman's, and never inside it.

use serde_json::{Value, json};

use super::source::{Field, FieldVerdict, Kind, Source, set};
use crate::json::Fields;

const BARMAN: &str = "barman-cloud.cloudnative-pg.io";

/// Returns the BackupSchedules, and a Backup for each one that is `immediate`.
pub(super) fn convert(source: &Source, all: &[Source], spec: &mut Value, name: &str, suffix: &str) -> Vec<Value> {
    let backup = source.spec().get("backup");
    let (mut store, mut retention) = (backup.get("barmanObjectStore"), backup.get("retentionPolicy"));
    let mut server = store.get("serverName");
    for plugin in source.spec().get("plugins").items() {
        let is_named = |other: &&Source| {
            other.kind == Kind::ObjectStore
                && other.namespace == source.namespace
                && other.document.name() == plugin.value.text("parameters.barmanObjectName")
        };
        match all.iter().find(is_named) {
            _ if plugin.value["name"] != BARMAN || plugin.value["enabled"] == false => {
                plugin.refuse("Only an enabled Barman plugin is translated.")
            }
            None => {
                plugin.refuse("Its ObjectStore is not in the input, so the new cluster has no backups. Add it with -f.")
            }
            Some(found) => {
                for field in ["name", "enabled", "isWALArchiver", "parameters.barmanObjectName"] {
                    plugin.get(field).take();
                }
                (store, retention) = (found.spec().get("configuration"), found.spec().get("retentionPolicy"));
                server = plugin.get("parameters.serverName");
            }
        }
    }
    // Barman's folder has the name of the server.
    let folder =
        if server.take_text().unwrap_or(source.document.name()) == "pgherd" { "pgherd-archive" } else { "pgherd" };
    set(spec, "backup.objectStore", convert_store(&store, &[folder, source.namespace.as_deref().unwrap_or_default()]));

    let mut objects = Vec::new();
    for schedule in source.list_related(all, Kind::ScheduledBackup) {
        let (old, object) = (schedule.spec(), format!("{}-{suffix}", schedule.document.name()));
        if spec.get("backup").is_none() {
            old.refuse("The new cluster has no object store. Set backup.objectStore, and add a BackupSchedule.");
            continue;
        }
        let Some(cron) = old.get("schedule").take_text().and_then(convert_cron) else {
            old.refuse(
                "Its schedule is no cron expression of six fields with one fixed second. Write a BackupSchedule.",
            );
            continue;
        };
        let mut new = json!({"clusterRef": {"name": name}});
        let target = if old.value["target"].is_null() { backup.get("target") } else { old.get("target") };
        set(&mut new, "target", target.take_if("primary").then_some("Primary"));
        if old.get("immediate").take_if(true) {
            objects.push(schedule.build_object("Backup", &format!("{object}-first"), new.clone()));
        }
        old.copy(&mut new, &["suspend"]);
        old.get("pluginConfiguration.name").take_if(BARMAN);
        set(&mut new, "schedule", cron);
        set(&mut new, "retention.keepFor", retention.take_text().map(convert_retention));
        objects.push(schedule.build_object("BackupSchedule", &object, new));
    }
    // The automatic schedule would keep another window than the one that the user has chosen.
    if objects.is_empty()
        && spec.get("backup").is_some()
        && let Some(policy) = retention.take_text()
    {
        let new = json!({"clusterRef": {"name": name}, "schedule": "@daily", "retention": {"keepFor": convert_retention(policy)}});
        objects.push(source.build_object("BackupSchedule", &format!("{name}-daily"), new));
    }
    objects
}

/// CloudNativePG's first field is the second.
fn convert_cron(schedule: &str) -> Option<String> {
    match schedule.split_whitespace().collect::<Vec<_>>().as_slice() {
        [word] if word.starts_with('@') => Some((*word).to_owned()),
        [second, rest @ ..] if rest.len() == 5 && second.parse::<u8>().is_ok() => {
            Some(rest.join(" ").replace('?', "*"))
        }
        _ => None,
    }
}

/// `m` means months for Barman, and would mean minutes here.
fn convert_retention(policy: &str) -> String {
    let months = policy.strip_suffix('m').and_then(|number| number.parse::<u64>().ok());
    months.map_or_else(|| policy.to_owned(), |months| format!("{}d", months.saturating_mul(31)))
}

fn convert_store(old: &Field<'_>, folders: &[&str]) -> Option<Value> {
    let (scheme, path) = old.value.text("destinationPath").split_once("://")?;
    let mut parts = path.split('/').filter(|part| !part.is_empty());
    let mut new = match scheme {
        "s3" => convert_s3(old),
        "gs" => {
            old.get("googleCredentials").refuse("Give the new ServiceAccounts access, or set credentialsSecretRef to a Secret with the key serviceAccountKey.");
            json!({"endpoint": "https://storage.googleapis.com", "google": {}})
        }
        "https" => {
            let host = parts.next()?;
            let (account, _) = host.split_once(".blob.")?;
            old.get("azureCredentials").refuse("Set azure.clientId and tenantId, or credentialsSecretRef to a Secret with the key accountKey or sasToken.");
            json!({"endpoint": format!("https://{host}"), "azure": {"account": account}})
        }
        _ => return None,
    };
    set(&mut new, "bucket", parts.next()?);
    let prefix: Vec<&str> = parts.chain(folders.iter().copied().filter(|folder| !folder.is_empty())).collect();
    set(&mut new, "prefix", prefix.join("/"));
    old.get("destinationPath").take();
    old.rename(&mut new, &[("endpointCA.name", "caSecretRef.name")]);
    if new.get("caSecretRef").is_some() && !old.get("endpointCA.key").take_if("ca.crt") {
        old.get("endpointCA.key").refuse("Copy the certificate to the key ca.crt of that Secret.");
    }
    Some(new)
}

fn convert_s3(old: &Field<'_>) -> Value {
    let (endpoint, keys) = (old.get("endpointURL"), old.get("s3Credentials"));
    let url = endpoint.take_text().unwrap_or_else(|| {
        endpoint.note(
            FieldVerdict::NeedsYou,
            "The new cluster assumes us-east-1. Correct endpoint and region in backup.objectStore.",
        );
        "https://s3.us-east-1.amazonaws.com"
    });
    let mut new = json!({"endpoint": url.trim_end_matches('/')});
    set(&mut new, "allowHttp", url.starts_with("http://").then_some(true));
    let region = url.strip_prefix("https://s3.").and_then(|rest| rest.split_once(".amazonaws.com"));
    set(&mut new, "region", region.map(|(region, _)| region.trim_start_matches("dualstack.")));
    if keys.value["region"].is_object() {
        keys.get("region").refuse("Write the region from that Secret into backup.objectStore.region.");
    }
    if keys.get("inheritFromIAMRole").take() == true {
        keys.note(FieldVerdict::NeedsYou, "Let the IAM role trust the ServiceAccounts of the new cluster.");
    }
    let Some(secret) = keys.get("accessKeyId.name").take_text() else { return new };
    set(&mut new, "credentialsSecretRef.name", secret);
    for part in ["accessKeyId", "secretAccessKey", "sessionToken"] {
        let key = keys.get(part);
        key.rename(&mut new, &[("key", &format!("credentialsSecretRef.{part}Key"))]);
        if key.value.is_object() && !key.get("name").take_if(secret) {
            key.refuse(format!("pgherd reads all keys from one Secret. Copy this one into {secret}."));
        }
    }
    new
}
