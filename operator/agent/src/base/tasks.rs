//! Background tasks that must run for as long as their process does. One that panics or returns is reported, and is started again
//! after a pause.
//!
//! A restart builds the task anew, so its sockets are opened again and its local variables are lost. A task that remembers what it has
//! shown must therefore begin with what the status says. A task whose work is done waits for ever instead of returning.

use std::{
    any::Any,
    collections::BTreeMap,
    panic::AssertUnwindSafe,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use tokio::{
    runtime::Handle,
    task::JoinSet,
    time::{Instant, sleep},
};

/// It is short enough that one panic in the renewals of the Lease does not trip the fence.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
/// The pause doubles up to this. A task that has run for this long begins with the first pause again.
const LONGEST_PAUSE: Duration = Duration::from_secs(30);

/// How often each task has had to be started again, by its name. Clones share the counts.
#[derive(Clone, Debug, Default)]
pub struct Restarts(Arc<Mutex<BTreeMap<&'static str, u32>>>);

impl Restarts {
    /// The counts, also of the tasks that have never failed.
    #[must_use]
    pub fn list(&self) -> BTreeMap<&'static str, u32> {
        self.lock().clone()
    }

    /// Makes the task known with the count 0, so that Prometheus sees its first restart as an increase.
    pub(crate) fn introduce(&self, task: &'static str) {
        self.lock().entry(task).or_default();
    }

    /// Logs and counts that a task has ended, and will be started again after `pause`.
    pub(crate) fn report(&self, task: &'static str, why: &str, pause: Duration) {
        tracing::error!(task, why, ?pause, "a background task has ended, and is started again after a pause");
        let mut counts = self.lock();
        let count = counts.entry(task).or_default();
        *count = count.saturating_add(1);
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Tasks on one runtime. They end when this is dropped.
#[derive(Debug)]
pub(crate) struct Tasks {
    runtime: Handle,
    restarts: Restarts,
    running: JoinSet<()>,
}

impl Tasks {
    pub(crate) fn on(runtime: &Handle, restarts: &Restarts) -> Self {
        Self { runtime: runtime.clone(), restarts: restarts.clone(), running: JoinSet::new() }
    }

    /// Keeps a task running. Each start gets its own clone of `shared`.
    pub(crate) fn keep<Shared, Run>(
        &mut self,
        task: &'static str,
        shared: &Shared,
        mut start: impl FnMut(Shared) -> Run + Send + 'static,
    ) where
        Shared: Clone + Send + 'static,
        Run: Future<Output = ()> + Send + 'static,
    {
        let shared = shared.clone();
        self.restarts.introduce(task);
        let start = Box::new(move || start(shared.clone()).boxed());
        self.running.spawn_on(keep_running(task, self.restarts.clone(), start), &self.runtime);
    }

    /// Lets the tasks run until their runtime ends.
    pub(crate) fn detach(mut self) {
        self.running.detach_all();
    }
}

/// The restart happens within the task itself, so it needs no other runtime, which a disk that hangs could block.
async fn keep_running(
    task: &'static str,
    restarts: Restarts,
    mut start: Box<dyn FnMut() -> BoxFuture<'static, ()> + Send>,
) {
    let mut pause = FIRST_PAUSE;
    loop {
        let began = Instant::now();
        // What the tasks share stays usable after a panic, because every lock of the agent ignores poisoning.
        let why = match AssertUnwindSafe(async { start().await }).catch_unwind().await {
            Ok(()) => "it returned".to_owned(),
            Err(panic) => describe_panic(panic.as_ref()),
        };
        if began.elapsed() >= LONGEST_PAUSE {
            pause = FIRST_PAUSE;
        }
        restarts.report(task, &why, pause);
        sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
    }
}

/// A phrase for the log, with the panic's message.
pub(crate) fn describe_panic(panic: &(dyn Any + Send)) -> String {
    let message = panic.downcast_ref::<&str>().copied().or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    format!("it panicked: {}", message.unwrap_or("there is no message"))
}

#[cfg(test)]
mod tests {
    use std::future::pending;

    use tokio::sync::mpsc;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn the_pause_grows_while_a_task_keeps_ending_and_is_short_again_after_a_long_run() {
        let (restarts, (sender, mut starts)) = (Restarts::default(), mpsc::unbounded_channel());
        let (mut tasks, mut number) = (Tasks::on(&Handle::current(), &restarts), 0);
        tasks.keep("failing", &sender, move |sender| {
            number += 1;
            let number = number;
            async move {
                sender.send(Instant::now()).unwrap();
                match number {
                    10 => sleep(Duration::from_secs(60)).await,
                    11 => pending().await,
                    _ => assert!(number % 2 == 0, "this panic is part of the test"),
                }
            }
        });
        let (mut last, mut gaps) = (starts.recv().await.unwrap(), Vec::new());
        for _ in 0..10 {
            let next = starts.recv().await.unwrap();
            gaps.push((next - std::mem::replace(&mut last, next)).as_millis());
        }
        assert_eq!(gaps, [250, 500, 1_000, 2_000, 4_000, 8_000, 16_000, 30_000, 30_000, 60_250]);
        assert_eq!(restarts.list(), [("failing", 10)].into());
    }

    #[tokio::test(start_paused = true)]
    async fn a_task_that_panics_is_counted_and_one_that_ends_with_its_owner_is_not() {
        let (restarts, (sender, mut running)) = (Restarts::default(), mpsc::channel(1));
        let (mut tasks, mut is_first) = (Tasks::on(&Handle::current(), &restarts), true);
        tasks.keep("steady", &sender, |sender| async move { sender.closed().await });
        tasks.keep("failing", &sender, move |sender| {
            assert!(!std::mem::take(&mut is_first), "this panic is part of the test");
            async move {
                sender.send(()).await.unwrap();
                pending().await
            }
        });
        running.recv().await.unwrap();
        drop((tasks, sender));
        assert_eq!(running.recv().await, None, "all tasks have ended");
        assert_eq!(restarts.list(), [("failing", 1), ("steady", 0)].into());
    }
}
