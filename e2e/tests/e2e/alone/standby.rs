//! A standby in another region: after a disaster, and in planned moves.

use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT, wait_backup},
    kubectl::{apply, kubectl, run},
    postgres::psql,
    regions::{DIGEST, INSTANCES, NAME, Region, Regions, Way},
    store_faults::{Rule, StoreFault},
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    checks::{NOW, archive_segment, claim, fail_over, wait_answer, wait_complaint},
    in_regions, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_standby_follows_a_failover_and_takes_over_after_its_source_is_lost() -> Result<()> {
    in_regions("e2e-disaster", Way::Archive, async |regions| {
        let Regions { source, standby, writer, proxy, .. } = &regions;
        check_only_reads(&standby.cluster).await?;
        fail_over(&source.cluster, INSTANCES).await?;
        writer.wait_progress(50).await?;
        let reached = wait_level(&regions).await?;
        let rows = format!("{DIGEST} WHERE pg_xact_commit_timestamp(xmin) <= '{reached}'");
        let expected = source.ask(&rows).await?;
        let last = source.ask(&rows.replace(DIGEST, "SELECT max(id) FROM ledger")).await?;

        proxy.inject(&[Rule::always(StoreFault::Down)]).await?;
        writer.wait_progress(50).await?;
        kubectl(&source.cluster.namespace, &["delete", "pgc/c", "pod/store-proxy", "--timeout=5m"]).await?;
        let reason = wait_complaint(&standby.cluster, "Standby", "can't be read").await?;
        claim(reason == "SourceUnreadable", || reason.clone())?;
        // The standby must also start without its source.
        kubectl(&standby.cluster.namespace, &["delete", "pod", "c-0", "c-1"]).await?;
        check_only_reads(&standby.cluster).await?;

        let refusal = take_over(standby, &[]).await.err().ok_or("the standby was promoted without --confirm")?;
        claim(refusal.to_string().contains("does NOT stop the source"), || refusal.to_string())?;
        print!("{}", take_over(standby, &["--confirm", NAME]).await?);
        let found = standby.ask(&format!("{DIGEST} WHERE id <= {last}")).await?;
        claim(found == expected, || format!("up to {reached} the source had {expected}, and the standby has {found}"))?;
        writer.wait_progress(50).await?;
        check_backup(&regions).await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn three_moves_there_and_back_lose_no_row_and_make_no_copy() -> Result<()> {
    in_regions("e2e-moves", Way::Archive, async |mut regions| {
        let data = regions.identify_data().await?;
        let mut was_woken = false;
        for _ in 0..6 {
            regions.writer.reset_gap().await?;
            print!("{}", regions.take_over().await?);
            println!("{} ms without a write", regions.writer.wait_progress(20).await?.longest_gap_ms);
            for pod in ["c-0", "c-1"] {
                let log = kubectl(&regions.standby.cluster.namespace, &["logs", pod, "-c", "postgres"]).await?;
                was_woken |= log.contains("new WAL is expected");
            }
            regions.bring_back().await?;
            let now = regions.identify_data().await?;
            claim(now == data, || format!("data was copied: it was {data:?}, and is {now:?}"))?;
        }
        println!("all {} acknowledged rows are on both sides", regions.check_rows().await?);
        // The plugin does not wait until an instance is told, so a single switchover may tell none.
        claim(was_woken, || "the standby was never told to expect WAL".to_owned())
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_move_by_manifests_waits_for_the_store_and_cannot_be_undone_once_it_has_a_token() -> Result<()> {
    in_regions("e2e-blocked-move", Way::Archive, async |mut regions| {
        let (source, standby) = (regions.source.cluster.clone(), regions.standby.cluster.clone());
        regions.proxy.inject(&[Rule::of(StoreFault::Down, "PUT", &[])]).await?;
        source.patch(json!({"spec": {"retired": true, "instances": 0}})).await?;
        let (reason, message) = source.wait_condition("Stalled", "True").await?;
        claim(reason == "RetirementBlocked" && message.contains("remove spec.retired"), || message.clone())?;
        regions.writer.wait_progress(50).await?;

        regions.proxy.heal().await?;
        let token = until("the token", TIMEOUT, async || {
            Ok(source.status().await?.handover.map_or_else(|| Polled::NotYet("none".to_owned()), Polled::Done))
        })
        .await?;
        let undone = source.patch(json!({"spec": {"retired": null, "instances": INSTANCES}})).await;
        claim(undone.is_err_and(|error| error.to_string().contains("retired cannot be removed")), || {
            "the demoted source could be woken".to_owned()
        })?;
        let target = json!({"standby": {"promote": {"handover": token}}});
        standby.patch(json!({"spec": {"bootstrap": {"recovery": {"target": target}}}})).await?;
        standby.wait_ready(INSTANCES).await?;
        regions.bring_back().await?;

        let stale = take_over(&regions.standby, &["--handover", &token, "--confirm", NAME]).await;
        let stale = stale.err().ok_or("the token of the move there has made the move back")?.to_string();
        claim(stale.contains("the token is stale") && stale.contains("taken back"), || stale.clone())?;
        check_only_reads(&source).await?;
        regions.check_rows().await.map(drop)
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_standby_that_streams_outlasts_a_failover_and_its_former_source_follows_in_the_same_way() -> Result<()> {
    in_regions("e2e-stream", Way::Stream, async |mut regions| {
        let data = regions.identify_data().await?;
        regions.writer.wait_progress(50).await?;
        let source = &regions.source.cluster;
        fail_over(source, INSTANCES).await?;
        regions.writer.wait_progress(50).await?;
        regions.standby.wait_following().await?;
        let screen =
            run("kubectl", &["pgherd", "status", NAME, "-n", &regions.standby.cluster.namespace], None).await?;
        print!("{screen}");
        claim(screen.contains("the stream. A promotion would lose"), || screen.clone())?;

        print!("{}", regions.take_over().await?);
        regions.bring_back().await?;
        let (now, north) = (regions.identify_data().await?, &regions.source.cluster.namespace);
        let is_kept = |(pod, file): (&String, &String)| !pod.starts_with(north) || data.get(pod) == Some(file);
        claim(now.iter().all(is_kept), || format!("the standby was copied: it was {data:?}, and is {now:?}"))?;
        regions.check_rows().await.map(drop)
    })
    .await
}

async fn take_over(standby: &Region, flags: &[&str]) -> Result<String> {
    let command = ["pgherd", "take-over", NAME, "-n", &standby.cluster.namespace, "--timeout=5m"];
    run("kubectl", &[&command, flags].concat(), None).await
}

/// `-ro` leads to every instance, and `-rw` to none.
async fn check_only_reads(standby: &Cluster) -> Result<()> {
    standby.wait_ready(INSTANCES).await?;
    until("all instances to serve reads", TIMEOUT, async || {
        let pods = standby.endpoints("ro").await?;
        let answer = psql(&standby.namespace, "c-0", "app", "SELECT pg_is_in_recovery()").await?;
        Ok(if pods.len() == INSTANCES as usize && answer == "t" {
            Polled::Done(())
        } else {
            Polled::NotYet(format!("{pods:?} {answer}"))
        })
    })
    .await?;
    let writable = standby.endpoints("rw").await?;
    claim(writable.is_empty(), || format!("c-rw of the standby leads to {writable:?}"))
}

/// Waits until the standby's status shows a time after this moment, and returns that time.
async fn wait_level(regions: &Regions) -> Result<String> {
    let Regions { source, standby, writer, .. } = regions;
    let now: jiff::Timestamp = source.ask(NOW).await?.parse()?;
    writer.wait_progress(5).await?;
    archive_segment(&source.cluster.namespace, &source.cluster.primary().await?).await?;
    until("the standby to reach the present", TIMEOUT, async || {
        let reached = standby.cluster.status().await?.standby.and_then(|it| it.reached_time).ok_or("no time")?;
        Ok(if reached.parse::<jiff::Timestamp>()? > now { Polled::Done(reached) } else { Polled::NotYet(reached) })
    })
    .await
}

/// The backup that follows the promotion restores, with the WAL after it, to what the primary has.
async fn check_backup(regions: &Regions) -> Result<()> {
    let Cluster { client, namespace, .. } = &regions.standby.cluster;
    let backup = until("the first backup to be requested", TIMEOUT, async || {
        let status = regions.standby.cluster.status().await?.standby.unwrap_or_default();
        Ok(status.backup.map_or_else(|| Polled::NotYet(status.phase.to_string()), Polled::Done))
    })
    .await?;
    wait_backup(client, namespace, &backup, |_| ()).await?;
    regions.writer.stop().await?;
    let expected = regions.standby.ask(DIGEST).await?;
    apply(namespace, &manifests::cluster("restored", 1, &manifests::recovery_from_object(&backup))).await?;
    wait_answer(&Cluster::new(client, namespace, "restored"), DIGEST, &expected).await
}
