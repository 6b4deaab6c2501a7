//! Finds out whether the primary that a status names still holds the cluster's Lease. The status lags some seconds behind a failure.

use std::time::Duration;

use jiff::Timestamp;
use serde_json::Value;
use tokio::time::sleep;

use crate::{
    api::LEASES,
    diagnosis::{State, find_state},
    error::{Error, Result},
    json::Fields,
    objects::{Cluster, Text},
    session::Session,
};

/// A primary renews the cluster's Lease every two seconds. After this many seconds it has missed a renewal.
const SILENT_AFTER: i64 = 3;
/// A renewal that is only slow arrives within this time.
const SLOW_RENEWAL: Duration = Duration::from_millis(700);

/// What the Lease says about one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Hold {
    /// The Lease can't be read.
    Unknown,
    RenewedAt(Timestamp),
    /// The Lease has another holder, or none.
    Lost,
}

/// Whether the status says that the cluster takes writes, although its primary does not renew the Lease. False for a user who may not read Leases.
pub(super) async fn is_primary_silent(session: &Session, cluster: &Cluster) -> Result<bool> {
    if find_state(cluster) != State::Writes {
        return Ok(false);
    }
    let read_hold = async || match session.api.get(LEASES, cluster.name()).await {
        Err(Error::Forbidden(_) | Error::NotFound(_)) => Ok(Hold::Unknown),
        outcome => outcome.map(|lease| find_hold(&lease, cluster.status.primary.text())),
    };
    // The time is read first, so that a slow answer can't make the renewal look older.
    let now = session.api.time().await?;
    let first = read_hold().await?;
    match (first, now) {
        (Hold::RenewedAt(renewed), Some(now)) if now.duration_since(renewed).as_secs() >= SILENT_AFTER => {
            sleep(SLOW_RENEWAL).await;
            let second = read_hold().await?;
            Ok(second == first || second == Hold::Lost)
        }
        _ => Ok(first == Hold::Lost),
    }
}

fn find_hold(lease: &Value, pod: &str) -> Hold {
    match lease.text("spec.holderIdentity").split_once('/') {
        Some((holder, _)) if holder == pod => lease.time("spec.renewTime").map_or(Hold::Unknown, Hold::RenewedAt),
        _ => Hold::Lost,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_renewal_of_a_successor_does_not_count_for_the_former_primary() {
        let time = "2026-11-22T12:00:00Z";
        let lease = json!({"spec": {"holderIdentity": "shop-10/uid/nonce", "renewTime": time}});
        assert_eq!(find_hold(&lease, "shop-10"), Hold::RenewedAt(time.parse().unwrap()));
        assert_eq!(find_hold(&lease, "shop-1"), Hold::Lost);
        assert_eq!(find_hold(&json!({"spec": {}}), "shop-1"), Hold::Lost);
    }
}
