//! Guesses whether a transaction near an accident is a part of it. Pure.
//!
//! A part stands out from the application's ordinary traffic, which is what the same tables show further away from the accident. It
//! is larger than that traffic, or it is the last of some batches, or it belongs to a loop that exists only during the accident.

use std::collections::{BTreeMap, BTreeSet};

use jiff::SignedDuration;

use super::Choice;
use crate::accident::{
    commit::{Change, Commit, Shape, find_median, list_pauses, only_deletes},
    loss::Kind,
    run::{FEW_ROWS, SHORTEST_LOOP},
};

const SECOND: SignedDuration = SignedDuration::from_secs(1);
/// Neighbours are shown within twice the accident's longest pause, but at least and at most within these times.
const SHORTEST_REACH: SignedDuration = SignedDuration::from_secs(10);
const LONGEST_REACH: SignedDuration = SignedDuration::from_secs(60);
/// A transaction with so many rows is a bulk change, even if the application makes such changes too.
const MANY_ROWS: i64 = 100;
/// So many transactions outside of the accident's span may be the beginning and the end of its loop, rather than traffic.
const STRAGGLERS: usize = 3;

/// How often the transactions of one shape occur.
#[derive(Default)]
struct Frequency {
    inside: usize,
    outside: usize,
    /// So many would be inside the span if they came at the same rate as outside of it.
    expected: f64,
    /// One of them is larger than the ordinary traffic.
    has_large: bool,
    /// They come about as quickly as the accident's, and not on both of its sides. The value is their distance from it.
    second_loop: Option<SignedDuration>,
}

pub(super) struct Similarity<'a> {
    first: &'a Commit<'a>,
    last: &'a Commit<'a>,
    own: &'a [Commit<'a>],
    choice: Choice,
    /// The accident has many small transactions.
    is_loop: bool,
    longest_pause: SignedDuration,
    own_shapes: BTreeSet<&'a Shape>,
    /// How many rows the accident's transactions usually have.
    own_rows: BTreeMap<&'a Change, i64>,
    /// The changes that look like batches without a last one, each with the fewest rows that the last batch must have.
    open_batches: BTreeMap<&'a Change, i64>,
    /// The rows of all other transactions, in ascending order.
    other_rows: BTreeMap<&'a Change, Vec<i64>>,
    /// The most rows of a transaction that is not close to the accident.
    ordinary_rows: BTreeMap<&'a Change, i64>,
    frequencies: BTreeMap<&'a Shape, Frequency>,
}

impl<'a> Similarity<'a> {
    pub(super) fn new(own: &'a [Commit<'a>], others: &'a [Commit<'a>], choice: Choice) -> Option<Self> {
        let (own_rows, own_shapes) =
            (collect_rows(own), own.iter().map(|commit| &commit.shape).collect::<BTreeSet<_>>());
        let is_cause = |change: &Change| own_shapes.iter().any(|shape| shape.contains(change));
        let batches = own_rows.iter().filter(|(change, _)| !choice.is_extended && is_cause(change));
        let mut similarity = Self {
            first: own.first()?,
            last: own.last()?,
            own,
            choice,
            is_loop: own.len() >= SHORTEST_LOOP
                && (1..MANY_ROWS).contains(&find_median(own.iter().map(Commit::count_own_rows).collect())),
            longest_pause: list_pauses(own).into_iter().max().unwrap_or_default(),
            open_batches: batches.filter_map(|(change, rows)| Some((*change, find_open_batches(rows)?))).collect(),
            own_rows: own_rows.iter().map(|(change, rows)| (*change, find_median(rows.clone()))).collect(),
            own_shapes,
            other_rows: collect_rows(others),
            ordinary_rows: BTreeMap::new(),
            frequencies: BTreeMap::new(),
        };
        similarity.other_rows.values_mut().for_each(|rows| rows.sort_unstable());
        let ordinary = collect_rows(others.iter().filter(|other| !similarity.is_close(other)));
        similarity.ordinary_rows =
            ordinary.into_iter().map(|(change, rows)| (change, rows.into_iter().max().unwrap_or_default())).collect();
        let mut shapes = BTreeMap::<_, Vec<_>>::new();
        for other in others {
            shapes.entry(&other.shape).or_default().push(other);
        }
        similarity.frequencies =
            shapes.into_iter().map(|(shape, commits)| (shape, similarity.count(&commits))).collect();
        Some(similarity)
    }

    /// None if the transaction is no neighbour. Otherwise whether it looks like a part of the accident.
    pub(super) fn judge(&self, other: &Commit<'_>) -> Option<bool> {
        let is_similar = self.is_large(other) || self.is_last_batch(other) || self.is_of_loop(other);
        let shares_change = other.rows.keys().any(|change| self.own_rows.contains_key(change));
        let is_during = self.is_inside(other) || self.choice.is_burst && self.is_close(other);
        (is_similar || shares_change && self.measure(other) <= self.reach() || is_during && other.deletes())
            .then_some(is_similar)
    }

    pub(super) fn hides_traffic(&self) -> bool {
        let is_traffic = |frequency: &Frequency| {
            frequency.outside > STRAGGLERS && frequency.expected >= 0.5 && frequency.second_loop.is_none()
        };
        self.is_loop && self.own_shapes.iter().filter_map(|shape| self.frequencies.get(shape)).any(is_traffic)
    }

    fn is_inside(&self, other: &Commit<'_>) -> bool {
        (self.first.position()..self.last.position()).contains(&other.position())
    }

    fn is_before(&self, other: &Commit<'_>) -> bool {
        other.position() < self.first.position()
    }

    /// The time between the transaction and the accident's span.
    fn measure(&self, other: &Commit<'_>) -> SignedDuration {
        match self.is_before(other) {
            true => self.first.time.duration_since(other.time).abs(),
            false if self.is_inside(other) => SignedDuration::ZERO,
            false => other.time.duration_since(self.last.time).abs(),
        }
    }

    fn reach(&self) -> SignedDuration {
        (self.longest_pause * 2).clamp(SHORTEST_REACH, LONGEST_REACH)
    }

    /// The next transaction of the accident could have come at that time.
    fn is_close(&self, other: &Commit<'_>) -> bool {
        self.measure(other) <= (self.longest_pause * 2).clamp(SECOND * 5, LONGEST_REACH)
    }

    fn is_large(&self, other: &Commit<'_>) -> bool {
        let most_deleted =
            self.own_rows.iter().filter(|((_, kind), _)| *kind == Kind::Deleted).map(|(_, rows)| *rows).max();
        other.rows.iter().any(|(change, &rows)| {
            let ordinary = self.ordinary_rows.get(change).copied().unwrap_or_default();
            let stands_out = self.is_close(other) && rows > FEW_ROWS.max(2 * ordinary);
            match self.own_rows.get(change) {
                Some(&usual) if rows >= MANY_ROWS && 2 * rows >= usual => self.measure(other) <= self.reach(),
                Some(&usual) => stands_out && 10 * rows >= usual,
                None if change.1 != Kind::Deleted => false,
                None => stands_out && (self.is_inside(other) || most_deleted.is_some_and(|usual| 10 * rows >= usual)),
            }
        })
    }

    /// The last batch can have any size, so it only has to be larger than the other transactions of its table.
    fn is_last_batch(&self, other: &Commit<'_>) -> bool {
        let is_largest = |(change, &rows): (&Change, &i64)| {
            let as_large =
                self.other_rows.get(change).map_or(0, |all| all.len() - all.partition_point(|size| *size < rows));
            self.open_batches.get(change).is_some_and(|fewest| rows >= *fewest)
                && as_large <= 1 + usize::from(rows > FEW_ROWS)
        };
        other.position() > self.last.position()
            && self.is_close(other)
            && self.own_shapes.iter().any(|shape| other.shape.is_subset(shape))
            && other.rows.iter().any(is_largest)
    }

    fn is_of_loop(&self, other: &Commit<'_>) -> bool {
        let Some(frequency) = self.frequencies.get(&other.shape).filter(|_| other.deletes()) else { return false };
        let (is_inside, is_loop) = (self.is_inside(other), self.is_loop);
        let is_straggler = frequency.outside <= STRAGGLERS && self.measure(other) <= SECOND * 2;
        let is_second_loop = frequency.second_loop.is_some_and(|distance| distance <= self.reach());
        if self.own_shapes.contains(&other.shape) {
            return is_second_loop || is_loop && is_straggler;
        }
        let is_frequent = frequency.inside as f64 > 3.0 * frequency.expected + 2.0;
        let deletes_more =
            |shape: &&Shape| shape.is_subset(&other.shape) && only_deletes(other.shape.difference(shape));
        is_second_loop
            || is_frequent && (is_inside || is_straggler)
            // A migration deletes its own record, and a loop over several tables has small steps among its large ones.
            || is_straggler && (self.choice.is_burst || frequency.has_large && frequency.inside > 0)
            || is_loop && frequency.outside == 0 && self.own_shapes.iter().any(deletes_more)
    }

    fn count(&self, commits: &[&Commit<'_>]) -> Frequency {
        let (inside, outside): (Vec<&Commit<'_>>, Vec<&Commit<'_>>) =
            commits.iter().copied().partition(|commit| self.is_inside(commit));
        let sides = [true, false].map(|is_before| -> Vec<SignedDuration> {
            let side = outside.iter().filter(|commit| self.is_before(commit) == is_before);
            side.map(|commit| self.measure(commit)).filter(|distance| *distance > self.longest_pause * 2).collect()
        });
        let find_rate = |side: &Vec<SignedDuration>| {
            side.len() as f64 / side.iter().copied().fold(SECOND * 2, SignedDuration::max).as_secs_f64()
        };
        let rate = sides.iter().map(find_rate).fold(0.0, f64::max);
        let is_loop = self.is_loop
            && commits.len() >= SHORTEST_LOOP
            && sides.iter().any(|side| side.len() <= STRAGGLERS)
            && find_median(list_pauses(commits.iter().copied())) <= find_median(list_pauses(self.own)) * 3;
        Frequency {
            inside: inside.len(),
            outside: outside.len(),
            expected: rate * self.last.time.duration_since(self.first.time).as_secs_f64(),
            has_large: commits.iter().any(|commit| self.is_large(commit)),
            second_loop: commits.iter().map(|commit| self.measure(commit)).min().filter(|_| is_loop),
        }
    }
}

fn collect_rows<'a>(commits: impl IntoIterator<Item = &'a Commit<'a>>) -> BTreeMap<&'a Change, Vec<i64>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for (change, rows) in commits.into_iter().flat_map(|commit| &commit.rows) {
        all.entry(change).or_default().push(*rows);
    }
    all
}

/// If transactions with these rows look like batches whose last one is missing, this returns the fewest rows that count as that one.
fn find_open_batches(rows: &[i64]) -> Option<i64> {
    match rows {
        // One transaction with a round number may well be the whole accident, so a single row behind it is no evidence.
        [only] => [100, 500, 1000, 5000, 10_000, 50_000, 100_000].contains(only).then_some(2),
        [full @ .., last] if full.iter().all(|size| size % 10 == 0 && size > last) => None,
        _ => (find_median(rows.to_vec()) > FEW_ROWS).then_some(1),
    }
}
