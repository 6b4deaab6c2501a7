//! One step of a migration whose databases exist on both servers: it keeps the follower following, or performs the cutover.

use pgherd_core::{
    agent_api::{MigrationGoal, MigrationPhase, MigrationReport},
    moving::findings::tell,
};
use pgherd_protocol::causes::describe_chain;

use crate::{
    MigrationError, TIMEOUT,
    copy::maintenance,
    cutover::{self, failback::FailbackLogin, turn},
    follow::{failures, follower_writes, guard},
    hosted::slots,
    memory::{Job, MigrationMemory},
    proof,
    report::Situation,
    servers::{
        journal::{Attempt, CutoverRequest, Journal},
        leader::{Leader, find_leader},
        objects::{PublicationStage, note_arrival, observe_stage},
        pair::Pair,
        plan::Plan,
        side::Side,
        subscription::unsubscribe,
        table::install_readers,
    },
};

const FINAL: &str =
    "the source does not follow this cluster, so the writes can't go back: set spec.migration.writes to Here";
const LOST_THERE: &str =
    "the source has lost the migration's replication slot, so this cluster lacks changes since then";
const LOST_HERE: &str =
    "this cluster has lost the replication slot for the source, so the source lacks changes since then";
const BEGIN_AGAIN: &str = "remove spec.migration, delete this cluster with its volumes, and begin again";

pub(super) async fn take_step(
    plan: &Plan<'_>,
    [theirs, ours]: [&Side; 2],
    memory: &mut MigrationMemory,
) -> Result<MigrationReport, MigrationError> {
    let (mut journal, requested) = (Journal::read(ours).await?, CutoverRequest::of(plan.request));
    let wants_us = requested.goal == MigrationGoal::Here;
    let wanted = Pair { plan, theirs, ours, we_lead: wants_us };
    if journal.attempt == Some(Attempt::Opening(requested))
        && theirs.is_open().await? == Some(false)
        && ours.is_open().await? == Some(false)
    {
        wanted.leader().open().await?;
        return Ok(MigrationReport::brief(wanted.phase(), Some("an interrupted move has ended".to_owned())));
    }
    let leader = find_leader(theirs, ours, journal.forced.is_some()).await?;
    let pair = Pair { we_lead: leader != Leader::Source, ..wanted };
    settle(pair, &mut journal).await?;
    let mut situation = Situation { is_requested: pair.we_lead != wants_us, ..Situation::default() };
    let lost = find_loss(pair, &mut journal).await?;
    let is_forced = situation.is_requested && journal.is_forced(requested) && leader != Leader::HereBesideSource;
    if leader == Leader::HereBesideSource || lost.is_some() {
        do_without_stream(pair, lost, &journal, &mut situation).await?;
        *memory = MigrationMemory {
            preflight: memory.preflight.take(),
            dry_run: std::mem::take(&mut memory.dry_run),
            ..MigrationMemory::default()
        };
    } else {
        situation.failure = failures::find_failure(
            pair.leader(),
            pair.follower(),
            (!pair.we_lead).then_some(&plan.instance.worker_failures),
        )
        .await?;
        if !pair.we_lead
            && let Some(message) = look_after_copy(pair, &mut memory.maintenance).await?
        {
            situation.progress.push(message);
            return Ok(situation.report(pair, MigrationPhase::Copying, &journal, memory).await);
        }
        follow(pair, &journal, &mut situation, memory).await?;
    }
    if situation.is_requested && (is_forced || situation.error.is_none()) {
        if let Some(report) = cutover::cut_over(pair, &mut situation, &mut journal, memory).await? {
            return Ok(report);
        }
        // The preparation may have taken the watch off.
        watch_follower(pair).await;
    }
    Ok(situation.report(pair, pair.phase(), &journal, memory).await)
}

/// Opens the leader if a cutover was cut off. The cutover begins anew, because its proof may have ended with it.
async fn settle(pair: Pair<'_>, journal: &mut Journal) -> Result<(), MigrationError> {
    let (leader, follower) = (pair.leader(), pair.follower());
    if leader.is_open().await? == Some(false) {
        if follower.follows().await? {
            // The cutover may have made it ready for clients.
            follower.suspend().await?;
        }
        leader.open().await?;
    }
    for (_, session) in pair.theirs.databases.iter().chain(&pair.ours.databases) {
        guard::renew(session).await?;
    }
    let is_reached = pair.we_lead == (pair.plan.request.goal == MigrationGoal::Here);
    if journal.attempt.take_if(|attempt| is_reached || matches!(attempt, Attempt::Opening(_))).is_some() {
        journal.write(pair.ours).await?;
    }
    if !pair.we_lead {
        note_arrival(pair.ours).await?;
    }
    if let Err(error) = install_readers(leader).await.and(install_readers(follower).await) {
        tracing::warn!(%error, "failed to prepare the comparison of the servers");
    }
    Ok(())
}

/// Why the follower gets no more changes. A slot that somebody makes again begins later, so the journal remembers the loss.
async fn find_loss(pair: Pair<'_>, journal: &mut Journal) -> Result<Option<String>, MigrationError> {
    if journal.lost.is_some() || pair.leader().has_slots().await? {
        return Ok(journal.lost.clone());
    }
    // After a final move, this cluster has made no slots.
    if pair.we_lead && !pair.theirs.kind.follows_as_superuser() && !pair.theirs.follows().await? {
        return Ok(Some("the move was final".to_owned()));
    }
    let lost = if pair.we_lead { LOST_HERE } else { LOST_THERE }.to_owned();
    // An address that leads to another server by mistake can be corrected.
    if let Some((_, session)) = pair.leader().databases.first()
        && observe_stage(session).await? == PublicationStage::Published
    {
        journal.lost = Some(lost.clone());
        journal.write(pair.ours).await?;
    }
    Ok(Some(lost))
}

/// Neither server follows the other, and none will. `lost` is None if the only trouble is that somebody has opened the source.
async fn do_without_stream(
    pair: Pair<'_>,
    lost: Option<String>,
    journal: &Journal,
    situation: &mut Situation,
) -> Result<(), MigrationError> {
    situation.notes.extend(watch_follower(pair).await);
    // The leader's own subscription is from before the last cutover, and its slot would keep the other server's WAL.
    for ((_, leader), (_, follower)) in pair.leader().databases.iter().zip(&pair.follower().databases) {
        unsubscribe(leader, Some(follower), TIMEOUT).await?;
    }
    if !pair.we_lead {
        let (copied, all) = failures::count_copied(pair.ours).await?;
        situation.failure = (copied < all).then(|| format!("only {copied} of {all} tables were copied"));
        situation.error = lost.map(|why| format!("{why}: {BEGIN_AGAIN}"));
        return Ok(());
    }
    guard::remove(pair.ours).await?;
    if pair.theirs.is_open().await? != Some(false) {
        situation.notes.push("the source admits clients again, and does not follow this cluster".to_owned());
    } else if journal.forced.is_none() && cutover::failback::is_wanted(pair.plan) {
        situation.notes.extend(lost.map(|why| format!("there is no failback, because {why}")));
    }
    situation.error = situation.is_requested.then(|| FINAL.to_owned());
    Ok(())
}

/// What is still to come, for people; once all tables are here they get what only a server itself can make.
async fn look_after_copy(pair: Pair<'_>, job: &mut Option<Job<()>>) -> Result<Option<String>, MigrationError> {
    let (copied, all) = failures::count_copied(pair.ours).await?;
    if copied < all && pair.theirs.kind.has_vendor() {
        let percent = slots::observe_percent(pair.theirs, pair.ours).await?;
        return Ok(Some(format!("about {percent}% of the data is copied")));
    } else if copied < all {
        // The report counts the tables, and a second count would be of another moment.
        return Ok(Some("the initial sync is under way".to_owned()));
    }
    let database = maintenance::maintain(pair, job).await?;
    Ok(database.map(|name| {
        format!("all tables are copied; the database {name} gets its large objects, statistics and materialized views")
    }))
}

/// Keeps the follower following, and goes on with the proof.
async fn follow(
    pair: Pair<'_>,
    journal: &Journal,
    situation: &mut Situation,
    memory: &mut MigrationMemory,
) -> Result<(), MigrationError> {
    // The watch comes first, because a follower that can't reach the leader keeps its session busy for long.
    let unwatched = watch_follower(pair).await;
    let trouble = match proof::pass_on(pair, &mut memory.proof, subscribe(pair)).await {
        Ok(()) => pair.leader().find_trouble().await?,
        Err(error) => Some(format!("the other server does not follow: {}", describe_chain(&error))),
    };
    // A write to a table that is not watched would not void its proof.
    if unwatched.is_none() || pair.we_lead {
        situation.standing = proof::advance(pair, situation.is_requested, &mut memory.proof).await?;
        situation.blockers = std::mem::take(&mut situation.standing.blockers);
    }
    let is_connected = situation.standing.baseline.streams.is_some();
    let proving = situation.standing.progress.take().filter(|_| is_connected || trouble.is_none());
    situation.progress.extend([trouble, unwatched, proving].into_iter().flatten());
    if !pair.we_lead && !situation.is_requested && situation.progress.is_empty() {
        let choice = cutover::choose(pair, journal).await?;
        cutover::perform_dry_run(pair, choice, false, situation, &mut memory.dry_run).await?;
    }
    Ok(())
}

async fn subscribe(pair: Pair<'_>) -> Result<(), MigrationError> {
    if !pair.we_lead {
        return turn(pair.theirs, pair.ours, |name| pair.plan.source.conninfo_here(name)).await;
    }
    let failback = FailbackLogin::new(pair.plan)?;
    if !pair.theirs.follows().await? {
        failback.admit(pair.ours).await?;
    }
    turn(pair.ours, pair.theirs, |name| failback.render_conninfo(name)).await
}

/// A sentence if writes to the follower would go unnoticed.
async fn watch_follower(pair: Pair<'_>) -> Option<String> {
    let mut locked = Vec::new();
    for (_, session) in &pair.follower().databases {
        match follower_writes::watch(session, pair.we_lead).await {
            Ok(tables) => locked.extend(tables),
            Err(error) => return Some(format!("writes to the server that follows are not watched yet: {error}")),
        }
    }
    let mut sentence = Vec::new();
    tell(&mut sentence, "writes to these locked tables of the server that follows are not watched yet", &locked);
    sentence.pop()
}
