//! What a seed and a length stand for. No I/O.

use std::{fmt, time::Duration};

use pgherd_e2e::{jobs::JobKind, random::Random};

/// The time between two events, unless the run is too short for that.
const SPACING_SECONDS: u64 = 100;
/// The start, the recovery from the last event and the restores take about this long.
const OVERHEAD_SECONDS: u64 = 6 * 60;

/// One of the two clusters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Which {
    Plain,
    Backed,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Event {
    /// The next pod of a Job of this kind is evicted.
    Evict(JobKind),
    RestartOperator,
    /// The node of this cluster's primary is drained.
    Drain(Which),
    /// `spec.dump.databases` is added and removed again.
    EditDump,
    /// A parameter of PostgreSQL is added and removed again.
    EditParameter(Which),
    StoreOutage,
    /// The writers pause.
    Idle,
}

/// These events restart no process, so a leak has the rest of the run to show.
const LATER: [Event; 8] = [
    Event::Evict(JobKind::Backup),
    Event::Evict(JobKind::Retention),
    Event::Evict(JobKind::Mirror),
    Event::Evict(JobKind::Dump),
    Event::EditParameter(Which::Plain),
    Event::EditParameter(Which::Backed),
    Event::StoreOutage,
    Event::Idle,
];

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Plan {
    /// How much time without a Job each of the two quiet periods measures.
    pub(crate) quiet: Duration,
    /// The time from the start of one event to that of the next, unless the first one takes longer.
    pub(crate) spacing: Duration,
    pub(crate) events: Vec<Event>,
}

impl Plan {
    /// Every plan begins with each kind of event once.
    pub(crate) fn draw(seed: u64, minutes: u64) -> Self {
        let mut random = Random(seed);
        let victim = [JobKind::Backup, JobKind::Retention, JobKind::Mirror][random.below(3) as usize];
        let drained = [Which::Plain, Which::Backed][random.below(2) as usize];
        let each_kind = [
            Event::Evict(victim),
            Event::RestartOperator,
            Event::Drain(drained),
            Event::EditDump,
            Event::StoreOutage,
            Event::Idle,
        ];
        let quiet = (minutes * 60 / 16).clamp(40, 300);
        // Jobs run for up to half of a quiet period, and that time is not measured.
        let seconds = (minutes * 60).saturating_sub(4 * quiet + OVERHEAD_SECONDS);
        let count = (seconds / SPACING_SECONDS).max(each_kind.len() as u64);
        let mut events = shuffle(&mut random, &each_kind);
        while events.len() < count as usize {
            events.extend(shuffle(&mut random, &LATER));
        }
        events.truncate(count as usize);
        Self { quiet: Duration::from_secs(quiet), spacing: Duration::from_secs((seconds / count).max(30)), events }
    }
}

fn shuffle(random: &mut Random, events: &[Event]) -> Vec<Event> {
    let mut shuffled = Vec::new();
    for event in events {
        random.insert(&mut shuffled, 0, &[*event]);
    }
    shuffled
}

impl fmt::Display for Plan {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:?}, planned {} s apart", self.events, self.spacing.as_secs())
    }
}

#[cfg(test)]
mod tests {
    use std::{collections::HashSet, mem::discriminant};

    use super::*;

    #[test]
    fn even_the_shortest_plan_has_six_kinds_of_events() {
        for seed in 0..100 {
            assert_eq!(Plan::draw(seed, 1).events.iter().map(discriminant).collect::<HashSet<_>>().len(), 6);
        }
    }

    #[test]
    fn forty_minutes_have_every_event_and_restart_nothing_in_their_second_half() {
        for seed in 0..100 {
            let events = Plan::draw(seed, 40).events;
            assert!(LATER.iter().all(|event| events.contains(event)), "{events:?}");
            let restarts = |event: &Event| matches!(event, Event::RestartOperator | Event::Drain(_));
            assert!(!events[events.len() / 2..].iter().any(restarts), "{events:?}");
        }
    }

    #[test]
    fn the_seed_alone_chooses_the_order() {
        assert_eq!(Plan::draw(7, 40), Plan::draw(7, 40));
        assert_ne!(Plan::draw(7, 40), Plan::draw(8, 40));
    }
}
