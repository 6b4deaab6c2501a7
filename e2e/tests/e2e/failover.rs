//! What the tests of failovers share.

use pgherd_crds::v1alpha1::postgres_cluster::LastFailover;
use pgherd_e2e::{Result, cluster::Cluster, kubectl::kubectl, ledger::LedgerReport, writer::WriterPod};

use crate::checks::claim;

/// More than this without a write is a failure on the slowest machine.
pub(crate) const LONGEST_GAP_MS: u64 = 60_000;

/// Kills an instance's postmaster.
pub(crate) async fn kill_postmaster_of(cluster: &Cluster, pod: &str) -> Result<()> {
    let kill = "kill -9 $(head -n 1 /var/lib/pgherd/data/pgdata/postmaster.pid)";
    kubectl(&cluster.namespace, &["exec", pod, "-c", "postgres", "--", "sh", "-c", kill]).await.map(drop)
}

/// Prints how long nobody could write.
pub(crate) fn report_gap(what: &str, ledger: &LedgerReport, failover: Option<&LastFailover>) {
    let steps = failover.map(|f| {
        format!(
            "; {} -> {} because {}; detect {} ms, seal {} ms, promote {} ms, route {} ms",
            f.from, f.to, f.reason, f.detect_ms, f.seal_ms, f.promote_ms, f.route_ms
        )
    });
    println!("{what}: longest time without a write {} ms{}", ledger.longest_gap_ms, steps.unwrap_or_default());
}

/// No acknowledged row is missing and none is there that was never sent.
pub(crate) async fn check_nothing_lost(writer: &WriterPod) -> Result<()> {
    let verified = writer.verify().await?;
    println!("{} rows acknowledged, {} in the table, {} lost", verified.acknowledged, verified.rows, verified.lost);
    claim(verified.lost == 0 && verified.phantom == 0, || {
        format!("{} rows lost (first {:?}), {} never sent", verified.lost, verified.lost_ids, verified.phantom)
    })
}
