//! Since when each instance serves, and since when one that does not has made no progress; on the observer's own clock.

use std::{collections::BTreeMap, time::Duration};

use crate::watchdog::Watchdog;

/// What was seen of an instance in this reconcile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Sighting<'a> {
    /// The pod's UID; none while there is no pod.
    pub uid: Option<&'a str>,
    /// It serves or streams, with the configuration of now.
    pub is_good: bool,
    /// Something that grows while it gets there: WAL that it replayed, or bytes that it copied.
    pub position: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct Seen {
    uid: Option<String>,
    good_since_ms: Option<u64>,
    /// Its mark is the furthest position, because each start after a crash replays the same WAL again.
    watchdog: Watchdog<u64, Duration>,
}

/// Kept by the caller between reconciles; lost without harm.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    by_pod: BTreeMap<String, Seen>,
}

impl Progress {
    /// Takes in a reconcile.
    pub fn update<'a>(&mut self, now_ms: u64, seen: impl IntoIterator<Item = (&'a str, Sighting<'a>)>) {
        let now = Duration::from_millis(now_ms);
        let mut before = std::mem::take(&mut self.by_pod);
        for (pod, sighting) in seen {
            // The time without a pod counts for the one that follows: it may be that none can be made.
            let known = before.remove(pod).filter(|known| known.uid.is_none() || known.uid.as_deref() == sighting.uid);
            let good_since_ms = known.as_ref().and_then(|known| known.good_since_ms);
            let mut watchdog =
                known.filter(|_| good_since_ms.is_none()).map_or(Watchdog::new(now), |known| known.watchdog);
            watchdog.observe(watchdog.mark().copied().max(Some(sighting.position)), now);
            let seen = Seen {
                uid: sighting.uid.map(str::to_owned),
                good_since_ms: sighting.is_good.then_some(good_since_ms.unwrap_or(now_ms)),
                watchdog,
            };
            self.by_pod.insert(pod.to_owned(), seen);
        }
    }

    /// For how long it has served without a break, in milliseconds.
    #[must_use]
    pub fn good_ms(&self, pod: &str, now_ms: u64) -> Option<u64> {
        self.by_pod.get(pod)?.good_since_ms.map(|since| now_ms.saturating_sub(since))
    }

    /// For how long it has neither served nor come nearer to it, in milliseconds.
    #[must_use]
    pub fn stuck_ms(&self, pod: &str, now_ms: u64) -> u64 {
        let seen = self.by_pod.get(pod).filter(|seen| seen.good_since_ms.is_none());
        seen.map_or(0, |seen| {
            u64::try_from(seen.watchdog.idle(Duration::from_millis(now_ms)).as_millis()).unwrap_or(u64::MAX)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn look(
        progress: &mut Progress,
        now_ms: u64,
        uid: Option<&str>,
        is_good: bool,
        position: u64,
    ) -> (Option<u64>, u64) {
        progress.update(now_ms, [("a", Sighting { uid, is_good, position })]);
        (progress.good_ms("a", now_ms), progress.stuck_ms("a", now_ms))
    }

    #[test]
    fn whoever_copies_or_replays_is_not_stuck_and_whoever_crashes_again_and_again_is() {
        let mut progress = Progress::default();
        assert_eq!(look(&mut progress, 0, Some("u"), false, 0), (None, 0));
        assert_eq!(look(&mut progress, 900, Some("u"), false, 10), (None, 0));
        // Each start replays the same WAL.
        assert_eq!(look(&mut progress, 1_900, Some("u"), false, 0), (None, 1_000));
        assert_eq!(look(&mut progress, 2_900, Some("u"), false, 10), (None, 2_000));
        assert_eq!(look(&mut progress, 3_900, Some("u"), true, 10), (Some(0), 0));
        assert_eq!(look(&mut progress, 4_900, Some("u"), true, 10), (Some(1_000), 0));
        assert_eq!(
            look(&mut progress, 5_900, Some("u"), false, 10),
            (None, 0),
            "it counts from when it stopped serving"
        );
    }

    #[test]
    fn another_pod_begins_anew_but_for_the_time_in_which_there_was_none() {
        let mut progress = Progress::default();
        look(&mut progress, 0, Some("u"), true, 0);
        assert_eq!(look(&mut progress, 1_000, Some("v"), true, 0), (Some(0), 0));
        look(&mut progress, 2_000, None, false, 0);
        assert_eq!(look(&mut progress, 9_000, None, false, 0), (None, 7_000));
        assert_eq!(look(&mut progress, 10_000, Some("w"), false, 0), (None, 8_000));
    }
}
