//! What a seed draws. Pure. A `usize` in a step picks one of whatever there is by then.

use fastrand::Rng;

#[derive(Clone, Copy, Debug)]
pub(super) enum Step {
    Change(Change),
    /// A checkpoint and a new segment, without a commit.
    Quiet,
    Backup {
        of_replica: bool,
        incremental: bool,
    },
    Switchover,
    Restart,
    RestoreInPlace(usize),
    /// The life goes on in a new cluster that is recovered from this one.
    Copy(usize),
    Retention {
        keep_last: u32,
    },
    NewPrefix,
    /// A lifecycle rule deletes all that was there at an earlier step. With `restart`, the agent that finds out is a new one.
    Expire {
        up_to: usize,
        restart: bool,
    },
    LoseObject(usize),
    /// The WAL of a new row is damaged in the archive: its object, or one of its records. Another row may follow in a later segment.
    Break {
        of_object: bool,
        is_last: bool,
    },
    /// A transaction stays open across a checkpoint and another commit, and a client reads the replica before and after its end.
    Batch(BatchEnd),
}

/// What becomes of a long transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum BatchEnd {
    Commit,
    /// It commits, and a restore in place goes back to the moment before that.
    Undo,
    /// A switchover rolls it back.
    Switchover,
}

/// One transaction.
#[derive(Clone, Copy, Debug)]
pub(super) enum Change {
    Row,
    /// A row with more WAL than a segment holds.
    LargeRow,
    /// Creates a table, or drops it.
    Table,
    /// Creates a database, or drops it.
    Database,
}

/// A fault that the lives must find. It is played from outside the product.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mutant {
    /// PostgreSQL is told the newest timeline, also for a target before that began.
    NewestTimeline,
    /// A history that a place lacks is not archived again.
    HistoriesOnce,
    /// A look that finds nothing leaves the window as it was.
    WindowKept,
    /// PostgreSQL is told the time, and replays up to the next commit.
    TimeToPostgres,
    /// A time is looked for on the present history, also if another timeline was being written then.
    PresentTimeline,
}

pub(super) fn draw(rng: &mut Rng) -> Vec<Step> {
    let mut steps = Vec::new();
    for _ in 0..rng.u32(3..=7) {
        for _ in 0..rng.u32(0..=2) {
            let changes =
                [Change::Row, Change::Row, Change::LargeRow, Change::Table, Change::Database, Change::Database];
            steps.push(Step::Change(rng.choice(changes).unwrap()));
        }
        let pick = rng.usize(..1000);
        steps.push(match rng.u32(..20) {
            0..2 => Step::Quiet,
            2..7 => Step::Backup { of_replica: rng.u32(..3) == 0, incremental: rng.bool() },
            7..9 => Step::Switchover,
            9 => Step::Restart,
            10..12 => Step::RestoreInPlace(pick),
            12 => Step::Copy(pick),
            13..15 => Step::Retention { keep_last: rng.u32(1..=2) },
            15 => Step::NewPrefix,
            16..18 => Step::Expire { up_to: pick, restart: rng.bool() },
            _ => Step::LoseObject(pick),
        });
    }
    steps
}

/// Adds a break to every second life. It has its own random numbers, so the other steps of a seed are the same with and without it.
pub(super) fn draw_break(seed: u64, steps: &mut Vec<Step>) {
    let mut rng = Rng::with_seed(!seed);
    if seed.is_multiple_of(2) {
        steps.insert(rng.usize(..=steps.len()), Step::Break { of_object: rng.bool(), is_last: rng.bool() });
    }
}

/// Adds one or two long transactions. They too have their own random numbers.
pub(super) fn draw_batches(seed: u64, steps: &mut Vec<Step>) {
    let mut rng = Rng::with_seed(seed.rotate_left(32));
    for _ in 0..rng.u32(1..=2) {
        let end = rng.choice([BatchEnd::Commit, BatchEnd::Undo, BatchEnd::Undo, BatchEnd::Switchover]).unwrap();
        steps.insert(rng.usize(..=steps.len()), Step::Batch(end));
    }
}
