//! All that a migration knows of the instance in which it runs.

use std::{collections::BTreeMap, path::PathBuf, time::Duration};

use pgherd_core::postgres::roles::WantedRole;
use pgherd_sessions::sql::OwnServer;

/// The primary of this cluster, as it is when the operator calls. No `Debug`: it holds a password.
pub struct Instance {
    pub server: OwnServer,
    /// A folder that only this pod can read, and that ends with it.
    pub run: PathBuf,
    /// This cluster's name.
    pub cluster: String,
    /// The names in `spec.postgresql.parameters`.
    pub parameters: Vec<String>,
    /// The application's role, which the operator does not send.
    pub app_role: Option<WantedRole>,
    /// Why the workers of the subscription have last ended, by the table that they copied. The one that applies changes has no table.
    pub worker_failures: BTreeMap<Option<String>, WorkerFailure>,
}

/// What the server's log says of a worker that has ended with an error.
pub struct WorkerFailure {
    pub message: String,
    /// It has ended with this message before.
    pub is_repeated: bool,
    pub age: Duration,
}
