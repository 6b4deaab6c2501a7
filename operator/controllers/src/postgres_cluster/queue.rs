//! Limits how many rounds run at the same time, and lets a cluster whose Lease is late go first.
//!
//! A new leader has a round to run for every cluster, which takes seconds if there are hundreds. A primary that was lost together
//! with the old leader must not wait for them.

use std::{pin::pin, time::Duration};

use jiff::{SignedDuration, Timestamp};
use pgherd_core::cluster::register::Register;
use tokio::{
    sync::{Semaphore, SemaphorePermit},
    time::{sleep, timeout},
};

/// Rounds in each of the two lanes. A round that seals waits for seconds, therefore more than there are processors.
const CONCURRENCY: usize = 64;
/// A new leader runs only so many ordinary rounds at a time. More would slow the urgent ones down, because the processors are all in use.
const FIRST_CONCURRENCY: usize = 8;
/// For so long a leader counts as new.
const FIRST_TIME: Duration = Duration::from_secs(5);
/// A primary renews its Lease every two seconds.
const LATE_AFTER: SignedDuration = SignedDuration::from_secs(3);
/// A round that waits asks this often whether it has become urgent.
const ASK_EVERY: Duration = Duration::from_millis(100);

/// The two lanes of all clusters' rounds.
#[derive(Debug)]
pub(super) struct RoundQueue {
    ordinary: Semaphore,
    urgent: Semaphore,
}

impl RoundQueue {
    pub(super) fn new() -> Self {
        Self { ordinary: Semaphore::new(FIRST_CONCURRENCY), urgent: Semaphore::new(CONCURRENCY) }
    }

    /// Opens the ordinary lane fully once the leader is not new any more.
    pub(super) async fn widen_later(&self) {
        sleep(FIRST_TIME).await;
        self.ordinary.add_permits(CONCURRENCY - FIRST_CONCURRENCY);
    }

    /// Waits until a round may run, which it may for as long as it keeps the result.
    pub(super) async fn enter(&self, is_urgent: impl Fn() -> bool) -> Option<SemaphorePermit<'_>> {
        let mut ordinary = pin!(self.ordinary.acquire());
        // An error would mean that a lane was closed, which nothing does.
        while !is_urgent() {
            if let Ok(permit) = timeout(ASK_EVERY, &mut ordinary).await {
                return permit.ok();
            }
        }
        tokio::select! {
            biased;
            permit = self.urgent.acquire() => permit.ok(),
            permit = ordinary => permit.ok(),
        }
    }
}

/// Whether a cluster may need a failover. This compares the clocks of two machines, so it only orders the rounds, and decides nothing.
pub(super) fn is_urgent(register: &Register, renewed_at: Option<Timestamp>, now: Timestamp) -> bool {
    let is_late = renewed_at.is_some_and(|at| now.duration_since(at) > LATE_AFTER);
    is_late || register.state().is_moving()
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicBool, Ordering::SeqCst};

    use futures::{FutureExt, future::join_all};

    use super::*;

    #[test]
    fn a_late_or_released_lease_is_urgent_and_a_renewed_one_is_not() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let held = Register::default();
        assert!(!is_urgent(&held, Some(at(100)), at(102)));
        assert!(!is_urgent(&held, Some(at(100)), at(40)), "the primary's clock is ahead");
        assert!(is_urgent(&held, Some(at(100)), at(105)));
        assert!(is_urgent(&Register { released: true, ..held }, Some(at(100)), at(100)));
    }

    #[tokio::test]
    async fn a_waiting_round_passes_the_others_when_its_cluster_becomes_urgent() {
        let queue = RoundQueue::new();
        let _running = join_all((0..FIRST_CONCURRENCY).map(|_| queue.enter(|| false))).await;
        let is_late = AtomicBool::new(false);
        let (mut earlier, mut later) = (pin!(queue.enter(|| false)), pin!(queue.enter(|| is_late.load(SeqCst))));
        assert!((&mut earlier).now_or_never().is_none() && (&mut later).now_or_never().is_none());
        is_late.store(true, SeqCst);
        assert!(later.await.is_some());
        assert!(earlier.now_or_never().is_none());
    }
}
