//! The volume claims of an instance. A StatefulSet's claim templates can't be changed, so a live one keeps what it has until it is replaced.

use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{PersistentVolumeClaim, PersistentVolumeClaimSpec, VolumeResourceRequirements},
    },
    apimachinery::pkg::api::resource::Quantity,
};
use kube::{ResourceExt, api::ObjectMeta};
use pgherd_crds::names::keys;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::{
    pod::{
        claims::{ClaimSettings, VolumeKind},
        tracking::inherit_untracked,
    },
    postgres_cluster::{
        build::labels,
        validate::{ValidatedCluster, ValidatedStorage},
    },
};

/// The volumes that an instance is to have.
pub fn wanted_volumes(cluster: &ValidatedCluster) -> impl Iterator<Item = (VolumeKind, &ValidatedStorage)> {
    let of_wal = cluster.wal_storage.as_ref().map(|storage| (VolumeKind::Wal, storage));
    [(VolumeKind::Data, &cluster.storage)].into_iter().chain(of_wal)
}

/// The templates of a new StatefulSet.
#[must_use]
pub fn build_claim_templates(cluster: &ValidatedCluster) -> Vec<PersistentVolumeClaim> {
    let build = |(kind, storage): (VolumeKind, &ValidatedStorage)| {
        let metadata = build_claim_metadata(cluster, kind, &storage.claims);
        let size = Quantity(storage.size.clone());
        PersistentVolumeClaim {
            metadata,
            spec: Some(PersistentVolumeClaimSpec {
                access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
                storage_class_name: storage.class.clone(),
                volume_attributes_class_name: storage.claims.attributes_class.clone(),
                resources: Some(VolumeResourceRequirements {
                    requests: Some([("storage".to_owned(), size)].into()),
                    limits: None,
                }),
                ..PersistentVolumeClaimSpec::default()
            }),
            status: None,
        }
    };
    wanted_volumes(cluster).map(build).collect()
}

/// The keys that the spec has put on a claim. The claim keeps this list, so that a key can be removed when it leaves the spec.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ClaimKeys {
    pub labels: Vec<String>,
    pub annotations: Vec<String>,
}

impl ClaimKeys {
    /// Empty if the claim has no readable list.
    #[must_use]
    pub fn of(claim: &PersistentVolumeClaim) -> Self {
        claim.annotations().get(keys::CLAIM_KEYS).and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default()
    }
}

fn build_claim_metadata(cluster: &ValidatedCluster, kind: VolumeKind, settings: &ClaimSettings) -> ObjectMeta {
    let mut extras = cluster.pods.clone();
    extras.labels.extend(settings.labels.clone());
    extras.annotations.extend(settings.annotations.clone());
    let noted = ClaimKeys {
        labels: settings.labels.keys().cloned().collect(),
        annotations: settings.annotations.keys().cloned().collect(),
    };
    if noted != ClaimKeys::default() {
        extras.annotations.insert(keys::CLAIM_KEYS.to_owned(), json!(noted).to_string());
    }
    let labels = Some(labels(&cluster.name));
    let mut metadata = ObjectMeta { name: Some(kind.name().to_owned()), labels, ..ObjectMeta::default() };
    inherit_untracked(&mut metadata, &extras);
    metadata
}

/// Makes what was built one that the live StatefulSet can be changed to: with its claim templates, and without a mount that they have no volume for.
pub fn keep_claim_templates(built: &mut StatefulSet, live: Option<&StatefulSet>) {
    let (Some(built), Some(live)) = (built.spec.as_mut(), live) else { return };
    let live: Vec<PersistentVolumeClaim> = templates(live).map(without_defaults).collect();
    if live.iter().all(|claim| claim.metadata.name.as_deref() != Some(VolumeKind::Wal.name())) {
        for container in built.template.spec.iter_mut().flat_map(|pod| &mut pod.containers) {
            container
                .volume_mounts
                .iter_mut()
                .for_each(|mounts| mounts.retain(|mount| mount.name != VolumeKind::Wal.name()));
        }
    }
    built.volume_claim_templates = Some(live);
}

/// Whether a StatefulSet gives new pods the volumes that they are to have.
#[must_use]
pub fn gives_wanted_volumes(set: &StatefulSet, cluster: &ValidatedCluster) -> bool {
    let is_as_wanted = |(kind, storage): (VolumeKind, &ValidatedStorage)| {
        let template = templates(set).find(|claim| claim.metadata.name.as_deref() == Some(kind.name()));
        let class = |template: &PersistentVolumeClaim| template.spec.as_ref()?.storage_class_name.clone();
        template.is_some_and(|template| storage.class.is_none() || storage.class == class(template))
    };
    templates(set).count() == wanted_volumes(cluster).count() && wanted_volumes(cluster).all(is_as_wanted)
}

fn templates(set: &StatefulSet) -> impl Iterator<Item = &PersistentVolumeClaim> {
    set.spec.iter().flat_map(|spec| spec.volume_claim_templates.iter().flatten())
}

/// What was applied of it: the API server has filled in the rest.
fn without_defaults(live: &PersistentVolumeClaim) -> PersistentVolumeClaim {
    let spec = live.spec.as_ref().map(|spec| PersistentVolumeClaimSpec {
        access_modes: spec.access_modes.clone(),
        storage_class_name: spec.storage_class_name.clone(),
        volume_attributes_class_name: spec.volume_attributes_class_name.clone(),
        resources: spec.resources.clone(),
        ..PersistentVolumeClaimSpec::default()
    });
    let metadata = ObjectMeta {
        name: Some(live.name_any()),
        labels: live.metadata.labels.clone(),
        annotations: live.metadata.annotations.clone(),
        ..ObjectMeta::default()
    };
    PersistentVolumeClaim { metadata, spec, status: None }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::{
        build::{BuildInput, build_resources},
        test_support::validated,
    };

    fn build(spec: &str, live: Option<&StatefulSet>) -> StatefulSet {
        let input = BuildInput {
            cluster: &validated(&format!("{{instances: 1, {spec}}}")),
            replicas: 1,
            protect_primary: false,
            restarted_at: None,
            pgherd_image: "registry/pgherd:dev",
            pooler_image: "registry/pgbouncer",
            operator_namespace: "pgherd-system",
            live_pod: None,
            live: Default::default(),
        };
        let mut built = build_resources(&input).unwrap().stateful_set;
        keep_claim_templates(&mut built, live);
        built
    }

    fn mounts_wal(set: &StatefulSet) -> bool {
        let pod = set.spec.as_ref().unwrap().template.spec.as_ref().unwrap();
        pod.containers[0].volume_mounts.iter().flatten().any(|mount| mount.name == "wal")
    }

    #[test]
    fn a_live_stateful_set_keeps_its_templates_and_a_new_one_has_what_is_wanted() {
        let before = "storage: {size: 10Gi}";
        let after = "storage: {size: 20Gi, storageClassName: fast}, walStorage: {size: 2Gi}, inheritedMetadata: {labels: {team: web}}";
        let live = build(before, None);
        let changed = build(after, Some(&live));
        assert_eq!(
            changed.spec.as_ref().unwrap().volume_claim_templates,
            live.spec.as_ref().unwrap().volume_claim_templates
        );
        assert!(!mounts_wal(&changed));
        let new = build(after, None);
        let names: Vec<String> = templates(&new).map(ResourceExt::name_any).collect();
        assert!(mounts_wal(&new) && names == ["data", "wal"]);
        assert!(templates(&new).all(|claim| claim.labels()["team"] == "web"));
        // What the API server fills in changes nothing.
        let mut filled = new.clone();
        for claim in filled.spec.as_mut().unwrap().volume_claim_templates.iter_mut().flatten() {
            claim.spec.as_mut().unwrap().volume_mode = Some("Filesystem".to_owned());
        }
        assert_eq!(build(after, Some(&filled)), new);
    }

    #[test]
    fn a_stateful_set_is_replaced_for_another_class_or_volume_and_not_for_a_size() {
        let gives = |live: &str, wanted: &str| {
            gives_wanted_volumes(&build(live, None), &validated(&format!("{{instances: 1, {wanted}}}")))
        };
        let fast = "storage: {size: 1Gi, storageClassName: fast}";
        assert!(gives(fast, "storage: {size: 5Gi, storageClassName: fast}"));
        assert!(gives(fast, "storage: {size: 1Gi}"), "volumes keep their class");
        assert!(!gives(fast, "storage: {size: 1Gi, storageClassName: slow}"));
        assert!(!gives(fast, &format!("{fast}, walStorage: {{size: 1Gi}}")));
        assert!(!gives(&format!("{fast}, walStorage: {{size: 1Gi}}"), fast), "it was put back");
    }
}
