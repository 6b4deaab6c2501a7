//! What a primary remembers of the work that it does beside serving.

use std::collections::BTreeSet;

use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::postgres::{error::PostgresError, roles::WantedRoles};

#[derive(Default)]
pub(crate) struct Housekeeping {
    /// This agent has made or restored the data, and the application's Secret may not work on it yet.
    pub(crate) is_data_new: bool,
    pub(crate) roles: Option<RolesWork>,
    /// When the agent last tried to repair its own access.
    pub(crate) repaired_at: Option<Instant>,
    /// The refusals for which it has restarted the server since it last had access.
    pub(crate) restarted_for: BTreeSet<String>,
}

/// The attempts to make these roles on one start of the server.
pub(crate) struct RolesWork {
    pub(crate) generation: u64,
    pub(crate) wanted: WantedRoles,
    pub(crate) running: Option<AbortOnDropHandle<Result<(), PostgresError>>>,
    pub(crate) failures: u32,
    pub(crate) next_at: Instant,
}
