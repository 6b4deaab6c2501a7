//! Decides what the release check runs next. No I/O.

use std::{cmp::Reverse, collections::BTreeSet, str::FromStr, time::Duration};

use crate::{
    part::Part,
    record::{Entry, Record, Unit, UnitVerdict},
    sources::Sources,
};

/// What is known about a unit. The check runs the states in this order, except the last.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Failed,
    NeverRun,
    Skipped,
    PassedEarlier,
    Passed,
}

impl State {
    pub(crate) fn of(entry: Option<&Entry>, sources: &str) -> Self {
        match entry {
            None => Self::NeverRun,
            Some(Entry { verdict: UnitVerdict::Failed, .. }) => Self::Failed,
            Some(Entry { verdict: UnitVerdict::Skipped, .. }) => Self::Skipped,
            Some(entry) if entry.sources == sources => Self::Passed,
            Some(_) => Self::PassedEarlier,
        }
    }
}

/// A part with its units.
pub(crate) struct Listed<'a> {
    pub(crate) part: &'a Part,
    pub(crate) units: Vec<Unit>,
}

impl Listed<'_> {
    /// How much longer this unit makes a run. Only a pass tells that, because a failure may end early or wait for a timeout.
    fn estimate(&self, entry: Option<&Entry>) -> Duration {
        match entry {
            Some(Entry { verdict: UnitVerdict::Passed | UnitVerdict::Flaky, took, .. }) if self.part.is_one_unit() => {
                *took
            }
            Some(Entry { verdict: UnitVerdict::Passed | UnitVerdict::Flaky, took, .. }) => *took / self.part.together,
            _ => self.part.cost / u32::try_from(self.units.len()).unwrap_or(u32::MAX).max(1),
        }
    }
}

/// Units of one part that one command runs.
pub(crate) struct Batch<'a> {
    pub(crate) listed: &'a Listed<'a>,
    pub(crate) units: Vec<Unit>,
}

/// The most urgent units that fit into the time that is left. No unit is `tried` twice in one check.
pub(crate) fn decide_batch<'a>(
    parts: &'a [Listed<'a>],
    record: &Record,
    sources: &Sources,
    tried: &BTreeSet<Unit>,
    time_left: Duration,
) -> Option<Batch<'a>> {
    let states = [State::Failed, State::NeverRun, State::Skipped, State::PassedEarlier];
    states.into_iter().flat_map(|state| parts.iter().map(move |listed| (state, listed))).find_map(|(state, listed)| {
        let (mut units, mut left) = (Vec::new(), time_left);
        for unit in listed.units.iter().filter(|unit| !tried.contains(unit)) {
            let entry = record.get(unit);
            if State::of(entry, sources.of(listed.part)) == state
                && let Some(rest) = left.checked_sub(listed.estimate(entry)).filter(|rest| !rest.is_zero())
            {
                left = rest;
                units.push(unit.clone());
            }
        }
        (!units.is_empty()).then_some(Batch { listed, units })
    })
}

/// One of several equal shares of the parts, written as `2/3`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Share {
    number: usize,
    count: usize,
}

impl FromStr for Share {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let numbers = text.split_once('/').and_then(|(number, count)| number.parse().ok().zip(count.parse().ok()));
        match numbers {
            Some((number, count)) if (1..=count).contains(&number) && count <= 100 => Ok(Self { number, count }),
            _ => Err("write a share as 2/3, which is the second of three. There can be up to 100"),
        }
    }
}

impl Share {
    /// Gives each part to the share that has the least work so far, the longest part first. The record plays no role, so all machines agree.
    pub(crate) fn choose<'a>(self, parts: &[&'a Part]) -> Vec<&'a Part> {
        let mut longest_first = parts.to_vec();
        longest_first.sort_by_key(|part| Reverse(part.cost));
        let (mut work, mut own) = (vec![Duration::ZERO; self.count], BTreeSet::new());
        for part in longest_first {
            let least = (0..self.count).min_by_key(|share| work[*share]).unwrap_or_default();
            work[least] += part.cost;
            if least + 1 == self.number {
                own.insert(part.name);
            }
        }
        parts.iter().copied().filter(|part| own.contains(part.name)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        part::{Work, minutes},
        table::list_parts,
    };

    /// Lists the batches of a check in which each batch takes no time.
    fn list_batches(results: &[(&str, &str, UnitVerdict, &str, u64)], time_left: Duration) -> Vec<String> {
        let parts = ["a", "b"].map(|name| Part::new(name, &[], 30, Work::Program { name: "faults", arguments: "" }));
        let list = |part| Listed { part, units: ["1", "2", "3"].map(|name| Unit::new(part.name, name)).to_vec() };
        let (listed, mut record) = ([list(&parts[0]), list(&parts[1])], Record::default());
        for &(part, name, verdict, sources, took) in results {
            let entry = Entry { verdict, sources: sources.into(), took: minutes(took), reason: String::new() };
            record.enter(Unit::new(part, name), entry);
        }
        let sources = Sources { code: "now".into(), code_and_pages: "pages".into() };
        let (mut tried, mut batches) = (BTreeSet::new(), Vec::new());
        while let Some(batch) = decide_batch(&listed, &record, &sources, &tried, time_left) {
            batches.push(batch.units.iter().map(|unit| format!("{}{}", unit.part, unit.name)).collect());
            tried.extend(batch.units);
        }
        batches
    }

    #[test]
    fn failed_units_come_first_then_missing_ones_and_then_outdated_ones() {
        let results = [
            ("a", "1", UnitVerdict::Passed, "old", 1),
            ("a", "2", UnitVerdict::Passed, "now", 1),
            ("a", "3", UnitVerdict::Skipped, "now", 1),
            ("b", "2", UnitVerdict::Failed, "old", 1),
        ];
        assert_eq!(list_batches(&results, minutes(100)), ["b2", "b1b3", "a3", "a1"]);
    }

    #[test]
    fn a_unit_that_would_overrun_the_time_yields_to_shorter_ones() {
        let results = [("b", "1", UnitVerdict::Passed, "old", 9), ("b", "2", UnitVerdict::Passed, "old", 2)];
        assert_eq!(list_batches(&results, minutes(5)), ["b2"]);
        assert!(list_batches(&[("a", "1", UnitVerdict::Passed, "old", 0)], Duration::ZERO).is_empty());
    }

    #[test]
    fn the_shares_together_have_each_part_once() {
        let parts = list_parts();
        let parts: Vec<_> = parts.iter().collect();
        for count in [1, 2, 7] {
            let shares: Vec<_> = (1..=count).map(|number| Share { number, count }.choose(&parts)).collect();
            let names: BTreeSet<_> = shares.iter().flatten().map(|part| part.name).collect();
            assert_eq!((names.len(), shares.concat().len()), (parts.len(), parts.len()));
            let work = || shares.iter().map(|share| share.iter().map(|part| part.cost).sum::<Duration>());
            assert!(work().max().unwrap() - work().min().unwrap() <= minutes(10));
        }
    }

    #[test]
    fn a_share_that_does_not_exist_is_refused() {
        assert_eq!("2/3".parse(), Ok(Share { number: 2, count: 3 }));
        for text in ["0/3", "4/3", "1/0", "2", "a/b", "1/2/3"] {
            assert!(text.parse::<Share>().is_err(), "{text}");
        }
    }
}
