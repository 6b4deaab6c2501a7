//! Limits how many reconciles run at the same time, and lets a cluster whose Lease is late go first.
//!
//! A new leader has a reconcile to run for every cluster, which takes seconds if there are hundreds. A primary that was lost together
//! with the old leader must not wait for them. Nor must it wait for reconciles that only wait for a silent agent, as hundreds do when a zone
//! is lost.

use std::{cell::Cell, pin::pin, sync::Arc, time::Duration};

use jiff::{SignedDuration, Timestamp};
use pgherd_core::cluster::register::Register;
use tokio::{
    sync::{OwnedSemaphorePermit, Semaphore},
    time::{sleep, timeout},
};

/// A new leader runs only one in so many of its ordinary reconciles.
/// More would slow the urgent ones down, because the processors are all in use.
const FIRST_PART: usize = 8;
/// For so long a leader counts as new.
const FIRST_TIME: Duration = Duration::from_secs(5);
/// A primary renews its Lease every two seconds.
const LATE_AFTER: SignedDuration = SignedDuration::from_secs(3);
/// A reconcile that waits asks this often whether it has become urgent.
const ASK_EVERY: Duration = Duration::from_millis(100);
/// An agent counts as silent after so many of these pauses. Each ends late on a busy operator, just as each step of a request does, so
/// an operator that is merely slow does not take on more reconciles.
const PAUSES: u32 = 8;
const PAUSE: Duration = Duration::from_millis(2);

tokio::task_local! {
    /// The place of the running reconcile, until it gives that back.
    static PLACE: Cell<Option<OwnedSemaphorePermit>>;
}

/// The two lanes of all clusters' reconciles.
#[derive(Debug)]
pub(super) struct ReconcileQueue {
    width: usize,
    ordinary: Arc<Semaphore>,
    urgent: Arc<Semaphore>,
}

impl ReconcileQueue {
    /// Each lane has room for `width` reconciles.
    pub(super) fn new(width: usize) -> Self {
        let [ordinary, urgent] = [width.div_ceil(FIRST_PART), width].map(|places| Arc::new(Semaphore::new(places)));
        Self { width, ordinary, urgent }
    }

    /// Opens the ordinary lane fully once the leader is not new any more.
    pub(super) async fn widen_later(&self) {
        sleep(FIRST_TIME).await;
        self.ordinary.add_permits(self.width - self.width.div_ceil(FIRST_PART));
    }

    /// Runs the reconcile when it has got a place.
    pub(super) async fn run<T>(&self, is_urgent: impl Fn() -> bool, reconcile: impl Future<Output = T>) -> T {
        PLACE.scope(Cell::new(self.enter(is_urgent).await), reconcile).await
    }

    async fn enter(&self, is_urgent: impl Fn() -> bool) -> Option<OwnedSemaphorePermit> {
        let mut ordinary = pin!(Arc::clone(&self.ordinary).acquire_owned());
        // An error would mean that a lane was closed, which nothing does.
        while !is_urgent() {
            if let Ok(permit) = timeout(ASK_EVERY, &mut ordinary).await {
                return permit.ok();
            }
        }
        tokio::select! {
            biased;
            permit = Arc::clone(&self.urgent).acquire_owned() => permit.ok(),
            permit = ordinary => permit.ok(),
        }
    }
}

/// Awaits the answers of agents. If one is silent, the reconcile gives its place back. It does not queue again, because the other answers
/// would get old meanwhile.
pub(super) async fn make_way_if_silent<T>(answers: impl Future<Output = T>) -> T {
    let mut answers = pin!(answers);
    for _ in 0..PAUSES {
        if let Ok(answered) = timeout(PAUSE, &mut answers).await {
            return answered;
        }
    }
    // Outside a reconcile, there is no place to give back.
    drop(PLACE.try_with(Cell::take));
    answers.await
}

/// Whether a cluster may need a failover. This compares the clocks of two machines, so it only orders the reconciles, and decides nothing.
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
    async fn a_waiting_reconcile_passes_the_others_when_its_cluster_becomes_urgent() {
        let queue = ReconcileQueue::new(FIRST_PART);
        let _running = queue.enter(|| false).await;
        let is_late = AtomicBool::new(false);
        let (mut earlier, mut later) = (pin!(queue.enter(|| false)), pin!(queue.enter(|| is_late.load(SeqCst))));
        assert!((&mut earlier).now_or_never().is_none() && (&mut later).now_or_never().is_none());
        is_late.store(true, SeqCst);
        assert!(later.await.is_some());
        assert!(earlier.now_or_never().is_none());
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_reconcile_that_waits_for_a_silent_agent_lets_the_next_one_begin() {
        let (queue, second) = (ReconcileQueue::new(1), Duration::from_secs(1));
        for (answer_after, seconds) in [(PAUSE, 10), (second, 2)] {
            let began = tokio::time::Instant::now();
            let reconcile = async || {
                make_way_if_silent(sleep(answer_after)).await;
                sleep(second).await;
            };
            join_all((0..10).map(|_| queue.run(|| false, reconcile()))).await;
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }
}
