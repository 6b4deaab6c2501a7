//! The ways in which a primary goes.

use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::LastFailover};
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    containers::{self, Kind},
    kubectl::kubectl,
    nodes, operators,
    postgres::psql,
    writer::WriterPod,
};
use serde_json::{Value, json};

/// A way.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Way {
    /// kill -9 of the postmaster.
    PostmasterKilled,
    /// `kubectl delete pod`, default grace.
    PodDeleted,
    /// The annotation.
    Switchover,
    /// Three instances restart for a change of the spec.
    Rollout,
    /// A rollout for a higher `max_connections`, seen by a psql that connects anew for each write.
    Raised,
    /// The same for a lower one, for which the new primary restarts.
    Lowered,
    /// The primary's node loses its network; the operator leads elsewhere.
    NodeCut,
    /// The same with the leading operator on that node.
    NodeCutWithLeader,
}

impl Way {
    pub(crate) const ALL: [Self; 8] = [
        Self::PostmasterKilled,
        Self::PodDeleted,
        Self::Switchover,
        Self::Rollout,
        Self::Raised,
        Self::Lowered,
        Self::NodeCut,
        Self::NodeCutWithLeader,
    ];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::PostmasterKilled => "postmaster-killed",
            Self::PodDeleted => "pod-deleted",
            Self::Switchover => "switchover",
            Self::Rollout => "rollout",
            Self::Raised => "psql-raised",
            Self::Lowered => "psql-lowered",
            Self::NodeCut => "node-cut",
            Self::NodeCutWithLeader => "node-cut-with-leader",
        }
    }

    /// The goal for the 95th percentile, in milliseconds.
    pub(crate) fn goal_p95_ms(self) -> u64 {
        match self {
            Self::PostmasterKilled | Self::PodDeleted => 3_000,
            Self::Switchover | Self::Rollout | Self::Raised | Self::Lowered => 1_000,
            Self::NodeCut | Self::NodeCutWithLeader => 10_000,
        }
    }

    /// The gap is that of psql.
    pub(crate) fn has_psql(self) -> bool {
        matches!(self, Self::Raised | Self::Lowered)
    }

    pub(crate) async fn prepare(self, node: &str) -> Result<()> {
        match self {
            Self::NodeCut => operators::lead_elsewhere(node).await,
            Self::NodeCutWithLeader => operators::lead_on(node).await,
            _ => Ok(()),
        }
    }

    /// Makes it happen and waits until writes go on. The record of the failover, if there was one.
    pub(crate) async fn happen(
        self,
        cluster: &Cluster,
        before: &PostgresClusterStatus,
        primary: &str,
        node: &str,
        writer: &WriterPod,
    ) -> Result<Option<LastFailover>> {
        let namespace = &cluster.namespace;
        match self {
            Self::PostmasterKilled => {
                containers::of_pod(namespace, primary)?.signal("KILL", &[Kind::Postmaster]).await?;
                writer.wait_progress(100).await?;
                let status = cluster.wait_ready(3).await?;
                Ok(status.last_failover.filter(|failover| Some(failover.term) > before.term))
            }
            Self::PodDeleted => {
                kubectl(namespace, &["delete", "pod", primary, "--wait=false"]).await?;
                cluster.wait_term_after(before.term, TIMEOUT).await.map(Some)
            }
            Self::Switchover => switch_over(cluster).await.map(Some),
            Self::Rollout => {
                // Pods get another variable only with a restart.
                let term = before.term.unwrap_or_default().to_string();
                roll_out(cluster, before, json!({"env": [{"name": "AFTER_TERM", "value": term}]})).await
            }
            Self::Raised | Self::Lowered => {
                let now: u32 = psql(namespace, primary, "app", "SHOW max_connections").await?.trim().parse()?;
                let wanted = if self == Self::Raised { now + 1 } else { now - 1 };
                let parameters = json!({"max_connections": wanted.to_string()});
                roll_out(cluster, before, json!({"postgresql": {"parameters": parameters}})).await
            }
            Self::NodeCut | Self::NodeCutWithLeader => {
                nodes::while_cut(node, async || {
                    let failover = cluster.wait_term_after(before.term, TIMEOUT).await?;
                    writer.wait_progress(100).await?;
                    Ok(Some(failover))
                })
                .await
            }
        }
    }
}

pub(crate) async fn switch_over(cluster: &Cluster) -> Result<LastFailover> {
    let term = cluster.status().await?.term;
    let ask = ["annotate", "postgrescluster", &cluster.name, "pgherd.dev/switchover=any", "--overwrite"];
    kubectl(&cluster.namespace, &ask).await?;
    cluster.wait_term_after(term, TIMEOUT).await
}

/// Returns when the old primary has restarted too.
pub(crate) async fn roll_out(
    cluster: &Cluster,
    before: &PostgresClusterStatus,
    spec: Value,
) -> Result<Option<LastFailover>> {
    cluster.patch(json!({"spec": spec})).await?;
    let moved = cluster.wait_term_after(before.term, TIMEOUT).await?;
    let wait = ["wait", "postgrescluster", &cluster.name, "--for=condition=InstancesCurrent", "--timeout=180s"];
    kubectl(&cluster.namespace, &wait).await?;
    Ok(Some(moved))
}
