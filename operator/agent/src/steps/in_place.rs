//! One attempt at a restore in place, and what it writes into the register: its failed attempts, its progress, and the end of a possible
//! rollback. See [`pgherd_core::cluster::rollback`] for why that is safe.

use std::{convert::Infallible, time::Duration};

use pgherd_core::{
    agent_api::Phase,
    cluster::{
        register::{CheckedRestore, Register, Term},
        rollback::{FailedAttempts, Milestone, register_committed, register_failed_attempts},
    },
};
use pgherd_protocol::lease::RegisterError;
use tokio::time::sleep;

use super::{bootstrap, stop::stop_within};
use crate::{
    base::{causes::describe_chain, clock::Boottime},
    leadership::keep::renew,
    lease::{holding::LeaseError, store::RegisterStore},
    state::{agent::Agent, error::StepError},
    steps::used_restores,
    volume::before_restore,
};

/// The pause before an unreachable API server is asked again.
const RETRY: Duration = Duration::from_millis(500);
/// The progress of an attempt is written into the register this often. Less work than this is not worth a wait for its pod.
const PROGRESS_EVERY: Duration = Duration::from_secs(30);

/// Sets the present data aside and restores the backup that the check has chosen.
///
/// # Errors
/// [`StepError`]; the next attempt continues, unless the operator has given the restore up.
pub async fn restore(agent: &Agent, register: &Register, checked: &CheckedRestore) -> Result<(), StepError> {
    let nonce = register.holder.as_ref().map_or("", |holder| holder.boot_nonce.as_str());
    // An earlier agent in this pod had taken up the term. It may have been killed for lack of memory, and so may this one.
    if !nonce.is_empty() && nonce != agent.identity.boot_nonce {
        amend(agent, register.term, |it| register_failed_attempts(it, FailedAttempts::note_interruption)).await?;
    }
    let outcome = tokio::select! {
        biased;
        outcome = attempt(agent, register, checked) => outcome,
        never = keep_noting_progress(agent, register.term) => match never {},
    };
    // An unreachable API server says nothing against the restore. A volume that takes no writes may be full of the last attempt.
    let counts = |error: &&StepError| !matches!(error, StepError::Lease(error) if !matches!(error, LeaseError::Disk));
    if let Some(error) = outcome.as_ref().err().filter(counts) {
        let (why, now_ms) = (describe_chain(error), Boottime::now().millis_since(Boottime(0)));
        tracing::warn!(error = why, "an attempt at the restore failed");
        let note =
            |it: &Register| register_failed_attempts(it, |failed_attempts| failed_attempts.note_failure(&why, now_ms));
        amend(agent, register.term, note).await?;
    }
    outcome
}

async fn attempt(agent: &Agent, register: &Register, checked: &CheckedRestore) -> Result<(), StepError> {
    renew(agent, register.term).await?;
    agent.lease.prepare(register.term)?;
    // Only a standby can run here. Its long checkpoint would only delay the restore.
    stop_within(agent, agent.timeouts.stop).await;
    agent.server.set_role(None);
    used_restores::store(&agent.layout.volume, register)?;
    before_restore::set_aside(&agent.layout)?;
    Box::pin(bootstrap::restore(agent, register, checked)).await
}

/// A restore that advances is not given up for its earlier failed attempts, and the operator prefers the pod that has the work.
async fn keep_noting_progress(agent: &Agent, term: Term) -> Infallible {
    loop {
        sleep(PROGRESS_EVERY).await;
        let status = agent.board.status();
        let Some(bytes) = status.progress.map(|progress| progress.bytes_done).filter(|bytes| *bytes > 0) else {
            continue;
        };
        let reached =
            if status.phase == Phase::Restoring { Milestone::Downloaded(bytes) } else { Milestone::Replayed(bytes) };
        let note = |it: &Register| {
            register_failed_attempts(it, |failed_attempts| failed_attempts.note_progress(&agent.identity.pod, reached))
                .filter(|next| next != it)
        };
        if let Err(error) = amend(agent, term, note).await {
            tracing::warn!(error = %describe_chain(&error), "failed to note how far the restore is");
        }
    }
}

/// Rules out a rollback. It must succeed before the restored data is marked as complete.
///
/// # Errors
/// [`LeaseError::Lost`] if the restore was given up first.
pub(super) async fn commit(agent: &Agent, term: Term) -> Result<(), LeaseError> {
    amend(agent, term, register_committed).await
}

/// Returns once the register has left `term`, in which this pod restores.
pub(super) async fn await_withdrawal(agent: &Agent, term: Term) {
    let mut register = agent.lease.register.subscribe();
    // The sender is the agent's own, so it outlives this wait.
    let _seen =
        register.wait_for(|seen| seen.as_ref().is_some_and(|seen| seen.lease.register.term > term)).await.is_ok();
}

/// Changes the register by a compare-and-swap while this pod holds `term`. It outlasts an outage of the API server.
async fn amend(agent: &Agent, term: Term, change: impl Fn(&Register) -> Option<Register>) -> Result<(), LeaseError> {
    let lease = &agent.lease;
    amend_once(&*lease.store, term, |register| lease.still_holds(register, term), change).await?;
    // The next step should not decide on the register from before. The change is made, so a failed read must not fail the restore.
    if let Err(error) = lease.refresh().await {
        tracing::warn!(error = %describe_chain(&error), "failed to read the register after changing it");
    }
    Ok(())
}

/// A write whose answer was lost may have taken effect. It is not made again then, because a failed attempt must count only once.
async fn amend_once(
    store: &dyn RegisterStore,
    term: Term,
    holds: impl Fn(&Register) -> bool,
    change: impl Fn(&Register) -> Option<Register>,
) -> Result<(), LeaseError> {
    let mut sent: Option<Register> = None;
    loop {
        let write = async {
            let seen = store.read().await?;
            if !holds(&seen.register) {
                return Err(LeaseError::Lost(term));
            }
            let has_arrived = sent.as_ref().is_some_and(|sent| sent.restore == seen.register.restore);
            if !has_arrived && let Some(next) = change(&seen.register) {
                sent = Some(next.clone());
                store.replace(seen.version, next, None).await?;
            }
            Ok(())
        };
        match write.await {
            Err(LeaseError::Register(RegisterError::Conflict)) => {}
            Err(LeaseError::Register(RegisterError::Unreachable(_))) => sleep(RETRY).await,
            outcome => return outcome,
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    };

    use futures::future::BoxFuture;
    use pgherd_core::cluster::register::{LeaseView, Position, RestoreEntry};

    use super::*;
    use crate::lease::store::MemoryRegister;

    /// The first write gets no answer.
    struct Lossy {
        register: Arc<MemoryRegister>,
        first_write_arrives: bool,
        has_failed: AtomicBool,
    }

    impl RegisterStore for Lossy {
        fn read(&self) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
            self.register.read()
        }

        fn replace(
            &self,
            version: String,
            next: Register,
            at: Option<Position>,
        ) -> BoxFuture<'_, Result<LeaseView, RegisterError>> {
            Box::pin(async move {
                if self.has_failed.swap(true, Ordering::SeqCst) {
                    return self.register.replace(version, next, at).await;
                }
                if self.first_write_arrives {
                    self.register.replace(version, next, at).await?;
                }
                Err(RegisterError::Unreachable("no answer".into()))
            })
        }

        fn changed(&self) -> BoxFuture<'_, ()> {
            self.register.changed()
        }
    }

    #[tokio::test]
    async fn a_change_is_made_exactly_once_whether_the_request_or_its_answer_is_lost() {
        let count = |register: &Register| {
            let id = register.restore.as_ref().map(|mark| mark.id.clone()).unwrap_or_default() + "+";
            Some(Register { restore: Some(RestoreEntry { id, checked: None, rollback: None }), ..register.clone() })
        };
        for first_write_arrives in [true, false] {
            let store = Lossy { register: Arc::default(), first_write_arrives, has_failed: AtomicBool::new(false) };
            amend_once(&store, Term(1), |_| true, count).await.unwrap();
            assert_eq!(store.register.view().register.restore.unwrap().id, "+", "{first_write_arrives}");
        }
    }
}
