//! Brings the labels, the annotations and the VolumeAttributesClass of `spec.storage` and `spec.walStorage` to existing claims. A
//! StatefulSet's claim templates can't be changed, and would reach only new claims anyway. [`plan_patch`] is pure.

use std::collections::BTreeMap;

use async_trait::async_trait;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::ResourceExt;
use pgherd_crds::{Reason, names::keys};
use serde_json::{Map, Value, json};

use super::{HousekeepingInput, HousekeepingTask};
use crate::{
    context::Context,
    pod::claims::is_of_kind,
    postgres_cluster::{
        apply::Applied,
        build::stateful_set::claims::{ClaimKeys, build_claim_templates, wanted_volumes},
        problem::ApplyProblem,
        validate::ValidatedCluster,
    },
    telemetry::error_chain,
};

/// Before a change that was refused is tried again for the same spec, in milliseconds.
const RETRY_MS: u64 = 60_000;

/// Remembers the last refusal, with the generation of the spec and the time.
#[derive(Debug, Default)]
pub(super) struct ApplyClaimSettings(Option<(i64, u64, ApplyProblem)>);

type Entries = BTreeMap<String, String>;

/// The entries of a merge patch that make these keys as they are in the template.
fn compare<'a>(keys: impl Iterator<Item = &'a str>, has: &Entries, wanted: &Entries) -> Map<String, Value> {
    keys.filter(|key| has.get(*key) != wanted.get(*key)).map(|key| (key.to_owned(), json!(wanted.get(key)))).collect()
}

/// None if the claim is as the template says. It changes only keys that the spec names now or has named before.
fn plan_patch(claim: &PersistentVolumeClaim, template: &PersistentVolumeClaim) -> Option<Value> {
    let (before, now) = (ClaimKeys::of(claim), ClaimKeys::of(template));
    let labels = before.labels.iter().chain(&now.labels).map(String::as_str);
    let labels = compare(labels, claim.labels(), template.labels());
    let annotations = before.annotations.iter().chain(&now.annotations).map(String::as_str).chain([keys::CLAIM_KEYS]);
    let annotations = compare(annotations, claim.annotations(), template.annotations());
    // Kubernetes lets only a bound claim change its class.
    let is_bound = claim.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Bound");
    let class = find_class(template).filter(|class| is_bound && find_class(claim) != Some(class));
    if labels.is_empty() && annotations.is_empty() && class.is_none() {
        return None;
    }
    let mut patch = json!({"metadata": {"uid": claim.uid(), "labels": labels, "annotations": annotations}});
    if let Some(class) = class {
        patch["spec"] = json!({"volumeAttributesClassName": class});
    }
    Some(patch)
}

fn find_class(claim: &PersistentVolumeClaim) -> Option<&String> {
    claim.spec.as_ref()?.volume_attributes_class_name.as_ref()
}

#[async_trait]
impl HousekeepingTask for ApplyClaimSettings {
    /// A refusal is only a warning, because the instances serve all the same.
    async fn run(&mut self, input: HousekeepingInput<'_>, applied: &mut Applied) {
        let HousekeepingInput { context, cluster, now, .. } = input;
        self.0.take_if(|(generation, at_ms, _)| {
            *generation != cluster.generation || now.monotonic_ms.saturating_sub(*at_ms) >= RETRY_MS
        });
        if self.0.is_none()
            && let Err(why) = patch_claims(context, cluster, &mut applied.writes).await
        {
            self.0 = Some((cluster.generation, now.monotonic_ms, ApplyProblem::new(Reason::ApplyFailed, why)));
        }
        applied.warnings.extend(self.0.iter().map(|(_, _, problem)| problem.clone()));
    }
}

/// An error is a message for the status.
async fn patch_claims(context: &Context, cluster: &ValidatedCluster, writes: &mut u32) -> Result<(), String> {
    let claims = context.stores.claims.of_cluster(&cluster.namespace, &cluster.name);
    for ((kind, _), template) in wanted_volumes(cluster).zip(build_claim_templates(cluster)) {
        for claim in
            claims.iter().filter(|claim| is_of_kind(claim, kind) && claim.metadata.deletion_timestamp.is_none())
        {
            let Some(patch) = plan_patch(claim, &template) else { continue };
            let (name, field) = (claim.name_any(), kind.field());
            *writes += 1;
            let changes_class = patch.get("spec").is_some();
            let patched = context.client.merge::<PersistentVolumeClaim>(&cluster.namespace, &name, patch).await;
            let patched = patched
                .and_then(|answer| answer.read())
                .map_err(|error| format!("the claim {name} does not follow {field}: {}", error_chain(&error)))?;
            if changes_class && find_class(&patched) != find_class(&template) {
                return Err(format!(
                    "{field}.volumeAttributesClassName is ignored by this Kubernetes: turn on its feature gate VolumeAttributesClass, or remove the field"
                ));
            }
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::postgres_cluster::test_support::{validate, validated};

    fn build(storage: &str) -> PersistentVolumeClaim {
        let spec = format!(
            "{{instances: 1, storage: {{size: 1Gi, {storage}}}, inheritedMetadata: {{labels: {{team: shop}}}}}}"
        );
        let mut claim = build_claim_templates(&validated(&spec)).remove(0);
        claim.status = serde_json::from_value(json!({"phase": "Bound"})).unwrap();
        claim
    }

    #[test]
    fn a_claim_gains_and_loses_the_keys_of_the_spec_and_keeps_all_others() {
        let (mut plain, set) =
            (build(""), build("labels: {tier: gold, team: dba}, annotations: {a: b}, volumeAttributesClassName: fast"));
        plain.labels_mut().insert("by-hand".to_owned(), "yes".to_owned());
        assert_eq!((plan_patch(&plain, &build("")), plan_patch(&set, &set)), (None, None));

        let patch = plan_patch(&plain, &set).unwrap();
        assert_eq!(patch["metadata"]["labels"], json!({"tier": "gold", "team": "dba"}));
        assert_eq!(
            [&patch["metadata"]["annotations"]["a"], &patch["spec"]["volumeAttributesClassName"]],
            ["b", "fast"]
        );

        let patch = plan_patch(&set, &plain).unwrap();
        assert_eq!(patch["metadata"]["labels"], json!({"tier": null, "team": "shop"}));
        assert_eq!(patch["metadata"]["annotations"], json!({"a": null, keys::CLAIM_KEYS: null}));
        assert_eq!(patch.get("spec"), None);
    }

    #[test]
    fn a_key_that_would_endanger_the_volume_is_refused() {
        for key in [
            "app.kubernetes.io/instance",
            "app.kubernetes.io/managed-by",
            "pgherd.dev/handover",
            "pv.kubernetes.io/bind-completed",
        ] {
            for field in ["labels", "annotations"] {
                let error =
                    validate(&format!("{{instances: 1, storage: {{size: 1Gi, {field}: {{{key}: x}}}}}}")).unwrap_err();
                assert!(error.to_string().starts_with(&format!("spec.storage.{field}[\"{key}\"]")), "{error}");
            }
        }
    }
}
