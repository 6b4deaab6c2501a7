//! A replica keeps its connections when it is promoted. Without this, the pooler of the replicas would go on sending readers to the new
//! primary, where they could also write.

use std::{path::Path, time::Duration};

use pgherd_core::cluster::register::Register;
use tokio::time::Instant;

use super::console::run_on_console;
use crate::causes::describe_chain;

/// After this time, no node routes the Service of the replicas to a promoted instance any more.
const ROUTES_CHANGE_WITHIN: Duration = Duration::from_secs(4);

/// Notices that the primary has changed.
#[derive(Default)]
pub(super) struct Promotions {
    primary: Option<String>,
    /// When the change was seen. None once the connections are known to lead elsewhere.
    seen_at: Option<Instant>,
}

impl Promotions {
    /// Has PgBouncer replace each server connection as soon as no client uses it. That is repeated until the routes have changed.
    pub(super) async fn leave_promoted(&mut self, register: &Register, folder: &Path) {
        if let Some(holder) = register.holder.as_ref().filter(|holder| self.primary.as_ref() != Some(&holder.pod)) {
            self.seen_at = self.primary.replace(holder.pod.clone()).map(|_| Instant::now());
        }
        let Some(seen_at) = self.seen_at else { return };
        match run_on_console(folder, "RECONNECT").await {
            Ok(()) => self.seen_at = Some(seen_at).filter(|at| at.elapsed() < ROUTES_CHANGE_WITHIN),
            Err(error) => tracing::warn!(error = %describe_chain(&error), "failed to leave the promoted replica"),
        }
    }
}
