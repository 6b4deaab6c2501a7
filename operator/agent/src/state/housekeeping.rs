//! What a primary remembers of the work that it does beside serving.

use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::postgres::{error::PostgresError, roles::WantedRoles};

#[derive(Default)]
pub(crate) struct Housekeeping {
    /// This agent has made or restored the data, and the application's Secret may not work on it yet.
    pub(crate) is_data_new: bool,
    pub(crate) roles: Option<RolesWork>,
}

/// The attempts to make these roles on one start of the server.
pub(crate) struct RolesWork {
    pub(crate) generation: u64,
    pub(crate) wanted: WantedRoles,
    pub(crate) running: Option<AbortOnDropHandle<Result<(), PostgresError>>>,
    pub(crate) failures: u32,
    pub(crate) next_at: Instant,
}
