//! What the comparison of a migration's tables has shown, and for how long that holds. Pure.
//!
//! A slot can only be dropped, replaced or advanced while nobody reads it, and each failover or restart ends the reader too. So a stream
//! has had no gap for as long as the same two processes send and apply it. The end of this agent ends one of them, which is why nothing
//! here has to be stored.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use tokio::time::Instant;

/// A table that is not equal is read again after this many times as long as the reading took.
const REST_FACTOR: u32 = 10;
const SHORTEST_REST: Duration = Duration::from_secs(5);
/// Each attempt holds up the table's writers for a moment.
const REST_OF_BUSY: Duration = Duration::from_secs(600);

/// The name of a database here, and that of one of its tables.
pub(crate) type TableName = (String, String);

/// It changes with all that can change a table's values without sending rows.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// The versions of its rows in the catalogs, on the source and here.
    pub(crate) definitions: [String; 2],
    /// How many transactions of clients have written it here, while this cluster follows.
    pub(crate) writes: i64,
}

/// All that the proofs rest on, at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Baseline {
    /// Names the processes that send and apply the changes. None while one of them is missing.
    pub(crate) streams: Option<String>,
    pub(crate) tables: BTreeMap<TableName, Stamp>,
    /// The leader's tables whose changes don't all reach the follower.
    pub(crate) unsent: Vec<TableName>,
}

impl Baseline {
    pub(crate) fn find_source_definition(&self, table: &TableName) -> Option<&String> {
        self.tables.get(table).map(|Stamp { definitions: [source, _], .. }| source)
    }
}

/// What one comparison has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ComparisonOutcome {
    Equal,
    /// A second copy would correct it. The text is for people, as is the next one.
    Differs(String),
    /// Its columns differ, or it can't be read.
    Unfit(String),
    /// It is compared in the pause, which takes so long.
    Busy(Duration),
}

struct Proof {
    stamp: Stamp,
    outcome: ComparisonOutcome,
    /// When the table is read again, although its stamp is the same.
    until: Option<Instant>,
}

/// The proofs for one set of streams. The task that compares has a clone.
#[derive(Clone, Default)]
pub(crate) struct Proofs(Arc<Mutex<BTreeMap<TableName, Proof>>>);

/// The tables, by what is known of them.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Tally {
    pub(crate) equal: Vec<TableName>,
    pub(crate) busy: Vec<(TableName, Duration)>,
    pub(crate) differing: Vec<(TableName, String)>,
    pub(crate) unfit: Vec<(TableName, String)>,
    pub(crate) unknown: usize,
    /// The unknown ones, and those that have rested.
    pub(crate) due: Vec<(TableName, Stamp)>,
}

impl Proofs {
    /// For the failback, whose stream begins where both servers were equal.
    pub(crate) fn inherit(baseline: Baseline) -> Self {
        let proofs = Self::default();
        for (table, stamp) in baseline.tables {
            proofs.note(table, Stamp { writes: 0, ..stamp }, ComparisonOutcome::Equal, Duration::ZERO);
        }
        proofs
    }

    /// `stamp` must be from before the reading, which has `taken` so long.
    pub(crate) fn note(&self, table: TableName, stamp: Stamp, outcome: ComparisonOutcome, taken: Duration) {
        let rest = match outcome {
            ComparisonOutcome::Equal => None,
            ComparisonOutcome::Differs(_) | ComparisonOutcome::Unfit(_) => Some(SHORTEST_REST),
            ComparisonOutcome::Busy(_) => Some(REST_OF_BUSY),
        };
        let until = rest.map(|rest| Instant::now() + rest.max(taken * REST_FACTOR));
        self.lock().insert(table, Proof { stamp, outcome, until });
    }

    pub(crate) fn tally(&self, baseline: &Baseline) -> Tally {
        let (proofs, mut tally, now) = (self.lock(), Tally::default(), Instant::now());
        for (table, stamp) in &baseline.tables {
            let proof = proofs.get(table).filter(|proof| proof.stamp == *stamp);
            if proof.is_none_or(|proof| proof.until.is_some_and(|until| until <= now)) {
                tally.due.push((table.clone(), stamp.clone()));
            }
            match proof.map(|proof| proof.outcome.clone()) {
                None => tally.unknown += 1,
                Some(ComparisonOutcome::Equal) => tally.equal.push(table.clone()),
                Some(ComparisonOutcome::Busy(time)) => tally.busy.push((table.clone(), time)),
                Some(ComparisonOutcome::Differs(how)) => tally.differing.push((table.clone(), how)),
                Some(ComparisonOutcome::Unfit(why)) => tally.unfit.push((table.clone(), why)),
            }
        }
        tally
    }

    pub(crate) fn clear(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<TableName, Proof>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn name(table: &str) -> TableName {
        ("app".to_owned(), table.to_owned())
    }

    fn baseline(stamps: [Stamp; 2]) -> Baseline {
        Baseline { tables: [name("a"), name("b")].into_iter().zip(stamps).collect(), ..Baseline::default() }
    }

    #[test]
    fn another_stamp_voids_only_the_proof_of_its_table() {
        let written = Stamp { writes: 1, ..Stamp::default() };
        let proofs = Proofs::inherit(baseline([Stamp::default(), written.clone()]));
        assert_eq!(proofs.tally(&baseline(Default::default())).equal, [name("a"), name("b")]);
        for changed in [written, Stamp { definitions: [String::new(), "altered".to_owned()], writes: 0 }] {
            let tally = proofs.tally(&baseline([Stamp::default(), changed.clone()]));
            assert_eq!((tally.equal, tally.unknown, tally.due), (vec![name("a")], 1, vec![(name("b"), changed)]));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_difference_stays_known_while_its_table_is_read_again() {
        let (proofs, baseline) = (Proofs::inherit(baseline(Default::default())), baseline(Default::default()));
        proofs.note(name("b"), Stamp::default(), ComparisonOutcome::Differs(String::new()), Duration::from_secs(1));
        assert_eq!(proofs.tally(&baseline).due, []);
        tokio::time::advance(Duration::from_secs(10)).await;
        let tally = proofs.tally(&baseline);
        assert_eq!((tally.due.len(), tally.differing.len(), tally.unknown), (1, 1, 0));
    }
}
