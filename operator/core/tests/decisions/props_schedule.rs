//! Schedules fire when the clock on the wall says so, never run late unasked, and go forward through every change of the clock.

use std::collections::BTreeSet;

use jiff::{SignedDuration, Timestamp, civil::DateTime, tz::TimeZone};
use pgherd_core::backup::schedule::Schedule;
use proptest::prelude::*;

/// A field of a schedule as it is written, and which values it means.
type Field = (&'static str, fn(i8) -> bool);

const HOURS: [Field; 6] = [
    ("*", |_| true),
    ("*/2", |hour| hour % 2 == 0),
    ("1-3", |hour| (1..=3).contains(&hour)),
    ("2", |hour| hour == 2),
    ("0,3", |hour| hour == 0 || hour == 3),
    ("23", |hour| hour == 23),
];
const MINUTES: [Field; 4] =
    [("*", |_| true), ("*/15", |minute| minute % 15 == 0), ("0", |minute| minute == 0), ("30", |minute| minute == 30)];
const ZONES: [&str; 6] =
    ["Etc/UTC", "Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Asia/Kathmandu", "America/Havana"];

fn schedule() -> impl Strategy<Value = Schedule> {
    (0..MINUTES.len(), 0..HOURS.len(), prop::sample::select(ZONES.to_vec())).prop_map(|(minute, hour, zone)| {
        Schedule::parse(&format!("{} {} * * *", MINUTES[minute].0, HOURS[hour].0), Some(zone)).expect("a schedule")
    })
}

/// Around the changes of the clock of 2026, and anywhere.
fn moment() -> impl Strategy<Value = Timestamp> {
    let near = prop::sample::select(vec![
        "2026-03-29T01:00:00Z",
        "2026-10-25T01:00:00Z",
        "2026-11-01T06:00:00Z",
        "2026-04-04T15:00:00Z",
        "2026-11-01T05:00:00Z",
    ]);
    let near = (near, -300_i64..300).prop_map(|(change, minutes)| {
        change.parse::<Timestamp>().expect("a time") + SignedDuration::from_mins(minutes)
    });
    prop_oneof![near, (1_700_000_000_i64..1_900_000_000).prop_map(|s| Timestamp::from_second(s).expect("a time"))]
}

/// Whether a schedule fires in this minute, told by looking at the clock on the wall each minute.
fn fires(minute: usize, hour: usize, zone: &TimeZone, at: Timestamp) -> bool {
    let matches = |shown: DateTime| MINUTES[minute].1(shown.minute()) && HOURS[hour].1(shown.hour());
    let shown = zone.to_datetime(at);
    let first_pass = zone.to_ambiguous_timestamp(shown).earlier().is_ok_and(|first| first == at);
    if matches(shown) && (first_pass || HOURS[hour].0.contains('*')) {
        return true;
    }
    // What the clock jumped over a moment ago.
    let before = zone.to_datetime(at - SignedDuration::from_mins(1));
    let mut skipped = before + SignedDuration::from_mins(1);
    while skipped < shown {
        if matches(skipped) {
            return true;
        }
        skipped += SignedDuration::from_mins(1);
    }
    false
}

proptest! {
    #[test]
    fn it_fires_when_somebody_who_looks_at_the_clock_each_minute_would(
        minute in 0..MINUTES.len(), hour in 0..HOURS.len(), zone in prop::sample::select(ZONES.to_vec()), now in moment(),
    ) {
        let text = format!("{} {} * * *", MINUTES[minute].0, HOURS[hour].0);
        let schedule = Schedule::parse(&text, Some(zone)).expect("a schedule");
        let zone = TimeZone::get(zone).expect("a zone");
        let mut at = Timestamp::from_second(now.as_second().div_euclid(60) * 60).expect("a time");
        let mut since = now;
        for _ in 0..240 {
            at += SignedDuration::from_mins(1);
            let next = schedule.next_after(at - SignedDuration::from_secs(1)) == Some(at);
            prop_assert_eq!(next, fires(minute, hour, &zone, at), "{} in {:?} at {}", text, zone, at);
            prop_assert_eq!(schedule.due(since, at, None).map(|due| due.scheduled), next.then_some(at));
            since = at;
        }
    }

    #[test]
    fn the_next_time_lies_ahead_and_nothing_lies_between(schedule in schedule(), now in moment()) {
        let next = schedule.next_after(now).expect("a next time");
        prop_assert!(next > now && next <= now + SignedDuration::from_hours(50));
        let before = next - SignedDuration::from_secs(1);
        prop_assert_eq!(schedule.next_after(before.max(now)), Some(next));
    }

    #[test]
    fn a_run_is_due_exactly_when_a_time_has_passed(schedule in schedule(), since in moment(), minutes in 0_i64..600) {
        let now = since + SignedDuration::from_mins(minutes);
        let mut passed = Vec::new();
        let mut time = schedule.next_after(since);
        while let Some(at) = time.filter(|at| *at <= now) {
            passed.push(at);
            time = schedule.next_after(at);
        }
        let due = schedule.due(since, now, None);
        prop_assert_eq!(due.map(|due| due.scheduled), passed.last().copied());
        prop_assert_eq!(due.map(|due| due.skipped as usize), passed.len().checked_sub(1).map(|skipped| skipped.min(100)));
    }

    #[test]
    fn no_slot_fires_twice_whenever_the_controller_looks(
        schedule in schedule(), start in moment(), pauses in prop::collection::vec(1_i64..90, 1..30),
    ) {
        let (mut since, mut now) = (start, start);
        let mut fired = BTreeSet::new();
        for pause in pauses {
            now += SignedDuration::from_mins(pause);
            if let Some(due) = schedule.due(since, now, None) {
                prop_assert!(due.scheduled > since && due.scheduled <= now);
                prop_assert!(fired.insert(due.scheduled));
                since = due.scheduled;
            }
            prop_assert_eq!(schedule.due(since, now, None), None);
        }
    }
}
