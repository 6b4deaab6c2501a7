//! The Services follow the roles while a policy refuses the pods' labels, and while a webhook for pods is down.

use std::collections::BTreeSet;

use pgherd_crds::names::keys;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, describe},
    kubectl::{apply, kubectl, run},
    toolbox::Toolbox,
    wait::{Polled, until},
};
use serde_json::json;

use super::{check, has_blocker};
use crate::{
    checks::{claim, take_backup},
    in_namespace, manifests,
};

/// It demands a label that the running pods lack.
fn build_policy(namespace: &str) -> String {
    format!(
        r#"apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {{name: {namespace}}}
spec:
  matchConstraints:
    namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {namespace}}}}}
    objectSelector: {{matchLabels: {{app.kubernetes.io/name: postgresql}}}}
    resourceRules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}}]
  validations: [{{expression: "'owner' in object.metadata.labels", message: the label owner is missing}}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {{name: {namespace}}}
spec: {{policyName: {namespace}, validationActions: [Deny]}}
"#
    )
}

/// Its Service does not exist.
fn build_webhook(namespace: &str) -> String {
    format!(
        r#"apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingWebhookConfiguration
metadata: {{name: {namespace}}}
webhooks:
- name: down.example.org
  admissionReviewVersions: [v1]
  sideEffects: None
  failurePolicy: Fail
  clientConfig: {{service: {{namespace: {namespace}, name: down}}}}
  namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {namespace}}}}}
  rules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [pods]}}]
"#
    )
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn clients_follow_switchovers_while_a_policy_refuses_the_labels() -> Result<()> {
    in_namespace("e2e-refused-labels", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let toolbox = start(&cluster).await?;
        while_refused(&cluster, &build_policy(namespace), async || {
            let first = cluster.primary().await?;
            for target in ["any", &first] {
                let before = cluster.status().await?;
                cluster.patch(json!({"metadata": {"annotations": {keys::SWITCHOVER: target}}})).await?;
                cluster.wait_successor(&before).await?;
                wait_routed(&cluster, &toolbox).await?;
                cluster.wait_ready(3).await?;
                if target == "any" {
                    wait_named(&cluster, "the label owner is missing").await?;
                    take_backup(client, namespace, "by-name", "c").await?;
                }
            }
            let (code, findings) = check(namespace, &["c"], "").await?;
            let is_of_failover = findings.iter().any(|it| it["topic"] == "failover" && it["level"] == "obstacle");
            claim(code == Some(3) && is_of_failover && has_blocker(&findings, "owner", "inheritedMetadata"), || {
                format!("check gave {code:?} {findings:?}")
            })
        })
        .await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn clients_follow_a_failover_while_a_webhook_for_pods_is_down() -> Result<()> {
    in_namespace("e2e-webhook-down", async |client, namespace| {
        let cluster = Cluster::new(client, namespace, "c");
        let toolbox = start(&cluster).await?;
        while_refused(&cluster, &build_webhook(namespace), async || {
            let before = cluster.status().await?;
            kubectl(namespace, &["delete", "pod", &cluster.primary().await?, "--wait=false"]).await?;
            cluster.wait_successor(&before).await?;
            wait_routed(&cluster, &toolbox).await?;
            wait_named(&cluster, "down.example.org").await
        })
        .await?;
        let (code, findings) = check(namespace, &["c"], "").await?;
        claim(code == Some(0), || format!("check gave {code:?} {findings:?}"))
    })
    .await
}

async fn start(cluster: &Cluster) -> Result<Toolbox> {
    let more = format!("{}{}", manifests::REQUIRED, manifests::backup_to_store());
    apply(&cluster.namespace, &manifests::cluster("c", 3, &more)).await?;
    cluster.wait_ready(3).await?;
    Toolbox::start(&cluster.namespace, "c").await
}

/// Runs `test` under the rule, and then waits until the labels decide again.
async fn while_refused(cluster: &Cluster, rule: &str, test: impl AsyncFnOnce() -> Result<()>) -> Result<()> {
    let namespace = &cluster.namespace;
    run("kubectl", &["apply", "-f", "-"], Some(rule)).await?;
    let outcome = async {
        until("the rule to hold", TIMEOUT, async || {
            let tried = kubectl(namespace, &["label", "pod", "c-0", "tried=yes", "--dry-run=server"]).await;
            Ok(tried.map_or(Polled::Done(()), Polled::NotYet))
        })
        .await?;
        test().await
    };
    let outcome = outcome.await;
    run("kubectl", &["delete", "-f", "-"], Some(rule)).await?;
    outcome?;
    cluster.wait_ready(3).await?;
    until("the Services to select by role again", TIMEOUT, async || {
        let selectors = kubectl(namespace, &["get", "services", "c-rw", "c-ro", "-o=jsonpath={..selector}"]).await?;
        let is_done = !selectors.contains(keys::POD_NAME) && cluster.endpoints("ro").await?.len() == 2;
        Ok(if is_done { Polled::Done(()) } else { Polled::NotYet(selectors) })
    })
    .await
}

/// `-rw` leads to the primary alone and takes a write, and `-ro` leads only to replicas.
async fn wait_routed(cluster: &Cluster, toolbox: &Toolbox) -> Result<()> {
    until("the Services to follow the roles", TIMEOUT, async || {
        let (primary, rw, ro) =
            (cluster.primary().await?, cluster.endpoints("rw").await?, cluster.endpoints("ro").await?);
        if ro.is_empty() || ro.contains(&primary) || rw != BTreeSet::from([primary.clone()]) {
            return Ok(Polled::NotYet(format!("the primary is {primary}, -rw leads to {rw:?}, and -ro to {ro:?}")));
        }
        let written = toolbox
            .app_psql("rw", "", "CREATE TABLE IF NOT EXISTS written (); INSERT INTO written DEFAULT VALUES")
            .await;
        Ok(written.map_or_else(|error| Polled::NotYet(error.to_string()), |_| Polled::Done(())))
    })
    .await
}

async fn wait_named(cluster: &Cluster, words: &str) -> Result<()> {
    until("the status to name the refusal", TIMEOUT, async || {
        let status = cluster.status().await?;
        let is_named = status.conditions.iter().any(|it| it.reason == "LabelsRefused" && it.message.contains(words));
        Ok(if is_named && status.is_true("PrimaryAvailable") {
            Polled::Done(())
        } else {
            Polled::NotYet(describe(&status))
        })
    })
    .await
}
