//! The moment in which the follower becomes the leader. Nobody writes anywhere until it has everything. If it does not come to that,
//! the leader goes on.

use std::time::Duration;

use pgherd_protocol::causes::describe_chain;
use pgherd_sessions::sql::SqlError;
use tokio::time::{Instant, timeout};

use super::preparation::Prepared;
use crate::{
    MigrationError, TIMEOUT,
    final_sync::{self, Choice, Occasion, sequences},
    follow::guard,
    hosted::drift::Checked,
    memory::proofs::Proofs,
    preflight::writers::refuse_clients,
    proof::{self, Standing},
    servers::{
        barrier,
        journal::{Attempt, CutoverRequest, FinalSyncRecord, Forced, Journal},
        objects::count_marks,
        pair::Pair,
        statements::END_CLIENTS,
        subscription::{drop_slot, drop_subscription, make_slot},
    },
};

/// A forced cutover leaves the servers different, so neither may follow the other.
pub(crate) const FORCED: &str = "a forced move has ended the replication";

/// What one cutover has to observe.
pub(super) struct Terms<'a> {
    pub(super) requested: CutoverRequest,
    /// The former leader is to follow, so the new one needs slots.
    pub(super) has_failback: bool,
    /// The schemas of a leader whose guard may miss a change.
    pub(super) schemas: Option<Checked<'a>>,
    pub(super) standing: &'a Standing,
    pub(super) proofs: Proofs,
    pub(super) choice: Choice,
    /// The cutover is forced past these blockers.
    pub(super) overruled: Option<Vec<String>>,
}

pub(super) enum Ending {
    /// With the length of the pause, and the positions of the new slots.
    Moved(Duration, Vec<String>),
    /// The journal has the error.
    Failed(String),
}

/// An error means that the cutover was interrupted. The next call finds out how far it has come.
pub(super) async fn run(
    pair: Pair<'_>,
    terms: &Terms<'_>,
    prepared: Prepared,
    journal: &mut Journal,
) -> Result<Ending, MigrationError> {
    let (began, mut after) = (Instant::now(), journal.clone());
    let limit = 3 * TIMEOUT + pair.extra_pause() * 3 / 2;
    let passed = timeout(limit, pass_on(pair, terms, prepared, &mut after)).await;
    let slots = match passed
        .unwrap_or_else(|_| Err(MigrationError::Refused(format!("it took more than {} s", limit.as_secs()))))
    {
        Ok(slots) => slots,
        Err(error) => return give_up(pair, terms, error, journal).await,
    };
    *journal = after;
    // From here on the follower may be open, also if no answer comes.
    pair.follower().open().await?;
    let pause = began.elapsed();
    if !terms.has_failback && !pair.we_lead {
        guard::remove(pair.ours)
            .await
            .unwrap_or_else(|error| tracing::warn!(%error, "failed to remove the guard, which is tried again"));
    }
    Ok(Ending::Moved(pause, slots))
}

/// Opens the leader over new sessions, because the old ones may be lost or busy.
async fn give_up(
    pair: Pair<'_>,
    terms: &Terms<'_>,
    error: MigrationError,
    journal: &mut Journal,
) -> Result<Ending, MigrationError> {
    // The follower may be ready for clients already, and its triggers would then double the leader's rows.
    if let Err(error) = async { pair.reconnect(!pair.we_lead).await?.suspend().await }.await {
        tracing::warn!(%error, "failed to make the other server ready for changes, so its tables are compared again");
        terms.proofs.clear();
    }
    let reopened = async { pair.reconnect(pair.we_lead).await?.open().await }.await;
    let mut why = describe_chain(&error);
    tracing::warn!(error = why, "the writes have not moved");
    if let Err(second) = &reopened {
        why = format!("{why} (opening the server again has failed too, and is repeated: {second})");
    }
    if is_interruption(&error) {
        return Err(MigrationError::Waits(format!("the move was interrupted, and goes on by itself: {why}")));
    }
    journal.attempt = Some(Attempt::Failed { requested: terms.requested, error: why.clone() });
    journal.write(&pair.reconnect(true).await?).await?;
    Ok(Ending::Failed(why))
}

/// A session or the stream has ended, as it does with a pod. The journal tells later whether the source has crashed.
fn is_interruption(error: &MigrationError) -> bool {
    match error {
        MigrationError::Sql(SqlError::Timeout) => false,
        MigrationError::Sql(error) => error.code().is_none_or(|code| code.code().starts_with("57P")),
        other => matches!(other, MigrationError::Interrupted(_)),
    }
}

/// Closes the leader, and gives the follower all that it has. Returns the positions of the follower's new slots.
async fn pass_on(
    pair: Pair<'_>,
    terms: &Terms<'_>,
    prepared: Prepared,
    journal: &mut Journal,
) -> Result<Vec<String>, MigrationError> {
    let (from, to) = (pair.leader(), pair.follower());
    from.close().await?;
    end_clients(pair).await?;
    let mut has_synced = !terms.choice.is_nothing;
    let synced = final_sync::copy(&prepared.links, &terms.choice, Occasion::Pause);
    if let Some(overruled) = &terms.overruled {
        let (arrived, copied, synced) = tokio::join!(catch_up(pair), copy_sequences(pair, &prepared), synced);
        has_synced &= synced.is_ok();
        let errors =
            [arrived, copied, synced.map(drop)].into_iter().filter_map(Result::err).map(|error| describe_chain(&error));
        let missing = Vec::from_iter(overruled.iter().cloned().chain(errors)).join("; ");
        let missing = if missing.is_empty() { "nothing is known to be missing".to_owned() } else { missing };
        (journal.forced, journal.lost) =
            (Some(Forced { requested: terms.requested, missing }), Some(FORCED.to_owned()));
    } else {
        let described = async {
            if let Some(schemas) = &terms.schemas {
                schemas.confirm().await?;
            }
            copy_sequences(pair, &prepared).await
        };
        tokio::try_join!(catch_up(pair), described, synced)?;
        proof::confirm(pair, terms.standing, &prepared.links, &terms.proofs).await?;
    }
    drop(prepared);
    // A superuser that has connected since the last look could have written behind the barrier.
    refuse_clients(from, &pair.plan.options().accepted_superusers).await?;
    let mut slots = Vec::new();
    for (_, session) in &to.databases {
        // An earlier attempt may have left a slot.
        drop_slot(session, Duration::ZERO).await?;
        if terms.has_failback {
            slots.push(make_slot(session).await?);
        } else if terms.overruled.is_some() {
            drop_subscription(session).await?;
        }
    }
    to.resume().await?;
    let (choice, marks) = (terms.choice.clone(), count_marks(pair.ours).await?);
    let synced = FinalSyncRecord {
        left_out_rows: choice.left_out_rows,
        left_out_large_objects: choice.left_out_large_objects,
        marks,
    };
    (journal.attempt, journal.synced) =
        (Some(Attempt::Opening(terms.requested)), Some(synced).filter(|_| has_synced && !pair.we_lead));
    journal.write(pair.ours).await?;
    Ok(slots)
}

async fn end_clients(pair: Pair<'_>) -> Result<(), MigrationError> {
    let (from, end) = (pair.leader(), Instant::now() + TIMEOUT);
    // One that was let in a moment ago may not be listed the first time.
    let mut quiet = 0;
    while quiet < 2 {
        if Instant::now() > end {
            return Err(MigrationError::Refused("the sessions of clients did not end".to_owned()));
        }
        let ended: i64 = from.admin.one(END_CLIENTS, &[&from.names()]).await?.get(0);
        quiet = if ended == 0 { quiet + 1 } else { 0 };
    }
    let prepared: i64 = from.admin.one("SELECT count(*) FROM pg_prepared_xacts", &[]).await?.get(0);
    if prepared > 0 {
        return Err(MigrationError::Refused(format!(
            "{prepared} prepared transactions are open: COMMIT PREPARED or ROLLBACK PREPARED them, as pg_prepared_xacts names them"
        )));
    }
    refuse_clients(from, &pair.plan.options().accepted_superusers).await
}

async fn catch_up(pair: Pair<'_>) -> Result<(), MigrationError> {
    let from = pair.leader();
    if !from.are_slots_read().await? {
        return Err(MigrationError::Interrupted("the last changes were not received"));
    }
    match barrier::pass(&from.admin, &from.names(), TIMEOUT).await? {
        true => Ok(()),
        false => Err(MigrationError::Refused("the other server did not catch up while clients waited".to_owned())),
    }
}

async fn copy_sequences(pair: Pair<'_>, prepared: &Prepared) -> Result<(), MigrationError> {
    for (((_, leader), (_, follower)), known) in
        pair.leader().databases.iter().zip(&pair.follower().databases).zip(&prepared.sequences)
    {
        sequences::copy(leader, follower, known).await?;
    }
    Ok(())
}
