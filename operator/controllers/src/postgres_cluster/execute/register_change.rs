//! Writes of the register, each by compare-and-swap.

use pgherd_core::cluster::register::{LeaseView, Register};
use pgherd_protocol::lease::StoredRegister;

use super::{AT_ONCE_MS, ExecuteError, Execution};
use crate::kubernetes::register::{RegisterClient, WriteOutcome, build_lease};

/// Tries of a write that a renewal can get in the way of. With a slow API server, more than half of the tries meet one.
const ATTEMPTS: usize = 4;

impl Execution<'_> {
    pub(super) fn registers(&self) -> RegisterClient {
        RegisterClient::new(self.context.client.clone(), &self.cluster.namespace)
    }

    /// Makes an empty register. It is older than every volume claim of a new cluster, which is how later reconciles know
    /// that a claim is new.
    pub(super) async fn create_register(&mut self) -> Result<(), ExecuteError> {
        let lease = build_lease(&self.cluster.owner, &self.cluster.pods.labels, &self.cluster.timings)?;
        let outcome = self.registers().create(lease).await?;
        if let WriteOutcome::Written(stored) = outcome {
            self.done.register = Some(*stored);
        }
        self.done.requeue_after_ms = AT_ONCE_MS;
        Ok(())
    }

    /// Replaces exactly the version that was seen: for decisions that hold only while nobody has renewed. None if
    /// somebody wrote in between.
    pub(super) async fn replace_exactly(
        &mut self,
        seen: &StoredRegister,
        next: &Register,
    ) -> Result<Option<LeaseView>, ExecuteError> {
        match self.registers().replace(&self.cluster.name, seen, next, &self.cluster.timings).await? {
            WriteOutcome::Written(stored) => {
                let view = stored.view.clone();
                self.done.register = Some(*stored);
                Ok(Some(view))
            }
            WriteOutcome::Conflict => Ok(None),
        }
    }

    /// Reads again and replaces the register if its content is still what was decided on: renewals in between don't
    /// matter. None if the content changed.
    pub(super) async fn replace_if_same(
        &mut self,
        decided_on: &Register,
        next: &Register,
    ) -> Result<Option<LeaseView>, ExecuteError> {
        for _ in 0..ATTEMPTS {
            let now = self.registers().read(&self.cluster.name).await?;
            let Some(now) = now.filter(|now| now.view.register == *decided_on) else { break };
            if let Some(written) = self.replace_exactly(&now, next).await? {
                return Ok(Some(written));
            }
        }
        Ok(None)
    }
}
