//! Translates a Cluster with the objects that belong to it. This file has the fields about pods, volumes and the network.

use pgherd_crds::names::{MAX_CLUSTER_LENGTH, keys};
use serde_json::{Value, json};

use super::{
    Start, backups,
    passwords::{self, PasswordCopy},
    postgresql, roles,
    source::{Field, FieldVerdict, Kind, Source, push, set},
    tls,
};
use crate::json::Fields;

const SAME: &[&str] = &[
    "instances",
    "resources",
    "inheritedMetadata.labels",
    "inheritedMetadata.annotations",
    "priorityClassName",
    "topologySpreadConstraints",
    "imagePullSecrets",
    "affinity.nodeAffinity",
];
const RENAMED: &[(&str, &str)] = &[
    ("affinity.nodeSelector", "nodeSelector"),
    ("affinity.tolerations", "tolerations"),
    ("affinity.additionalPodAffinity", "affinity.podAffinity"),
    ("serviceAccountTemplate.metadata.annotations", "serviceAccount.annotations"),
    ("certificates.serverAltDNSNames", "tls.altNames"),
    ("certificates.clientCASecret", "tls.clientCaSecretRef.name"),
    ("monitoring.enablePodMonitor", "monitoring.podMonitor"),
];
/// The later of two fields with the same meaning wins.
const OF_VOLUMES: &[(&str, &str)] = &[
    ("pvcTemplate.resources.requests.storage", "size"),
    ("size", "size"),
    ("pvcTemplate.storageClassName", "storageClassName"),
    ("storageClass", "storageClassName"),
    ("pvcTemplate.volumeAttributesClassName", "volumeAttributesClassName"),
];
const EACH_NODE: &str = "kubernetes.io/hostname";

/// The PostgresCluster comes first in the result.
pub(super) fn convert(source: &Source, all: &[Source], suffix: &str, start: Start) -> (Vec<Value>, Vec<PasswordCopy>) {
    let (old, name) = (source.spec(), format!("{}-{suffix}", source.document.name()));
    if all.iter().any(|other| {
        other.kind == Kind::Cluster && other.namespace == source.namespace && other.document.name() == name
    }) {
        source
            .root()
            .note(FieldVerdict::NeedsYou, format!("Another Cluster is called {name}. Choose another --suffix."));
    }
    if name.len() > MAX_CLUSTER_LENGTH {
        source.root().note(
            FieldVerdict::NeedsYou,
            format!("Shorten the name {name} to {MAX_CLUSTER_LENGTH} characters, in all objects."),
        );
    }
    // CloudNativePG always serves metrics.
    let mut spec = json!({"instances": 1, "monitoring": {}});
    old.copy(&mut spec, SAME);
    old.rename(&mut spec, RENAMED);
    for volume in ["storage", "walStorage"] {
        let mut new = Value::Null;
        old.get(volume).rename(&mut new, OF_VOLUMES);
        set(&mut spec, volume, new);
    }
    convert_availability(&old, &mut spec);
    convert_placement(&old, &mut spec, &name);
    convert_references(&old, &mut spec, &name);
    postgresql::convert(source, all, &mut spec);
    for pooler in source.list_related(all, Kind::Pooler) {
        convert_pooler(&pooler.spec(), &mut spec, &name);
    }
    let needs_tls = start == Start::Empty || tls::keep_clients(&old, &mut spec);
    let about_tls = match needs_tls {
        true => ", and need TLS unless you set tls.mode: Optional.",
        false => ". They need no TLS, as before. Remove tls.mode once all of them use it.",
    };
    source.root().note(FieldVerdict::Differs, format!("Clients connect to {name}-rw or {name}-ro{about_tls}"));
    source.root().note(FieldVerdict::Differs, "Metrics have other names, without the prefix cnpg_.");
    let application = roles::convert(source, all, &mut spec, &name, start);
    let (scripts, copies) = if start == Start::Empty {
        source.root().note(
            FieldVerdict::Differs,
            format!("{name} starts empty. Bring the data over with --follow, or with spec.migration."),
        );
        (roles::convert_initdb(source, &mut spec, &name, application.database), Vec::new())
    } else {
        (None, follow(source, &mut spec, &name, application.owner, start))
    };
    let schedules = backups::convert(source, all, &mut spec, &name, suffix);
    let cluster = source.build_object("PostgresCluster", &name, spec);
    ([cluster].into_iter().chain(scripts).chain(schedules).collect(), copies)
}

/// Makes the new cluster a standby of the old one, whose data already has all that its bootstrap made.
fn follow(source: &Source, spec: &mut Value, name: &str, owner: &str, start: Start) -> Vec<PasswordCopy> {
    let (old, secret) = (source.document.name(), format!("{name}-source"));
    source.spec().get("bootstrap").take();
    set(
        spec,
        "bootstrap.recovery",
        json!({"from": {"connectionSecretRef": {"name": secret}}, "target": {"standby": {}}}),
    );
    let copies = passwords::keep(source, spec, name, owner);
    if start == Start::Follow {
        let login = format!(
            "Create the Secret {secret}, with the uri of a replication login at {old}-rw, and the ca.crt of {old}-ca. Or let \
             kubectl pgherd move-in create all Secrets."
        );
        source.root().note(FieldVerdict::NeedsYou, login);
        for PasswordCopy { role, from, to } in &copies {
            let advice = format!(
                "Copy the key password of the Secret {from} into a new Secret {to}, so that the role {role} keeps it. \
                 CloudNativePG deletes {from} together with the Cluster."
            );
            source.root().note(FieldVerdict::NeedsYou, advice);
        }
    }
    copies
}

fn convert_availability(old: &Field<'_>, spec: &mut Value) {
    // A cluster that was once a replica keeps this field after its promotion.
    if old.value.at("replica.enabled") == false {
        old.get("replica").take();
    }
    if old.get("enablePDB").take_if(false) {
        set(spec, "disruptionBudget", "None");
    }
    if old.get("primaryUpdateStrategy").take_if("supervised") {
        set(spec, "updates.strategy", "Supervised");
    }
    if old.value.number("failoverDelay") > Some(0) {
        set(spec, "failover.delay", format!("{}s", old.get("failoverDelay").take()));
    }
    let synchronous = old.get("postgresql.synchronous");
    if synchronous.value.is_object() {
        set(
            spec,
            "synchronous.mode",
            if synchronous.get("dataDurability").take_if("preferred") { "Preferred" } else { "Required" },
        );
        synchronous.rename(spec, &[("number", "synchronous.replicas")]);
    } else if old.value.number("maxSyncReplicas") > Some(0) {
        // CloudNativePG goes below the minimum when too few replicas are ready.
        old.get("minSyncReplicas").take();
        set(spec, "synchronous", json!({"mode": "Preferred", "replicas": old.get("maxSyncReplicas").take()}));
    }
}

fn convert_placement(old: &Field<'_>, spec: &mut Value, name: &str) {
    let key = old.get("affinity.topologyKey").take_text().unwrap_or(EACH_NODE);
    let labels = json!({keys::CLUSTER: name});
    let term = json!({"topologyKey": key, "labelSelector": {"matchLabels": labels}});
    let is_enabled = old.value.at("affinity.enablePodAntiAffinity") != false;
    if is_enabled && old.get("affinity.podAntiAffinityType").take_if("required") {
        push(spec, "affinity.podAntiAffinity.requiredDuringSchedulingIgnoredDuringExecution", term);
    } else if is_enabled && (key != EACH_NODE || spec.get("affinity").is_some()) {
        // Any affinity replaces pgherd's default, which prefers different nodes.
        push(
            spec,
            "affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution",
            json!({"weight": 100, "podAffinityTerm": term}),
        );
    }
    for field in [old.get("topologySpreadConstraints"), old.get("affinity.additionalPodAffinity")] {
        if field.value.to_string().contains("cnpg.io/") {
            field.refuse(format!(
                "It selects the pods of CloudNativePG. The new pods have the label pgherd.dev/cluster: {name}."
            ));
        }
    }
}

/// The fields that name Secrets and ConfigMaps.
fn convert_references(old: &Field<'_>, spec: &mut Value, name: &str) {
    for variable in old.get("env").items() {
        let mut new = json!({});
        variable.copy(&mut new, &["name"]);
        set(&mut new, "value", variable.get("value").take());
        variable
            .get("valueFrom")
            .copy(&mut new, &["secretKeyRef.name", "secretKeyRef.key", "configMapKeyRef.name", "configMapKeyRef.key"]);
        if ["POD_", "PG", "AWS_"].iter().any(|prefix| new.text("name").starts_with(prefix)) {
            variable.refuse("pgherd reserves the names that begin with POD_, PG or AWS_. Set a region in backup.objectStore.region.");
        } else {
            push(spec, "env", new);
        }
    }
    for queries in old.get("monitoring.customQueriesConfigMap").items() {
        let reference = queries.take();
        if reference["name"] == "cnpg-default-monitoring" {
            queries.note(FieldVerdict::NotNeeded, "");
        } else {
            push(spec, "monitoring.queries", json!({"configMapKeyRef": reference}));
        }
    }
    let certificate = old.get("certificates.serverTLSSecret");
    if let Some(secret) = certificate.take_text() {
        set(spec, "tls.secretRef.name", secret);
        old.get("certificates.serverCASecret").take_if(secret);
        certificate.note(
            FieldVerdict::NeedsYou,
            format!("Add the new Services, such as {name}-rw, to the names of this certificate."),
        );
    }
}

fn convert_pooler(old: &Field<'_>, spec: &mut Value, name: &str) {
    let (field, service) =
        if old.get("type").take_if("ro") { ("replicaPooler", "pooler-ro") } else { ("pooler", "pooler") };
    if spec.get(field).is_some() || old.value["type"] == "r" {
        return old.refuse(
            "A cluster has one pooler for its primary, and one for its replicas. Send these clients to one of them.",
        );
    }
    let mode = old.get("pgbouncer.poolMode");
    mode.take_if("session");
    let mut new = json!({"instances": 1, "mode": if mode.take_if("transaction") { "Transaction" } else { "Session" }});
    old.rename(&mut new, &[("instances", "instances"), ("pgbouncer.image", "image")]);
    for (key, parameter) in old.get("pgbouncer.parameters").entries() {
        if key.starts_with("auth_") || key.contains("_tls_") {
            parameter.refuse("pgherd sets the pooler's authentication and TLS itself.");
        } else {
            new["parameters"][key] = parameter.take();
        }
    }
    for container in old.get("template.spec.containers").items() {
        if container.get("name").take_if("pgbouncer") {
            container.copy(&mut new, &["image", "resources"]);
        }
    }
    old.note(FieldVerdict::Differs, format!("Its clients connect to {name}-{service}."));
    set(spec, field, new);
}
