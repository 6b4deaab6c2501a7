//! Pods that others have a say in: a quota that refuses them is named where a user looks and obeyed once that can be, and a container
//! that somebody puts beside the work of a Job changes nothing of its result.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, Client, ResourceExt, api::ListParams};
use pgherd_crds::Backup;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    kubectl::{apply, kubectl},
    postgres::major,
    wait::{Polled, until},
};

use super::retention::{SOME_RUNS, wait_schedule};
use crate::{checks::claim, in_namespace, manifests};

/// Each of an instance, of a backup and of a verification has to say how much it may use.
const LIMITS: &str = "--hard=limits.cpu=8,limits.memory=16Gi,requests.cpu=4,requests.memory=8Gi";
const RESOURCES: &str =
    r#"{"spec":{"resources":{"requests":{"cpu":"100m","memory":"256Mi"},"limits":{"cpu":"1","memory":"512Mi"}}}}"#;

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_quota_that_refuses_pods_is_named_and_one_on_limits_is_met() -> Result<()> {
    in_namespace("e2e-quota", async |client, namespace| {
        kubectl(namespace, &["create", "quota", "limits", LIMITS]).await?;
        apply(namespace, &manifests::cluster("c", 1, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "c");
        let (reason, message) = cluster.wait_condition("Stalled", "True").await?;
        println!("{reason}: {message}");
        claim(reason == "PodRefused" && message.contains("failed quota: limits"), || format!("{reason}: {message}"))?;
        kubectl(namespace, &["patch", "pgc/c", "--type=merge", "-p", RESOURCES]).await?;
        cluster.wait_ready(1).await?;

        apply(namespace, &manifests::backup("fits", "c")).await?;
        wait_backup(client, namespace, "fits", |_| ()).await?;
        let verify = "  verify: {every: 7d, scratch: EmptyDir}\n";
        apply(namespace, &format!("{}{verify}", manifests::schedule("s", "c", "0 0 1 1 *"))).await?;
        wait_schedule(client, namespace, TIMEOUT, "a verification within the quota", |status| {
            status.verification.as_ref().is_some_and(|verification| verification.last_success_time.is_some())
        })
        .await?;

        // The instance is the one pod that there may be.
        kubectl(namespace, &["create", "quota", "full", "--hard=pods=1"]).await?;
        apply(namespace, &manifests::backup("refused", "c")).await?;
        let said = wait_refused(client, namespace).await?;
        println!("{said}");
        kubectl(namespace, &["delete", "quota/full"]).await?;
        wait_backup(client, namespace, "refused", |_| ()).await.map(drop)
    })
    .await
}

async fn wait_refused(client: &Client, namespace: &str) -> Result<String> {
    let api: Api<Backup> = Api::namespaced(client.clone(), namespace);
    until("the Backup to name the quota", TIMEOUT, async || {
        let conditions = api.get("refused").await?.status.unwrap_or_default().conditions;
        let stalled = conditions.iter().find(|condition| condition.type_ == "Stalled" && condition.status == "True");
        Ok(match stalled.filter(|condition| condition.message.contains("exceeded quota: full")) {
            Some(condition) => Polled::Done(condition.message.clone()),
            None => Polled::NotYet(format!("{conditions:?}")),
        })
    })
    .await
}

/// Puts a container that never ends before those of each Job's pod.
fn sidecar(namespace: &str, version: &str) -> String {
    format!(
        r#"apiVersion: admissionregistration.k8s.io/{version}
kind: MutatingAdmissionPolicy
metadata: {{name: {namespace}}}
spec:
  matchConstraints:
    namespaceSelector: {{matchLabels: {{kubernetes.io/metadata.name: {namespace}}}}}
    resourceRules: [{{apiGroups: [""], apiVersions: [v1], operations: [CREATE], resources: [pods]}}]
  matchConditions:
  - name: of-a-job
    expression: "has(object.metadata.labels) && 'batch.kubernetes.io/job-name' in object.metadata.labels"
  failurePolicy: Fail
  reinvocationPolicy: Never
  mutations:
  - patchType: JSONPatch
    jsonPatch:
      expression: >
        [JSONPatch{{op: "add", path: "/spec/containers/0", value: Object.spec.containers{{name: "mesh",
        image: "localhost/pgherd-toolbox:{}", imagePullPolicy: "IfNotPresent", command: ["sleep", "infinity"],
        securityContext: Object.spec.containers.securityContext{{allowPrivilegeEscalation: false,
        capabilities: Object.spec.containers.securityContext.capabilities{{drop: ["ALL"]}}}}}}}}]
---
apiVersion: admissionregistration.k8s.io/{version}
kind: MutatingAdmissionPolicyBinding
metadata: {{name: {namespace}}}
spec: {{policyName: {namespace}}}
"#,
        major()
    )
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_container_beside_the_work_of_a_job_changes_no_result_and_is_ended() -> Result<()> {
    in_namespace("e2e-sidecar", async |client, namespace| {
        let stable = kubectl(namespace, &["get", "--raw", "/apis/admissionregistration.k8s.io/v1"]).await?;
        let version = if stable.contains("mutatingadmissionpolicies") { "v1" } else { "v1beta1" };
        apply(namespace, &sidecar(namespace, version)).await?;
        let outcome = run_with_sidecar(client, namespace).await;
        // Both belong to no namespace.
        let both = ["mutatingadmissionpolicybinding", "mutatingadmissionpolicy"];
        for kind in both {
            kubectl(namespace, &["delete", kind, namespace]).await?;
        }
        outcome
    })
    .await
}

async fn run_with_sidecar(client: &Client, namespace: &str) -> Result<()> {
    let labels = format!("{}  inheritedMetadata: {{labels: {{team: shop}}}}\n", manifests::backup_to_store());
    apply(namespace, &manifests::cluster("c", 1, &labels)).await?;
    Cluster::new(client, namespace, "c").wait_ready(1).await?;
    let more = "  retention: {keepLast: 1}\n  verify: {every: 7d, scratch: EmptyDir}\n";
    apply(namespace, &format!("{}{more}", manifests::schedule("s", "c", "* * * * *"))).await?;
    let status = wait_schedule(client, namespace, SOME_RUNS, "retention and verification", |status| {
        let told = |type_: &str| status.conditions.iter().any(|condition| condition.type_ == type_);
        told("Verified") && status.retention.as_ref().is_some_and(|retention| !retention.deleted.is_empty())
    })
    .await?;
    for condition in &status.conditions {
        println!("{}={}: {}", condition.type_, condition.status, condition.message);
        let is_result = ["RetentionHealthy", "Verified"].contains(&condition.type_.as_str());
        claim(!is_result || condition.status == "True", || format!("{condition:?}"))?;
    }
    kubectl(namespace, &["patch", "pgbs/s", "--type=merge", "-p", r#"{"spec":{"suspend":true}}"#]).await?;
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    check_labels(&pods).await?;
    until("the pods of all Jobs to end", TIMEOUT, async || {
        let of_jobs = pods.list(&ListParams::default().labels("batch.kubernetes.io/job-name")).await?;
        let phase = |pod: &Pod| pod.status.as_ref().and_then(|status| status.phase.clone()).unwrap_or_default();
        let left = of_jobs.items.iter().filter(|pod| ["Pending", "Running"].contains(&phase(pod).as_str())).count();
        Ok(if left == 0 { Polled::Done(()) } else { Polled::NotYet(format!("{left} pods run on")) })
    })
    .await
}

/// Where a policy demands a label, every pod has to have it: instances, backups, retention, verification.
async fn check_labels(pods: &Api<Pod>) -> Result<()> {
    let all = pods.list(&ListParams::default()).await?.items;
    let bare: Vec<String> =
        all.iter().filter(|pod| !pod.labels().contains_key("team")).map(ResourceExt::name_any).collect();
    claim(bare.is_empty(), || format!("without the label of inheritedMetadata: {bare:?}"))?;
    let kinds: BTreeSet<&String> = all.iter().filter_map(|pod| pod.labels().get("app.kubernetes.io/name")).collect();
    claim(kinds.len() >= 4, || format!("there are only pods of {kinds:?}"))
}
