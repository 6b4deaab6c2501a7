//! Tries pgherd's own objects of the user's manifest, and collects them into the question to the operator.

use kube::api::ListParams;
use serde_json::{Value, json};

use super::{
    admission::{Trials, name},
    manifest::{CLUSTER, DEPENDANTS, Manifest, Subject, find_cluster, is_own_kind},
    report::{Level, Report, Topic},
};
use crate::{
    api::{Api, PGHERD, SCHEDULES, Write},
    error::{Error, Result},
    json::Fields,
    objects::Schedule,
};

/// Returns the objects that are not refused, as the operator would read them.
pub(super) async fn try_all(
    trials: &mut Trials<'_>,
    api: &Api,
    manifest: &Manifest,
    subject: &Subject,
) -> Result<Vec<Value>> {
    let mut accepted = Vec::new();
    for object in manifest.list_own(subject) {
        if is_own_kind(object.text("kind")) {
            accepted.extend(try_one(trials, &api.within(object.text("metadata.namespace")), object).await?);
        } else {
            let message = format!("pgherd has no kind {}.", object.text("kind"));
            let fix = format!("Write one of these kinds: {CLUSTER}, {}.", DEPENDANTS.map(|(kind, _)| kind).join(", "));
            trials.report.add_about(Level::Blocker, Topic::Manifest, &message, &fix, Some(name(object)));
        }
    }
    for object in manifest.list_namesakes() {
        let message = format!("Objects of {} were not checked.", object.text("apiVersion"));
        let fix = format!("If they are meant for pgherd, write apiVersion: {PGHERD}.");
        trials.report.add_about(Level::Warning, Topic::Manifest, &message, &fix, Some(name(object)));
    }
    Ok(accepted)
}

/// None if the object is refused.
async fn try_one(trials: &mut Trials<'_>, api: &Api, object: &Value) -> Result<Option<Value>> {
    let live = api.look_up(object).await?;
    if live.code == 401 {
        return Err(Error::Failed("The API server does not accept your credentials. Log in again.".to_owned()));
    }
    // A Backup with `generateName` is always new.
    let exists = live.code == 200 && !object.name().is_empty();
    let answer = api.dry_run(if exists { Write::ReplaceSpec } else { Write::Create }, object).await?;
    Ok(match trials.note(Topic::Manifest, &name(object), object, &answer) {
        Level::Blocker => None,
        Level::Unchecked if exists => {
            let mut changed = live.body;
            changed["spec"] = object["spec"].clone();
            Some(changed)
        }
        Level::Unchecked => Some(object.clone()),
        Level::Fine | Level::Warning => Some(answer.body),
    })
}

/// The cluster with the `accepted` objects that name it, and with its schedules that exist already.
pub(super) async fn build_question(
    api: &Api,
    mut cluster: Value,
    mut accepted: Vec<Value>,
    report: &mut Report,
) -> Result<Value> {
    if cluster.given("metadata.uid").is_none() {
        cluster["metadata"]["uid"] = json!("00000000-0000-0000-0000-000000000000");
    }
    let existing = api.list(SCHEDULES, &ListParams::default()).await;
    for schedule in report.keep(Topic::Admission, "The existing BackupSchedules", existing)?.unwrap_or_default() {
        if find_cluster(&schedule.json) == find_cluster(&cluster)
            && accepted.iter().all(|known| name(known) != name(&schedule.json))
        {
            accepted.push(schedule.json);
        }
    }
    for object in accepted.iter().filter(|object| object["kind"] == "BackupSchedule") {
        if Schedule::read(object.clone())?.spec.suspend == Some(true) {
            let (message, fix) = ("A suspended schedule makes no backups.", "Remove spec.suspend.");
            report.add_about(Level::Warning, Topic::Manifest, message, fix, Some(name(object)));
        }
    }
    let mut question = json!({"cluster": cluster});
    for (kind, list) in DEPENDANTS {
        question[list] = accepted.iter().filter(|object| object["kind"] == kind).cloned().collect();
    }
    Ok(question)
}
