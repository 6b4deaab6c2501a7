//! `take-over` names its refusals while the source serves, and works while a sync is suspended.
//!
//! Flux and Argo CD don't run here. The plugin only reads their objects, so CRDs without a controller stand in for them.

use std::process::Stdio;

use pgherd_e2e::{
    Result,
    kubectl::{apply, kubectl},
    moving_in::{Move, OLD, with_move},
};
use serde_json::json;
use tokio::process::Command;

use crate::{alone_in_namespace, checks::claim};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_dry_run_names_each_refusal_and_a_suspended_sync_lets_the_promotion_pass() -> Result<()> {
    alone_in_namespace("e2e-sync", async |client, name| with_move(client, name, 2, take_over_under_flux).await).await
}

async fn take_over_under_flux(both: Move) -> Result<()> {
    let namespace = both.cluster.namespace.as_str();
    let call = async |flags: &str| call_plugin(namespace, &format!("take-over c {flags}")).await;
    claim_end(&call("--dry-run --strict").await?, 0, "controlData")?;

    let flux = Flux::manage(namespace, "pgc/c").await?;
    kubectl(namespace, &["create", "role", "reader", "--verb=get", "--resource=postgresclusters"]).await?;
    kubectl(namespace, &["create", "rolebinding", "reader", "--role=reader", "--user=reader"]).await?;
    for words in ["Blocker: Flux manages c", "Blocker: You may not patch"] {
        claim_end(&call("--dry-run --as reader").await?, 0, words)?;
        claim_end(&call("--dry-run --as reader --strict").await?, 5, words)?;
    }
    claim_end(&call("--dry-run --strict --sync-suspended").await?, 5, "flux suspend kustomization databases")?;
    flux.suspend(true).await?;
    claim_end(&call("--dry-run --strict --sync-suspended --as reader").await?, 5, "its sync can't be read")?;
    claim_end(&call("--dry-run --strict --sync-suspended").await?, 0, "controlData")?;

    let stop = r#"pg_ctlcluster "$PG_MAJOR" main stop && LC_ALL=C pg_controldata "/var/lib/postgresql/$PG_MAJOR/main""#;
    let file = format!("{}/control-data", env!("CARGO_TARGET_TMPDIR"));
    std::fs::write(&file, kubectl(&both.old, &["exec", OLD, "--", "bash", "-c", stop]).await?)?;
    let promote = format!("--control-data {file} --confirm c --timeout=5m");
    claim_end(&call(&promote).await?, 5, "Commit this patch instead")?;
    flux.suspend(false).await?;
    claim_end(&call(&format!("{promote} --sync-suspended")).await?, 5, "its sync is not suspended")?;
    flux.suspend(true).await?;
    let promoted = call(&format!("{promote} --sync-suspended")).await?;
    println!("{}", promoted.text);
    claim_end(&promoted, 0, "Keep spec.bootstrap")?;
    let (_, for_git) = promoted.text.split_once("before Flux resumes:\n").ok_or("nothing to commit was printed")?;
    let for_git: serde_json::Value = yaml_serde::from_str(for_git.split("Note: ").next().unwrap_or_default())?;
    let live = json!(both.cluster.object().await?.spec.bootstrap);
    claim(for_git["spec"]["bootstrap"]["recovery"]["target"] == live["recovery"]["target"], || for_git.to_string())?;
    both.check_rows().await.map(drop)
}

/// The Kustomization `databases`.
pub(super) struct Flux<'a>(&'a str);

impl<'a> Flux<'a> {
    /// Gives the object the labels that Flux would give it. The sync is not suspended.
    pub(super) async fn manage(namespace: &'a str, object: &str) -> Result<Self> {
        let (group, flux) = ("kustomize.toolkit.fluxcd.io", Self(namespace));
        let (name, schema) = (
            format!("kustomizations.{group}"),
            json!({"type": "object", "x-kubernetes-preserve-unknown-fields": true}),
        );
        let definition = json!({
            "apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": {"name": name},
            "spec": {
                "group": group, "scope": "Namespaced", "names": {"kind": "Kustomization", "plural": "kustomizations"},
                "versions": [{"name": "v1", "served": true, "storage": true, "schema": {"openAPIV3Schema": schema}}],
            },
        });
        apply(namespace, &definition.to_string()).await?;
        kubectl(namespace, &["wait", "crd", &name, "--for=condition=Established"]).await?;
        flux.suspend(false).await?;
        kubectl(
            namespace,
            &["label", object, &format!("{group}/name=databases"), &format!("{group}/namespace={namespace}")],
        )
        .await?;
        Ok(flux)
    }

    pub(super) async fn suspend(&self, is_suspended: bool) -> Result<()> {
        let object = json!({
            "apiVersion": "kustomize.toolkit.fluxcd.io/v1", "kind": "Kustomization", "metadata": {"name": "databases"},
            "spec": {"suspend": is_suspended},
        });
        apply(self.0, &object.to_string()).await.map(drop)
    }
}

/// How a call of the plugin has ended.
pub(super) struct Ending {
    code: Option<i32>,
    /// Its standard output, and then its standard error.
    pub text: String,
}

pub(super) async fn call_plugin(namespace: &str, line: &str) -> Result<Ending> {
    let mut plugin = Command::new("kubectl-pgherd");
    let output =
        plugin.args(line.split(' ')).args(["-n", namespace]).stdin(Stdio::null()).kill_on_drop(true).output().await?;
    Ok(Ending { code: output.status.code(), text: String::from_utf8([output.stdout, output.stderr].concat())? })
}

pub(super) fn claim_end(Ending { code, text }: &Ending, expected: i32, words: &str) -> Result<()> {
    claim(*code == Some(expected) && text.contains(words), || {
        format!("expected {expected} and \"{words}\", but got {code:?}: {text}")
    })
}
