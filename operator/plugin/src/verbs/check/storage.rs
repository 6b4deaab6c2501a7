//! Judges the storage classes of a cluster: whether they exist, can grow, and keep deleted volumes. Pure.

use pgherd_crds::v1alpha1::postgres_cluster::Storage;
use serde_json::Value;

use super::report::{Level, Report, Topic};
use crate::{
    json::Fields,
    objects::{Cluster, Text},
};

const DEFAULT_CLASS: &str = "storageclass.kubernetes.io/is-default-class";

/// A kind of volume that the cluster needs.
pub(super) struct Use<'a> {
    /// The field that names its class.
    field: String,
    /// None for the default class.
    class: Option<&'a str>,
    purpose: Purpose,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Purpose {
    Instance,
    /// The same with `autoGrow`.
    GrowingInstance,
    TestRestore,
}

/// Each with its field, as messages name it.
pub(super) fn list_storages(cluster: &Cluster) -> impl Iterator<Item = (&'static str, &Storage)> {
    let wal = cluster.spec.wal_storage.iter().map(|storage| ("spec.walStorage", storage));
    [("spec.storage", &cluster.spec.storage)].into_iter().chain(wal)
}

/// `objects` are those of the operator, which has chosen the class for test restores.
pub(super) fn list_uses<'a>(cluster: &'a Cluster, objects: &'a [Value]) -> Vec<Use<'a>> {
    let of_instances = list_storages(cluster).map(|(field, storage)| {
        let purpose = if storage.auto_grow.is_none() { Purpose::Instance } else { Purpose::GrowingInstance };
        Use { field: format!("{field}.storageClassName"), class: storage.storage_class_name.given(), purpose }
    });
    let volumes = objects.iter().filter(|object| object["kind"] == "Pod").flat_map(|pod| pod.items("spec.volumes"));
    let of_jobs = volumes.filter(|volume| volume["ephemeral"].is_object()).map(|volume| Use {
        field: "verify.storageClassName of the BackupSchedule".to_owned(),
        class: volume.given("ephemeral.volumeClaimTemplate.spec.storageClassName"),
        purpose: Purpose::TestRestore,
    });
    of_instances.chain(of_jobs).collect()
}

/// `zones` is the number of zones in which the instances can run.
pub(super) fn judge(uses: &[Use<'_>], classes: &[Value], zones: usize, report: &mut Report) {
    for wanted in uses {
        // Of several default classes, Kubernetes takes the newest.
        let defaults = classes.iter().filter(|class| class.at("metadata.annotations")[DEFAULT_CLASS] == "true");
        let found = match wanted.class {
            Some(name) => classes.iter().find(|class| class.name() == name),
            None => defaults.max_by_key(|class| class.text("metadata.creationTimestamp")),
        };
        match found {
            Some(class) => judge_class(wanted, class, zones, report),
            None => {
                let message = wanted.class.map_or("There is no default StorageClass.".to_owned(), |name| {
                    format!("The StorageClass {name} does not exist.")
                });
                let known: Vec<&str> = classes.iter().map(Fields::name).collect();
                let fix = match known.as_slice() {
                    [] => format!("Create a class, and name it in {}.", wanted.field),
                    _ => format!("Set {} to one of: {}.", wanted.field, known.join(", ")),
                };
                report.add(Level::Blocker, Topic::Storage, &message, &fix);
            }
        }
    }
}

fn judge_class(wanted: &Use<'_>, class: &Value, zones: usize, report: &mut Report) {
    let (field, keeps) = (&wanted.field, class["reclaimPolicy"] == "Retain");
    let mut add = |level, words: &str, fix: &str| {
        report.add(level, Topic::Storage, &format!("The StorageClass {} {words}.", class.name()), fix);
    };
    if wanted.purpose == Purpose::TestRestore {
        if keeps {
            let fix = format!("Set {field} to a class with reclaimPolicy: Delete.");
            add(Level::Warning, "keeps deleted volumes, so each test restore leaves an emptied volume behind", &fix);
        }
        return;
    }
    let choose_growing = format!("Set {field} to a class with allowVolumeExpansion: true.");
    match (class["allowVolumeExpansion"] == true, wanted.purpose) {
        (true, _) => add(Level::Fine, "can grow its volumes", ""),
        (false, Purpose::GrowingInstance) => {
            add(Level::Blocker, "can't grow its volumes, so autoGrow would not work", &choose_growing)
        }
        (false, _) => add(Level::Warning, "can't grow its volumes", &choose_growing),
    }
    match keeps {
        true => add(
            Level::Warning,
            "keeps deleted volumes with their data, also those of replaced replicas and of temporary copies",
            "Delete released volumes yourself. For temporary copies, set verify.storageClassName in the BackupSchedule.",
        ),
        false => add(Level::Fine, "deletes a volume together with its claim", ""),
    }
    if zones > 1 && class["volumeBindingMode"] != "WaitForFirstConsumer" {
        let fix = format!("Set {field} to a class with volumeBindingMode: WaitForFirstConsumer.");
        add(Level::Warning, "chooses a volume's zone before the pod is placed, which can defeat the spreading", &fix);
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::tests::typed;

    fn find(storage: &Value, objects: &[Value], zones: usize) -> Vec<(Level, String)> {
        let classes = [
            json!({"metadata": {"name": "kept"}, "reclaimPolicy": "Retain"}),
            json!({"metadata": {"name": "good", "annotations": {DEFAULT_CLASS: "true"}}, "allowVolumeExpansion": true,
                "volumeBindingMode": "WaitForFirstConsumer"}),
        ];
        let cluster = json!({"spec": {"storage": storage}});
        let mut report = Report::new("shop", "web");
        judge(&list_uses(typed(&cluster), objects), &classes, zones, &mut report);
        report.findings.into_iter().filter(|it| it.level != Level::Fine).map(|it| (it.level, it.message)).collect()
    }

    #[test]
    fn a_class_is_judged_by_what_the_cluster_needs_of_it() {
        assert_eq!(find(&json!({"autoGrow": {}}), &[], 3), []);
        assert_eq!(
            find(&json!({"storageClassName": "fast"}), &[], 1),
            [(Level::Blocker, "The StorageClass fast does not exist.".to_owned())]
        );
        let levels =
            |storage, zones| find(&storage, &[], zones).into_iter().map(|(level, _)| level).collect::<Vec<_>>();
        assert_eq!(levels(json!({"storageClassName": "kept"}), 1), [Level::Warning; 2]);
        assert_eq!(
            levels(json!({"storageClassName": "kept", "autoGrow": {}}), 2),
            [Level::Blocker, Level::Warning, Level::Warning]
        );
        let scratch = json!({"ephemeral": {"volumeClaimTemplate": {"spec": {"storageClassName": "kept"}}}});
        let found = find(&json!({}), &[json!({"kind": "Pod", "spec": {"volumes": [scratch]}})], 1);
        assert!(found.len() == 1 && found[0].1.contains("each test restore"), "{found:?}");
    }
}
