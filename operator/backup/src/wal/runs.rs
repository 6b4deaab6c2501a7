//! A set of numbers, kept as ranges. An archive's segments are mostly consecutive, so a long archive takes little memory.

use std::{collections::BTreeMap, ops::Range};

/// The end of each range by its start. Ranges neither overlap nor touch.
#[derive(Clone, Debug, Default)]
pub(crate) struct Runs(BTreeMap<u128, u128>);

impl Runs {
    pub(crate) fn insert(&mut self, range: Range<u128>) {
        if range.is_empty() {
            return;
        }
        let (mut start, mut end) = (range.start, range.end);
        while let Some((&from, &to)) = self.0.range(..=end).next_back().filter(|(_, to)| **to >= start) {
            self.0.remove(&from);
            (start, end) = (start.min(from), end.max(to));
        }
        self.0.insert(start, end);
    }

    pub(crate) fn remove(&mut self, range: Range<u128>) {
        if range.is_empty() {
            return;
        }
        while let Some((&from, &to)) = self.0.range(..range.end).next_back().filter(|(_, to)| **to > range.start) {
            self.0.remove(&from);
            self.0.extend([(from, range.start), (range.end, to)].into_iter().filter(|(start, end)| start < end));
        }
    }

    pub(crate) fn insert_all(&mut self, other: &Self) {
        other.0.iter().for_each(|(start, end)| self.insert(*start..*end));
    }

    pub(crate) fn remove_all(&mut self, other: &Self) {
        other.0.iter().for_each(|(start, end)| self.remove(*start..*end));
    }

    pub(crate) fn contains(&self, number: u128) -> bool {
        self.0.range(..=number).next_back().is_some_and(|(_, end)| number < *end)
    }

    pub(crate) fn count(&self) -> u128 {
        self.0.iter().map(|(start, end)| end - start).sum()
    }

    /// The numbers in ascending order.
    pub(crate) fn numbers(&self) -> impl DoubleEndedIterator<Item = u128> {
        self.0.iter().flat_map(|(start, end)| *start..*end)
    }

    pub(crate) fn into_numbers(self) -> impl Iterator<Item = u128> {
        self.0.into_iter().flat_map(|(start, end)| start..end)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn it_holds_the_same_numbers_as_a_plain_set() {
        let (mut runs, mut plain) = (Runs::default(), BTreeSet::new());
        for step in 0..2_000_u128 {
            let start = step * step * 31 % 61;
            let range = start..start + step * 7 % 11;
            if step % 5 < 3 {
                runs.insert(range.clone());
                plain.extend(range);
            } else {
                runs.remove(range.clone());
                plain.retain(|number| !range.contains(number));
            }
            assert!(runs.numbers().eq(plain.iter().copied()), "step {step}: {runs:?}");
            assert!((0..75).all(|number| runs.contains(number) == plain.contains(&number)));
            assert_eq!(runs.count(), plain.len() as u128);
            assert!(runs.0.values().all(|end| !runs.0.contains_key(end)), "ranges touch: {runs:?}");
        }
    }
}
