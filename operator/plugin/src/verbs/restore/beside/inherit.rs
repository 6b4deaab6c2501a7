//! Decides what a copy gets from the spec of its source. Pure.

use pgherd_crds::{Reason, names::keys, v1alpha1::postgres_cluster::ScriptRun};
use serde_json::{Value, json};

use crate::{
    json::Fields,
    objects::{Cluster, Text},
};

const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

#[derive(Clone, Copy)]
enum Rule {
    /// The copy needs it to be scheduled, to reach the store, to open the data, or to admit no more clients than its source.
    Copied,
    /// The function gets the source, and the field with all that the plugin does not know. Null leaves it out.
    Adapted(fn(&Cluster, Value) -> Value),
    /// It is about other instances, clients or changes of the source, or the copy has its own value.
    LeftOut,
}

/// Every field of the spec.
const RULES: &[(&str, Rule)] = &[
    ("affinity", Rule::Adapted(adapt_affinity)),
    ("backup", Rule::LeftOut),
    ("bootstrap", Rule::LeftOut),
    ("deletionPolicy", Rule::LeftOut),
    ("disruptionBudget", Rule::Copied),
    ("env", Rule::Copied),
    ("failover", Rule::LeftOut),
    ("files", Rule::Copied),
    ("image", Rule::Adapted(adapt_image)),
    ("imagePullSecrets", Rule::Copied),
    ("inheritedMetadata", Rule::Adapted(adapt_metadata)),
    ("instances", Rule::LeftOut),
    ("jobs", Rule::Copied),
    ("migration", Rule::LeftOut),
    ("monitoring", Rule::LeftOut),
    ("networkPolicy", Rule::Copied),
    ("nodeSelector", Rule::Copied),
    ("outsideReplica", Rule::LeftOut),
    ("pooler", Rule::LeftOut),
    ("postgresql", Rule::Adapted(adapt_postgresql)),
    ("primary", Rule::LeftOut),
    ("priorityClassName", Rule::Copied),
    ("relay", Rule::LeftOut),
    ("replicaPooler", Rule::LeftOut),
    ("replicaSource", Rule::LeftOut),
    ("resources", Rule::Copied),
    ("restore", Rule::LeftOut),
    ("retired", Rule::LeftOut),
    ("roleNamespaces", Rule::LeftOut),
    ("roles", Rule::Copied),
    ("runAs", Rule::Copied),
    ("scripts", Rule::Adapted(adapt_scripts)),
    ("serviceAccount", Rule::Copied),
    ("services", Rule::LeftOut),
    ("storage", Rule::Copied),
    ("suspend", Rule::LeftOut),
    ("synchronous", Rule::LeftOut),
    ("tls", Rule::LeftOut),
    ("tolerations", Rule::Copied),
    ("topologySpreadConstraints", Rule::Adapted(adapt_spreading)),
    ("updates", Rule::LeftOut),
    ("version", Rule::Adapted(adapt_version)),
    ("walStorage", Rule::Copied),
];

pub(super) fn build_spec(source: &Cluster) -> Value {
    let inherit = |&(field, rule): &(&'static str, Rule)| match rule {
        Rule::Copied => (field, source.json["spec"][field].clone()),
        Rule::Adapted(adapt) => (field, adapt(source, source.json["spec"][field].clone())),
        Rule::LeftOut => (field, Value::Null),
    };
    RULES.iter().map(inherit).filter(|(_, value)| !value.is_null()).collect()
}

/// The source shows a word whose advice is to go on with a copy.
fn is_replaced(source: &Cluster) -> bool {
    let words = [Reason::DataLost, Reason::OldData, Reason::WalDestroyed, Reason::AllInstancesDamaged];
    source.status.conditions.iter().any(|found| words.iter().any(|word| found.reason == *word))
}

fn find_running(source: &Cluster) -> Option<u32> {
    source.status.version.text().split('.').next()?.parse().ok()
}

/// The spec may name no version, or one that an upgrade or its rollback has not reached.
fn adapt_version(source: &Cluster, asked: Value) -> Value {
    find_running(source).map_or(asked, Value::from)
}

/// The image in the spec belongs to the version in the spec.
fn adapt_image(source: &Cluster, image: Value) -> Value {
    let has_other_version =
        source.spec.version.zip(find_running(source)).is_some_and(|(asked, running)| asked != running);
    if has_other_version && !image.is_null() {
        json!(source.status.effective.as_ref().map(|it| &it.image))
    } else {
        image
    }
}

fn adapt_postgresql(source: &Cluster, mut postgresql: Value) -> Value {
    if !is_replaced(source) {
        remove_cron(&mut postgresql);
    }
    postgresql
}

/// Takes pg_cron out of `spec.postgresql`, because its jobs would run a second time in a copy.
pub(crate) fn remove_cron(postgresql: &mut Value) {
    let parameters = postgresql.get_mut("parameters").and_then(Value::as_object_mut).into_iter().flatten();
    for (_, libraries) in parameters.filter(|(name, _)| name.eq_ignore_ascii_case("shared_preload_libraries")) {
        let all = libraries.as_str().unwrap_or_default().split(',');
        let others: Vec<&str> = all.filter(|name| name.trim().trim_end_matches(".so") != "pg_cron").collect();
        *libraries = json!(others.join(","));
    }
}

/// Other scripts would change the data of the moment that was asked for. A replacement must have the real data.
fn adapt_scripts(source: &Cluster, all: Value) -> Value {
    let all = source.spec.scripts.iter().flatten().zip(all.as_array().into_iter().flatten());
    let scripts =
        Vec::from_iter(all.filter(|(script, _)| script.run == Some(ScriptRun::EachCopy)).map(|(_, json)| json));
    if scripts.is_empty() || is_replaced(source) { Value::Null } else { json!(scripts) }
}

/// The source's instances may take up all of its nodes, so the copy only prefers to avoid them.
fn adapt_affinity(source: &Cluster, mut affinity: Value) -> Value {
    let (own, others): (Vec<&Value>, Vec<&Value>) =
        list_avoided(&affinity).iter().partition(|term| selects_source(term, source));
    if !own.is_empty() {
        let mut preferred = affinity["podAntiAffinity"].items(PREFERRED).to_vec();
        preferred.extend(own.iter().map(|term| json!({"weight": 100, "podAffinityTerm": term})));
        affinity["podAntiAffinity"] = json!({REQUIRED: others, PREFERRED: preferred});
    }
    affinity
}

/// A label that the source's pods must avoid would keep the copy away from them too.
fn adapt_metadata(source: &Cluster, mut metadata: Value) -> Value {
    let affinity = json!(source.spec.affinity);
    if let Some(labels) = metadata.get_mut("labels").and_then(Value::as_object_mut) {
        let conditions: Vec<_> = list_avoided(&affinity).iter().flat_map(list_conditions).collect();
        labels.retain(|key, value| !conditions.iter().any(|condition| condition.matches(key, value)));
    }
    metadata
}

/// Without a selector, a constraint counts the copy's own instance.
fn adapt_spreading(source: &Cluster, mut constraints: Value) -> Value {
    for constraint in constraints.as_array_mut().into_iter().flatten() {
        if selects_source(constraint, source)
            && let Some(fields) = constraint.as_object_mut()
        {
            fields.retain(|field, _| !["labelSelector", "matchLabelKeys"].contains(&field.as_str()));
        }
    }
    constraints
}

fn list_avoided(affinity: &Value) -> &[Value] {
    affinity["podAntiAffinity"].items(REQUIRED)
}

/// A selector asks for a label with one of the values, or with any value if there are none.
struct Condition<'a> {
    key: &'a str,
    values: &'a [Value],
}

impl Condition<'_> {
    fn matches(&self, key: &str, value: &Value) -> bool {
        self.key == key && (self.values.is_empty() || self.values.contains(value))
    }
}

fn list_conditions(term: &Value) -> Vec<Condition<'_>> {
    let labels = term.at("labelSelector.matchLabels").as_object().into_iter().flatten();
    let labels = labels.map(|(key, value)| Condition { key, values: std::slice::from_ref(value) });
    let expressions = term.items("labelSelector.matchExpressions").iter();
    let expressions = expressions.filter(|expression| ["In", "Exists"].contains(&expression.text("operator")));
    labels
        .chain(
            expressions.map(|expression| Condition { key: expression.text("key"), values: expression.items("values") }),
        )
        .collect()
}

/// Whether the selector asks for the source's name under any key, or for a label that its pods inherit.
fn selects_source(term: &Value, source: &Cluster) -> bool {
    let name = &json!(source.name());
    let inherited = source.spec.inherited_metadata.as_ref().and_then(|metadata| metadata.labels.as_ref());
    list_conditions(term).iter().any(|condition| {
        condition.values.contains(name)
            || condition.matches(keys::CLUSTER, name)
            || inherited.into_iter().flatten().any(|(key, value)| condition.matches(key, &json!(value)))
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use kube::CustomResourceExt;
    use pgherd_crds::PostgresCluster;

    use super::*;
    use crate::objects::tests::typed;

    #[test]
    fn every_field_of_the_spec_has_a_rule() {
        let crd = json!(PostgresCluster::crd());
        let fields = crd.items("spec.versions")[0].at("schema.openAPIV3Schema.properties.spec.properties");
        let fields: BTreeSet<&str> = fields.as_object().unwrap().keys().map(String::as_str).collect();
        assert_eq!(RULES.iter().map(|(field, _)| *field).collect::<BTreeSet<_>>(), fields);
    }

    #[test]
    fn only_the_replacement_of_a_lost_source_runs_its_cron_jobs_and_is_not_masked() {
        let postgresql = json!({"parameters": {"Shared_Preload_Libraries": "vector, pg_cron.so", "work_mem": "8MB"}});
        let spec = json!({"postgresql": postgresql, "scripts": [{"name": "mask", "run": "EachCopy"}]});
        let showing = |reason| json!({"spec": spec, "status": {"conditions": [{"type": "Ready", "reason": reason}]}});
        let copy = json!({
            "postgresql": {"parameters": {"Shared_Preload_Libraries": "vector", "work_mem": "8MB"}},
            "scripts": spec["scripts"],
        });
        assert_eq!(
            [build_spec(typed(&showing("Ready"))), build_spec(typed(&showing("Hibernated")))],
            [copy.clone(), copy]
        );
        assert_eq!(build_spec(typed(&showing("DataLost"))), json!({"postgresql": postgresql}));
    }

    #[test]
    fn a_copy_gets_the_version_and_the_image_that_run_while_the_spec_asks_for_others() {
        for (asked, image) in [(17, "asked"), (15, "running")] {
            let status = json!({"version": "17.4", "effective": {"image": "running"}});
            let source = json!({"spec": {"version": asked, "image": "asked"}, "status": status});
            assert_eq!(build_spec(typed(&source)), json!({"version": 17, "image": image}));
        }
    }

    #[test]
    fn a_copy_may_share_a_node_with_its_source_but_with_nothing_else_that_the_source_avoids() {
        let avoid = |labels: Value| json!({"topologyKey": "node", "labelSelector": {"matchLabels": labels}});
        let [by_name, by_label, other] =
            [json!({keys::CLUSTER: "shop"}), json!({"tier": "db"}), json!({"team": "ads"})].map(avoid);
        let annotations = json!({"sidecar.istio.io/inject": "false"});
        let source = json!({"metadata": {"name": "shop"}, "spec": {
            "affinity": {"podAntiAffinity": {REQUIRED: [by_name, by_label, other]}},
            "topologySpreadConstraints": [by_name, other],
            "inheritedMetadata": {"labels": {"tier": "db", "team": "shop"}, "annotations": annotations},
        }});
        let preferred = [&by_name, &by_label].map(|term| json!({"weight": 100, "podAffinityTerm": term}));
        let expected = json!({
            "affinity": {"podAntiAffinity": {REQUIRED: [other], PREFERRED: preferred}},
            "topologySpreadConstraints": [{"topologyKey": "node"}, other],
            "inheritedMetadata": {"labels": {"team": "shop"}, "annotations": annotations},
        });
        assert_eq!(build_spec(typed(&source)), expected);
    }
}
