//! A store is enough for backups: a cluster gets its first one by itself, and a daily schedule until it has one of the user's.

use kube::{Api, ResourceExt};
use pgherd_crds::{Backup, names::keys};
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    store,
    wait::{Polled, until},
};
use serde_json::json;

use super::verification::damage;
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
async fn the_automatic_schedule_finds_damage_inside_a_backup_without_a_volume() -> Result<()> {
    in_namespace("e2e-automatic-damage", async |client, namespace| {
        apply(namespace, &manifests::cluster("shop", 1, &manifests::backup_to_store())).await?;
        let cluster = Cluster::new(client, namespace, "shop");
        let first = wait_first_backup(&cluster).await?;
        kubectl(namespace, &["wait", "pgbs/shop-automatic", "--for=condition=Verified", "--timeout=3m"]).await?;
        let read =
            async |path: &str| kubectl(namespace, &["get", "pgbs/shop-automatic", &format!("-ojsonpath={path}")]).await;
        let (passed, id) =
            (read("{.status.verification.lastSuccessBackupId}").await?, first.status.and_then(|it| it.id));
        claim(Some(&passed) == id.as_ref(), || format!("{passed} has passed, and the backup is {id:?}"))?;
        let volumes = kubectl(namespace, &["get", "jobs", "-ojsonpath={..volumes[*].ephemeral}"]).await?;
        claim(volumes.is_empty(), || format!("a Job has a volume: {volumes}"))?;
        let attention = cluster.wait_ready(1).await?.attention;
        claim(attention.is_none(), || format!("{attention:?} needs attention"))?;

        let labels =
            format!("{{name: second, labels: {{{}: shop-automatic, {}: 'true'}}}}", keys::SCHEDULE, keys::AUTOMATIC);
        apply(namespace, &manifests::backup("second", "shop").replace("{name: second}", &labels)).await?;
        kubectl(namespace, &["wait", "pgb/second", "--for=jsonpath={.status.pitrReady}=true", "--timeout=3m"]).await?;
        damage(namespace, "shop", &Api::<Backup>::namespaced(client.clone(), namespace).get("second").await?).await?;
        let job = read("{.status.verification.job}").await?;
        kubectl(namespace, &["annotate", "pgbs/shop-automatic", &format!("{}={job}", keys::RETRY)]).await?;
        kubectl(namespace, &["wait", "pgb/second", "--for=jsonpath={.status.restorable}=false", "--timeout=3m"])
            .await?;
        let kept = read("{.status.verification.lastSuccessBackupId}").await?;
        claim(kept == passed, || format!("retention keeps {kept} instead of {passed}"))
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
