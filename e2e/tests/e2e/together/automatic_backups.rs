//! A store is enough for backups: a cluster gets its first one by itself, and a daily schedule until it has one of the user's.

use kube::ResourceExt;
use pgherd_crds::names::keys;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    store,
    wait::{Polled, until},
};
use serde_json::json;

use crate::{
    checks::{claim, take_backup, wait_first_backup},
    in_namespace, manifests,
};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_new_cluster_has_a_daily_schedule_until_the_user_replaces_it_or_turns_it_off() -> Result<()> {
    in_namespace("e2e-automatic", async |client, namespace| {
        apply(namespace, &manifests::cluster("shop", 1, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "shop");
        let first = wait_first_backup(&cluster).await?;
        claim(first.labels().contains_key(keys::AUTOMATIC), || format!("its labels are {:?}", first.labels()))?;
        wait_schedules(namespace, "shop-automatic:14d").await?;
        kubectl(namespace, &["wait", "pgbs/shop-automatic", "--for=condition=RetentionHealthy", "--timeout=3m"])
            .await?;
        println!("{}", kubectl(namespace, &["get", "pgc,pgb,pgbs"]).await?);
        let attention = cluster.wait_ready(1).await?.attention;
        claim(attention.is_none(), || format!("{attention:?} needs attention"))?;

        take_backup(client, namespace, "by-hand", "shop").await?;
        apply(namespace, &(manifests::schedule("own", "shop", "@yearly") + "  retention: {keepLast: 1}\n")).await?;
        wait_schedules(namespace, "own:").await?;
        let of_own = format!("{{name: of-own, labels: {{{}: own}}}}", keys::SCHEDULE);
        apply(namespace, &manifests::backup("of-own", "shop").replace("{name: of-own}", &of_own)).await?;
        kubectl(namespace, &["wait", "pgb", &first.name_any(), "--for=delete", "--timeout=3m"]).await?;
        let mut records = store::keys(&format!("{namespace}/")).await?;
        records.retain(|key| key.ends_with("/backup.json"));
        claim(records.len() == 2, || format!("by-hand and of-own must stay, and the store has {records:?}"))?;

        kubectl(namespace, &["delete", "pgbs/own"]).await?;
        wait_schedules(namespace, "shop-automatic:14d").await?;
        cluster.patch(json!({"spec": {"backup": {"automatic": false}}})).await?;
        wait_schedules(namespace, "").await
    })
    .await
}

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_cluster_from_an_earlier_release_gets_its_first_backup_and_the_schedule_only_on_request() -> Result<()> {
    in_namespace("e2e-automatic-earlier", async |client, namespace| {
        apply(namespace, &manifests::no_backups("shop")).await?;
        apply(namespace, &manifests::cluster("shop", 1, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "shop");
        cluster.wait_ready(1).await?;
        // An earlier release leaves a status without this field. The operator may write it back once, from a status that it had read.
        let earlier = json!({"status": {"automaticBackupsByDefault": null}}).to_string();
        until("the status to be that of an earlier release", TIMEOUT, async || {
            kubectl(namespace, &["patch", "pgc/shop", "--subresource=status", "--type=merge", "-p", &earlier]).await?;
            let generation = cluster.object().await?.metadata.generation;
            cluster.patch(json!({"spec": {"backup": {"parallelism": generation}}})).await?;
            let is_new = cluster.wait_ready(1).await?.automatic_backups_by_default;
            Ok(if is_new { Polled::NotYet("the field is back".to_owned()) } else { Polled::Done(()) })
        })
        .await?;

        kubectl(namespace, &["delete", "pgbs", "--all"]).await?;
        let first = wait_first_backup(&cluster).await?;
        claim(!first.labels().contains_key(keys::SCHEDULE), || format!("its labels are {:?}", first.labels()))?;
        wait_schedules(namespace, "").await?;
        cluster.patch(json!({"spec": {"backup": {"automatic": true}}})).await?;
        wait_schedules(namespace, "shop-automatic:14d").await
    })
    .await
}

/// `expected` has each schedule as `NAME:KEEP_FOR`.
async fn wait_schedules(namespace: &str, expected: &str) -> Result<()> {
    let path = "-ojsonpath={range .items[*]}{.metadata.name}:{.spec.retention.keepFor} {end}";
    until(&format!("the schedules to be {expected:?}"), TIMEOUT, async || {
        let found = kubectl(namespace, &["get", "pgbs", path]).await?;
        Ok(if found.trim() == expected { Polled::Done(()) } else { Polled::NotYet(found) })
    })
    .await
}
