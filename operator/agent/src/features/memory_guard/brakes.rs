//! Threads that only pause the sessions when the watching thread is late.
//!
//! On a busy node, a thread can wait for its processor for 100 milliseconds, while the sessions grow on another one. So each brake stays
//! on a processor of its own. The brakes measure only while the memory moves, and share no lock with a thread that could be late.

use std::{
    io,
    panic::resume_unwind,
    sync::{
        Arc,
        mpsc::{self, Receiver, RecvTimeoutError, Sender},
    },
    thread::{self, Scope, ScopedJoinHandle, Thread},
    time::{Duration, Instant},
};

use pgherd_core::postgres::memory_guard::Pace;

use super::{ProcessInventory, measure, paused::Paused};
use crate::base::os;

/// More brakes would cost more than they help, because so many processors are hardly all late at once.
const MOST_BRAKES: usize = 4;
/// A brake acts again after so many more bytes. The watching thread may have been continuing the sessions just then.
const FURTHER_GROWTH: u64 = 2 << 20;

/// What a brake does until the next request.
struct BrakeRequest {
    inventory: ProcessInventory,
    /// It stops the sessions above so many used bytes. With None, it makes one dry run of that, and then rests.
    threshold: Option<u64>,
}

type BrakeThread<'scope> = ScopedJoinHandle<'scope, io::Result<()>>;

/// The watching thread's end of the brakes.
pub(super) struct Brakes<'scope> {
    threads: Vec<(Sender<Arc<BrakeRequest>>, BrakeThread<'scope>)>,
    stopped: Receiver<Paused>,
    threshold: Option<u64>,
}

impl<'scope> Brakes<'scope> {
    /// The calling thread is unparked when a brake has stopped sessions.
    pub(super) fn start(scope: &'scope Scope<'scope, '_>) -> io::Result<Self> {
        let ((hand_over, stopped), mut threads) = (mpsc::channel(), Vec::new());
        for processor in os::list_processors().into_iter().take(MOST_BRAKES) {
            let ((requests, received), hand_over, watcher) = (mpsc::channel(), hand_over.clone(), thread::current());
            let thread = thread::Builder::new().name("memory-brake".into()).spawn_scoped(scope, move || {
                os::stay_on_processor(processor);
                keep_braking(&received, &hand_over, &watcher)
            })?;
            threads.push((requests, thread));
        }
        Ok(Self { threads, stopped, threshold: None })
    }

    /// Adds the sessions that the brakes have stopped, and returns whether any brake has acted.
    pub(super) fn hand_over(&self, paused: &mut Paused) -> io::Result<bool> {
        let mut has_acted = false;
        for stopped in self.stopped.try_iter() {
            paused.adopt(stopped)?;
            has_acted = true;
        }
        Ok(has_acted)
    }

    /// Sends a request if the threshold has changed, or if `has_news`. False if a brake has ended.
    pub(super) fn request(&mut self, inventory: &ProcessInventory, threshold: Option<u64>, has_news: bool) -> bool {
        if threshold == self.threshold && !has_news {
            return true;
        }
        // At rest, one dry run is enough to keep the code of all brakes in memory.
        let count = if threshold.or(self.threshold).is_some() { MOST_BRAKES } else { 1 };
        self.threshold = threshold;
        let request = Arc::new(BrakeRequest { inventory: inventory.clone(), threshold });
        self.threads.iter().take(count).all(|(requests, _)| requests.send(Arc::clone(&request)).is_ok())
    }

    /// Ends the threads, and continues the sessions that they have stopped.
    pub(super) fn finish(self) -> io::Result<()> {
        drop(self.stopped);
        let threads = Vec::from_iter(self.threads.into_iter().map(|(_, thread)| thread));
        threads.into_iter().try_for_each(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
    }
}

fn keep_braking(
    requests: &Receiver<Arc<BrakeRequest>>,
    hand_over: &Sender<Paused>,
    watcher: &Thread,
) -> io::Result<()> {
    let (began, mut pace) = (Instant::now(), Pace::default());
    let Ok(mut request) = requests.recv() else { return Ok(()) };
    let mut threshold = request.threshold;
    loop {
        for newer in requests.try_iter() {
            (threshold, request) = (newer.threshold, newer);
        }
        let ProcessInventory { group, processes, .. } = &request.inventory;
        let (memory, now) = (measure(group, processes)?, began.elapsed());
        if threshold.is_some_and(|threshold| memory.used > threshold) {
            let mut paused = Paused::new();
            paused.stop(&processes.list_sessions())?;
            if hand_over.send(paused).is_err() {
                return Ok(());
            }
            watcher.unpark();
            threshold = Some(memory.used + FURTHER_GROWTH);
        } else if (pace.note(memory, now) && memory.is_tight()) || threshold.is_none() {
            // The kernel evicts unused code as fast as the sessions grow.
            Paused::for_dry_run().stop(&processes.list_sessions())?;
        }
        match requests.recv_timeout(threshold.map_or(Duration::MAX, |_| pace.decide_interval(memory, now))) {
            Ok(newer) => (threshold, request) = (newer.threshold, newer),
            Err(RecvTimeoutError::Timeout) => {}
            Err(RecvTimeoutError::Disconnected) => return Ok(()),
        }
    }
}
