//! `check`: whether this Kubernetes would accept a cluster, and let it fail over. It only reads and makes dry runs.
//!
//! The plugin has no description of pgherd's objects. It asks the installed operator for them.

mod admission;
mod fixes;
mod manifest;
mod nodes;
mod operator;
mod report;
mod storage;

use kube::api::ListParams;
use serde_json::{Value, json};

use self::{
    admission::Trials,
    manifest::Manifest,
    report::{Level, Report, Topic},
};
use crate::{
    api::{Api, CLASSES, CLUSTERS, Kind, SCHEDULES, Write},
    cli::Check,
    error::{Error, Result},
    json::Fields,
    session::Session,
    terminal, wait,
};

pub(crate) async fn run(session: &Session, call: &Check) -> Result<i32> {
    let manifest = match &call.filename {
        Some(path) => Manifest::read(path, session.connection.namespace.as_deref(), &session.api.namespace)?,
        None => Manifest::of(session.api.get(CLUSTERS, call.name.as_deref().unwrap_or_default()).await?),
    };
    let mut reports = Vec::new();
    for cluster in manifest.list("PostgresCluster") {
        reports.push(wait::limit(session, check(session, call, &manifest, cluster)).await?);
    }
    let code = report::decide_exit_code(&reports);
    terminal::print(&match session.wants_json {
        true => format!("{:#}", report::build_json(&reports)),
        false => report::render(&reports, terminal::width()),
    })?;
    Ok(code)
}

async fn check(session: &Session, call: &Check, manifest: &Manifest, cluster: &Value) -> Result<Report> {
    let api = &session.api.within(cluster.text("metadata.namespace"));
    let mut trials = Trials::new(api, cluster);
    let mut objects = Vec::new();
    match try_manifest(&mut trials, api, manifest, cluster).await? {
        Some(question) => {
            if let Some(preview) = operator::ask(session, call, api, question, &mut trials.report).await? {
                objects = preview.items("objects").to_vec();
                trials.try_objects(&objects, manifest).await?;
                trials.try_changes(preview.items("changes")).await?;
            }
        }
        None => trials.report.add(
            Level::Unchecked,
            Topic::Admission,
            "The cluster's objects were not tried, because its manifest is refused.",
            "Correct the manifest, and run this command again.",
        ),
    }
    let mut report = trials.report;
    let all = api.within("");
    let everything = ListParams::default();
    let nodes = all.list(Kind("v1", "nodes"), &everything).await;
    let nodes = report.keep(Topic::Nodes, "The nodes", nodes)?;
    let zones = nodes.map_or(0, |nodes| nodes::judge(cluster, &nodes, &mut report));
    let classes = all.list(CLASSES, &everything).await;
    if let Some(mut classes) = report.keep(Topic::Storage, "The storage classes", classes)? {
        classes.extend(manifest.list("StorageClass").cloned());
        storage::judge(&storage::list_uses(cluster, &objects), &classes, zones, &mut report);
    }
    check_attributes_classes(&all, manifest, cluster, &mut report).await?;
    Ok(report)
}

/// A dry run accepts a claim whose VolumeAttributesClass does not exist, and the claim then never gets a volume.
async fn check_attributes_classes(api: &Api, manifest: &Manifest, cluster: &Value, report: &mut Report) -> Result<()> {
    for field in ["spec.storage.volumeAttributesClassName", "spec.walStorage.volumeAttributesClassName"] {
        let Some(name) = cluster.given(field) else { continue };
        let classes = match api.list(Kind("storage.k8s.io/v1", "volumeattributesclasses"), &ListParams::default()).await
        {
            // Kubernetes 1.33 has them only in this version, and only if its feature gate is on.
            Err(Error::NotFound(_)) => {
                api.list(Kind("storage.k8s.io/v1beta1", "volumeattributesclasses"), &ListParams::default()).await
            }
            outcome => outcome,
        };
        let classes = if matches!(classes, Err(Error::NotFound(_))) { Ok(Vec::new()) } else { classes };
        let Some(classes) = report.keep(Topic::Storage, "The VolumeAttributesClasses", classes)? else { continue };
        if classes.iter().chain(manifest.list("VolumeAttributesClass")).all(|class| class.name() != name) {
            let message = format!("The VolumeAttributesClass {name} does not exist.");
            report.add(Level::Obstacle, Topic::Storage, &message, &format!("Create it, or correct {field}."));
        }
    }
    Ok(())
}

/// Tries the cluster and its schedules. Unless the cluster is refused, it returns them as the operator would read them.
async fn try_manifest(
    trials: &mut Trials<'_>,
    api: &Api,
    manifest: &Manifest,
    cluster: &Value,
) -> Result<Option<Value>> {
    let is_its = |object: &&Value| {
        object.at("spec.clusterRef.name") == cluster.at("metadata.name")
            && object.text("metadata.namespace") == api.namespace
    };
    let mut schedules: Vec<Value> = manifest.list("BackupSchedule").filter(is_its).cloned().collect();
    let mut accepted = Some(cluster.clone());
    if manifest.is_file {
        accepted = try_own(trials, api, cluster).await?;
        let mut accepted_schedules = Vec::new();
        for schedule in &schedules {
            accepted_schedules.extend(try_own(trials, api, schedule).await?);
        }
        schedules = accepted_schedules;
    }
    let Some(mut cluster) = accepted else { return Ok(None) };
    if cluster.given("metadata.uid").is_none() {
        cluster["metadata"]["uid"] = json!("00000000-0000-0000-0000-000000000000");
    }
    let existing = api.list(SCHEDULES, &ListParams::default()).await;
    let existing = trials.report.keep(Topic::Admission, "The existing BackupSchedules", existing)?.unwrap_or_default();
    let is_new = |schedule: &&Value| schedules.iter().all(|known| known.name() != schedule.name());
    let existing: Vec<Value> = existing.iter().filter(is_its).filter(is_new).cloned().collect();
    Ok(Some(json!({"cluster": cluster, "schedules": ([schedules, existing].concat())})))
}

/// Tries an object of the user's manifest. None if it is refused.
async fn try_own(trials: &mut Trials<'_>, api: &Api, object: &Value) -> Result<Option<Value>> {
    let live = api.look_up(object).await?;
    if live.code == 401 {
        return Err(Error::Failed("The API server does not accept your credentials. Log in again.".to_owned()));
    }
    let write = if live.code == 200 { Write::ReplaceSpec } else { Write::Create };
    let answer = api.dry_run(write, object).await?;
    Ok(match trials.note(Topic::Manifest, &admission::name(object), object, &answer) {
        Level::Obstacle => None,
        Level::Unchecked if live.code == 200 => {
            let mut changed = live.body;
            changed["spec"] = object["spec"].clone();
            Some(changed)
        }
        Level::Unchecked => Some(object.clone()),
        Level::Fine | Level::Warning => Some(answer.body),
    })
}
