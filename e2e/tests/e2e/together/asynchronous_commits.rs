//! A replica that was away is stale also if all the commits that it has missed were asynchronous.

use pgherd_core::cluster::mark::WalMark;
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    kubectl::{apply, kubectl},
    postgres::{commit_asynchronously, position},
    wait::{Polled, until},
};

use crate::{in_namespace, manifests};

#[tokio::test]
#[ignore = "needs a Kubernetes: make e2e"]
async fn a_replica_that_has_missed_a_minute_of_asynchronous_commits_is_not_promoted() -> Result<()> {
    in_namespace("e2e-asynchronous", async |client, namespace| {
        apply(namespace, &manifests::cluster("c", 2, manifests::ASYNCHRONOUS)).await?;
        let cluster = Cluster::new(client, namespace, "c");
        cluster.wait_ready(2).await?;
        kubectl(namespace, &["create", "quota", "no-pods", "--hard=pods=0"]).await?;
        kubectl(namespace, &["wait", "quota/no-pods", "--for=jsonpath={.status.hard.pods}=0", "--timeout=120s"]).await?;
        kubectl(namespace, &["delete", "pod", "c-1"]).await?;
        let left_at = position(namespace, "c-0").await?;
        let is_overdue = until("the mark to show what the replica has missed", TIMEOUT, async || {
            let text = kubectl(namespace, &["get", "lease", r"-ojsonpath={.items[*].metadata.annotations.pgherd\.dev/mark}"]).await?;
            let missed = serde_json::from_str::<WalMark>(&text)?.overdue.map_or(0, |point| point.lsn.bytes_since(left_at));
            Ok(if missed > 1 << 20 { Polled::Done(()) } else { Polled::NotYet(text) })
        });
        tokio::select! {
            seen = is_overdue => seen?,
            ended = commit_asynchronously(namespace, "c-0", 600) => return Err(format!("the client has ended: {ended:?}").into()),
        }
        kubectl(namespace, &["delete", "pod/c-0", "pvc/data-c-0", "--grace-period=0", "--force"]).await?;
        kubectl(namespace, &["delete", "quota/no-pods"]).await?;
        cluster.wait_reason("FailoverBlocked", "OldData").await
    })
    .await
}
