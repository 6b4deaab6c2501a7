//! Waits for a condition, and fails the test if it does not come.

use std::time::Duration;

use tokio::time::{Instant, sleep};

/// Only a test that fails waits this long, so it is generous enough for a busy machine.
pub const TIMEOUT: Duration = Duration::from_secs(180);
const PAUSE: Duration = Duration::from_millis(20);

/// Waits until `check` is true.
pub async fn wait_until(what: &str, mut check: impl AsyncFnMut() -> bool) {
    wait_while(&format!("waited in vain until {what}"), async || !check().await).await;
}

/// Waits until `check` is false. Otherwise the test fails with the `complaint`.
pub async fn wait_while(complaint: &str, mut check: impl AsyncFnMut() -> bool) {
    let deadline = Instant::now() + TIMEOUT;
    while check().await {
        assert!(Instant::now() < deadline, "{complaint}");
        sleep(PAUSE).await;
    }
}
