//! Checks the record that a failover leaves in the status.

use pgherd_core::postgres::lsn::Lsn;
use pgherd_crds::v1alpha1::postgres_cluster::LastFailover;

use crate::Result;

/// The record names its candidates, and none was further ahead than the one that was promoted.
///
/// # Errors
/// What is wrong with the record.
pub fn check_record(failover: &LastFailover) -> Result<()> {
    let position = |lsn: &Option<String>| -> Result<Lsn> { Ok(lsn.as_deref().unwrap_or("0/0").parse()?) };
    let winner = failover.candidates.iter().find(|candidate| candidate.pod == failover.to);
    let winner = winner.ok_or_else(|| format!("{} was promoted but is no candidate: {failover:?}", failover.to))?;
    for candidate in &failover.candidates {
        if candidate.why.is_empty() {
            return Err(format!("the record does not say what became of {}", candidate.pod).into());
        }
        if candidate.timeline == winner.timeline && position(&candidate.lsn)? > position(&winner.lsn)? {
            return Err(format!("{} was further ahead than {}: {failover:?}", candidate.pod, failover.to).into());
        }
    }
    if failover.reason.is_empty() { Err("the record gives no reason".into()) } else { Ok(()) }
}
