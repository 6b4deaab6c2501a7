//! A restore into a new cluster: one instance, which writes nothing to the store and draws none of the source's clients.

mod inherit;
mod scratch;
mod volumes;

use std::time::{Duration, Instant};

use jiff::{Timestamp, Zoned};
use kube::api::ListParams;
use pgherd_crds::{
    names,
    v1alpha1::{
        conditions::{READY, RECOVERY_SKIPPED, STALLED},
        postgres_cluster::{ClusterDeletionPolicy, RecoveryStatus},
    },
};
use serde_json::{Value, json};

pub(crate) use self::inherit::remove_cron;
pub(crate) use self::scratch::use_scratch_class;
use super::{RestoreEnd, describe_result};
use crate::{
    api::{CLAIMS, CLUSTERS, PGHERD},
    cli::Restore,
    error::{Error, Result},
    json::Fields,
    objects::{Cluster, Text},
    request::Goal,
    screens::members::describe_work,
    session::Session,
    terminal,
    wait::{self, Step},
};

/// The claims of a copy that was just deleted are waited for this long.
const DELETION_TIMEOUT: Duration = Duration::from_secs(120);

/// A cluster's name has at most 40 characters.
pub(super) fn name_copy(source: &str, target: Timestamp, now: &Zoned) -> String {
    format!("{source:.35}-{}", target.to_zoned(now.time_zone().clone()).strftime("%H%M"))
}

/// The new object, with volumes as large as those of the source have grown.
pub(crate) async fn prepare(session: &Session, source: &Cluster, name: &str, goal: Goal) -> Result<Value> {
    let mut copy = build_copy(source, name, goal)?;
    if source.store().is_none_or(|store| store.credentials_secret_ref.is_none()) && source.account().is_none() {
        terminal::warn(&format!(
            "The store's cloud role must trust the ServiceAccount {}.",
            names::instance_account(name)
        ));
    }
    for script in Cluster::read(copy.clone())?.spec.scripts.iter().flatten() {
        terminal::warn(&format!(
            "The script {} will change the data of the copy, because it has run: EachCopy.",
            script.name
        ));
    }
    let storages =
        [("storage", "data", Some(&source.spec.storage)), ("walStorage", "wal", source.spec.wal_storage.as_ref())];
    for (field, volume, storage) in storages {
        if storage.is_none_or(|storage| storage.auto_grow.is_none()) {
            continue;
        }
        match session.api.get(CLAIMS, &format!("{volume}-{}-0", source.name())).await {
            Ok(claim) => copy["spec"][field]["size"] = claim.at("spec.resources.requests.storage").clone(),
            Err(Error::NotFound(_) | Error::Forbidden(_)) => {}
            Err(error) => return Err(error),
        }
    }
    Ok(copy)
}

/// Adds `--let-postgres-try` to the manifest of a copy.
pub(super) fn choose_judge(mut copy: Value, call: &Restore) -> Value {
    if call.let_postgres_try {
        copy["spec"]["bootstrap"]["recovery"]["letPostgresTry"] = json!(true);
    }
    copy
}

fn build_copy(source: &Cluster, name: &str, goal: Goal) -> Result<Value> {
    let no_database = || Error::Refused(format!("{} has no database yet.", source.name()));
    let system_id = source.status.system_id.given().ok_or_else(no_database)?;
    let mut from =
        json!({"objectStore": source.settings.backup.object_store, "cluster": source.name(), "systemId": system_id});
    if let Some(prefix) = source.store_prefix().filter(|prefix| !prefix.is_empty()) {
        from["objectStore"]["prefix"] = json!(prefix);
    }
    if let Some(encryption) = source.spec.backup.as_ref().and_then(|backup| backup.encryption.as_ref()) {
        from["encryption"] = json!({"identitySecretRef": encryption.identity_secret_ref});
    }
    let mut spec = inherit::build_spec(source);
    spec["instances"] = json!(1);
    spec["deletionPolicy"] = json!(volumes::decide_policy(source));
    spec["bootstrap"] = json!({"recovery": {"from": from}});
    goal.write_into(&mut spec["bootstrap"]["recovery"]);
    let metadata = json!({"name": name, "namespace": source.metadata.namespace});
    Ok(json!({"apiVersion": PGHERD, "kind": "PostgresCluster", "metadata": metadata, "spec": spec}))
}

pub(super) async fn run(session: &Session, source: &str, manifest: &Value) -> Result<i32> {
    let wanted = Cluster::read(manifest.clone())?;
    let (name, style) = (wanted.name(), session.style());
    let exists = || Error::Refused(format!("{name} exists. Choose another name with --into."));
    match session.api.get(CLUSTERS, name).await {
        Ok(other) if other.metadata.deletion_timestamp.is_none() => return Err(exists()),
        Ok(_) | Err(Error::NotFound(_)) => {}
        Err(error) => return Err(error),
    }
    let mut copy = manifest.clone();
    let may_be_only = wanted.spec.deletion_policy == Some(ClusterDeletionPolicy::Retain);
    let is_fresh = wait::limit(session, refuse_old_claims(session, name, "Choose another name with --into")).await?;
    if let Some(spec) = copy["spec"].as_object_mut().filter(|_| !is_fresh) {
        // Volumes that might be somebody else's must not go with the copy.
        spec.remove("deletionPolicy");
    }
    match session.api.create(CLUSTERS, &copy).await {
        Err(Error::Conflict(_)) => return Err(exists()),
        outcome => outcome?,
    };
    session.note_begun(name, &format!("kubectl pgherd status {name}"));
    let remove = style.command(&format!("kubectl delete pgc {name}"));
    let retry = style.command(&format!("kubectl pgherd restore {source} --into {name} --to latest"));
    let volumes = ["data"].into_iter().chain(wanted.spec.wal_storage.as_ref().map(|_| "wal"));
    let claims = volumes.map(|volume| format!("{volume}-{name}-0")).collect::<Vec<_>>().join(" ");
    let discard = style.command(&format!("kubectl delete pvc {claims}"));
    let discard = if may_be_only && is_fresh { format!("\n  {discard}") } else { String::new() };
    let look = async |copy: &Cluster| {
        judge(copy, &session.now()).map_err(|why| {
            Error::Refused(format!("{why}.\n{name} stays, and keeps trying. To begin again, with a time or with latest:\n  {remove}{discard}\n  {retry}"))
        })
    };
    let copy = wait::follow(session, CLUSTERS, name, look).await?;
    session.say(&format!("Connect: {}", style.command(&format!("kubectl pgherd psql {name}"))))?;
    if may_be_only {
        session.say(&format!(
            "{name} may have data that {source} lacks, so its volume stays even if you delete it. It has no backups until you set spec.backup."
        ))?;
    }
    session.say(&format!("Remove it{}: {remove}", if is_fresh && !may_be_only { " with its volume" } else { "" }))?;
    session.finish(&copy)
}

/// A cluster that finds claims of its name serves their data instead of recovering. False if the user may not look for them.
/// `instead` is what the user can do if the data is to stay.
pub(crate) async fn refuse_old_claims(session: &Session, name: &str, instead: &str) -> Result<bool> {
    let began = Instant::now();
    loop {
        let claims = match session.api.list(CLAIMS, &ListParams::default()).await {
            Err(Error::Forbidden(_)) => return Ok(false),
            outcome => outcome?,
        };
        let old = find_old_claims(&claims, name);
        if old.is_empty() {
            return Ok(true);
        }
        let is_going = |claim: &&Value| {
            !claim.at("metadata.deletionTimestamp").is_null() || !claim.items("metadata.ownerReferences").is_empty()
        };
        if !old.iter().all(is_going) || began.elapsed() > DELETION_TIMEOUT {
            let old = old.iter().map(|claim| claim.name()).collect::<Vec<_>>().join(" ");
            return Err(Error::Refused(format!(
                "an earlier cluster {name} has left volumes, whose data the copy would get. {instead}, or delete that data: {}",
                session.style().command(&format!("kubectl delete pvc {old}"))
            )));
        }
        tokio::time::sleep(wait::PAUSE).await;
    }
}

pub(super) fn find_old_claims<'a>(claims: &'a [Value], cluster: &str) -> Vec<&'a Value> {
    let is_old = |claim: &&Value| {
        let pod = ["data-", "wal-"].into_iter().find_map(|volume| claim.name().strip_prefix(volume));
        pod.is_some_and(|pod| names::ordinal(cluster, pod).is_some())
    };
    claims.iter().filter(is_old).collect()
}

pub(crate) fn judge(copy: &Cluster, now: &Zoned) -> std::result::Result<Step, String> {
    // On the volumes of an earlier copy it becomes Ready with that copy's data.
    if let Some(blocker) = [RECOVERY_SKIPPED, STALLED].iter().find_map(|type_| copy.condition(type_, "True")) {
        return Err(blocker.message.clone());
    }
    let member = copy.status.members.first();
    Ok(match copy.condition(READY, "True") {
        _ if copy.status.conditions.is_empty() => Step::Unanswered,
        Some(_) => {
            let RecoveryStatus { source_timeline, last_transaction, differences, .. } =
                copy.status.recovery.clone().unwrap_or_default();
            let outcome =
                RestoreEnd { source_timeline, last_transaction: last_transaction.time(), differences: &differences };
            Step::Done(describe_result(copy.name(), copy.recovery().and_then(|it| it.target.as_ref()), &outcome, now))
        }
        None => Step::of_member(member, describe_work(member).unwrap_or_default()),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        objects::tests::typed,
        screens::tests::{cluster, now, set},
    };

    #[test]
    fn a_copy_reads_the_sources_archive_and_has_none_of_its_own() {
        let mut source = cluster();
        source["spec"] = json!({
            "version": 18, "instances": 3, "storage": {"size": "1Gi"}, "pooler": {}, "synchronous": {"mode": "Required"},
            "backup": {"objectStore": {"bucket": "b"}, "encryption": {"recipients": [], "identitySecretRef": {"name": "age"}}},
        });
        let from = json!({
            "cluster": "old", "systemId": "7720453853481369622",
            "objectStore": {"bucket": "b", "prefix": "released"}, "encryption": {"identitySecretRef": {"name": "age"}},
        });
        let expected = json!({
            "version": 17, "instances": 1, "deletionPolicy": "Delete", "storage": {"size": "1Gi"},
            "bootstrap": {"recovery": {"from": from, "target": {"time": "1970-01-01T00:00:00Z"}, "timeline": 2}},
        });
        assert_eq!(
            build_copy(
                typed(&source),
                "copy",
                Goal { time: Some(Timestamp::UNIX_EPOCH), timeline: Some(2), position: None }
            )
            .unwrap()["spec"],
            expected
        );
        assert_eq!(name_copy(&"a".repeat(40), now().timestamp(), &now()), "a".repeat(35) + "-0300");
    }

    #[test]
    fn a_copy_keeps_its_volumes_unless_its_source_is_known_to_have_the_data() {
        let policy = |source: &Value| {
            build_copy(typed(source), "copy", Goal::default()).unwrap()["spec"]["deletionPolicy"].clone()
        };
        let down = "PrimaryAvailable=False PrimaryUnavailable";
        for (conditions, expected) in [
            (&[][..], "Delete"),
            (&["ReplicasReady=False ReplicasNotReady"], "Delete"),
            (&["PrimaryAvailable=False Hibernated", "Ready=True Hibernated"], "Retain"),
            (&[down, "Stalled=True DataLost"], "Retain"),
            (&[down, "FailoverBlocked=True OldData"], "Retain"),
            (&[down, "Stalled=True WalDestroyed"], "Retain"),
            (&["DataIntact=False AllInstancesDamaged"], "Retain"),
            (&["VolumesStay=False ClaimDeleted"], "Retain"),
            (&["HistoryComplete=False CommitsLost"], "Retain"),
        ] {
            let source = conditions.iter().fold(cluster(), |source, condition| set(source, condition, 1, ""));
            assert_eq!(policy(&source), expected, "{conditions:?}");
        }
        let mut going = cluster();
        going["metadata"]["deletionTimestamp"] = json!("2026-12-18T01:50:00Z");
        assert_eq!(policy(&going), "Retain");
    }

    #[test]
    fn postgres_tries_only_on_request_and_never_in_place() {
        use clap::{Args, Command, FromArgMatches};
        let choose = |flags: &[&str]| {
            let words = [&["restore", "old", "--to", "latest"], flags].concat();
            let call = Restore::from_arg_matches(
                &Restore::augment_args(Command::new("restore")).try_get_matches_from(words).ok()?,
            );
            Some(choose_judge(json!({}), &call.unwrap()).at("spec.bootstrap.recovery.letPostgresTry").clone())
        };
        assert_eq!([choose(&[]), choose(&["--let-postgres-try"])], [Some(Value::Null), Some(json!(true))]);
        assert_eq!(choose(&["--let-postgres-try", "--in-place"]), None);
    }

    #[test]
    fn a_copy_admits_only_the_clients_of_its_source() {
        let mut source = cluster();
        source["spec"]["networkPolicy"] = json!({"clients": []});
        let copy = build_copy(typed(&source), "copy", Goal::default()).unwrap();
        assert_eq!(copy["spec"]["networkPolicy"], json!({"clients": []}));
    }

    #[test]
    fn a_copy_keeps_the_words_and_fields_that_the_plugin_does_not_know() {
        let mut source = cluster();
        source["spec"]["backup"]["objectStore"]["novel"] = json!(1);
        source["spec"]["postgresql"] = json!({"logFormat": "Novel", "novel": 1});
        source["spec"]["roles"] = json!([{"name": "app", "passwordPolicy": "Novel", "novel": 1}]);
        source["spec"]["scripts"] = json!([{"name": "mask", "run": "EachCopy", "novel": 1}]);
        let copy = build_copy(typed(&source), "copy", Goal::default()).unwrap();
        for field in ["postgresql", "roles", "scripts"] {
            assert_eq!(copy["spec"][field], source["spec"][field]);
        }
        assert_eq!(copy.at("spec.bootstrap.recovery.from.objectStore"), source.at("spec.backup.objectStore"));
    }

    #[test]
    fn a_copy_gets_only_the_scripts_for_copies() {
        let (mut source, mask) = (cluster(), json!({"name": "mask", "run": "EachCopy"}));
        source["spec"]["scripts"] = json!([{"name": "seed"}, mask, {"name": "grants", "run": "OnChange"}]);
        let copy = build_copy(typed(&source), "copy", Goal::default()).unwrap();
        assert_eq!(copy["spec"]["scripts"], json!([mask]));
    }

    #[test]
    fn only_claims_that_the_copy_would_take_up_are_in_its_way() {
        let claims = ["data-copy-0", "wal-copy-1", "data-copy-2-0", "data-shop-0", "copy-0"]
            .map(|name| json!({"metadata": {"name": name}}));
        assert_eq!(find_old_claims(&claims, "copy"), [&claims[0], &claims[1]]);
    }

    #[test]
    fn a_ready_cluster_on_old_volumes_is_no_restore() {
        let copy = set(cluster(), "RecoverySkipped=True VolumesKept", 1, "old volumes");
        assert_eq!(judge(typed(&copy), &now()), Err("old volumes".into()));
    }
}
