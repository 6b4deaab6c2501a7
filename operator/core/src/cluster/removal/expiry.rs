//! Whether the operator may delete a whole cluster (I7). It may delete only a restored copy that the user has created with
//! `bootstrap.recovery.keepFor`, and only after that time. The API server refuses to add that field to an existing cluster.
//!
//! The proof is that the copy began with nothing but its source's archive, which it has only read. In doubt the cluster stays.

use std::ops::RangeInclusive;

use jiff::{SignedDuration, Timestamp};

/// The values that `keepFor` may have.
pub const KEEP_FOR: RangeInclusive<SignedDuration> = SignedDuration::from_mins(10)..=SignedDuration::from_hours(24);
/// A copy whose recovery never completes is deleted when it has not advanced for this long.
const KEEP_UNFINISHED_FOR: SignedDuration = SignedDuration::from_hours(24);

/// Where a cluster's data has come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// It has no database yet. The time is when its recovery last advanced, if it ever did.
    Pending(Option<Timestamp>),
    /// Its recovery completed at this time.
    Recovered(Timestamp),
    /// It has a database of which no recovery is known, or a volume that is older than the cluster.
    Other,
}

/// What decides whether a cluster has expired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// `spec.bootstrap.recovery.keepFor`.
    pub keep_for: Option<SignedDuration>,
    /// When the PostgresCluster was created.
    pub created_at: Timestamp,
    /// Where its data has come from.
    pub origin: Origin,
    /// `spec.deletionPolicy` is `Delete`.
    pub is_disposable: bool,
    /// It has `spec.backup`.
    pub has_backups: bool,
    /// It has `spec.suspend`.
    pub is_suspended: bool,
}

/// Why the cluster stays.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ExpiryError {
    /// It has no `keepFor`, or one that is out of range.
    #[error("it does not expire")]
    Permanent,
    /// The spec contradicts `keepFor`.
    #[error("its deletionPolicy or its backups show that it is meant to last")]
    MeantToLast,
    /// The operator changes nothing in a suspended cluster.
    #[error("it is suspended")]
    Suspended,
    /// Its data may exist nowhere else.
    #[error("its data did not come from its recovery")]
    NoCopy,
    /// Its time is not over.
    #[error("it has not expired yet")]
    NotYet,
}

/// Whether the cluster may be deleted now, with its volumes.
///
/// # Errors
/// [`ExpiryError`] says why not.
pub fn decide_expiry(cluster: &Expiry, now: Timestamp) -> Result<(), ExpiryError> {
    let keep_for = cluster.keep_for.filter(|keep_for| KEEP_FOR.contains(keep_for)).ok_or(ExpiryError::Permanent)?;
    if !cluster.is_disposable || cluster.has_backups {
        return Err(ExpiryError::MeantToLast);
    }
    if cluster.is_suspended {
        return Err(ExpiryError::Suspended);
    }
    let (since, lifetime) = match cluster.origin {
        Origin::Pending(advanced_at) => {
            (advanced_at.map_or(cluster.created_at, |at| at.max(cluster.created_at)), KEEP_UNFINISHED_FOR)
        }
        // A status that was copied from an earlier object must not shorten the life of this one.
        Origin::Recovered(at) => (at.max(cluster.created_at), keep_for),
        Origin::Other => return Err(ExpiryError::NoCopy),
    };
    if now.duration_since(since) >= lifetime { Ok(()) } else { Err(ExpiryError::NotYet) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn minute(minute: i64) -> Timestamp {
        Timestamp::from_second(60 * minute).unwrap()
    }

    #[test]
    fn only_a_restored_copy_with_keep_for_is_deleted_and_only_after_its_time() {
        use ExpiryError::{MeantToLast, NoCopy, NotYet, Permanent, Suspended};
        let keep_for = |minutes| Some(SignedDuration::from_mins(minutes));
        let copy = Expiry {
            keep_for: keep_for(120),
            created_at: minute(0),
            origin: Origin::Recovered(minute(30)),
            is_disposable: true,
            has_backups: false,
            is_suspended: false,
        };
        for (cluster, now, expected) in [
            (copy, 149, Err(NotYet)),
            (copy, 150, Ok(())),
            (Expiry { created_at: minute(100), ..copy }, 150, Err(NotYet)),
            (Expiry { origin: Origin::Pending(None), ..copy }, 1439, Err(NotYet)),
            (Expiry { origin: Origin::Pending(None), ..copy }, 1440, Ok(())),
            (Expiry { origin: Origin::Pending(Some(minute(1000))), ..copy }, 2439, Err(NotYet)),
            (Expiry { origin: Origin::Pending(Some(minute(1000))), ..copy }, 2440, Ok(())),
            (Expiry { origin: Origin::Other, ..copy }, 9999, Err(NoCopy)),
            (Expiry { keep_for: None, ..copy }, 9999, Err(Permanent)),
            (Expiry { keep_for: None, origin: Origin::Pending(None), ..copy }, 9999, Err(Permanent)),
            (Expiry { keep_for: keep_for(9), ..copy }, 9999, Err(Permanent)),
            (Expiry { keep_for: keep_for(1441), ..copy }, 9999, Err(Permanent)),
            (Expiry { is_disposable: false, ..copy }, 9999, Err(MeantToLast)),
            (Expiry { has_backups: true, ..copy }, 9999, Err(MeantToLast)),
            (Expiry { is_suspended: true, ..copy }, 9999, Err(Suspended)),
        ] {
            assert_eq!(decide_expiry(&cluster, minute(now)), expected, "{cluster:?} at minute {now}");
        }
    }
}
