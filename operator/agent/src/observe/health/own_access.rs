//! Shows that PostgreSQL refuses the agent, or that it has no connection left.

use std::time::Duration;

use tokio::time::Instant;

use crate::{
    postgres::{own_access::OwnAccess, probe::Sample, sql::SqlError},
    state::agent::Agent,
};

/// A short burst of connections is not worth a warning, and a single free one does not end it.
const STEADY: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct AccessWatch {
    is_full: bool,
    /// Since when the samples have contradicted `is_full`.
    differs_since: Option<Instant>,
    /// PostgreSQL has refused a query of the previous sample.
    has_query_failed: bool,
}

impl AccessWatch {
    /// Takes the outcome of each attempt to get a sample.
    pub(crate) fn note(&mut self, agent: &Agent, outcome: &Result<Option<Sample>, SqlError>) {
        let is_failed_query = matches!(outcome, Err(error @ SqlError::Statement { .. }) if error.refusal().is_some());
        let has_failed_before = std::mem::replace(&mut self.has_query_failed, is_failed_query);
        let (is_full, refusal) = match outcome {
            Ok(Some(Sample { access: OwnAccess::Refused(said), .. })) => (false, said.clone()),
            Ok(sample) => (sample.as_ref().is_some_and(|sample| sample.access == OwnAccess::Full), None),
            // A query can fail once on a healthy server, for example if the promotion ends while it runs.
            Err(_) if is_failed_query && !has_failed_before => (false, None),
            Err(error) => {
                (error.is_full(), (error.is_shut_out() || error.refusal().is_some()).then(|| error.to_string()))
            }
        };
        // Any other refusal may come from damage to this instance, which a failover cures. So it counts as silence.
        if outcome.as_ref().is_err_and(SqlError::is_shut_out) {
            agent.server.vitals.answer.note();
        }
        if is_full == self.is_full || self.differs_since.get_or_insert_with(Instant::now).elapsed() >= STEADY {
            (self.is_full, self.differs_since) = (is_full, None);
        }
        let before = agent.board.update(|status| {
            status.health.are_connections_taken = self.is_full;
            std::mem::replace(&mut status.health.refused_session, refusal.clone())
        });
        if refusal.is_some() && refusal != before {
            tracing::warn!(error = refusal, "PostgreSQL refuses the agent");
        }
    }
}
