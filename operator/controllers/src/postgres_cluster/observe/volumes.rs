//! Volumes that an instance has and that it should have.

use std::collections::{BTreeMap, BTreeSet};

use k8s_openapi::api::core::v1::{PersistentVolumeClaim, Pod};
use kube::ResourceExt;
use pgherd_core::quantity::parse_bytes;

use super::ObservedPod;
use crate::{
    pod::claims::{ClaimName, VolumeKind, is_of_kind},
    postgres_cluster::{build::stateful_set::claims::wanted_volumes, validate::ValidatedCluster},
};

/// Other volumes than it has, which it gets with a new pod.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct VolumeChange {
    /// Claims that go: those of another storage class or that are being deleted, and all others if one of these has a volume.
    pub replaced: Vec<VolumeClaim>,
    /// It has a volume less than it should, or one more.
    pub other_mounts: bool,
    /// One of its claims has no volume, which may be why it finds no node.
    pub is_unbound: bool,
    /// Claims that are being deleted. Only the pod still holds their volumes.
    pub deleted: Vec<DeletedClaim>,
}

/// A claim that is being deleted, and that has a volume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeletedClaim {
    pub name: String,
    /// The name of its PersistentVolume.
    pub volume: String,
}

impl DeletedClaim {
    /// None for a claim that stays, or that has no volume to lose.
    #[must_use]
    pub fn of(claim: &PersistentVolumeClaim) -> Option<Self> {
        claim.metadata.deletion_timestamp.as_ref()?;
        Some(Self { name: claim.name_any(), volume: claim.spec.as_ref()?.volume_name.clone()? })
    }
}

/// A volume claim as it was seen.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct VolumeClaim {
    pub name: String,
    pub uid: String,
    /// The resourceVersion at which it had no volume.
    pub unbound_at: Option<String>,
}

impl VolumeClaim {
    #[must_use]
    pub fn of(claim: &PersistentVolumeClaim) -> Self {
        let unbound_at = claim.resource_version().filter(|_| !is_bound(claim));
        Self { name: claim.name_any(), uid: claim.uid().unwrap_or_default(), unbound_at }
    }

    /// Data may go with it.
    #[must_use]
    pub fn has_volume(&self) -> bool {
        self.unbound_at.is_none()
    }
}

fn is_bound(claim: &PersistentVolumeClaim) -> bool {
    claim.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some())
}

/// Provisioners name a new volume after the UID of its claim. Any other volume existed before, and one with a data source is a copy.
pub(super) fn may_be_used(claim: &PersistentVolumeClaim) -> bool {
    let Some(spec) = &claim.spec else { return false };
    let is_made_for_it = |volume: &String| claim.metadata.uid.as_ref().is_some_and(|uid| volume.contains(uid.as_str()));
    let is_copy = spec.data_source.is_some() || spec.data_source_ref.is_some();
    is_copy || spec.volume_name.as_ref().is_some_and(|volume| !is_made_for_it(volume))
}

fn find_class(claim: &PersistentVolumeClaim) -> Option<&String> {
    claim.spec.as_ref()?.storage_class_name.as_ref()
}

/// None for a pod that has the volumes that it should have.
#[must_use]
pub fn find_volume_change<'a>(
    cluster: &ValidatedCluster,
    pod: &Pod,
    claims: impl Iterator<Item = &'a PersistentVolumeClaim>,
) -> Option<VolumeChange> {
    let volumes = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    let of_claims =
        volumes.filter_map(|volume| Some((volume.name.as_str(), &volume.persistent_volume_claim.as_ref()?.claim_name)));
    let has: Vec<(&str, &String)> =
        of_claims.filter(|(volume, _)| VolumeKind::ALL.map(VolumeKind::name).contains(volume)).collect();
    let own: Vec<&PersistentVolumeClaim> =
        claims.filter(|claim| has.iter().any(|(_, name)| claim.metadata.name.as_ref() == Some(*name))).collect();
    let has_to_go = |claim: &&PersistentVolumeClaim| {
        let wanted = wanted_volumes(cluster).find(|(kind, _)| is_of_kind(claim, *kind));
        let classes = wanted.and_then(|(_, storage)| storage.class.as_ref()).zip(find_class(claim));
        // A deletion can't be taken back with the spec.
        classes.is_some_and(|(wanted, has)| wanted != has) || claim.metadata.deletion_timestamp.is_some()
    };
    let mut replaced: Vec<VolumeClaim> = own.iter().copied().filter(has_to_go).map(VolumeClaim::of).collect();
    if replaced.iter().any(VolumeClaim::has_volume) {
        replaced = own.iter().copied().map(VolumeClaim::of).collect();
    }
    // The data goes before its WAL.
    replaced.sort_by(|a, b| a.name.cmp(&b.name));
    let other_mounts = has.len() != wanted_volumes(cluster).count();
    // A pod without a node holds no claim.
    let has_node = pod.spec.as_ref().is_some_and(|spec| spec.node_name.is_some());
    let mut deleted: Vec<DeletedClaim> =
        own.iter().copied().filter(|_| has_node).filter_map(DeletedClaim::of).collect();
    deleted.sort_by(|a, b| a.name.cmp(&b.name));
    let is_unbound = !own.into_iter().all(is_bound);
    (!replaced.is_empty() || other_mounts).then_some(VolumeChange { replaced, other_mounts, is_unbound, deleted })
}

/// The storage class of each claim that has a volume, by the claim's name.
pub(super) fn list_volumes<'a>(
    claims: impl Iterator<Item = &'a PersistentVolumeClaim>,
) -> BTreeMap<String, Option<String>> {
    claims.filter(|claim| is_bound(claim)).map(|claim| (claim.name_any(), find_class(claim).cloned())).collect()
}

/// The bytes that the data claims of these pods have.
pub(super) fn list_capacities<'a>(
    claims: impl Iterator<Item = &'a PersistentVolumeClaim>,
    pods: &[ObservedPod],
) -> BTreeMap<String, u64> {
    let of_data = claims.filter(|claim| is_of_kind(claim, VolumeKind::Data)).filter_map(|claim| {
        let name = ClaimName::of(claim)?.pod;
        let has = claim.status.as_ref()?.capacity.as_ref()?.get("storage")?;
        Some((pods.iter().find(|pod| pod.name == name)?.name.clone(), parse_bytes(&has.0).ok()?))
    });
    of_data.collect()
}

/// The pods with a claim that asks for more than it has.
pub(super) fn list_growing<'a>(claims: impl Iterator<Item = &'a PersistentVolumeClaim>) -> BTreeSet<String> {
    let growing = claims.filter_map(|claim| {
        let asked = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?.get("storage")?;
        let has = claim.status.as_ref()?.capacity.as_ref()?.get("storage")?;
        let pod = ClaimName::of(claim)?.pod;
        (parse_bytes(&asked.0).ok()? > parse_bytes(&has.0).ok()?).then(|| pod.to_owned())
    });
    growing.collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::postgres_cluster::test_support::validated;

    fn find(spec: &str, volumes: &[(&str, &str)]) -> Option<usize> {
        let name = |volume: &str| format!("{volume}-shop-0");
        let of_pod: Vec<_> = volumes
            .iter()
            .map(|(volume, _)| json!({"name": volume, "persistentVolumeClaim": {"claimName": name(volume)}}))
            .chain([json!({"name": "run", "emptyDir": {}})])
            .collect();
        let pod: Pod = serde_json::from_value(json!({"spec": {"containers": [], "volumes": of_pod}})).unwrap();
        let claim = |(volume, class): &(&str, &str)| -> PersistentVolumeClaim {
            serde_json::from_value(
                json!({"metadata": {"name": name(volume), "uid": "u"}, "spec": {"storageClassName": class}}),
            )
            .unwrap()
        };
        let claims: Vec<PersistentVolumeClaim> = volumes.iter().map(claim).collect();
        let change = find_volume_change(&validated(&format!("{{instances: 1, {spec}}}")), &pod, claims.iter());
        change.map(|change| change.replaced.len())
    }

    #[test]
    fn a_volume_grows_while_its_claim_asks_for_more_than_it_has() {
        let claims = [("data-shop-0", "1280Mi"), ("data-shop-1", "1024Mi")].map(|(name, asked)| {
            let claim = json!({"metadata": {"name": name}, "spec": {"resources": {"requests": {"storage": asked}}},
                "status": {"capacity": {"storage": "1Gi"}}});
            serde_json::from_value::<PersistentVolumeClaim>(claim).unwrap()
        });
        assert_eq!(list_growing(claims.iter()), BTreeSet::from(["shop-0".to_owned()]));
    }

    #[test]
    fn an_instance_is_built_anew_for_another_class_and_only_restarts_for_one_volume_more() {
        let (plain, fast) = ("storage: {size: 1Gi}", "storage: {size: 1Gi, storageClassName: fast}");
        let with_wal = format!("{fast}, walStorage: {{size: 1Gi, storageClassName: fast}}");
        assert_eq!(find(plain, &[("data", "any")]), None);
        assert_eq!(find(fast, &[("data", "fast")]), None);
        assert_eq!(find(fast, &[("data", "slow")]), Some(1));
        assert_eq!(find(&with_wal, &[("data", "fast")]), Some(0));
        assert_eq!(find(&with_wal, &[("data", "fast"), ("wal", "fast")]), None);
        assert_eq!(find(&with_wal, &[("data", "fast"), ("wal", "slow")]), Some(2), "data without its WAL is of no use");
        assert_eq!(find(plain, &[("data", "any"), ("wal", "any")]), Some(0), "it was put back");
    }
}
