//! Finds the workloads of the source's namespace that name its Services, or the Secrets that CloudNativePG deletes with it.

use kube::api::ListParams;
use serde_json::Value;

use super::{Move, source::POOLERS, stage::Names};
use crate::{api::Kind, error::Result, json::Fields};

const WORKLOADS: [(Kind, &str); 4] = [
    (Kind("apps/v1", "deployments"), "Deployment"),
    (Kind("apps/v1", "statefulsets"), "StatefulSet"),
    (Kind("apps/v1", "daemonsets"), "DaemonSet"),
    (Kind("batch/v1", "cronjobs"), "CronJob"),
];

/// The sentences for the user. A search that fails is only reported, because it can't find all clients anyway.
pub(super) async fn describe(moving: &Move<'_>, old: &Value) -> Vec<String> {
    let Names { old: name, new, .. } = &moving.names;
    let advice = format!(
        "A client that names only {name}-rw can't write after the move. One that names the hosts {name}-rw,{new}-rw with \
         target_session_attrs=read-write follows it by itself."
    );
    let found = match observe_users(moving, old).await {
        Ok(users) if users.is_empty() => None,
        Ok(users) => {
            Some(format!("These workloads use a Service or Secret that is deleted with {name}: {}.", users.join(", ")))
        }
        Err(error) => Some(format!("The workloads that use {name} are unknown. {error}")),
    };
    [advice].into_iter().chain(found).collect()
}

async fn observe_users(moving: &Move<'_>, old: &Value) -> Result<Vec<String>> {
    let (api, all, name) = (&moving.session.api, ListParams::default(), old.name());
    let poolers = api.list(POOLERS, &all).await?;
    let poolers =
        poolers.iter().filter(|pooler| pooler.text("spec.cluster.name") == name).map(|pooler| pooler.name().to_owned());
    let services: Vec<String> =
        ["rw", "ro", "r"].iter().map(|ending| format!("{name}-{ending}")).chain(poolers).collect();
    // A Secret that the spec names is the user's own.
    let spec = old["spec"].to_string();
    let secrets = ["app", "superuser", "ca"].iter().map(|ending| format!("{name}-{ending}"));
    let secrets: Vec<String> = secrets.filter(|secret| !spec.contains(&format!("\"{secret}\""))).collect();
    let mut users = Vec::new();
    for (kind, word) in WORKLOADS {
        for workload in api.list(kind, &all).await? {
            let is_pooler = workload.items("metadata.ownerReferences").iter().any(|owner| owner["kind"] == "Pooler");
            let mut used = Vec::new();
            find_uses("", &workload["spec"], (&services, &secrets), &mut used);
            used.sort_unstable();
            used.dedup();
            if !is_pooler && !used.is_empty() {
                users.push(format!("{word} {} ({})", workload.name(), used.join(", ")));
            }
        }
    }
    Ok(users)
}

/// `key` is the field that has `value`. Labels and names are left out, because a workload may well be called `shop-app`.
fn find_uses<'a>(
    key: &str,
    value: &'a Value,
    known @ (services, secrets): (&[String], &[String]),
    used: &mut Vec<&'a str>,
) {
    match (key, value) {
        ("secretKeyRef" | "secretRef" | "secret", _) => {
            used.extend(
                [value.text("name"), value.text("secretName")]
                    .into_iter()
                    .filter(|name| secrets.iter().any(|it| it == name)),
            );
        }
        ("value" | "args" | "command", Value::String(text)) => {
            let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '-');
            used.extend(words.filter(|word| services.iter().any(|service| service == word)));
        }
        (_, Value::Array(items)) => items.iter().for_each(|item| find_uses(key, item, known, used)),
        (_, Value::Object(fields)) => fields.iter().for_each(|(key, field)| find_uses(key, field, known, used)),
        _ => {}
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_secret_or_host_counts_only_where_a_pod_uses_it() {
        let (services, secrets) = (["shop-rw".to_owned()], ["shop-app".to_owned()]);
        for (spec, expected) in [
            (json!({"env": [{"valueFrom": {"secretKeyRef": {"name": "shop-app", "key": "uri"}}}]}), "shop-app"),
            (json!({"volumes": [{"secret": {"secretName": "shop-app"}}]}), "shop-app"),
            (json!({"args": ["--db=postgres://app@shop-rw.web.svc/app"]}), "shop-rw"),
            (json!({"name": "shop-app", "labels": {"a": "shop-rw"}, "env": [{"value": "my-shop-rw,shop-pg-rw"}]}), ""),
        ] {
            let mut used = Vec::new();
            find_uses("", &spec, (&services, &secrets), &mut used);
            assert_eq!(used.concat(), expected, "{spec}");
        }
    }
}
