//! Decides which transactions of a run are those of its loop. Pure.
//!
//! The search joins all small deletes of one table, so a run also has the application's. To leave out a transaction of the loop does
//! no harm, because `neighbours` then names it. To take in one of the application would reverse a write.

use std::{cmp::Reverse, collections::BTreeMap};

use jiff::SignedDuration;

use super::commit::{Commit, Shape, find_median, list_pauses, only_deletes};
use crate::entry_id::Position;

/// Fewer transactions have no pace of their own.
pub(super) const SHORTEST_LOOP: usize = 10;
/// An application changes up to so many rows of a table at once all the time.
pub(super) const FEW_ROWS: i64 = 5;
const SMALLEST_BATCH: i64 = 50;
/// A pause is too long for the loop if it is so many times as long as the usual one, and longer than `ALWAYS_SHORT`.
const SLOWDOWN: i32 = 20;
const ALWAYS_SHORT: SignedDuration = SignedDuration::from_millis(10);
const LONGEST_STALL: SignedDuration = SignedDuration::from_millis(500);
/// The loop begins and ends with so many short pauses in a row.
const STEADY_PAUSES: usize = 3;

/// The transactions that have the run's usual shape, without those before and after the loop that come at another pace.
pub(super) fn select_loop(run: &[Commit<'_>]) -> Vec<Position> {
    let mut counts = BTreeMap::<&Shape, (i64, usize)>::new();
    for commit in run {
        let (rows, commits) = counts.entry(&commit.shape).or_default();
        (*rows, *commits) = (*rows + commit.count_own_rows(), *commits + 1);
    }
    let Some(usual) = run.iter().map(|commit| &commit.shape).min_by_key(|shape| Reverse(counts[shape])) else {
        return Vec::new();
    };
    // A framework deletes the dependent rows itself if the database has no foreign key for them.
    let is_variant = |shape: &Shape| {
        counts[shape].1 * 10 >= run.len().max(2 * SHORTEST_LOOP) && only_deletes(shape.symmetric_difference(usual))
    };
    let mut own: Vec<&Commit<'_>> =
        run.iter().filter(|commit| commit.shape == *usual || is_variant(&commit.shape)).collect();
    // If batches have deleted most of the rows, the transactions with a few rows between them are no steps of the loop.
    let sum =
        |fewest: i64| own.iter().map(|commit| commit.count_own_rows()).filter(|rows| *rows >= fewest).sum::<i64>();
    if 2 * sum(SMALLEST_BATCH) > sum(0) {
        own.retain(|commit| commit.count_own_rows() > FEW_ROWS);
    }
    trim(&own).iter().map(|commit| commit.position()).collect()
}

fn trim<'a, 'b>(commits: &'a [&'b Commit<'b>]) -> &'a [&'b Commit<'b>] {
    if commits.len() < SHORTEST_LOOP {
        return commits;
    }
    let mut pauses = list_pauses(commits.iter().copied());
    let longest = (find_median(pauses.clone()) * SLOWDOWN).max(ALWAYS_SHORT);
    let before = count_slow(&pauses, longest);
    pauses.reverse();
    &commits[before..commits.len() - count_slow(&pauses, longest)]
}

/// How many transactions come before the loop has found its pace.
fn count_slow(pauses: &[SignedDuration], longest: SignedDuration) -> usize {
    let count = |longest| {
        pauses.windows(STEADY_PAUSES).position(|some| some.iter().all(|pause| *pause <= longest)).unwrap_or_default()
    };
    // A busy machine can hold up the loop for a moment, so a few transactions must be further away than many.
    match count(longest) {
        slow if slow > STEADY_PAUSES => slow,
        _ => count(longest.max(LONGEST_STALL)),
    }
}
