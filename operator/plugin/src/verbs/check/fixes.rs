//! Guesses from the words of a refusal which setting meets the rule. Policies are other people's texts, so the last resort is general. Pure.

use pgherd_crds::names::keys;
use serde_json::Value;

use super::report::Topic;
use crate::json::Fields;

const EXEMPT: &str =
    "Ask the platform's owner to exempt objects with the label app.kubernetes.io/managed-by=pgherd from this rule.";
const WEBHOOK_IS_DOWN: &str = "Repair that webhook, or exempt this namespace from it.";
const RESOURCES: [&str; 6] = ["limit", "request ", "requests", "resources", "memory", "cpu"];

/// The first row with a word that the refusal has wins.
const FIXES: [(&[&str], &str); 11] = [
    (&["does not know the kind podmonitor"], "Install the Prometheus Operator, or remove spec.monitoring.podMonitor."),
    (&["exceeded quota"], "Raise the namespace's ResourceQuota, or ask for less in spec.resources and spec.storage."),
    (&["no priorityclass"], "Create that PriorityClass, or correct spec.priorityClassName."),
    (&["error looking up service account"], "Create that ServiceAccount, or correct spec.serviceAccount.name."),
    (&["safe-to-evict", "do-not-disrupt"], "Replace that annotation in spec.jobs.annotations."),
    (&["disruptionbudget", "minavailable", "maxunavailable"], "Set spec.disruptionBudget to Replicas or None."),
    (&["runasuser", "runasgroup", "fsgroup", "uid "], "Set spec.runAs to a user and a group that the rule allows."),
    (
        &["affinity", "topologyspread", "topology spread"],
        "Set spec.topologySpreadConstraints, or a podAntiAffinity in spec.affinity.",
    ),
    (&["storageclass", "storage class"], "Choose another class in spec.storage.storageClassName."),
    (&["label"], "Add the label to spec.inheritedMetadata.labels."),
    (&["annotation"], "Add the annotation to spec.inheritedMetadata.annotations."),
];

pub(super) fn find_fix(topic: Topic, object: &Value, message: &str) -> String {
    // Kubernetes' own words before a policy's message say nothing about the rule.
    let text = message.to_lowercase().replace("denied request", "").replace("denied the request", "");
    let has = |words: &[&str]| words.iter().any(|word| text.contains(word));
    let known = FIXES.iter().find(|(words, _)| has(words)).map(|(_, fix)| *fix);
    let fix = match topic {
        _ if has(&["failed calling webhook"]) => WEBHOOK_IS_DOWN,
        Topic::Manifest if has(&["does not know the kind"]) => "Install pgherd.",
        Topic::Manifest if text.starts_with("namespaces ") => "Create the namespace first.",
        Topic::Manifest => "Correct the manifest as the message says.",
        Topic::Failover if object["kind"] == "Pod" => {
            let fix = known.map_or_else(|| EXEMPT.to_owned(), |fix| format!("{fix} Then restart the instances."));
            return format!("{fix} Until then, pgherd's Services select instances by name after a failover.");
        }
        Topic::Failover => EXEMPT,
        _ => known
            .or_else(|| has(&RESOURCES).then(|| name_resources(object)))
            .or_else(|| {
                has(&["image", "registry", " tag"]).then_some(
                    "Name allowed images in spec.image and spec.pooler.image, and in the Helm values of the operator.",
                )
            })
            .unwrap_or(EXEMPT),
    };
    fix.to_owned()
}

fn name_resources(object: &Value) -> &'static str {
    match object.at("metadata.labels")[keys::NAME].as_str().unwrap_or_default() {
        "pgbouncer" => "Set requests and limits in spec.pooler.resources.",
        "pgbouncer-ro" => "Set requests and limits in spec.replicaPooler.resources.",
        "postgresql" => "Set requests and limits in spec.resources.",
        _ => "Set requests and limits in spec.backup.resources.",
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_refusal_gets_the_setting_that_meets_its_rule() {
        let denied = |words: &str| format!("admission webhook \"v.example\" denied the request: {words}");
        for (app, message, field) in [
            ("postgresql", denied("you must provide labels: {\"owner\"}"), "spec.inheritedMetadata.labels"),
            ("postgresql", denied("container <postgres> has no memory limit"), "spec.resources"),
            ("pgbouncer", "failed quota: team: must specify limits.cpu".to_owned(), "spec.pooler.resources"),
            ("pgherd-backup", denied("safe-to-evict: false is not allowed"), "spec.jobs.annotations"),
            ("postgresql", denied("runAsUser must be in the range"), "spec.runAs"),
            ("postgresql", denied("invalid image repo"), "spec.image"),
            ("postgresql", denied("no"), "exempt objects"),
        ] {
            let fix = find_fix(Topic::Admission, &json!({"metadata": {"labels": {keys::NAME: app}}}), &message);
            assert!(fix.contains(field), "{message}: {fix}");
        }
    }
}
