//! How many WAL files a link carries at the same time. On a thin link, the transfers of a wide window would slow each other down
//! until all of them run into their timeouts, and no file would ever arrive.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use pgherd_core::backup::windows::PARALLELISM;
use tokio::time::Instant;

/// A transfer that takes longer narrows the window. This is well below every timeout of a transfer.
const SLOW: Duration = Duration::from_secs(15);
/// Slow transfers that succeed keep this width: the limit may be that of each connection, and not that of the link.
const STEADY: usize = 4;
/// No window is wider.
const WIDEST: usize = *PARALLELISM.end() as usize;

/// The width that recent transfers allow. Clones share it.
#[derive(Clone, Debug)]
pub(super) struct Pace(Arc<Mutex<usize>>);

impl Default for Pace {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(WIDEST)))
    }
}

impl Pace {
    pub(super) fn width(&self) -> usize {
        *self.lock()
    }

    /// Runs a transfer and learns from it, also if it is dropped halfway.
    pub(super) async fn watch<T, E>(&self, transfer: impl Future<Output = Result<T, E>>) -> Result<T, E> {
        let mut watched = Watched { pace: self, began: Instant::now(), has_succeeded: false };
        let outcome = transfer.await;
        watched.has_succeeded = outcome.is_ok();
        drop(watched);
        outcome
    }

    fn lock(&self) -> MutexGuard<'_, usize> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

struct Watched<'a> {
    pace: &'a Pace,
    began: Instant,
    has_succeeded: bool,
}

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        let mut width = self.pace.lock();
        *width = match (self.began.elapsed() >= SLOW, self.has_succeeded) {
            (false, true) => (*width + 1).min(WIDEST),
            (false, false) => *width,
            (true, true) => (*width / 2).max(STEADY),
            (true, false) => 1,
        };
    }
}

#[cfg(test)]
mod tests {
    use futures::future::join_all;
    use tokio::time::{sleep, timeout};

    use super::*;

    /// One round of transfers that share a link on which one alone takes `seconds`. Returns how many ended within two minutes.
    async fn transfer(pace: &Pace, seconds: u64) -> usize {
        let width = pace.width().min(32);
        let one = || async move {
            sleep(Duration::from_secs(seconds * width as u64)).await;
            Ok::<(), ()>(())
        };
        let all = (0..width).map(|_| timeout(Duration::from_secs(120), pace.watch(one())));
        join_all(all).await.iter().flatten().count()
    }

    #[tokio::test(start_paused = true)]
    async fn a_thin_link_loses_one_round_and_a_good_one_gets_the_whole_window_back() {
        let pace = Pace::default();
        assert_eq!(transfer(&pace, 10).await, 0);
        for _ in 0..10 {
            assert!(transfer(&pace, 10).await > 0);
        }
        for _ in 0..4 {
            transfer(&pace, 0).await;
        }
        assert_eq!(transfer(&pace, 0).await, 32);
    }
}
