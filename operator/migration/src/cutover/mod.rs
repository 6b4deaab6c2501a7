//! The cutover: makes the follower take the writes, once nothing stands against that.

pub(super) mod dry_run;
pub(super) mod failback;
pub(super) mod force;
mod pause;
mod preparation;

use std::time::Duration;

use pgherd_core::{
    agent_api::{MigrationOutlook, MigrationReport},
    moving::findings::{Findings, Severity},
};
use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::SqlError;
use tokio_postgres::error::SqlState;

use self::pause::{Ending, Terms};
use crate::{
    MigrationError, TIMEOUT,
    final_sync::Choice,
    memory::{DryRunMemory, Inheritance, MigrationMemory, ProofMemory},
    preflight,
    proof::{Standing, name_table},
    report::Situation,
    servers::{
        journal::{Attempt, CutoverRequest, Journal},
        objects::count_marks,
        pair::Pair,
        side::Side,
        subscription::{has_subscription, subscribe, unsubscribe},
    },
};

/// The checkpointer starts again after a crash of any process.
const LAST_START: &str =
    "SELECT extract(epoch FROM backend_start)::text FROM pg_stat_activity WHERE backend_type = 'checkpointer'";

/// Returns a report if it has closed the leader. Otherwise the `situation` gets what the cutover waits for.
pub(super) async fn cut_over(
    pair: Pair<'_>,
    situation: &mut Situation,
    journal: &mut Journal,
    memory: &mut MigrationMemory,
) -> Result<Option<MigrationReport>, MigrationError> {
    let requested = CutoverRequest::of(pair.plan.request);
    let start = pair.theirs.admin.list(LAST_START).await?.concat();
    if let Some(error) = journal.find_error(requested, &start) {
        situation.error = Some(describe_failure(&error));
        return Ok(None);
    }
    let why = match try_move(pair, start, situation, journal, memory).await {
        Err(MigrationError::Refused(why)) => why,
        Err(MigrationError::Sql(error)) if is_lasting(&error) => {
            format!("writes can't move, because a step fails: {}", describe_chain(&error))
        }
        Err(MigrationError::Interrupted(why)) => return Err(MigrationError::Waits(why.to_owned())),
        outcome => return outcome,
    };
    // Without an answer from the leader, it may be closed.
    if pair.leader().is_open().await? != Some(true) {
        return Err(MigrationError::Waits(why));
    }
    situation.blockers.extend(Findings::of(Severity::Blocker, [why]));
    Ok(None)
}

fn is_lasting(error: &SqlError) -> bool {
    error.refusal().is_some()
        && error
            .code()
            .is_none_or(|code| ![SqlState::LOCK_NOT_AVAILABLE, SqlState::T_R_DEADLOCK_DETECTED].contains(code))
}

fn describe_failure(error: &str) -> String {
    format!(
        "the move has failed, and the writes stay where they were (remove the cause, and raise spec.migration.attempt): {error}"
    )
}

async fn try_move(
    pair: Pair<'_>,
    start: String,
    situation: &mut Situation,
    journal: &mut Journal,
    memory: &mut MigrationMemory,
) -> Result<Option<MigrationReport>, MigrationError> {
    let requested = CutoverRequest::of(pair.plan.request);
    let is_forced = journal.is_forced(requested);
    if !is_forced && !situation.list_doubts().is_empty() {
        return Ok(None);
    }
    let (findings, schemas) = preflight::before_move(pair, memory).await?;
    situation.blockers.extend(findings);
    if !is_forced && !situation.list_doubts().is_empty() {
        return Ok(None);
    }
    let choice = choose(pair, journal).await?;
    let has_ended = perform_dry_run(pair, choice.clone(), true, situation, &mut memory.dry_run).await?;
    let doubts = situation.list_doubts();
    if !has_ended || !is_forced && !doubts.is_empty() {
        // What a forced cutover overrules is no reason to call for the user.
        situation.is_forced = is_forced;
        return Ok(None);
    }
    let terms = Terms {
        requested,
        has_failback: !is_forced && (pair.we_lead || failback::is_wanted(pair.plan)),
        schemas,
        standing: &situation.standing,
        proofs: memory.proof.proofs.clone(),
        choice: Choice { is_nothing: choice.is_nothing || situation.is_too_slow, ..choice },
        overruled: is_forced.then(|| {
            doubts.iter().map(|doubt| doubt.trim_start_matches("writes can't move, because ").to_owned()).collect()
        }),
    };
    (memory.proof.job, memory.dry_run.job) = (None, None);
    let prepared = preparation::prepare(pair, &terms).await.inspect_err(|error| {
        // The dry run rests after a failure, so a statement that harms a server is not sent every second.
        if matches!(error, MigrationError::Sql(_)) {
            memory.dry_run = DryRunMemory::default();
        }
    })?;
    journal.attempt = Some(Attempt::Closing { requested, count: journal.count_closings(requested) + 1, start });
    journal.write(pair.ours).await?;
    let ending = pause::run(pair, &terms, prepared, journal).await?;
    Ok(Some(conclude(pair, &terms, ending, journal, memory)))
}

/// The report is brief, because the operator has to lead the clients to the new leader first.
fn conclude(
    pair: Pair<'_>,
    terms: &Terms<'_>,
    ending: Ending,
    journal: &Journal,
    memory: &mut MigrationMemory,
) -> MigrationReport {
    let (pause, slots) = match ending {
        Ending::Moved(pause, slots) => (pause, slots),
        Ending::Failed(error) => {
            let error = Some(describe_failure(&error));
            let outlook = Some(MigrationOutlook { error: error.clone(), ..MigrationOutlook::default() });
            return MigrationReport { is_failing: true, outlook, ..MigrationReport::brief(pair.phase(), error) };
        }
    };
    // While the source followed, nothing has voided the proofs for its clients' writes. So only the failback inherits them.
    let inheritance =
        (terms.has_failback && !pair.we_lead).then(|| Inheritance { slots, baseline: terms.standing.baseline.clone() });
    *memory =
        MigrationMemory { proof: ProofMemory { inheritance, ..ProofMemory::default() }, ..MigrationMemory::default() };
    let missing = journal.forced.as_ref().filter(|_| terms.overruled.is_some()).map(|forced| forced.missing.clone());
    let message = match &missing {
        Some(missing) => force::describe_missing(missing),
        None if terms.has_failback => "the other server is to follow next".to_owned(),
        None => "the source is closed".to_owned(),
    };
    let pause_milliseconds = Some(u32::try_from(pause.as_millis()).unwrap_or(u32::MAX));
    MigrationReport { pause_milliseconds, missing, ..MigrationReport::brief(pair.turned().phase(), Some(message)) }
}

/// What the next cutover leaves behind.
pub(super) async fn choose(pair: Pair<'_>, journal: &Journal) -> Result<Choice, SqlError> {
    let choice = Choice::of(pair.plan.options());
    if !pair.we_lead {
        return Ok(choice);
    }
    let marks = count_marks(pair.ours).await?;
    Ok(choice.within(journal.synced.as_ref().filter(|synced| synced.marks == marks)))
}

/// Adds what the dry run has shown to the situation. False while it has no result.
pub(super) async fn perform_dry_run(
    pair: Pair<'_>,
    choice: Choice,
    is_requested: bool,
    situation: &mut Situation,
    memory: &mut DryRunMemory,
) -> Result<bool, SqlError> {
    let Some(mut found) = dry_run::perform_dry_run(pair, choice, is_requested, memory).await? else {
        situation.progress.push("the dry run of the cutover is under way".to_owned());
        return Ok(false);
    };
    let Standing { busy, .. } = &situation.standing;
    let pause = found.pause + busy.iter().map(|(_, time)| *time).sum::<Duration>();
    found.parts.extend(
        busy.iter().map(|(table, time)| {
            (*time, format!("the comparison of {}, which changes all the time", name_table(table)))
        }),
    );
    let too_long = dry_run::refuse_pause(pause, found.parts, pair.extra_pause());
    (situation.extra_pause, situation.is_too_slow) = (Some(pause), too_long.is_some());
    situation.blockers.extend(Findings::of(Severity::Blocker, found.blockers.into_iter().chain(too_long)));
    Ok(true)
}

/// Has the follower follow the leader, where it does not yet; the leader's own subscription is of before. `conninfo` leads to the
/// leader's database with this name.
pub(super) async fn turn(
    leader: &Side,
    follower: &Side,
    conninfo: impl Fn(&str) -> String,
) -> Result<(), MigrationError> {
    follower.suspend().await?;
    for ((name, first), (_, second)) in leader.databases.iter().zip(&follower.databases) {
        if has_subscription(first).await? {
            unsubscribe(first, Some(second), TIMEOUT).await?;
        }
        if !has_subscription(second).await? {
            subscribe(second, first, &conninfo(name), false).await?;
        }
    }
    Ok(())
}
