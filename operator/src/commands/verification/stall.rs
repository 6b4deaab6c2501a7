//! A test restore may take as long as it advances, so its Job has no deadline. This ends one that stands still, for example in a
//! statement that never returns.

use std::{fs, time::Duration};

use pgherd_core::watchdog::Watchdog;
use procfs_core::{FromRead, process::Io};
use tokio::time::{Instant, sleep};

/// A test restore is given up when it has not advanced for this many hours.
pub(super) const STALL_HOURS: u64 = 24;
/// Reading or writing this much is a step. Log lines and the questions to a server that starts add up to far less in a day.
const STEP_BYTES: u64 = 1 << 30;
const LOOK_EVERY: Duration = Duration::from_secs(10 * 60);

/// Returns when `moved_bytes` has stalled.
pub(super) async fn await_stall(moved_bytes: impl Fn() -> Option<u64>) {
    let mut watchdog = Watchdog::new(Instant::now());
    while !watchdog.has_stalled(Duration::from_secs(STALL_HOURS * 3600), Instant::now()) {
        watchdog.observe(moved_bytes().map(|bytes| bytes / STEP_BYTES), Instant::now());
        sleep(LOOK_EVERY).await;
    }
}

/// The bytes that the container's processes have read and written. The kernel adds those of a process that has ended to its parent's.
pub(super) fn observe_moved_bytes() -> Option<u64> {
    let processes = fs::read_dir("/proc").ok()?.flatten();
    let processes =
        processes.filter(|entry| entry.file_name().to_str().is_some_and(|name| name.parse::<u32>().is_ok()));
    let counters = processes.filter_map(|process| Io::from_file(process.path().join("io")).ok());
    counters.map(|io| io.rchar + io.wchar).reduce(u64::saturating_add)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_test_restore_of_five_days_goes_on_and_is_given_up_a_day_after_its_last_step() {
        let began = Instant::now();
        let hours = || began.elapsed().as_secs() / 3600;
        await_stall(|| Some(hours().min(120) * STEP_BYTES + hours() * 1000)).await;
        assert_eq!(hours(), 120 + STALL_HOURS);
    }

    #[test]
    #[cfg_attr(not(target_os = "linux"), ignore = "needs /proc")]
    fn the_kernel_counts_the_bytes_that_were_moved() {
        assert!(observe_moved_bytes() > Some(0));
    }
}
