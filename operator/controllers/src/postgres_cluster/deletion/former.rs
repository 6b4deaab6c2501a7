//! A GitOps tool creates a deleted cluster again at once, while Kubernetes still deletes the former one's Lease and pods. If the volumes
//! are deleted too, the new cluster must not take their database for its own, or it would end with `DataLost`.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;

use super::{find_former, is_of_cluster};
use crate::{
    context::Context,
    postgres_cluster::{
        observe::{Observed, claim_ordinal},
        validate::ValidatedCluster,
    },
};

/// What a new cluster waits for before it decides anything. None for a cluster that has a database or a StatefulSet.
pub(in crate::postgres_cluster) fn await_discarded_cluster(
    context: &Context,
    cluster: &ValidatedCluster,
    observed: &Observed,
) -> Option<String> {
    let ValidatedCluster { namespace, name, uid, status, .. } = cluster;
    let stateful_set = context.stores.stateful_sets.get(namespace, name);
    if status.system_id.is_some() || stateful_set.is_some_and(|set| is_of_cluster(&set.metadata, name, uid)) {
        return None;
    }
    let claims = context.stores.claims.of_cluster(namespace, name);
    let claims: Vec<_> =
        claims.iter().filter(|claim| claim_ordinal(name, claim).is_some()).map(|claim| &claim.metadata).collect();
    let lease = observed.register.as_ref().map(|stored| &stored.lease.metadata);
    is_being_discarded(&claims, lease, uid).then(|| {
        format!("the pods, volume claims and Lease of the former PostgresCluster {name} are being deleted. This one begins when they are gone")
    })
}

/// A claim that stays may hold the database, so the new cluster takes that up as usual.
fn is_being_discarded(claims: &[&ObjectMeta], lease: Option<&ObjectMeta>, uid: &str) -> bool {
    let is_going = |meta: &ObjectMeta| meta.deletion_timestamp.is_some() || find_former(meta, uid).is_some();
    if claims.is_empty() { lease.is_some_and(is_going) } else { claims.iter().copied().all(is_going) }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn a_new_cluster_waits_only_if_something_of_the_former_one_is_left_and_no_volume_stays() {
        let [former, own] = ["former", "own"].map(|uid| -> ObjectMeta {
            let owner =
                json!({"apiVersion": "pgherd.dev/v1alpha1", "kind": "PostgresCluster", "name": "shop", "uid": uid});
            from_value(json!({"ownerReferences": [owner]})).unwrap()
        });
        let deleted: ObjectMeta = from_value(json!({"deletionTimestamp": "2027-01-01T00:00:00Z"})).unwrap();
        let kept = ObjectMeta::default();
        assert!(is_being_discarded(&[&deleted, &former], None, "own"));
        assert!(is_being_discarded(&[], Some(&former), "own"));
        assert!(!is_being_discarded(&[&deleted, &kept], Some(&former), "own"));
        for lease in [None, Some(&own), Some(&kept)] {
            assert!(!is_being_discarded(&[], lease, "own"), "{lease:?}");
        }
    }
}
