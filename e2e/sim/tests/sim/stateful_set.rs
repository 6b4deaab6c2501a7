//! The StatefulSet controller with the policies `Parallel` and `OnDelete`, a quota that may refuse its pods, and the claims: each gets a
//! volume when its pod gets a node, and takes it along when it goes.

use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    claims::is_going,
    commits::excuse_volume,
    control::{delete_pod, key, run_pod, second},
    random::mix,
    store::{name_of, ordinal_of},
    trace::note,
    world::World,
};

pub(crate) const CLAIMS: &str = "persistentvolumeclaims";
/// What a claim without a class gets.
pub(crate) const DEFAULT_CLASS: &str = "standard";
/// A claim of this class never gets a volume.
pub(crate) const MISSING_CLASS: &str = "missing";

/// Never ends.
pub(crate) async fn run_stateful_sets(world: Arc<World>) {
    while !world.is_stopping() {
        sleep(Duration::from_millis(world.random.between(100, 300))).await;
        if world.api.trouble().down {
            continue;
        }
        remove_claims(&world);
        let Some(set) = world.api.get("statefulsets", "web", "shop") else { continue };
        if set["status"]["observedGeneration"] == set["metadata"]["generation"] {
            keep_pods(&world, &set);
            continue;
        }
        let revision = format!("shop-{:x}", mix(&set["spec"]["template"].to_string()));
        let status =
            json!({"replicas": 0, "observedGeneration": set["metadata"]["generation"], "updateRevision": revision});
        world
            .api
            .edit(|objects| objects.patch(key("statefulsets", "shop"), json!({"status": status}), false, true, ""));
    }
}

fn keep_pods(world: &Arc<World>, set: &Value) {
    let replicas = u32::try_from(set["spec"]["replicas"].as_u64().unwrap_or(0)).unwrap();
    let templates = set["spec"]["volumeClaimTemplates"].as_array().unwrap();
    let pods = world
        .api
        .pick("pods", |pod| Some((name_of(pod).to_owned(), claims_of(pod).len(), pod["status"]["phase"] == "Pending")));
    for name in (0..replicas).map(|ordinal| format!("shop-{ordinal}")) {
        match pods.iter().find(|(known, ..)| *known == name) {
            None if create_claims(world, templates, &name) => create_pod(world, set, templates, &name),
            // The real one tries to add the volume to the pod, is refused, and ends its reconcile.
            Some((_, claims, _)) if *claims < templates.len() => return,
            Some((_, _, true)) => _ = create_claims(world, templates, &name),
            _ => {}
        }
    }
    for (name, ..) in pods.iter().filter(|(name, ..)| ordinal_of(name) >= replicas) {
        delete_pod(world, name);
    }
}

/// The names of the claims that a pod mounts.
pub(crate) fn claims_of(pod: &Value) -> Vec<&str> {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str()).collect()
}

/// Makes those that are missing. False while one is being deleted.
fn create_claims(world: &World, templates: &[Value], pod: &str) -> bool {
    templates.iter().all(|template| {
        let name = format!("{}-{pod}", name_of(template));
        if let Some(claim) = world.api.get(CLAIMS, "web", &name) {
            return !is_going(&claim);
        }
        let mut claim = template.clone();
        claim["status"] = json!({"phase": "Pending"});
        if claim["spec"]["storageClassName"].is_null() {
            claim["spec"]["storageClassName"] = json!(DEFAULT_CLASS);
        }
        note(format!("claim {name} is made, of class {}", claim["spec"]["storageClassName"]));
        world.api.edit(|objects| objects.create(key(CLAIMS, &name), claim, &second()));
        true
    })
}

/// A simulated pod has only a part of its template. The checks also look for what the change `Additions` puts there.
fn copy_additions(template: &Value, pod: &mut Value) {
    let find = |list: &Value, name: &str| list.as_array()?.iter().find(|entry| entry["name"] == name).cloned();
    if let Some(container) = find(&template["initContainers"], "extension-vector") {
        pod["initContainers"] = json!([container]);
    }
    if let Some(variable) = find(&template["containers"][0]["env"], "TZ") {
        pod["containers"][0]["env"] = json!([variable]);
    }
}

fn create_pod(world: &Arc<World>, set: &Value, templates: &[Value], name: &str) {
    let uid = &set["metadata"]["uid"];
    if world.quota_refuses.load(Ordering::SeqCst) {
        let event = json!({"apiVersion": "v1", "kind": "Event", "reason": "FailedCreate", "involvedObject": {"uid": uid},
            "message": format!("pods \"{name}\" is forbidden: exceeded quota")});
        world.api.edit(|objects| objects.create(key("events", uid.as_str().unwrap()), event, &second()));
        return;
    }
    let template = &set["spec"]["template"];
    let mut labels = template["metadata"]["labels"].clone();
    labels["statefulset.kubernetes.io/pod-name"] = json!(name);
    labels["controller-revision-hash"] = set["status"]["updateRevision"].clone();
    let mount =
        |volume: &str| json!({"name": volume, "persistentVolumeClaim": {"claimName": format!("{volume}-{name}")}});
    let volumes: Vec<Value> = templates.iter().map(name_of).map(mount).collect();
    let container = json!({"name": "postgres", "image": template["spec"]["containers"][0]["image"]});
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod",
        "metadata": {"labels": labels, "ownerReferences": [{"apiVersion": "apps/v1", "kind": "StatefulSet",
            "name": "shop", "uid": uid, "controller": true}]},
        "spec": {"containers": [container], "volumes": volumes}, "status": {"phase": "Pending"}});
    copy_additions(&template["spec"], &mut pod["spec"]);
    let (_, made) = world.api.edit(|objects| objects.create(key("pods", name), pod, &second()));
    let uid = made["metadata"]["uid"].as_str().unwrap_or_default().to_owned();
    note(format!("pod {name} is made ({uid})"));
    tokio::spawn(run_pod(Arc::clone(world), name.to_owned(), uid, ordinal_of(name)));
}

/// Gives all claims of a pod their volumes; false if one can't have any.
pub(crate) fn bind_claims(world: &World, pod: &Value) -> bool {
    let is_usable = |claim: &Value| !is_going(claim) && claim["spec"]["storageClassName"] != MISSING_CLASS;
    let claims = claims_of(pod).into_iter().map(|name| world.api.get(CLAIMS, "web", name).filter(is_usable));
    let Some(claims) = claims.collect::<Option<Vec<Value>>>() else { return false };
    for claim in claims {
        let (name, size) = (name_of(&claim), &claim["spec"]["resources"]["requests"]["storage"]);
        world.volume(ordinal_of(name)).provide(name, size.as_str().unwrap());
        let volume = format!("pvc-{}", claim["metadata"]["uid"].as_str().unwrap());
        let bound =
            json!({"spec": {"volumeName": volume}, "status": {"phase": "Bound", "capacity": {"storage": size}}});
        world.api.edit(|objects| objects.patch(key(CLAIMS, name), bound, false, false, ""));
    }
    true
}

/// A deleted claim goes once no pod on a node uses it.
fn remove_claims(world: &World) {
    for name in world.api.pick(CLAIMS, |claim| is_going(claim).then(|| name_of(claim).to_owned())) {
        let uses = |pod: &Value| !pod["spec"]["nodeName"].is_null() && claims_of(pod).contains(&name.as_str());
        let is_mounted = world.running().iter().any(|instance| ordinal_of(&instance.pod) == ordinal_of(&name));
        if !is_mounted && !world.api.list("pods").iter().any(uses) {
            note(format!("claim {name} goes, and its volume"));
            if world.commits.deleted_claims.lock().unwrap().remove(&ordinal_of(&name)) {
                excuse_volume(world, ordinal_of(&name));
            }
            world.volume(ordinal_of(&name)).remove(&name);
            world.api.edit(|objects| objects.delete(&key(CLAIMS, &name)));
        }
    }
}
