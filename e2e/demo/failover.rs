//! The part of the demo that people come for: a lagging replica, a primary that is cut off, and its return.

use pgherd_crds::{PostgresClusterStatus, v1alpha1::postgres_cluster::MemberStatus};
use pgherd_e2e::{
    Result,
    cluster::{Cluster, TIMEOUT},
    engine,
    kubectl::{kubectl, script},
    postgres::{position, stop_receiving},
    wait::{Polled, until},
    writer::WriterPod,
};

use crate::{
    report::{Candidate, FailoverFigures},
    steps::NAMESPACE,
};

/// How far behind a replica must be to count as lagging, in bytes of WAL.
const LAG_BYTES: u64 = 64 * 1024;

/// What the cut showed.
pub(crate) struct Cut {
    pub(crate) node: String,
    /// As it was before the cut.
    pub(crate) old_primary: MemberStatus,
    pub(crate) figures: FailoverFigures,
}

pub(crate) async fn make_lag(shop: &Cluster, writer: &WriterPod) -> Result<String> {
    let primary = shop.primary().await?;
    let away = shop.node_of(&primary).await?;
    let status = shop.status().await?;
    // The one with the best name among equals would win a tie: choose it, so that only its lag can keep it out.
    let lagging = status
        .members
        .iter()
        .filter(|member| member.pod != primary && member.node.as_deref() != Some(&away))
        .map(|member| member.pod.clone())
        .min()
        .ok_or("there is no replica on another node")?;
    stop_receiving(NAMESPACE, &lagging).await?;
    writer.wait_progress(100).await?;
    let behind = until("the replica to fall behind", TIMEOUT, async || {
        let behind = position(NAMESPACE, &primary).await?.bytes_since(position(NAMESPACE, &lagging).await?);
        Ok(if behind > LAG_BYTES { Polled::Done(behind) } else { Polled::NotYet(format!("{behind} bytes behind")) })
    })
    .await?;
    println!("   {lagging} receives nothing any more and is {} KiB behind {primary}", behind / 1024);
    Ok(lagging)
}

pub(crate) async fn cut(shop: &Cluster, writer: &WriterPod, lagging: &str) -> Result<Cut> {
    let before = shop.status().await?;
    let old_primary = before.primary.clone().ok_or("no primary")?;
    let node = shop.node_of(&old_primary).await?;
    writer.wait_progress(20).await?;
    writer.reset_gap().await?;
    if engine::is_external() {
        println!("   these nodes are not the demo's own, so the pod of the primary {old_primary} is deleted by force");
        kubectl(NAMESPACE, &["delete", "pod", &old_primary, "--force", "--grace-period=0"]).await?;
    } else {
        script("node.sh", &["cut", &node]).await?;
        println!("   node {node} of the primary {old_primary} is cut off from everything");
    }
    let failed_over = shop.wait_successor(&before).await?;
    let ledger = writer.wait_progress(100).await?;
    println!("   {} -> {} because {}", failed_over.from, failed_over.to, failed_over.reason);
    for candidate in &failed_over.candidates {
        println!(
            "   candidate {:8} at {:12} {}",
            candidate.pod,
            candidate.lsn.clone().unwrap_or_default(),
            candidate.why
        );
    }
    println!(
        "   detect {} ms, seal {} ms, promote {} ms, route {} ms; longest time without a write {} ms",
        failed_over.detect_ms, failed_over.seal_ms, failed_over.promote_ms, failed_over.route_ms, ledger.longest_gap_ms
    );
    if failed_over.to == lagging {
        return Err(format!("the lagging replica {lagging} was promoted").into());
    }
    let candidates = failed_over.candidates.into_iter();
    let figures = FailoverFigures {
        gap_ms: ledger.longest_gap_ms,
        promoted: failed_over.to,
        candidates: candidates.map(|c| Candidate { pod: c.pod, lsn: c.lsn.unwrap_or_default(), why: c.why }).collect(),
    };
    Ok(Cut { node, old_primary: find_member(before, &old_primary)?, figures })
}

pub(crate) async fn heal(shop: &Cluster, node: &str, before: &MemberStatus) -> Result<()> {
    if !engine::is_external() {
        script("node.sh", &["heal", node]).await?;
        println!("   node {node} is back");
    }
    let MemberStatus { pod, role, source, .. } = find_member(shop.wait_ready(4).await?, &before.pod)?;
    // `source` tells how the data directory was made, and stays the same if that was kept.
    let how = match source.filter(|source| Some(source) != before.source.as_ref()) {
        None => "it kept its data, since the new primary has all of its WAL".to_owned(),
        Some(source) if source.source == "rewind" => format!("it was rewound: {}", source.reason),
        Some(source) => format!("it got a new copy from {} {}: {}", source.source, source.from, source.reason),
    };
    println!("   {pod} is a {role} now: {how}");
    if role == "replica" { Ok(()) } else { Err(format!("{pod} is {role}").into()) }
}

fn find_member(status: PostgresClusterStatus, pod: &str) -> Result<MemberStatus> {
    status.members.into_iter().find(|member| member.pod == pod).ok_or_else(|| format!("{pod} is not in status").into())
}
