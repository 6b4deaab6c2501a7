//! A Kubernetes with rules: `kubectl pgherd check` names them beforehand, and clients reach the right instances while pods can't be changed.

mod manifests_checked;
mod memory;
mod routing;
mod volumes;

use std::process::Stdio;

use pgherd_e2e::{
    Result,
    cluster::TIMEOUT,
    kubectl::kubectl,
    rules::Rules,
    wait::{Polled, until},
};
use serde_json::Value;
use tokio::{io::AsyncWriteExt, process::Command};

use crate::{checks::claim, in_namespace, manifests};

/// Runs `kubectl pgherd check` with this manifest as its input. Returns the exit code and the findings.
async fn check(namespace: &str, arguments: &[&str], manifest: &str) -> Result<(Option<i32>, Vec<Value>)> {
    let mut command = Command::new("kubectl");
    command.args(["pgherd", "-n", namespace, "check", "-o", "json"]).args(arguments);
    let mut child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    child.stdin.take().ok_or("no input")?.write_all(manifest.as_bytes()).await?;
    let output = child.wait_with_output().await?;
    let report: Value = serde_json::from_slice(&output.stdout)?;
    let clusters = report["clusters"].as_array().ok_or("no clusters")?;
    let findings = clusters.iter().filter_map(|cluster| cluster["findings"].as_array()).flatten();
    Ok((output.status.code(), findings.cloned().collect()))
}

fn has_blocker(findings: &[Value], rule: &str, fix: &str) -> bool {
    let has = |text: &Value, words: &str| text.as_str().is_some_and(|text| text.contains(words));
    findings.iter().any(|it| it["level"] == "obstacle" && has(&it["message"], rule) && has(&it["fix"], fix))
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn check_names_each_rule_that_a_manifest_breaks_and_creates_nothing() -> Result<()> {
    in_namespace("e2e-check", async |_, namespace| {
        Rules::All.enforce(namespace).await?;
        let pooler = "  pooler: {resources: {requests: {cpu: 10m, memory: 32Mi}, limits: {memory: 64Mi}}}\n";
        let cluster = manifests::cluster_with_settings("c", 2, &format!("{pooler}{}", manifests::backup_to_store()));
        let schedule = manifests::schedule("s", "c", "@daily");
        let good = format!("{cluster}---\n{schedule}  retention: {{keepFor: 7d}}\n  verify: {{every: 7d}}\n");
        for (wrong, right, rule, fix) in [
            ("labels: {}", "labels: {team: shop}", "rule-labels", "spec.inheritedMetadata.labels"),
            ("limits: {}", "limits: {memory: 1Gi}", "rule-resources", "spec.resources"),
            ("limits: {}", "limits: {memory: 64Mi}", "rule-resources", "spec.pooler.resources"),
            ("image: example.org/postgres:17", &manifests::version(), "rule-images", "spec.image"),
            ("instances: 2\n  affinity: {}", "instances: 2", "rule-spreading", "spec.topologySpreadConstraints"),
            ("size: 1Gi, storageClassName: absent", "size: 1Gi", "absent does not exist", "local-path"),
            ("instances: 2\n  nodeSelector: {pool: absent}", "instances: 2", "None of the", "spec.nodeSelector"),
            ("instance: 2", "instances: 2", "instance", "Correct the manifest"),
        ] {
            // The API server needs a moment to notice new rules and a namespace's new label.
            until(&format!("check to name {rule}"), TIMEOUT, async || {
                let (code, findings) = check(namespace, &["-f", "-"], &good.replace(right, wrong)).await?;
                let is_named = code == Some(3) && has_blocker(&findings, rule, fix);
                Ok(if is_named { Polled::Done(()) } else { Polled::NotYet(format!("{code:?} {findings:?}")) })
            })
            .await?;
        }
        let (code, findings) = check(namespace, &["-f", "-"], &good).await?;
        claim(code == Some(0), || format!("the documented settings gave {code:?} {findings:?}"))?;
        kubectl(namespace, &["create", "rolebinding", "edit", "--clusterrole=edit", "--user=edit"]).await?;
        let (code, findings) = check(namespace, &["-f", "-", "--as", "edit"], &good).await?;
        claim(code == Some(8), || format!("a user without rights got {code:?} {findings:?}"))?;
        let made = kubectl(namespace, &["get", "pgc,pgbs,pods,pvc,sts,services,jobs,leases", "-o", "name"]).await?;
        claim(made.trim().is_empty(), || format!("check has created {made}"))
    })
    .await
}
