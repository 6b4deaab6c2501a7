//! What a move checks before it stops the source, and what becomes of a source that a tool deletes and creates again.

use pgherd_e2e::{
    Result,
    advice::Advice,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    checks::{claim, take_backup, wait_answer},
    in_namespace, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_demoted_source_starts_again_only_while_its_token_is_unused() -> Result<()> {
    in_namespace("e2e-demotion", async |client, namespace| {
        let [south, north] = ["south", "north"].map(|name| Cluster::new(client, namespace, name));
        let of_south = manifests::cluster("south", 1, &manifests::backup_to_store());
        let follows = format!("{}      target: {{standby: {{}}}}\n", manifests::recovery_from_bucket("south"));
        let of_north = manifests::cluster("north", 1, &follows);
        apply(namespace, &of_south).await?;
        south.wait_ready(1).await?;
        take_backup(client, namespace, "first", "south").await?;
        apply(namespace, &of_north).await?;
        go_back_from_unused_token(&south, &of_south).await?;
        north.wait_ready(1).await?;

        psql(namespace, "south-0", "app", "CREATE UNLOGGED TABLE cache (); CREATE TABLE t AS SELECT 'last'").await?;
        psql(namespace, "south-0", "app", "SELECT pg_create_physical_replication_slot('reader')").await?;
        expect_refusal(namespace, &[], "EMPTY: app.public.cache. These replication slots are LOST: reader.").await?;
        psql(namespace, "north-0", "app", "SELECT pg_wal_replay_pause()").await?;
        expect_refusal(namespace, &["--confirm=north"], "so the source keeps serving").await?;
        claim(south.object().await?.spec.retired.is_none(), || "the source was demoted".to_owned())?;
        psql(namespace, "north-0", "app", "SELECT pg_wal_replay_resume()").await?;
        north.wait_condition("Standby", "True").await?;
        print!("{}", take_over(namespace, &["--confirm=north"]).await?);
        wait_note(namespace, |note| note.contains("usedBy")).await?;

        for (cluster, manifest, word, advice) in [
            (&south, &of_south, "TakenOver", "as a standby of the other side"),
            (&north, &of_north, "PromotedData", "apply it without spec.bootstrap"),
        ] {
            create_again(cluster, manifest).await?;
            Advice::read(cluster, word, advice).await?;
        }
        create_again(&north, &manifests::cluster("north", 1, "")).await?;
        wait_answer(&north, "TABLE t", "last").await?;
        claim(south.status().await?.primary.is_none(), || "the source has a primary again".to_owned())
    })
    .await
}

async fn go_back_from_unused_token(source: &Cluster, manifest: &str) -> Result<()> {
    source.patch(json!({"spec": {"retired": true, "instances": 0}})).await?;
    wait_note(&source.namespace, |note| note.contains("pgherd1-")).await?;
    create_again(source, manifest).await?;
    source.wait_ready(1).await?;
    let (_, warning) = source.wait_condition("SoleWriter", "False").await?;
    let (_, annotation) = warning.rsplit_once("annotate ").ok_or("the warning names no annotation")?;
    kubectl(&source.namespace, &["annotate", "pgc/south", annotation]).await?;
    wait_note(&source.namespace, str::is_empty).await
}

/// As a forced sync does it, without waiting for the objects that the cluster owns.
async fn create_again(cluster: &Cluster, manifest: &str) -> Result<()> {
    run("kubectl", &["-n", &cluster.namespace, "replace", "--force", "-f", "-"], Some(manifest)).await.map(drop)
}

async fn wait_note(namespace: &str, check: impl Fn(&str) -> bool) -> Result<()> {
    until("the note on the source's claim", TIMEOUT, async || {
        let path = r"-ojsonpath={.metadata.annotations.pgherd\.dev/handover}";
        let note = kubectl(namespace, &["get", "pvc/data-south-0", path]).await?;
        Ok(if check(note.trim()) { Polled::Done(()) } else { Polled::NotYet(note) })
    })
    .await
}

async fn take_over(namespace: &str, flags: &[&str]) -> Result<String> {
    let command = ["pgherd", "take-over", "north", "-n", namespace, "--from-namespace", namespace, "--timeout=5m"];
    run("kubectl", &[&command, flags].concat(), None).await
}

async fn expect_refusal(namespace: &str, flags: &[&str], words: &str) -> Result<()> {
    let refusal = take_over(namespace, flags).await.err().ok_or("the move was made")?.to_string();
    claim(refusal.contains(words), || refusal.clone())
}
