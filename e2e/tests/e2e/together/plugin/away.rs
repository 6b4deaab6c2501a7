//! The plugin with a stored status, while no operator answers. No pod runs.

use pgherd_e2e::{
    Result,
    cluster::TIMEOUT,
    kubectl::{apply, kubectl, run},
    wait::{Polled, until},
};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

use super::call::Plugin;
use crate::{checks::claim, in_namespace};

const NAMESPACE: &str = "e2e-plugin-away";
const POLICY: &str = include_str!("away.yaml");
const OLD: &str = include_str!("../../../../../operator/plugin/fixtures/cluster.yaml");
const RESTORE: &str = "restore old --to 2026-12-18T01:44:30Z";

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn without_an_operator_the_plugin_leaves_no_request_behind() -> Result<()> {
    let outcome = in_namespace(NAMESPACE, async |_, _| {
        lock_operator_out().await?;
        apply(NAMESPACE, OLD).await?;
        set_status(yaml_serde::from_str::<Value>(OLD)?["status"].take()).await?;
        let (view, edit) = (Plugin::with_role(NAMESPACE, "view").await?, Plugin::with_role(NAMESPACE, "edit").await?);
        only_looks(&view).await?;
        is_interrupted(&edit).await?;
        gives_up(&edit).await?;

        set_status(json!({"operator": {"version": "0.11.0", "lease": format!("{NAMESPACE}/gone")}})).await?;
        edit.expect("status old", 3, "! NoOperator").await?;
        let waiting = json!({
            "type": "PrimaryAvailable", "status": "False", "reason": "CommitsWait", "message": "no replica streams",
            "lastTransitionTime": "2026-12-18T01:44:32Z",
        });
        set_status(json!({"operator": {"lease": null}, "conditions": [waiting]})).await?;
        view.expect("status old", 4, "HOLDS UP COMMITS").await?;
        view.expect("-A", 4, "COMMITS WAIT").await
    })
    .await;
    run("kubectl", &["delete", "--ignore-not-found", "-f", "-"], Some(POLICY)).await?;
    outcome
}

async fn lock_operator_out() -> Result<()> {
    apply(NAMESPACE, POLICY).await?;
    let trial = ["create", "configmap", "trial", "--dry-run=server", "--as=system:serviceaccount:pgherd-system:pgherd"];
    until("the policy to hold", TIMEOUT, async || match kubectl(NAMESPACE, &trial).await {
        Err(error) if error.to_string().contains("the operator is away") => Ok(Polled::Done(())),
        outcome => outcome.map(Polled::NotYet),
    })
    .await
}

async fn set_status(status: Value) -> Result<()> {
    let patch = json!({"status": status}).to_string();
    kubectl(NAMESPACE, &["patch", "pgc/old", "--subresource=status", "--type=merge", "-p", &patch]).await.map(drop)
}

async fn only_looks(view: &Plugin) -> Result<()> {
    view.expect("status old", 0, "old takes writes, 2/2 ready.").await?;
    view.expect("explain old", 0, "old").await?;
    let file = std::env::temp_dir().join(format!("{}.tar.gz", uuid::Uuid::new_v4()));
    view.expect(&format!("report old --file {}", file.display()), 0, "0 log").await?;
    std::fs::remove_file(file)?;
    for (line, printed) in [
        ("backup old", "kind: Backup"),
        ("move old", "pgherd.dev/switchover: any"),
        ("rebuild old old-1", "pgherd.dev/rebuild: old-1"),
        (RESTORE, r#"summarize_wal: "on""#),
        (&format!("{RESTORE} --in-place"), "restore:"),
    ] {
        view.expect(line, 1, "You may not").await?;
        view.expect(&format!("{line} --dry-run"), 0, printed).await?;
    }
    let mut watching = view.start("status old -w")?;
    watching.child.stdout.as_mut().ok_or("no output")?.read_u8().await?;
    watching.interrupt("takes writes").await
}

async fn is_interrupted(edit: &Plugin) -> Result<()> {
    for (line, written, words) in [
        ("move old --yes", "pgherd.dev/switchover", "taken back"),
        ("rebuild old old-1 --yes", "pgherd.dev/rebuild", "taken back"),
        (&format!("{RESTORE} --in-place --confirm old"), " restore:", "taken back"),
        (&format!("{RESTORE} --into copy --yes"), "name: copy", "copy goes on: kubectl pgherd status copy"),
        ("backup old", "kind: Backup", "goes on: kubectl get pgb"),
    ] {
        let call = edit.start(line)?;
        until(written, TIMEOUT, async || {
            let objects = kubectl(NAMESPACE, &["get", "pgc,pgb", "-o", "yaml"]).await?;
            Ok(if objects.contains(written) { Polled::Done(()) } else { Polled::NotYet(objects) })
        })
        .await?;
        call.interrupt(words).await?;
    }
    edit.expect("move old --yes --timeout 1s", 6, "taken back").await?;
    expect_no_request().await
}

/// All at once, since each takes a minute.
async fn gives_up(edit: &Plugin) -> Result<()> {
    let lines = ["move old", "rebuild old old-1", "backup old", RESTORE, &format!("{RESTORE} --in-place")];
    for call in lines.map(|line| edit.start(&format!("{line} --confirm old"))) {
        call?.expect(1, "No operator answers").await?;
    }
    expect_no_request().await
}

async fn expect_no_request() -> Result<()> {
    let object = kubectl(NAMESPACE, &["get", "pgc/old", "-o", "yaml"]).await?;
    let left =
        ["pgherd.dev/switchover", "pgherd.dev/rebuild", " restore:"].into_iter().find(|word| object.contains(word));
    claim(left.is_none(), || format!("{left:?} was left behind"))
}
