//! Which of the operator's pods leads, by a Lease. [`evaluate`] is pure; the rest reads and writes.
//!
//! The other holder's clock is never trusted: a Lease has run out when it did not change for its duration on this pod's
//! own monotonic clock. Whoever can't renew stops writing before that. The holder makes the Lease longer while the API server is slow.

mod leadership;
#[cfg(test)]
mod tests;

use std::{collections::VecDeque, pin::pin, time::Duration};

use jiff::Timestamp;
use k8s_openapi::{
    api::coordination::v1::{Lease, LeaseSpec},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::{
    Api, Client,
    api::{ObjectMeta, PostParams},
};
use pgherd_core::cluster::slowdown::Slowdown;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

pub use self::leadership::Leadership;
use crate::telemetry::error_chain;

/// A Lease that did not change for this long may be taken. This time and the next two grow with the [`Slowdown`].
const LEASE: Duration = Duration::from_secs(5);
/// Without a renewal for this long, counted from before the last good request, this process does not lead any more.
const DEADLINE: Duration = Duration::from_millis(3_500);
/// A request that takes longer is sent a second time, because its connection may be dead.
const REQUEST: Duration = Duration::from_millis(1_500);
/// Between renewals.
const RENEW: Duration = Duration::from_secs(1);
/// Whoever does not lead looks this often, and when the Lease runs out.
const LOOK: Duration = Duration::from_millis(500);
/// A request that takes longer is given up.
const LONGEST_ANSWER: Duration = Duration::from_secs(8);
/// A process that has not led for this long begins anew, because its watches may be dead too.
const LONGEST_PAUSE: Duration = Duration::from_secs(5);
/// The slowest of so many answers gives the [`Slowdown`].
const ANSWERS_KEPT: usize = 20;

/// What was seen of the Lease.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Seen {
    /// Who holds it; empty for nobody.
    pub holder: String,
    /// Its resourceVersion.
    pub version: String,
    /// When it runs out unless it changes, on this process's monotonic clock.
    pub expires: Duration,
}

impl Seen {
    /// Counts from the first answer that showed this version. That is never earlier than its holder counts from.
    #[must_use]
    pub fn update(previous: Option<&Self>, lease: &Lease, now: Duration) -> Self {
        let version = lease.metadata.resource_version.clone().unwrap_or_default();
        let seconds = lease.spec.as_ref().and_then(|spec| u64::try_from(spec.lease_duration_seconds?).ok());
        let duration = Duration::from_secs(seconds.unwrap_or(0)).clamp(LEASE, Slowdown::MOST.stretch(LEASE));
        let expires = previous.filter(|seen| seen.version == version).map_or(now + duration, |seen| seen.expires);
        Self { holder: holder_of(lease).to_owned(), version, expires }
    }
}

/// What to do about the Lease.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LeaseAction {
    /// It is ours: renew it.
    Renew,
    /// It is free or has run out: take it.
    Take,
    /// Somebody else holds it.
    Wait,
}

/// Decides what to do.
#[must_use]
pub fn evaluate(seen: &Seen, identity: &str, now: Duration) -> LeaseAction {
    if seen.holder == identity {
        LeaseAction::Renew
    } else if seen.holder.is_empty() || now >= seen.expires {
        LeaseAction::Take
    } else {
        LeaseAction::Wait
    }
}

/// How long to wait before the next look.
fn next_look(seen: Option<&Seen>, now: Duration) -> Duration {
    let left = seen.map_or(LOOK, |seen| seen.expires.saturating_sub(now));
    // What has run out and could not be taken is no reason to hurry.
    if left.is_zero() { LOOK } else { left.min(LOOK) }
}

/// The Lease could not be read or written.
#[derive(Debug, thiserror::Error)]
enum LeaseError {
    #[error("failed to read the leader Lease")]
    Read(#[source] kube::Error),
    #[error("failed to write the leader Lease")]
    Write(#[source] kube::Error),
    #[error("the API server did not answer in time")]
    Timeout,
}

/// Takes part in the election.
pub struct Elector {
    api: Api<Lease>,
    name: String,
    identity: String,
    leadership: Leadership,
    seen: Option<Seen>,
    /// As this process wrote it last, so that a renewal is one request.
    own: Option<Lease>,
    answers: VecDeque<Slowdown>,
}

impl Elector {
    /// An elector for the Lease of this name. `identity` must differ between processes, also between two of one pod.
    #[must_use]
    pub fn new(client: Client, namespace: &str, name: &str, identity: String, leadership: Leadership) -> Self {
        let (api, name) = (Api::namespaced(client, namespace), name.to_owned());
        Self { api, name, identity, leadership, seen: None, own: None, answers: VecDeque::new() }
    }

    /// Waits until this process leads.
    pub async fn acquire(&mut self) {
        loop {
            if let Err(error) = self.take().await {
                tracing::warn!(error = error_chain(&error), "failed to take the leader Lease");
            }
            if self.leadership.holds() {
                return;
            }
            sleep(next_look(self.seen.as_ref(), self.leadership.elapsed())).await;
        }
    }

    /// Renews until leadership is lost. A renewal that is not answered in time only pauses it, as long as the Lease shows that nobody else has led.
    pub async fn hold(&mut self) {
        let mut ticks = interval(RENEW);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while self.leadership.paused_for() < LONGEST_PAUSE {
            ticks.tick().await;
            match self.keep().await {
                Ok(LeaseAction::Renew) => {}
                // Somebody else has held it: then this process does not, whatever its clock says.
                Ok(LeaseAction::Take | LeaseAction::Wait) => break,
                Err(error) => tracing::warn!(error = error_chain(&error), "failed to hold the leader Lease"),
            }
        }
        self.leadership.lead_until(Duration::ZERO);
    }

    /// Gives the Lease back, so that the other pod need not wait. Call it only when nothing works any more.
    pub async fn release(&mut self) {
        self.leadership.lead_until(Duration::ZERO);
        // It takes two requests.
        let released = timeout(self.leadership.slowdown().stretch(2 * RENEW), async {
            let lease = self.api.get_opt(&self.name).await.map_err(LeaseError::Read)?;
            let Some(mut lease) = lease.filter(|lease| holder_of(lease) == self.identity) else { return Ok(()) };
            lease.spec.get_or_insert_default().holder_identity = None;
            self.api.replace(&self.name, &PostParams::default(), &lease).await.map(|_| ()).map_err(LeaseError::Write)
        });
        if let Err(error) = released.await.unwrap_or(Err(LeaseError::Timeout)) {
            tracing::warn!(error = error_chain(&error), "failed to release the leader Lease");
        }
    }

    async fn take(&mut self) -> Result<(), LeaseError> {
        let (mut lease, claim) = self.read().await?;
        if claim == LeaseAction::Take {
            let spec = lease.spec.get_or_insert_default();
            spec.holder_identity = Some(self.identity.clone());
            spec.lease_transitions = Some(spec.lease_transitions.map_or(0, |count| count.saturating_add(1)));
            spec.acquire_time = Some(MicroTime(Timestamp::now()));
        }
        if claim == LeaseAction::Wait { Ok(()) } else { self.write(lease).await }
    }

    /// [`LeaseAction::Renew`] unless the Lease names somebody else, or nobody.
    async fn keep(&mut self) -> Result<LeaseAction, LeaseError> {
        if let Some(lease) = self.own.take() {
            self.write(lease).await?;
            if self.own.is_some() {
                return Ok(LeaseAction::Renew);
            }
            // Somebody wrote to it meanwhile, or an answer to this process was lost: what is there says who holds it.
        }
        let (lease, claim) = self.read().await?;
        if claim == LeaseAction::Renew {
            self.write(lease).await?;
        }
        Ok(claim)
    }

    /// A Lease that does not exist is read as a free one without a version.
    async fn read(&mut self) -> Result<(Lease, LeaseAction), LeaseError> {
        let (api, name) = (self.api.clone(), self.name.clone());
        let found = self.ask(|| api.get_opt(&name)).await?.map_err(LeaseError::Read)?;
        let lease = found.unwrap_or_else(|| Lease {
            metadata: ObjectMeta { name: Some(name), ..ObjectMeta::default() },
            spec: Some(LeaseSpec::default()),
        });
        let now = self.leadership.elapsed();
        let seen = Seen::update(self.seen.as_ref(), &lease, now);
        let claim = evaluate(&seen, &self.identity, now);
        self.seen = Some(seen);
        Ok((lease, claim))
    }

    /// A compare-and-swap. If somebody else was faster, nothing is extended, and the next read shows who that was.
    async fn write(&mut self, mut lease: Lease) -> Result<(), LeaseError> {
        let slowdown = self.leadership.slowdown();
        let spec = lease.spec.get_or_insert_default();
        spec.lease_duration_seconds = i32::try_from(slowdown.stretch(LEASE).as_secs()).ok();
        spec.renew_time = Some(MicroTime(Timestamp::now()));
        let until = self.leadership.elapsed() + slowdown.stretch(DEADLINE);
        // The write may shorten the Lease even if its answer is lost.
        self.leadership.lead_at_most_until(until);
        let (api, name, params) = (&self.api.clone(), &self.name.clone(), &PostParams::default());
        let lease = &lease;
        let request = move || async move {
            match lease.metadata.resource_version {
                Some(_) => api.replace(name, params, lease).await,
                None => api.create(params, lease).await,
            }
        };
        match self.ask(request).await? {
            Ok(written) => {
                self.own = Some(written);
                self.leadership.lead_until(until);
                Ok(())
            }
            Err(kube::Error::Api(status)) if status.is_conflict() || status.is_already_exists() => Ok(()),
            Err(error) => Err(LeaseError::Write(error)),
        }
    }

    /// Nobody can tell a slow answer from a dead connection. So a late request is repeated, but not cancelled, and the first answer counts.
    async fn ask<T, F: Future<Output = T>>(&mut self, request: impl Fn() -> F) -> Result<T, LeaseError> {
        let (asked, time_limit) = (Instant::now(), self.leadership.slowdown().stretch(REQUEST));
        let mut first = pin!(request());
        let answer = timeout(LONGEST_ANSWER, async {
            if let Ok(answer) = timeout(time_limit, &mut first).await {
                return answer;
            }
            tokio::select! {
                biased;
                answer = first => answer,
                answer = request() => answer,
            }
        });
        let answer = answer.await.map_err(|_| LeaseError::Timeout)?;
        self.note_answer(Slowdown::of_answer(asked.elapsed()));
        Ok(answer)
    }

    fn note_answer(&mut self, answer: Slowdown) {
        self.answers.push_front(answer);
        self.answers.truncate(ANSWERS_KEPT);
        let slowdown = self.answers.iter().copied().max().unwrap_or_default();
        if slowdown != self.leadership.slowdown() {
            let lease_seconds = slowdown.stretch(LEASE).as_secs();
            tracing::info!(
                lease_seconds,
                "the API server answers more slowly or more quickly than before, so the Lease has a new duration"
            );
            self.leadership.set_slowdown(slowdown);
        }
    }
}

fn holder_of(lease: &Lease) -> &str {
    lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_deref()).unwrap_or_default()
}
