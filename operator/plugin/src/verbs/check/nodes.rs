//! Judges whether the instances can be spread over the nodes and zones that exist now. Pure.

use std::collections::BTreeSet;

use pgherd_crds::{
    PostgresClusterSpec,
    names::{MANAGER, keys},
};
use serde_json::{Value, json};

use super::report::{Level, Report, Topic};
use crate::{json::Fields, objects::Cluster};

const ZONE: &str = "topology.kubernetes.io/zone";
const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";
const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";

/// Returns the number of zones in which the instances can run.
pub(super) fn judge(cluster: &Cluster, nodes: &[Value], report: &mut Report) -> usize {
    let usable: Vec<&Value> = nodes.iter().filter(|node| accepts(node, &cluster.spec)).collect();
    if usable.is_empty() {
        let message = format!("None of the {} nodes is ready and accepts the instances.", nodes.len());
        let fix = "Correct spec.nodeSelector, spec.affinity and spec.tolerations, or add nodes. An autoscaler may add them by itself.";
        report.add(Level::Blocker, Topic::Nodes, &message, fix);
        return 0;
    }
    find_blockers(cluster, &usable, report);
    find_risks(&cluster.spec, &usable, report);
    let zones = count_values(&usable, ZONE);
    let place = match zones {
        0 => "which name no zone".to_owned(),
        1 => "all in one zone".to_owned(),
        zones => format!("in {zones} zones"),
    };
    report.add(Level::Fine, Topic::Nodes, &format!("The instances can run on {} node(s), {place}.", usable.len()), "");
    zones
}

/// How many values of this label the nodes have.
fn count_values(nodes: &[&Value], key: &str) -> usize {
    nodes.iter().filter_map(|node| node.at("metadata.labels")[key].as_str()).collect::<BTreeSet<_>>().len()
}

/// A missing field counts as 1, which is Kubernetes' default for `minDomains`.
fn read_count(number: Option<i32>) -> usize {
    number.and_then(|number| usize::try_from(number).ok()).unwrap_or(1)
}

/// Required rules under which an instance would get no node.
fn find_blockers(cluster: &Cluster, usable: &[&Value], report: &mut Report) {
    let (instances, affinity) = (cluster.spec.instances as usize, json!(cluster.spec.affinity));
    let apart = affinity["podAntiAffinity"].items(REQUIRED);
    for term in apart.iter().filter(|term| selects_instances(term, cluster)) {
        let key = term.text("topologyKey");
        let values = count_values(usable, key);
        // A node without the label is in no domain, so it takes any number of instances.
        if values < instances && usable.iter().all(|node| node.at("metadata.labels")[key].is_string()) {
            let message = format!(
                "The {instances} instances must differ in {key}, but the usable nodes have only {values} value(s) of it."
            );
            let fix = "Add nodes, lower spec.instances, or make the podAntiAffinity only preferred.";
            report.add(Level::Blocker, Topic::Nodes, &message, fix);
        }
    }
    let spread = cluster.spec.topology_spread_constraints.iter().flatten();
    for constraint in spread.filter(|constraint| constraint.when_unsatisfiable == "DoNotSchedule") {
        let key = &constraint.topology_key;
        let values = count_values(usable, key);
        // With too few domains, each may have only maxSkew instances.
        if values < read_count(constraint.min_domains) && values * read_count(Some(constraint.max_skew)) < instances {
            let message = format!(
                "The instances must be spread by {key}, but the usable nodes have only {values} value(s) of it."
            );
            let fix = "Label or add nodes, or set whenUnsatisfiable: ScheduleAnyway in spec.topologySpreadConstraints.";
            report.add(Level::Blocker, Topic::Nodes, &message, fix);
        }
    }
}

/// Ways in which one lost node or zone could take several instances.
fn find_risks(spec: &PostgresClusterSpec, usable: &[&Value], report: &mut Report) {
    let (instances, zones) = (spec.instances as usize, count_values(usable, ZONE));
    let apart = &json!(spec.affinity)["podAntiAffinity"];
    let preferred = apart.items(PREFERRED).iter().map(|term| &term["podAffinityTerm"]);
    let rules = apart.items(REQUIRED).iter().chain(preferred);
    let spread = spec.topology_spread_constraints.iter().flatten().map(|rule| rule.topology_key.as_str());
    let keys: Vec<&str> = rules.map(|rule| rule.text("topologyKey")).chain(spread).collect();
    let mut warn = |message: &str, fix: &str| report.add(Level::Warning, Topic::Nodes, message, fix);
    if usable.len() < instances {
        let message = format!(
            "{instances} instances would share {} node(s), so one lost node can take several of them.",
            usable.len()
        );
        warn(&message, "Add nodes, or lower spec.instances.");
    } else if instances > 1 && spec.affinity.is_some() && keys.is_empty() {
        let message = "spec.affinity replaces the preference for different nodes, so the instances may share one.";
        warn(message, "Add a podAntiAffinity to spec.affinity.");
    }
    if instances > 1 && zones > 1 && spec.affinity.is_some() && !keys.contains(&ZONE) {
        let message =
            format!("The nodes are in {zones} zones, and spec.affinity replaces the preference for different zones.");
        warn(&message, &format!("Add an entry with topologyKey: {ZONE} to spec.topologySpreadConstraints."));
    }
}

/// Whether an anti-affinity term is about the cluster's own instances.
fn selects_instances(term: &Value, cluster: &Cluster) -> bool {
    let mut labels = cluster.spec.inherited_metadata.as_ref().and_then(|it| it.labels.clone()).unwrap_or_default();
    let own = [(keys::CLUSTER, cluster.name()), (keys::NAME, "postgresql"), (keys::MANAGED_BY, MANAGER)];
    labels.extend(own.map(|(key, value)| (key.to_owned(), value.into())));
    let (labels, selector) = (json!(labels), &term["labelSelector"]);
    selector.is_object()
        && has_all(&labels, &selector["matchLabels"])
        && selector.items("matchExpressions").iter().all(|rule| holds(rule, &labels[rule.text("key")]))
}

fn accepts(node: &Value, spec: &PostgresClusterSpec) -> bool {
    let labels = node.at("metadata.labels");
    let [affinity, tolerations] = [json!(spec.affinity), json!(spec.tolerations)];
    let terms = affinity["nodeAffinity"][REQUIRED].items("nodeSelectorTerms");
    let matches = |term: &Value| {
        term.items("matchExpressions").iter().all(|rule| holds(rule, &labels[rule.text("key")]))
            && term.items("matchFields").iter().all(|rule| holds(rule, node.at(rule.text("key"))))
    };
    let is_tolerated =
        |taint: &Value| tolerations.as_array().into_iter().flatten().any(|toleration| tolerates(toleration, taint));
    node.condition("Ready", "True").is_some()
        && node.at("spec.unschedulable") != true
        && has_all(labels, &json!(spec.node_selector))
        && (terms.is_empty() || terms.iter().any(matches))
        && node.items("spec.taints").iter().all(|taint| taint["effect"] == "PreferNoSchedule" || is_tolerated(taint))
}

fn has_all(labels: &Value, wanted: &Value) -> bool {
    wanted.as_object().into_iter().flatten().all(|(key, value)| labels[key] == *value)
}

/// `value` is null if the label is missing.
fn holds(rule: &Value, value: &Value) -> bool {
    let number = |value: &Value| value.as_str()?.parse::<i64>().ok();
    let numbers = number(value).zip(number(&rule["values"][0]));
    match rule.text("operator") {
        "In" => rule.items("values").contains(value),
        "NotIn" => !rule.items("values").contains(value),
        "Exists" => !value.is_null(),
        "DoesNotExist" => value.is_null(),
        "Gt" => numbers.is_some_and(|(value, bound)| value > bound),
        "Lt" => numbers.is_some_and(|(value, bound)| value < bound),
        _ => false,
    }
}

fn tolerates(toleration: &Value, taint: &Value) -> bool {
    let fits = |field| toleration.given(field).is_none_or(|wanted| wanted == taint.text(field));
    fits("key")
        && fits("effect")
        && (toleration["operator"] == "Exists" || toleration.text("value") == taint.text("value"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::objects::tests::typed;

    /// The worst finding for three instances on four nodes in two zones. One of the nodes is tainted.
    fn find_worst(mut spec: Value) -> (Level, String) {
        let node = |name: &str, zone: &str, taints: Value| {
            json!({"metadata": {"name": name, "labels": {ZONE: zone}}, "spec": {"taints": taints},
                "status": {"conditions": [{"type": "Ready", "status": "True"}]}})
        };
        let taints = json!([{"key": "gpu", "effect": "NoSchedule"}]);
        let nodes = [
            node("a", "east", json!([])),
            node("b", "east", json!([])),
            node("c", "west", json!([])),
            node("d", "north", taints),
        ];
        spec["instances"] = json!(3);
        let cluster = json!({"metadata": {"name": "shop"}, "spec": spec});
        let mut report = Report::new("shop", "web");
        judge(typed(&cluster), &nodes, &mut report);
        let worst = report.findings.remove(0);
        (worst.level, worst.message)
    }

    #[test]
    fn the_instances_are_judged_by_the_nodes_that_accept_them() {
        let spread = |key: &str| json!([{"topologyKey": key, "maxSkew": 1, "whenUnsatisfiable": "DoNotSchedule"}]);
        let apart = |cluster: &str| json!({"podAntiAffinity": {REQUIRED: [{"topologyKey": ZONE, "labelSelector": {"matchLabels": {"pgherd.dev/cluster": cluster}}}]}});
        let only_west = json!({"nodeAffinity": {REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": [{"key": ZONE, "operator": "In", "values": ["west"]}]}]}}});
        for (spec, level, words) in [
            (json!({}), Level::Fine, "3 node(s), in 2 zones"),
            (
                json!({"affinity": {"podAntiAffinity": {PREFERRED: [{"podAffinityTerm": {"topologyKey": "rack"}}]}}}),
                Level::Warning,
                "different zones",
            ),
            (json!({"topologySpreadConstraints": spread(ZONE)}), Level::Fine, "3 node(s), in 2 zones"),
            (json!({"topologySpreadConstraints": spread("rack")}), Level::Blocker, "spread by rack"),
            (json!({"nodeSelector": {"disk": "ssd"}}), Level::Blocker, "None of the 4"),
            (json!({"affinity": only_west}), Level::Warning, "share 1 node"),
            (json!({"affinity": apart("shop")}), Level::Blocker, "only 2 value"),
            (json!({"affinity": apart("blog")}), Level::Fine, "3 node(s)"),
            (
                json!({"affinity": apart("shop"), "tolerations": [{"key": "gpu", "operator": "Exists"}]}),
                Level::Fine,
                "in 3 zones",
            ),
        ] {
            let (found, message) = find_worst(spec.clone());
            assert!(found == level && message.contains(words), "{spec}: {message}");
        }
    }
}
