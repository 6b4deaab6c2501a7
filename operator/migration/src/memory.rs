//! What a migration remembers between two calls of the operator. It only saves work: the two servers have all that is needed to go on.

pub(crate) mod proofs;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use pgherd_core::moving::findings::Findings;
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use self::proofs::{Baseline, Proofs, TableName};

/// Work on small databases is done within this time, and then needs no second call.
const MOMENT: Duration = Duration::from_secs(3);

/// It is forgotten at a cutover, and when the migration ends.
#[derive(Default)]
pub(crate) struct MigrationMemory {
    pub(crate) maintenance: Option<Job<()>>,
    /// Whether the schemas could be loaded on trial.
    pub(crate) trial: Option<Remembered<AttemptVerdict>>,
    /// Why the last attempt to copy the schemas has failed. Its caller may have stopped waiting.
    pub(crate) copy_error: Option<String>,
    /// Whether the source could connect to this cluster.
    pub(crate) failback: Option<Remembered<AttemptVerdict>>,
    /// The findings that take long to make.
    pub(crate) preflight: Option<Remembered<Findings>>,
    pub(crate) proof: ProofMemory,
    pub(crate) dry_run: DryRunMemory,
}

/// How far the comparison of the tables is.
#[derive(Default)]
pub(crate) struct ProofMemory {
    /// The streams for which the proofs hold.
    pub(crate) streams: String,
    pub(crate) proofs: Proofs,
    pub(crate) baseline: Option<Remembered<Baseline>>,
    pub(crate) job: Option<Job<()>>,
    pub(crate) rests_until: Option<Instant>,
    /// The tables that were copied again, and have not been equal since, each with its definition on the source at that time.
    pub(crate) copied_again: BTreeMap<TableName, Option<String>>,
    /// The tables that differ, and must not be copied again.
    pub(crate) spared: BTreeSet<TableName>,
    pub(crate) inheritance: Option<Inheritance>,
}

/// What a cutover leaves to the failback.
pub(crate) struct Inheritance {
    /// The position of each database's new slot.
    pub(crate) slots: Vec<String>,
    pub(crate) baseline: Baseline,
}

#[derive(Default)]
pub(crate) struct DryRunMemory {
    /// The other fields hold only while the user asks for the same.
    pub(crate) question: String,
    pub(crate) job: Option<Job<CutoverDryRun>>,
    pub(crate) last: Option<Remembered<CutoverDryRun>>,
}

/// What copying the data that is not replicated has shown.
#[derive(Clone, Debug, Default)]
pub(crate) struct CutoverDryRun {
    pub(crate) blockers: Vec<String>,
    pub(crate) pause: Duration,
    /// How long each part has taken, with its name for people.
    pub(crate) parts: Vec<(Duration, String)>,
}

/// Work that goes on between two calls, until it is dropped. Its error is for people.
pub(crate) struct Job<T>(AbortOnDropHandle<(Result<T, String>, Duration)>);

impl<T: Send + 'static> Job<T> {
    pub(crate) fn start(work: impl Future<Output = Result<T, String>> + Send + 'static) -> Self {
        let began = Instant::now();
        Self(AbortOnDropHandle::new(tokio::spawn(async move { (work.await, began.elapsed()) })))
    }

    /// Waits a moment for the job. If it has ended, this takes it away, and returns its outcome and how long it has taken.
    pub(crate) async fn finish(job: &mut Option<Self>) -> Option<(Result<T, String>, Duration)> {
        let ended = timeout(MOMENT, &mut job.as_mut()?.0).await.ok()?;
        *job = None;
        Some(ended.unwrap_or_else(|error| (Err(error.to_string()), Duration::ZERO)))
    }
}

/// What an attempt has shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum AttemptVerdict {
    Works,
    /// With the reason for people.
    Fails(String),
}

/// An answer that is used again for a while.
pub(crate) struct Remembered<T> {
    /// It holds only while the user asks for the same.
    question: String,
    until: Instant,
    pub(crate) answer: T,
}

impl<T> Remembered<T> {
    pub(crate) fn new(question: String, answer: T, lasts: Duration) -> Self {
        Self { question, until: Instant::now() + lasts, answer }
    }

    pub(crate) fn recall(&self, question: &str) -> Option<&T> {
        (self.question == question && Instant::now() < self.until).then_some(&self.answer)
    }
}
