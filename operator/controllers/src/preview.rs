//! `pgherd preview`: the objects that the operator would create for a cluster, made by the controllers' own builders. `kubectl pgherd check`
//! runs it in an operator's pod with that operator's flags, and sends the result through dry runs. It talks to nobody, and holds no secret.
//!
//! Plugins and operators of different releases work together, so the names in [`Question`] and [`Preview`] never change.

mod dependants;
mod jobs;
#[cfg(test)]
mod tests;

use std::{error::Error, io, process::ExitCode, sync::Arc};

use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ConfigMap, Pod, PodTemplateSpec, Service},
};
use kube::ResourceExt;
use pgherd_core::agent_api::InstanceConfig;
use pgherd_crds::{
    Backup, BackupSchedule, PostgresCluster, PostgresRole,
    names::{self, ROLE_PRIMARY, ROLE_REPLICA, keys},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::{
    connection_secret::SecretShape,
    kubernetes::{pins::build_pin_patch, register::build_lease},
    pod::ids::are_assigned,
    postgres_cluster::{
        build::{
            BuildInput, Live, Resources, build_resources,
            config_map::INSTANCE_JSON,
            pooler::PoolerResources,
            rbac::WorkloadRights,
            relay::RelayResources,
            secrets::{AppRole, build_app_secret, build_ca_secret, build_tls_secret},
        },
        execute::route::build_role_patch,
        monitoring::pod_monitor::build_pod_monitor,
        validate::{References, ValidatedCluster, validate_cluster},
    },
    settings::{OperatorArgs, Settings},
    telemetry::error_chain,
};

/// What the plugin has found in the manifest and in Kubernetes.
#[derive(Debug, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Question {
    /// As a dry run has returned it, with a UID, and with its status if it exists.
    cluster: PostgresCluster,
    #[serde(default)]
    schedules: Vec<BackupSchedule>,
    #[serde(default)]
    backups: Vec<Backup>,
    #[serde(default)]
    roles: Vec<PostgresRole>,
    /// The Backup of `bootstrap.recovery.from.backupRef`.
    backup: Option<Backup>,
    /// The cluster that this Backup was taken of.
    backup_cluster: Option<PostgresCluster>,
    stateful_set: Option<StatefulSet>,
    config_map: Option<ConfigMap>,
    #[serde(default)]
    services: Vec<Service>,
    #[serde(default)]
    pods: Vec<Pod>,
}

/// The answer.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct Preview {
    /// Why the operator would not work on this cluster, or on an object that names it.
    problems: Vec<String>,
    /// Settings that are valid, but have no effect.
    warnings: Vec<String>,
    /// What the operator creates, and the pods and claims that Kubernetes creates from that.
    objects: Vec<Value>,
    /// The merge patches of a failover, each with `apiVersion`, `kind`, `name`, `purpose` and `patch`.
    changes: Vec<Value>,
}

/// Reads a [`Question`] from standard input, and prints the [`Preview`].
///
/// # Errors
/// If the flags or the input can't be read.
pub fn run(args: OperatorArgs) -> Result<ExitCode, Box<dyn Error>> {
    let question = serde_path_to_error::deserialize(&mut serde_json::Deserializer::from_reader(io::stdin().lock()))?;
    serde_json::to_writer(io::stdout().lock(), &build_preview(&question, &Settings::load(args)?))?;
    Ok(ExitCode::SUCCESS)
}

fn build_preview(question: &Question, settings: &Settings) -> Preview {
    let mut preview = Preview::default();
    let namespace = question.cluster.namespace().unwrap_or_default();
    if !settings.namespaces.is_empty() && !settings.namespaces.contains(&namespace) {
        let problem = format!(
            "the operator does not watch the namespace {namespace}: add it to watch.namespaces in the Helm values"
        );
        preview.problems.push(problem);
    }
    let config = question.config_map.as_ref().and_then(|map| map.data.as_ref()?.get(INSTANCE_JSON));
    let live_config: Option<InstanceConfig> = config.and_then(|text| serde_json::from_str(text).ok());
    let references = References {
        backup: question.backup.clone().map(Arc::new),
        backup_cluster: question.backup_cluster.clone().map(Arc::new),
        has_incremental_schedule: live_config.as_ref().is_some_and(|config| config.wants_summaries),
        live_config,
        ..References::default()
    };
    match validate_cluster(&question.cluster, &references, &settings.postgres_images) {
        Ok(cluster) => {
            let built = add_cluster(&mut preview.objects, &cluster, question, settings);
            preview.problems.extend(built.err().map(|error| error_chain(&*error)));
            preview.problems.extend(jobs::add_jobs(&mut preview.objects, &cluster, question, settings).err());
            preview.warnings = cluster.list_warnings().into_iter().map(|warning| warning.message).collect();
            preview.changes = list_changes(&cluster, &question.pods);
        }
        Err(invalid) => preview.problems.extend(invalid.problems.iter().map(ToString::to_string)),
    }
    preview.problems.extend(dependants::list_problems(question));
    // A few builders leave the namespace to the request.
    preview.objects.iter_mut().for_each(|object| object["metadata"]["namespace"] = json!(namespace));
    preview
}

fn add_cluster(
    objects: &mut Vec<Value>,
    cluster: &ValidatedCluster,
    question: &Question,
    settings: &Settings,
) -> Result<(), Box<dyn Error>> {
    let live_set = question.stateful_set.as_ref();
    let live = Live {
        stateful_set: live_set,
        services: question.services.iter().cloned().map(Arc::new).collect(),
        are_ids_assigned: are_assigned(settings.assigned_ids, live_set, cluster.status.system_id.is_some()),
        awaits_drain: true,
        ..Live::default()
    };
    // Without `..`: a kind that is built and not shown must not compile.
    let Resources {
        account,
        role,
        role_binding,
        config_map,
        services,
        budgets,
        network_policy,
        relay_policy,
        poolers,
        relay,
        stateful_set,
    } = build_resources(&BuildInput {
        cluster,
        replicas: cluster.instances,
        protect_primary: cluster.instances > 1,
        restarted_at: None,
        pgherd_image: &settings.image,
        pooler_image: &settings.pooler_image,
        operator_namespace: &settings.pod_namespace,
        live_pod: live_set.and_then(|set| set.spec.as_ref()?.template.spec.as_ref()),
        live,
    })?;
    let (no_data, app) = (Default::default(), AppRole::new("placeholder".to_owned()));
    let secrets = [
        build_ca_secret(cluster, &no_data),
        build_tls_secret(cluster, &no_data),
        build_app_secret(cluster, &app, "", &SecretShape::default()),
    ];
    let lease = build_lease(&cluster.owner, &cluster.pods.labels, &cluster.timings)?;
    objects.extend(secrets.iter().map(|secret| json!(secret)));
    objects.extend([json!(lease), json!(account), json!(role), json!(role_binding), json!(config_map)]);
    objects.extend(services.iter().map(|service| json!(service)).chain(budgets.iter().map(|budget| json!(budget))));
    objects.extend(network_policy.iter().chain(&relay_policy).map(|policy| json!(policy)));
    objects.extend(cluster.monitoring.iter().filter(|it| it.pod_monitor).map(|_| json!(build_pod_monitor(cluster))));
    objects.push(json!(stateful_set));
    add_instance(objects, &stateful_set, &names::pod(&cluster.name, 0));
    for PoolerResources { target: _, deployment, rights, config_map, service, budget } in poolers {
        objects.extend(list_rights(&rights));
        objects.extend([json!(config_map), json!(service), json!(budget)]);
        objects.push(json!(deployment));
        let (owner, name) = (json!(deployment), format!("{}-check", deployment.name_any()));
        objects.extend(deployment.spec.map(|spec| build_pod(&spec.template, &name, &owner)));
    }
    objects.extend(relay.into_iter().flat_map(list_relay_objects));
    Ok(())
}

fn list_relay_objects(relay: RelayResources) -> Vec<Value> {
    let RelayResources { daemon_set, rights, services } = relay;
    let (owner, name) = (json!(daemon_set), format!("{}-check", daemon_set.name_any()));
    let pod = daemon_set.spec.map(|spec| build_pod(&spec.template, &name, &owner));
    list_rights(&rights)
        .into_iter()
        .chain([owner])
        .chain(services.iter().map(|service| json!(service)))
        .chain(pod)
        .collect()
}

fn list_rights(rights: &WorkloadRights) -> [Value; 3] {
    [json!(rights.account), json!(rights.role), json!(rights.role_binding)]
}

/// The claims and the pod that the StatefulSet's controller makes for one instance.
fn add_instance(objects: &mut Vec<Value>, set: &StatefulSet, name: &str) {
    let Some(spec) = &set.spec else { return };
    let mut pod = build_pod(&spec.template, name, &json!(set));
    pod["metadata"]["labels"][keys::POD_NAME] = json!(name);
    for template in spec.volume_claim_templates.iter().flatten() {
        let (mut claim, claim_name) = (json!(template), format!("{}-{name}", template.name_any()));
        claim["metadata"]["name"] = json!(claim_name);
        objects.push(claim);
        if let Some(volumes) = pod["spec"]["volumes"].as_array_mut() {
            volumes.push(json!({"name": template.name_any(), "persistentVolumeClaim": {"claimName": claim_name}}));
        }
    }
    objects.push(pod);
}

/// A pod as Kubernetes makes it from a template. Some policies refuse a pod without an owner, and any UID will do for a dry run.
fn build_pod(template: &PodTemplateSpec, name: &str, owner: &Value) -> Value {
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": template.metadata, "spec": template.spec});
    pod["metadata"]["name"] = json!(name);
    pod["metadata"]["ownerReferences"] = json!([{
        "apiVersion": owner["apiVersion"],
        "kind": if owner["kind"] == "Deployment" { json!("ReplicaSet") } else { owner["kind"].clone() },
        "name": owner["metadata"]["name"],
        "uid": uuid::Uuid::nil().to_string(),
        "controller": true,
    }]);
    pod
}

/// Each instance gets the other role, `-rw` selects one by name, and the Lease changes.
fn list_changes(cluster: &ValidatedCluster, pods: &[Pod]) -> Vec<Value> {
    let instances: Vec<&Pod> =
        pods.iter().filter(|pod| names::ordinal(&cluster.name, &pod.name_any()).is_some()).collect();
    let Some(first) = instances.first() else { return Vec::new() };
    let change = |version: &str, kind: &str, name: String, purpose: &str, patch: Value| json!({"apiVersion": version, "kind": kind, "name": name, "purpose": purpose, "patch": patch});
    let relabel = |pod: &&Pod| {
        let is_primary = pod.labels().get(keys::ROLE).is_some_and(|role| role == ROLE_PRIMARY);
        let patch = build_role_patch(
            &pod.uid().unwrap_or_default(),
            Some(if is_primary { ROLE_REPLICA } else { ROLE_PRIMARY }),
        );
        change("v1", "Pod", pod.name_any(), "the role label", patch)
    };
    let pin = build_pin_patch(ROLE_PRIMARY, Some(&first.name_any()));
    let holder = json!({"spec": {"holderIdentity": first.name_any()}});
    let others = [
        change("v1", "Service", names::rw_service(&cluster.name), "the selector", pin),
        change("coordination.k8s.io/v1", "Lease", cluster.name.clone(), "the holder", holder),
    ];
    instances.iter().map(relabel).chain(others).collect()
}
