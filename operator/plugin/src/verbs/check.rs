//! `check`: whether this Kubernetes would accept a cluster, and let it fail over. Without `--store`, it only reads and makes dry runs.
//!
//! The plugin has no description of pgherd's objects. It asks the installed operator for them.

mod admission;
mod fixes;
mod manifest;
mod nodes;
mod operator;
mod own_objects;
mod report;
mod storage;
mod store;

use kube::api::ListParams;
use serde_json::Value;

use self::{
    admission::Trials,
    manifest::{CLUSTER, Manifest, Subject},
    report::{Level, Report, Topic},
};
use crate::{
    api::{Api, CLASSES, CLUSTERS, Kind},
    cli::Check,
    error::{Error, Result},
    json::Fields,
    objects::{Cluster, Text},
    session::Session,
    terminal, wait,
};

pub(crate) async fn run(session: &Session, call: &Check) -> Result<i32> {
    let manifest = Manifest::read(call, session.connection.namespace.as_deref(), &session.api.namespace)?;
    let named = call.name.as_deref().map(|name| (session.api.namespace.clone(), name.to_owned()));
    let mut reports = Vec::new();
    for subject in named.into_iter().chain(manifest.list_subjects()) {
        reports.push(wait::limit(session, check(session, call, &manifest, &subject)).await?);
    }
    let code = report::decide_exit_code(&reports);
    terminal::print(&match session.wants_json {
        true => format!("{:#}", report::build_json(&reports)),
        false => report::render(&reports, terminal::width()),
    })?;
    Ok(code)
}

async fn check(session: &Session, call: &Check, manifest: &Manifest, subject: &Subject) -> Result<Report> {
    let api = &session.api.within(&subject.0);
    let mut trials = Trials::new(api, manifest, &subject.1);
    let accepted = own_objects::try_all(&mut trials, api, manifest, subject).await?;
    let is_cluster = |object: &&Value| object["kind"] == CLUSTER;
    let (cluster, is_accepted) = match (accepted.iter().rfind(is_cluster), manifest.list_own(subject).find(is_cluster))
    {
        (Some(cluster), _) => (Cluster::read(cluster.clone())?, true),
        (None, Some(refused)) => (Cluster::read(refused.clone())?, false),
        (None, None) if call.name.is_some() => (api.get(CLUSTERS, &subject.1).await?, true),
        (None, None) => match find_existing(api, &subject.1, &accepted, &mut trials.report).await? {
            Some(cluster) => (cluster, true),
            None => return Ok(trials.report),
        },
    };
    let mut objects = Vec::new();
    if is_accepted {
        let question = own_objects::build_question(api, cluster.json.clone(), accepted, &mut trials.report).await?;
        if let Some(preview) = operator::ask(session, call, api, &cluster, question, &mut trials.report).await? {
            objects = preview.items("objects").to_vec();
            trials.try_objects(&cluster, &objects).await?;
            trials.try_changes(preview.items("changes")).await?;
        }
    } else {
        let message = "The cluster's objects were not tried, because its manifest is refused.";
        trials.report.add(
            Level::Unchecked,
            Topic::Admission,
            message,
            "Correct the manifest, and run this command again.",
        );
    }
    let mut report = trials.report;
    check_platform(&api.within(""), manifest, &cluster, &objects, &mut report).await?;
    if call.store {
        store::check(session, &cluster, &mut report).await?;
    } else if call.name.is_some() {
        store::offer(session, &cluster, &mut report);
    }
    Ok(report)
}

/// The cluster that the `dependants` name, and that the manifest lacks.
async fn find_existing(api: &Api, name: &str, dependants: &[Value], report: &mut Report) -> Result<Option<Cluster>> {
    let found = api.get(CLUSTERS, name).await;
    if !matches!(found, Err(Error::NotFound(_))) {
        return report.keep(Topic::Manifest, "The objects that name this cluster", found);
    }
    let message = format!("There is no PostgresCluster {name}, in the manifest or in the namespace {}.", api.namespace);
    for object in dependants {
        report.add_about(
            Level::Blocker,
            Topic::Manifest,
            &message,
            "Correct spec.clusterRef.",
            Some(admission::name(object)),
        );
    }
    Ok(None)
}

async fn check_platform(
    api: &Api,
    manifest: &Manifest,
    cluster: &Cluster,
    objects: &[Value],
    report: &mut Report,
) -> Result<()> {
    let everything = ListParams::default();
    let nodes = api.list(Kind("v1", "nodes"), &everything).await;
    let nodes = report.keep(Topic::Nodes, "The nodes", nodes)?;
    let zones = nodes.map_or(0, |nodes| nodes::judge(cluster, &nodes, report));
    let classes = api.list(CLASSES, &everything).await;
    if let Some(mut classes) = report.keep(Topic::Storage, "The storage classes", classes)? {
        classes.extend(manifest.list("StorageClass").cloned());
        storage::judge(&storage::list_uses(cluster, objects), &classes, zones, report);
    }
    check_attributes_classes(api, manifest, cluster, report).await
}

/// A dry run accepts a claim whose VolumeAttributesClass does not exist, and the claim then never gets a volume.
async fn check_attributes_classes(
    api: &Api,
    manifest: &Manifest,
    cluster: &Cluster,
    report: &mut Report,
) -> Result<()> {
    for (field, storage) in storage::list_storages(cluster) {
        let Some(name) = storage.volume_attributes_class_name.given() else { continue };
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
            report.add(
                Level::Blocker,
                Topic::Storage,
                &message,
                &format!("Create it, or correct {field}.volumeAttributesClassName."),
            );
        }
    }
    Ok(())
}
