//! `move-in` from a real CloudNativePG, which somebody has installed. `make e2e-cloudnative-pg` runs these tests.

mod source;

use std::process::Stdio;

use pgherd_e2e::{
    Result,
    kubectl::{apply, kubectl},
    realistic::Fixture,
};
use serde_json::json;
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
};

use self::source::{NEW, OLD, Source};
use super::syncs::{Flux, call_plugin, claim_end};
use crate::{alone_in_namespace, checks::claim};

/// Words of each step that the plugin prints, in their order.
const STEPS: [&str; 12] = [
    "Secret shop-pg-mover",
    "Secret shop-pg-source",
    "the login",
    "admits",
    "PostgresCluster",
    "has the data",
    "writes a checkpoint",
    "is fenced",
    "is shut down",
    "has every commit",
    "is declared a replica",
    "shop replays",
];
const WHOLE_MOVE: &str = "move-in shop --confirm shop --timeout=5m";
const PREPARATION: &str = "move-in shop --yes --timeout=5m";

#[tokio::test]
#[ignore = "needs CloudNativePG: make e2e-cloudnative-pg"]
async fn a_cluster_moves_in_under_a_writer_and_moves_back() -> Result<()> {
    alone_in_namespace("e2e-cnpg-move", async |client, namespace| {
        let source = Source::create(client, namespace).await?;
        // The login is the only thing that the move adds to the data.
        kill_after(namespace, PREPARATION, "the login").await?;
        let fixture = Fixture::load_into(namespace, &source.old.primary().await?).await?;
        tokio::select! {
            ended = source.keep_loading() => return ended,
            prepared = call_plugin(namespace, PREPARATION) => claim_end(&prepared?, 2, "add --confirm shop")?,
        }
        let writer = source.start_writer().await?;

        writer.reset_gap().await?;
        source.old.switch_over().await?;
        let own_pause = writer.wait_progress(20).await?.longest_gap_ms;
        writer.reset_gap().await?;
        let moved = call_plugin(namespace, WHOLE_MOVE).await?;
        println!("{}", moved.text);
        claim_end(&moved, 0, "Deployment storefront (shop-app)")?;
        let pause = writer.wait_progress(20).await?.longest_gap_ms;
        println!(
            "writes paused for {pause} ms in the move, and for {own_pause} ms in CloudNativePG's switchover: a ratio of {:.2}",
            pause as f64 / own_pause as f64
        );
        source.require_writers(&[NEW]).await?;
        fixture.check(namespace, &source.new.primary().await?).await?;
        source.check_equal(&writer).await?;
        claim(source.admits_without_tls(NEW).await?, || "a client without TLS is locked out".to_owned())?;

        source.hand_back().await?;
        source.require_writers(&[OLD]).await?;
        source::check_rows(&writer).await?;
        fixture.check(namespace, &source.old.primary().await?).await?;
        // The old cluster has the newer data now.
        claim_end(&call_plugin(namespace, WHOLE_MOVE).await?, 5, "both stay as they are")?;
        source.require_writers(&[OLD]).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs CloudNativePG: make e2e-cloudnative-pg"]
async fn a_move_that_is_killed_after_each_step_never_has_two_writers_and_ends_with_one() -> Result<()> {
    alone_in_namespace("e2e-cnpg-kill", async |client, namespace| {
        let source = Source::create(client, namespace).await?;
        let (preparation, switch) = STEPS.split_at(6);
        for step in preparation {
            kill_after(namespace, PREPARATION, step).await?;
            source.require_writers(&[OLD]).await?;
        }
        let writer = source.start_writer().await?;
        for step in switch {
            kill_after(namespace, WHOLE_MOVE, step).await?;
            let writers = source.list_writers().await?;
            println!("after \"{step}\", these take writes: {writers:?}");
            claim(writers.len() <= 1, || format!("after \"{step}\", {writers:?} take writes"))?;
        }
        for _ in 0..2 {
            claim_end(&call_plugin(namespace, WHOLE_MOVE).await?, 0, "The move is complete")?;
            source.require_writers(&[NEW]).await?;
        }
        source.check_equal(&writer).await?;

        // The old cluster stays a replica when its pods start again.
        kubectl(namespace, &["delete", "pods", "--selector=cnpg.io/cluster=shop"]).await?;
        claim_end(&call_plugin(namespace, WHOLE_MOVE).await?, 0, "shop replays")?;
        source.require_writers(&[NEW]).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs CloudNativePG: make e2e-cloudnative-pg"]
async fn after_each_refusal_the_source_serves() -> Result<()> {
    alone_in_namespace("e2e-cnpg-refuse", async |client, namespace| {
        let source = Source::create(client, namespace).await?;
        let flux = Flux::manage(namespace, "clusters.postgresql.cnpg.io/shop").await?;
        claim_end(&call_plugin(namespace, WHOLE_MOVE).await?, 5, "flux suspend kustomization databases")?;
        let made = kubectl(namespace, &["get", "secret/shop-pg-mover", "pgc/shop-pg", "--ignore-not-found"]).await?;
        claim(made.is_empty(), || format!("a refused move has made {made}"))?;
        flux.suspend(true).await?;
        claim_end(&call_plugin(namespace, PREPARATION).await?, 2, "add --confirm shop")?;
        let writer = source.start_writer().await?;

        claim_end(&call_plugin(namespace, &format!("{WHOLE_MOVE} --max-pause=1ms")).await?, 5, "takes the writes again")?;
        source::check_rows(&writer).await?;

        // The operator refuses the control data of another database.
        source.fence_as_interrupted_move().await?;
        let control_data = "Database system identifier: 7\nDatabase cluster state: shut down\n\
            Latest checkpoint location: 0/28\nLatest checkpoint's TimeLineID: 1";
        let target = json!({"standby": {"promote": {"controlData": control_data}}});
        source.new.patch(json!({"spec": {"bootstrap": {"recovery": {"target": target}}}})).await?;
        let refused = call_plugin(namespace, WHOLE_MOVE).await?;
        println!("{}", refused.text);
        claim_end(&refused, 5, "of another database")?;
        source.require_writers(&[OLD]).await?;
        source::check_rows(&writer).await?;

        // A copied password that the user has replaced would lock the application out.
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "stale"}, "stringData": {"password": "x"}});
        apply(namespace, &secret.to_string()).await?;
        let declare = |secret| json!({"spec": {"roles": [{"name": "app", "databases": [{"name": "app"}], "passwordSecretRef": {"name": secret}}]}});
        source.new.patch(declare("stale")).await?;
        source.new.wait_condition("ClientsAdmitted", "False").await?;
        claim_end(&call_plugin(namespace, WHOLE_MOVE).await?, 5, "keeps serving")?;
        source.new.patch(declare("shop-pg-app-password")).await?;
        source.wait_no_lockouts().await?;

        claim_end(&call_plugin(namespace, WHOLE_MOVE).await?, 0, "Commit this for the Cluster")?;
        source.require_writers(&[NEW]).await?;
        source.check_equal(&writer).await
    })
    .await
}

/// Kills the plugin as soon as it has printed this step. An earlier call may have passed that before it was killed, so later steps count too.
async fn kill_after(namespace: &str, line: &str, step: &str) -> Result<()> {
    let mut plugin = Command::new("kubectl-pgherd");
    plugin
        .args(line.split(' '))
        .args(["-n", namespace])
        .stdin(Stdio::null())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped());
    let mut plugin = plugin.kill_on_drop(true).spawn()?;
    let mut lines = BufReader::new(plugin.stdout.take().ok_or("the plugin has no output")?).lines();
    while let Some(line) = lines.next_line().await? {
        // A step begins with the time of day.
        if line.get(2..3) == Some(":")
            && STEPS.iter().skip_while(|known| **known != step).any(|words| line.contains(words))
        {
            return Ok(plugin.kill().await?);
        }
    }
    let output = plugin.wait_with_output().await?;
    Err(format!("the call has ended before \"{step}\": {}", String::from_utf8_lossy(&output.stderr)).into())
}
