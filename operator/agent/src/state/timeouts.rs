//! For how long the agent waits for PostgreSQL. Tests shorten these times.

use std::time::Duration;

use pgherd_core::agent_api::GRACE_PERIOD_SECONDS;

/// After its stop, a pod that ends needs this time to release the Lease and to archive its last WAL.
const AFTER_THE_STOP: Duration = Duration::from_secs(10);

#[derive(Clone, Copy, Debug)]
pub struct Timeouts {
    /// A clean stop that has not advanced for this long becomes an immediate one. If nobody needs the stop to be clean, all time counts.
    pub stop: Duration,
    /// The checkpoint before a planned stop is given up when it has not advanced for this long.
    pub checkpoint: Duration,
    /// A standby that has waited this long for WAL which the primary no longer has is built anew.
    pub missing_wal: Duration,
    /// In a pod that ends, PostgreSQL must be down within this time. All time counts, because the kubelet does not wait.
    pub pod_end: Duration,
    /// Restored data in another sort order stays closed for at most so long while its unique indexes are rebuilt.
    pub new_data_indexes: Duration,
    /// The same for a cluster that gets another image, whose clients are waiting.
    pub other_image_indexes: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self {
            stop: Duration::from_secs(10),
            checkpoint: Duration::from_secs(20),
            missing_wal: Duration::from_secs(60),
            pod_end: Duration::from_secs(GRACE_PERIOD_SECONDS.into()).saturating_sub(AFTER_THE_STOP),
            new_data_indexes: Duration::from_secs(300),
            other_image_indexes: Duration::from_secs(30),
        }
    }
}
