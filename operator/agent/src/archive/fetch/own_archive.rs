//! Downloads the files that `restore_command` asks for from this cluster's archive.

use std::{path::Path, time::Duration};

use pgherd_backup::{
    store::ObjectStore,
    wal::{Delivery, FetchOutcome},
};
use pgherd_core::{backup::windows::Beside, postgres::timeline::TimelineId};
use tokio::time::{Instant, sleep};

use crate::{
    archive::{
        store_access::{Shared, connect, decide_retry_budget, observe_window, own_location},
        upload::owner::validate_own,
    },
    state::{
        agent::Agent,
        archive::{RecoverySource, Refusal, request::Answer},
    },
};

/// A standby that found the store failing leaves it alone for so long: it asks for several files in a row at its start.
const STANDBY_PAUSE: Duration = Duration::from_secs(10);
/// PostgreSQL would look into the archive before it streams, also when its primary restarts. The primary has what a replica lacks in
/// nearly every case, and commits may wait for that replica.
const STREAM_FIRST: Duration = Duration::from_secs(10);

/// pg_rewind waits this long for the store. The instance is then copied anew, and commits may wait for it meanwhile.
const REWIND_TIMEOUT: Duration = Duration::from_secs(60);
/// The shortest and the longest pause before a failing store is asked again.
const PAUSES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(15));
/// The status names a file that takes longer than this, although no request has failed.
const SHOWN_AFTER: Duration = Duration::from_secs(30);

/// Who asks for a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Reader {
    /// A server that may have clients. It asks again soon, so a silent store must not hold it up.
    Standby,
    /// A recovery to a target, which has no clients yet.
    Recovery,
}

/// A standby has another source of WAL, the primary, to which PostgreSQL goes on as soon as this one has failed.
pub(in crate::archive) async fn fetch_for_standby(agent: &Agent, shared: &Shared, name: &str, dest: &Path) -> Answer {
    if is_from_the_future(agent, name) {
        return Answer::Absent;
    }
    let Some(location) = own_location(agent) else {
        return Answer::Failed("no object store is configured, or the system identifier is not known yet".to_owned());
    };
    // pg_rewind has no other source, and reads what the history that is followed left behind, to know what to bring back.
    if agent.server.role().is_none() {
        let source = RecoverySource { location, history: None, planned: None };
        return insist(agent, name, REWIND_TIMEOUT, || fetch_own(agent, shared, &source, name, dest)).await;
    }
    if agent.server.has_met_upstream_within(STREAM_FIRST) {
        return Answer::Failed("the primary is tried before the archive".to_owned());
    }
    if shared.failed_at.lock().await.is_some_and(|at| at.elapsed() < STANDBY_PAUSE) {
        return Answer::Failed("the object store failed a moment ago".to_owned());
    }
    // It follows nobody whom it has not met: what that primary's history left behind is not for it, whatever the archive has.
    let history = agent.server.last_upstream().map(|upstream| upstream.history);
    let outcome = fetch_own(agent, shared, &RecoverySource { location, history, planned: None }, name, dest).await;
    *shared.failed_at.lock().await = outcome.is_err().then(Instant::now);
    outcome.unwrap_or_else(Answer::from)
}

/// Fetches from this cluster's own archive.
async fn fetch_own(
    agent: &Agent,
    shared: &Shared,
    source: &RecoverySource,
    name: &str,
    dest: &Path,
) -> Result<Answer, Refusal> {
    let location = &source.location;
    let store = connect(&shared.cached, &location.store).await?;
    if let Err(refusal) = validate_own(agent, &store.with_short_timeouts(), location).await {
        *shared.cached.lock().await = None;
        return Err(refusal);
    }
    fetch(agent, shared, source, Reader::Standby, name, dest).await
}

/// A recovery to a target has no other source, and PostgreSQL ends if it gets no sure answer.
pub(in crate::archive) async fn fetch_for_recovery(
    agent: &Agent,
    shared: &Shared,
    source: &RecoverySource,
    name: &str,
    dest: &Path,
) -> Answer {
    let time_limit = decide_retry_budget(&agent.lease.known().unwrap_or_default());
    let attempt = || async move {
        let outcome = fetch(agent, shared, source, Reader::Recovery, name, dest).await;
        agent.archive.deliveries.note(name, &outcome);
        outcome
    };
    insist(agent, name, time_limit, attempt).await
}

/// Repeats `attempt` while the store is the cause of its failure, and shows that in the status. Each file has the whole `time_limit`.
async fn insist<F>(agent: &Agent, name: &str, time_limit: Duration, attempt: impl Fn() -> F) -> Answer
where
    F: Future<Output = Result<Answer, Refusal>>,
{
    let (began, mut remark) = (Instant::now(), agent.board.remark());
    let waiting = format!("waiting for the object store to deliver the WAL file {name}");
    loop {
        let mut running = Box::pin(attempt());
        let outcome = tokio::select! {
            outcome = &mut running => outcome,
            () = sleep(SHOWN_AFTER) => {
                remark.say(waiting.clone());
                running.await
            }
        };
        match outcome {
            Err(refusal) if refusal.fault.is_some() && began.elapsed() < time_limit => {
                tracing::warn!(file = name, error = refusal.text, "waiting for the object store");
                remark.say(format!("{waiting}: {}", refusal.text));
                sleep((began.elapsed() / 4).clamp(PAUSES.0, PAUSES.1)).await;
            }
            outcome => return outcome.unwrap_or_else(Answer::from),
        }
    }
}

/// Brings one file from the archive to `dest`, as far as it is on the history that is followed. Where a recovery goes from segment to
/// segment, the next ones are fetched meanwhile.
pub(super) async fn fetch(
    agent: &Agent,
    shared: &Shared,
    source: &RecoverySource,
    reader: Reader,
    name: &str,
    dest: &Path,
) -> Result<Answer, Refusal> {
    let RecoverySource { location, history, planned } = source;
    let store = connect(&shared.cached, &location.store).await?;
    let (store, window) = match reader {
        Reader::Standby => (store.with_short_timeouts(), observe_window(agent, Beside::Server)),
        Reader::Recovery => (ObjectStore::clone(&store), observe_window(agent, Beside::Replay)),
    };
    let delivery = Delivery { name, dest, history: history.as_ref() };
    let outcome = match Box::pin(shared.downloads.deliver(&store, location, delivery, window)).await {
        Ok(FetchOutcome::Fetched) => Ok(Answer::Done),
        Ok(FetchOutcome::Absent) => Ok(Answer::Absent),
        Err(error) if error.is_damage() && planned.as_ref().is_some_and(|it| it.can_do_without(name)) => {
            Ok(Answer::Absent)
        }
        Err(error) => Err(Refusal::of(&error)),
    };
    if outcome.is_err() {
        // The next attempt reads the credentials anew.
        *shared.cached.lock().await = None;
        shared.downloads.forget();
    }
    outcome
}

/// A history above the register's timeline is from a promotion that the register does not know (of another cluster in the
/// same place, or of one that was undone): a standby that followed it would leave the cluster.
fn is_from_the_future(agent: &Agent, name: &str) -> bool {
    let known = agent.lease.register.borrow().as_ref().and_then(|seen| seen.lease.register.timeline);
    let named =
        name.strip_suffix(".history").and_then(|timeline| u32::from_str_radix(timeline, 16).ok()).map(TimelineId);
    matches!((named, known), (Some(named), Some(known)) if named > known)
}
