//! Reads both servers, and lists what blocks the migration and what the user should know. [`blockers`] does so before the first copy, and
//! [`inspect`] from then on.

pub(super) mod admission;
pub(super) mod blockers;
pub(super) mod definitions;
mod differences;
pub(super) mod left_behind;
pub(super) mod writers;

use pgherd_core::moving::findings::{Findings, Severity};
use pgherd_protocol::causes::describe_chain;
use tokio::time::Instant;

use crate::{
    MigrationError,
    copy::{properties::Properties, revoked, settings},
    cutover::failback,
    hosted::drift::{self, Checked},
    memory::{MigrationMemory, Remembered},
    servers::pair::Pair,
};

/// Reading all schemas burdens the source, so its result is used for this many times as long as it took.
const REST_FACTOR: u32 = 100;

/// Why the servers are read.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Moment {
    /// For the status, every few seconds. A check must be cheap, or remember its answer.
    Watching,
    /// The writes are about to move, and the source is still open. Each check runs afresh.
    BeforeMove,
}

/// All findings, for the status. A failure is one of them, because it must not hide which server takes the writes.
pub(super) async fn inspect(pair: Pair<'_>, memory: &mut MigrationMemory) -> Findings {
    let clients = check_clients(pair, Moment::Watching, memory).await;
    // It comes before the comparison of roles and settings, because it brings some of them over.
    let schemas = check_schemas(pair, &mut memory.preflight).await;
    let servers = differences::compare_servers(pair.plan, pair.theirs, pair.ours).await;
    let remarks = |sentences| Findings::of(Severity::Remark, sentences);
    let describe =
        |error: MigrationError| remarks(vec![format!("the servers could not be compared: {}", describe_chain(&error))]);
    [clients, servers.map(remarks), schemas].into_iter().flat_map(|part| part.unwrap_or_else(describe)).collect()
}

/// Brings roles, rights and settings over once more, because no guard keeps them from changing. Returns the blockers as they are now, and
/// the schemas that the pause has to check again.
pub(super) async fn before_move<'a>(
    pair: Pair<'a>,
    memory: &mut MigrationMemory,
) -> Result<(Findings, Option<Checked<'a>>), MigrationError> {
    let (mut found, mut schemas) = (Findings::default(), None);
    if !pair.we_lead {
        memory.preflight = None;
        found.extend(catch_up(pair, Moment::BeforeMove).await?);
        let (drifted, checked) = drift::check(pair).await?;
        found.extend(drifted);
        found.extend(left_behind::inspect(pair).await?);
        schemas = Some(checked);
    }
    found.extend(check_clients(pair, Moment::BeforeMove, memory).await?);
    Ok((Findings::of(Severity::Blocker, found.list_blockers()), schemas))
}

/// Whether clients can be kept out of the leader, can work on the follower, and can go back.
async fn check_clients(
    pair: Pair<'_>,
    moment: Moment,
    memory: &mut MigrationMemory,
) -> Result<Findings, MigrationError> {
    let plan = pair.plan;
    let mut found = writers::inspect(pair.leader(), &plan.options().accepted_superusers).await?;
    if !pair.we_lead {
        found.extend(admission::inspect(plan, [pair.theirs, pair.ours], moment).await?);
        // The cutover waits only for a failback that the user has asked for.
        let severity = if plan.options().failback.is_some() { Severity::Blocker } else { Severity::Remark };
        if severity == Severity::Blocker && moment == Moment::BeforeMove {
            memory.failback = None;
        }
        found.extend(Findings::of(severity, failback::find_blocker(plan, pair.ours, &mut memory.failback).await?));
    }
    Ok(found)
}

/// The findings that need a look at all tables, or into all databases.
async fn check_schemas(pair: Pair<'_>, memory: &mut Option<Remembered<Findings>>) -> Result<Findings, MigrationError> {
    // A database that stays behind is a blocker only until the user names those that move.
    let question = format!("{} {:?} {}", pair.we_lead, pair.plan.request.databases, pair.plan.name_question());
    if let Some(known) = memory.as_ref().and_then(|known| known.recall(&question)) {
        return Ok(known.clone());
    }
    let is_following = !pair.we_lead && pair.theirs.is_open().await? == Some(true) && pair.ours.follows().await?;
    let mut found = if is_following { catch_up(pair, Moment::Watching).await? } else { Findings::default() };
    let began = Instant::now();
    found.extend(left_behind::inspect(pair).await?);
    let (remarks, are_equal) = differences::compare_schemas(pair.plan, pair.theirs, pair.ours).await?;
    // That check locks each table for a moment.
    if is_following && !are_equal {
        found.extend(drift::check(pair).await?.0);
    }
    found.extend(Findings::of(Severity::Remark, remarks));
    *memory = Some(Remembered::new(question, found.clone(), began.elapsed() * REST_FACTOR));
    Ok(found)
}

async fn catch_up(pair: Pair<'_>, moment: Moment) -> Result<Findings, MigrationError> {
    let Pair { plan, theirs, ours, .. } = pair;
    let (mut found, mut has_revoked) = (Findings::default(), false);
    for (database, ((_, source), (_, own))) in plan.databases.iter().zip(theirs.databases.iter().zip(&ours.databases)) {
        has_revoked |= revoked::follow(plan, [source, own], &database.here).await?;
        let what = format!(
            "writes can't move, because the database {} lacks settings that give its data its meaning (set them in spec.postgresql.parameters)",
            database.here
        );
        found.name(Severity::Blocker, &what, &settings::copy(plan, database).await?);
    }
    if has_revoked || moment == Moment::BeforeMove {
        let properties = Properties::observe([&theirs.admin, &ours.admin], &ours.names(), plan.translation()).await?;
        properties.copy(&ours.admin, &plan.declared).await?;
    }
    Ok(found)
}
