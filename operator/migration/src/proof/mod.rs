//! Proves that both servers have the same rows, before the cutover and while clients write.
//!
//! Each table is compared once. The result holds while the stream of changes has no gap and the table keeps its stamp, and the pause
//! only checks these two things. [`crate::memory::proofs`] says why that is enough.

mod baseline;
mod reading;
mod repair;

use std::time::Duration;

use pgherd_core::moving::findings::{Findings, Severity};
use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::SqlError;
use tokio::time::{Instant, sleep};

use crate::{
    MigrationError, TIMEOUT,
    memory::{
        Inheritance, Job, ProofMemory, Remembered,
        proofs::{Baseline, ComparisonOutcome, Proofs, TableName, Tally},
    },
    servers::{link::Link, pair::Pair, statements::SLOT},
};

/// Without a request for a cutover, reading the catalogs or the tables takes at most one part in so many of the time.
const REST_FACTOR: u32 = 20;

/// How far the proof is.
#[derive(Default)]
pub(super) struct Standing {
    pub(super) blockers: Findings,
    /// What is still being done, for people.
    pub(super) progress: Option<String>,
    /// The tables that need no further comparison before the pause.
    pub(super) compared: usize,
    /// The tables that are compared in the pause, and how long each one takes.
    pub(super) busy: Vec<(TableName, Duration)>,
    pub(super) baseline: Baseline,
}

/// Goes on with the proof. The follower's tables must all be copied, and be watched.
pub(super) async fn advance(
    pair: Pair<'_>,
    is_requested: bool,
    memory: &mut ProofMemory,
) -> Result<Standing, MigrationError> {
    let baseline = recall_baseline(pair, is_requested, memory).await?;
    let Some(streams) = &baseline.streams else {
        let progress = Some("the tables are compared once the other server receives changes".to_owned());
        return Ok(Standing { progress, ..Standing::default() });
    };
    if memory.streams != *streams {
        (memory.job, memory.proofs) = (None, Proofs::default());
        memory.streams.clone_from(streams);
    }
    let trouble = compare_due(pair, &baseline, is_requested, memory).await?;
    let tally = memory.proofs.tally(&baseline);
    // A change of the source's table is a new cause of differences, against which no copy has been tried yet.
    memory.copied_again.retain(|table, definition| {
        !tally.equal.contains(table) && baseline.find_source_definition(table) == definition.as_ref()
    });
    let compared = tally.equal.len() + tally.busy.len();
    let is_reading = !pair.we_lead && (tally.unknown > 0 || memory.job.is_some());
    if !pair.we_lead && !is_reading && repair(pair, &baseline, &tally, memory).await? {
        let progress = Some("tables that differ are copied again".to_owned());
        return Ok(Standing { progress, baseline, ..Standing::default() });
    }
    // A difference is no blocker before pgherd has tried to correct it.
    let awaits_repair =
        |table: &TableName| is_reading && !memory.copied_again.contains_key(table) && !memory.spared.contains(table);
    let (waiting, differing): (Vec<_>, Vec<_>) =
        tally.differing.iter().cloned().partition(|(table, _)| awaits_repair(table));
    let progress = (tally.unknown + waiting.len() > 0).then(|| {
        let trouble = trouble.map(|why| format!(" (the last attempt has failed: {why})")).unwrap_or_default();
        format!("not all tables are compared yet{trouble}")
    });
    let blockers = describe_blockers(&baseline, &differing, &tally.unfit);
    Ok(Standing { blockers, progress, compared, busy: tally.busy, baseline })
}

async fn recall_baseline(pair: Pair<'_>, is_requested: bool, memory: &mut ProofMemory) -> Result<Baseline, SqlError> {
    let (question, began) = (format!("{} {}", pair.we_lead, pair.plan.name_question()), Instant::now());
    if let Some(known) = memory.baseline.as_ref().and_then(|known| known.recall(&question))
        && !is_requested
        && known.streams == baseline::observe_streams(pair).await?
    {
        return Ok(known.clone());
    }
    let baseline = baseline::observe(pair).await?;
    memory.baseline = Some(Remembered::new(question, baseline.clone(), began.elapsed() * REST_FACTOR));
    Ok(baseline)
}

/// Returns why the comparison has ended early, if it has.
async fn compare_due(
    pair: Pair<'_>,
    baseline: &Baseline,
    is_requested: bool,
    memory: &mut ProofMemory,
) -> Result<Option<String>, SqlError> {
    let due = memory.proofs.tally(baseline).due;
    if memory.job.is_none()
        && !due.is_empty()
        && (is_requested || memory.rests_until.is_none_or(|end| end <= Instant::now()))
    {
        let work =
            reading::prove_all(pair.connect_leader().await?, pair.open_links().await?, due, memory.proofs.clone());
        memory.job = Some(Job::start(async move { work.await.map_err(|error| describe_chain(&error)) }));
    }
    let Some((outcome, taken)) = Job::finish(&mut memory.job).await else { return Ok(None) };
    memory.rests_until = Some(Instant::now() + taken * REST_FACTOR);
    Ok(outcome.err())
}

/// Whether tables are copied again now. A table that still differs afterwards is left to the user.
async fn repair(
    pair: Pair<'_>,
    baseline: &Baseline,
    tally: &Tally,
    memory: &mut ProofMemory,
) -> Result<bool, SqlError> {
    let wanted = Vec::from_iter(
        tally.differing.iter().map(|(table, _)| table).filter(|table| !memory.copied_again.contains_key(*table)),
    );
    if wanted.is_empty() {
        return Ok(false);
    }
    let before = memory.copied_again.len();
    for link in pair.open_links().await? {
        let names =
            Vec::from_iter(wanted.iter().filter(|table| table.0 == link.database).map(|table| table.1.as_str()));
        for table in repair::copy_again(&link, &names).await? {
            tracing::warn!(
                database = link.database,
                table,
                "a migrated table differs from the source, so it is copied again"
            );
            let table = (link.database.clone(), table);
            let definition = baseline.find_source_definition(&table).cloned();
            memory.copied_again.insert(table, definition);
        }
    }
    memory.spared = wanted.into_iter().filter(|table| !memory.copied_again.contains_key(*table)).cloned().collect();
    let has_begun = memory.copied_again.len() > before;
    if has_begun {
        memory.rests_until = None;
    }
    Ok(has_begun)
}

fn describe_blockers(
    baseline: &Baseline,
    differing: &[(TableName, String)],
    unfit: &[(TableName, String)],
) -> Findings {
    let explain = |tables: &[(TableName, String)]| {
        Vec::from_iter(tables.iter().map(|(table, how)| format!("{} ({how})", name_table(table))))
    };
    let mut found = Findings::default();
    let what = "writes can't move, because the publication pgherd_migration does not bring all changes of these tables to the other server \
        (drop them, add them to it on both servers and refresh the subscription, or list them in spec.migration.leaveOut.rows)";
    found.name(Severity::Blocker, what, &Vec::from_iter(baseline.unsent.iter().map(name_table)));
    let what = "writes can't move, because these tables differ, and a second copy is unsafe or has not helped (correct their rows, end \
        FormerServerWrites if the cluster shows it, or list them in spec.migration.leaveOut.rows)";
    found.name(Severity::Blocker, what, &explain(differing));
    let what = "writes can't move, because these tables can't be compared (correct that, or list them in spec.migration.leaveOut.rows)";
    found.name(Severity::Blocker, what, &explain(unfit));
    found
}

pub(super) fn name_table((database, table): &TableName) -> String {
    format!("{table} in the database {database}")
}

/// Fails unless the streams and the stamps are still those of the proof.
pub(super) async fn confirm_baseline(pair: Pair<'_>, standing: &Standing) -> Result<(), MigrationError> {
    let now = baseline::observe(pair).await?;
    if now.streams != standing.baseline.streams {
        return Err(MigrationError::Interrupted("the stream of changes was cut off"));
    }
    let changed = now.tables.iter().filter(|(table, stamp)| standing.baseline.tables.get(*table) != Some(*stamp));
    match changed.map(|(table, _)| table).chain(&now.unsent).next() {
        Some(table) => Err(MigrationError::Waits(format!("{} was changed after its comparison", name_table(table)))),
        None => Ok(()),
    }
}

/// Completes the proof. Nobody may write, and the follower must have caught up.
pub(super) async fn confirm(
    pair: Pair<'_>,
    standing: &Standing,
    links: &[Link],
    proofs: &Proofs,
) -> Result<(), MigrationError> {
    confirm_baseline(pair, standing).await?;
    let busy = Vec::from_iter(standing.busy.iter().map(|(table, _)| table.clone()));
    let Some(table) = reading::find_differing(links, &busy).await? else { return Ok(()) };
    let (why, stamp) =
        (format!("{} differs", name_table(&table)), standing.baseline.tables.get(&table).cloned().unwrap_or_default());
    proofs.note(table, stamp, ComparisonOutcome::Differs("in the pause of the last move".to_owned()), Duration::ZERO);
    Err(MigrationError::Refused(why))
}

/// Whether each slot of the leader meets the condition, in which `$1` is the position at which the cutover has made it.
async fn are_slots(pair: Pair<'_>, inheritance: &Inheritance, condition: &str) -> Result<bool, SqlError> {
    let query = format!("SELECT FROM pg_replication_slots WHERE slot_name = ({SLOT}) AND {condition}::text::pg_lsn");
    for ((_, session), position) in pair.leader().databases.iter().zip(&inheritance.slots) {
        if session.query(&query, &[position]).await?.is_empty() {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Runs `subscribe`, by which the source begins to follow after a cutover. The proof of that cutover then holds for the failback too, if the
/// stream is seen to begin where the cutover has ended. Otherwise the tables are compared again.
pub(super) async fn pass_on(
    pair: Pair<'_>,
    memory: &mut ProofMemory,
    subscribe: impl Future<Output = Result<(), MigrationError>>,
) -> Result<(), MigrationError> {
    let Some(inheritance) = memory.inheritance.take() else { return subscribe.await };
    let was_unread = are_slots(pair, &inheritance, "confirmed_flush_lsn = $1").await?;
    subscribe.await?;
    let end = Instant::now() + TIMEOUT;
    while was_unread && Instant::now() < end {
        if let Some(streams) = baseline::observe_streams(pair).await? {
            // A slot that has taken its place would begin later.
            if are_slots(pair, &inheritance, "restart_lsn < $1").await? {
                (memory.streams, memory.proofs) = (streams, Proofs::inherit(inheritance.baseline));
            }
            break;
        }
        sleep(TIMEOUT / 500).await;
    }
    Ok(())
}
