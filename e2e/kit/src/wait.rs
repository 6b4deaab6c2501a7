//! How tests wait for a condition. A wait that is in vain says what it has seen last.
//!
//! The tests on Kubernetes return errors, and use [`until`]. The others panic, and use the three functions that begin with `wait_`.

use std::{error::Error, time::Duration};

use tokio::time::{Instant, sleep, timeout};

/// Only a test that fails waits this long, so it is generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(180);
/// The pause between two looks at something on this machine.
const PAUSE: Duration = Duration::from_millis(10);
/// The longest pause between two looks at Kubernetes. Each look costs processor time, so the pause grows with the wait.
const LONG_PAUSE: Duration = Duration::from_millis(250);
/// A single look may take this much longer than the whole wait. A command in a stopped container would never end.
const OVERTIME: Duration = Duration::from_secs(60);

type Result<T> = std::result::Result<T, Box<dyn Error + Send + Sync>>;

/// What a look at a condition found.
pub enum Polled<T> {
    /// The condition holds.
    Done(T),
    /// The condition does not hold yet. The text is what was seen.
    NotYet(String),
}

impl Polled<()> {
    /// For a look that finds no value.
    pub fn done_if(holds: bool, seen: impl FnOnce() -> String) -> Self {
        if holds { Self::Done(()) } else { Self::NotYet(seen()) }
    }
}

/// Looks until the condition holds. An error of `look` counts as "not yet", because a cluster in trouble answers with errors for a while.
pub async fn until<T, F, Fut>(what: &str, limit: Duration, mut look: F) -> Result<T>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<Polled<T>>>,
{
    let begun = Instant::now();
    loop {
        let seen = match timeout(limit + OVERTIME, look()).await {
            Ok(Ok(Polled::Done(value))) => return Ok(value),
            Ok(Ok(Polled::NotYet(seen))) => seen,
            Ok(Err(error)) => error.to_string(),
            Err(_) => "the check itself hung".to_owned(),
        };
        if begun.elapsed() > limit {
            return Err(format!("waited {} s for {what}; last seen: {seen}", limit.as_secs()).into());
        }
        sleep((begun.elapsed() / 4).clamp(PAUSE, LONG_PAUSE)).await;
    }
}

/// Waits until `look` finds a value. Otherwise the test fails with the `complaint`, and with what was seen last.
pub async fn wait_found<T>(complaint: &str, mut look: impl AsyncFnMut() -> Polled<T>) -> T {
    let deadline = Instant::now() + TIMEOUT;
    loop {
        match look().await {
            Polled::Done(value) => return value,
            Polled::NotYet(seen) => assert!(Instant::now() < deadline, "{complaint}\n{seen}"),
        }
        sleep(PAUSE).await;
    }
}

/// Waits until `check` is true.
pub async fn wait_until(what: &str, mut check: impl AsyncFnMut() -> bool) {
    wait_while(&format!("waited in vain until {what}"), async || !check().await).await;
}

/// Waits until `check` is false. Otherwise the test fails with the `complaint`.
pub async fn wait_while(complaint: &str, mut check: impl AsyncFnMut() -> bool) {
    wait_found(complaint, async || Polled::done_if(!check().await, String::new)).await;
}
