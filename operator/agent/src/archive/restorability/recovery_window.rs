//! Schedules the scans of the store, and reports the recovery window. The primary does this, because the operator has no credentials.
//! Between two scans, the end of the window follows the archiver.

use std::{
    collections::BTreeSet,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

use pgherd_core::{
    agent_api::{ArchiveStatus, BackupCheck, RestorableWindow, WindowEnd},
    backup::fault::StoreFault,
};
use tokio::time::{Instant, sleep, timeout};

use super::scan::{Found, Writer};
use crate::{
    archive::upload::archiver::await_turn,
    base::causes::describe_chain,
    state::{agent::Agent, archive::ArchiveScans},
};

/// The pause between looks at rest.
const LOOK_EVERY: Duration = Duration::from_secs(600);
/// The first pause after a look that failed or found something amiss.
const LOOK_SOON: Duration = Duration::from_secs(20);
/// The longest pause after a look that failed. The status should soon show that a store was repaired.
const RETRY_AFTER: Duration = Duration::from_secs(60);
/// Whether it is time for a look is asked this often.
const TICK: Duration = Duration::from_secs(10);
/// The end of the window moves this often at most: each move is a write of the cluster's status.
const END_EVERY: Duration = Duration::from_secs(30);
/// A look takes no longer. The next one continues a listing that needs more time.
const TIMEOUT: Duration = Duration::from_secs(240);
/// What was seen so long ago, and could not be seen since, is not shown any more.
const SHOWN_FOR: Duration = Duration::from_secs(1800);

/// Keeps the window in the status current; never ends.
pub async fn keep_window(agent: Arc<Agent>) {
    let mut moved = Instant::now();
    loop {
        sleep(TICK).await;
        let may_archive = await_turn(&agent).await.is_ok();
        let mut looks = agent.archive.looks.lock().await;
        let writer = match agent.server.sample() {
            Some(sample) if may_archive => Writer::observe(&agent, &sample),
            // A primary that is slow to answer has the same archive.
            None if may_archive => continue,
            _ => None,
        };
        let Some(writer) = writer else {
            if looks.of.is_some() {
                forget(&agent, &mut looks);
            }
            continue;
        };
        look_if_due(&agent, &mut looks, &writer).await;
        let is_stalled = looks.backlog.note(writer.find_waiting(), Instant::now());
        agent.board.update(|status| status.archive.is_stalled = is_stalled);
        if moved.elapsed() >= END_EVERY && writer.archived > looks.searched {
            move_end(&agent, &mut looks, &writer).await;
            moved = Instant::now();
        }
    }
}

/// The verdicts on all backups in the store. Other `ids` than last time mean that a backup was made or deleted, and cause a look.
///
/// # Errors
/// Why this instance can't tell.
pub async fn check_backups(agent: &Agent, ids: BTreeSet<String>) -> Result<BackupCheck, String> {
    await_turn(agent).await?;
    let mut looks = agent.archive.looks.lock().await;
    let sample = agent.server.sample_now().await.map_err(|error| describe_chain(&error))?;
    let writer = Writer::observe(agent, &sample).ok_or("this instance does not archive")?;
    if looks.asked != ids {
        (looks.asked, looks.due) = (ids, None);
    }
    look_if_due(agent, &mut looks, &writer).await;
    looks.answer.clone().ok_or("the object store has not been looked at yet")?
}

fn forget(agent: &Agent, looks: &mut ArchiveScans) {
    *looks = ArchiveScans { asked: std::mem::take(&mut looks.asked), ..ArchiveScans::default() };
    agent.board.update(|status| {
        let archive = &mut status.archive;
        (archive.window, archive.look, archive.window_error, archive.first_look_error) = (None, None, None, None);
        (archive.look_fault, archive.is_stalled) = (None, false);
        // It would be taken for news at the next promotion.
        if !status.is_primary {
            (archive.last_error, archive.last_fault, archive.refused) = (None, None, false);
        }
    });
}

async fn look_if_due(agent: &Agent, looks: &mut ArchiveScans, writer: &Writer) {
    let of = Some((writer.location.clone(), writer.history.timeline));
    if looks.of != of {
        forget(agent, looks);
        looks.of = of;
    }
    // If PostgreSQL has archived WAL without this agent, a look can still upload it before a checkpoint recycles it.
    if !agent.archive.uploaded().covers(&(looks.accounted..writer.archived)) {
        looks.due = None;
    }
    looks.accounted = writer.archived;
    if looks.dismissal != agent.config().dismissal {
        (looks.dismissal, looks.due) = (agent.config().dismissal.clone(), None);
    }
    let has_news = agent.archive.has_new_break.swap(false, Ordering::SeqCst)
        || looks.awaited.is_some_and(|awaited| writer.archived > awaited);
    if !has_news && looks.due.is_some_and(|due| Instant::now() < due) {
        return;
    }
    let age = looks.seen.get_or_insert_with(Instant::now).elapsed();
    let listed = looks.inventory_cache.progress().unwrap_or(0);
    let (fault, mut found) = match timeout(TIMEOUT, Box::pin(writer.look(agent, &mut looks.inventory_cache))).await {
        Ok(Ok(found)) => (None, Ok(found)),
        Ok(Err(refusal)) => (refusal.fault, Err(refusal.text)),
        Err(_) if looks.inventory_cache.progress() > Some(listed) => {
            looks.answer = Some(Err("the archive is large, and is still being listed".to_owned()));
            return;
        }
        Err(_) => (
            Some(StoreFault::Unreachable),
            Err(format!("the object store did not answer within {} s", TIMEOUT.as_secs())),
        ),
    };
    match &mut found {
        Ok(found) => {
            (looks.seen, looks.has_worked) = (Some(Instant::now()), true);
            looks.stops_at = found.judgement.stops_at;
            if let Some(window) = &mut found.judgement.window {
                add_end(agent, looks, writer, window).await;
            }
        }
        Err(error) => tracing::warn!(error = %error, "failed to find out what can be restored from the object store"),
    }
    looks.awaited = found.as_ref().ok().and_then(|found| found.judgement.awaited);
    looks.due = Some(Instant::now() + decide_pause(found.as_ref().ok(), &mut looks.misses));
    looks.answer = Some(found.clone().map(|found| BackupCheck {
        place: found.summary.place,
        verdicts: found.judgement.verdicts.into_iter().collect(),
        own_wal_only: found.judgement.own_wal_only,
    }));
    agent.board.update(|status| {
        status.archive.look_fault = fault;
        show(&mut status.archive, found, age, looks.has_worked);
    });
}

/// A gap may close by itself, as a former primary brings its WAL. One that stays must not cost listings for ever.
fn decide_pause(found: Option<&Found>, misses: &mut u32) -> Duration {
    let has_no_gap = |found: &Found| found.judgement.window.as_ref().is_some_and(|window| window.gap_count == 0);
    if found.is_some_and(|found| !found.is_unfinished && has_no_gap(found)) {
        *misses = 0;
        return LOOK_EVERY;
    }
    *misses = misses.saturating_add(1);
    LOOK_SOON.saturating_mul(*misses).min(if found.is_some() { LOOK_EVERY } else { RETRY_AFTER })
}

async fn move_end(agent: &Agent, looks: &mut ArchiveScans, writer: &Writer) {
    if let Some(mut window) = agent.board.status().archive.window {
        add_end(agent, looks, writer, &mut window).await;
        agent.board.update(|status| status.archive.window = Some(window));
    }
}

async fn add_end(agent: &Agent, looks: &mut ArchiveScans, writer: &Writer, window: &mut RestorableWindow) {
    let archived = looks.stops_at.unwrap_or(writer.archived);
    match Box::pin(writer.find_end(agent, looks.searched.max(window.earliest_lsn)..archived)).await {
        Ok(end) => looks.end = looks.end.max(end),
        Err(error) => tracing::warn!(error = %describe_chain(&error), "failed to read the newest archived WAL"),
    }
    looks.searched = archived;
    let earliest = window.earliest_time.parse().ok().map(|time| (time, window.earliest_lsn));
    window.end = looks.end.max(earliest).map(|(time, lsn)| WindowEnd { time: time.to_string(), lsn });
}

/// Shows what a look found. After one that failed what was seen before stays, as long as it is not too old. Where no look has `worked` yet
/// the error is shown besides: it may be the first that anybody hears of a wrong store.
fn show(archive: &mut ArchiveStatus, found: Result<Found, String>, age: Duration, worked: bool) {
    archive.first_look_error = found.as_ref().err().filter(|_| !worked).cloned();
    (archive.window, archive.look, archive.window_error) = match found {
        Ok(found) => (found.judgement.window, Some(found.summary), None),
        Err(error) if age >= SHOWN_FOR => (None, None, Some(error)),
        Err(_) => return,
    };
}

#[cfg(test)]
mod tests {
    use super::*;

    fn found(window: RestorableWindow) -> Found {
        let mut found = Found::default();
        found.judgement.window = Some(window);
        found
    }

    #[test]
    fn a_gap_is_looked_at_again_soon_and_then_as_seldom_as_a_whole_archive() {
        let (gap, mut misses) = (found(RestorableWindow { gap_count: 1, ..RestorableWindow::default() }), 0);
        let pauses: Vec<u64> = (0..40).map(|_| decide_pause(Some(&gap), &mut misses).as_secs()).collect();
        assert_eq!((pauses[0], pauses[1], pauses[39]), (20, 40, 600));
        assert_eq!((decide_pause(Some(&found(RestorableWindow::default())), &mut misses), misses), (LOOK_EVERY, 0));
    }

    #[test]
    fn the_pause_after_failures_grows_to_a_minute() {
        let mut misses = 0;
        assert_eq!([(); 4].map(|()| decide_pause(None, &mut misses).as_secs()), [20, 40, 60, 60]);
    }

    #[test]
    fn what_was_seen_stays_for_half_an_hour_and_then_the_reason_is_shown_instead() {
        let window = RestorableWindow { earliest_backup: "b".to_owned(), ..RestorableWindow::default() };
        let mut archive = ArchiveStatus::default();
        let minutes = |minutes: u64| Duration::from_secs(minutes * 60);
        show(&mut archive, Ok(found(window.clone())), minutes(0), true);
        show(&mut archive, Err("access denied".to_owned()), minutes(20), true);
        assert_eq!((&archive.window, &archive.window_error), (&Some(window.clone()), &None));
        show(&mut archive, Err("access denied".to_owned()), minutes(30), true);
        assert_eq!((&archive.window, archive.window_error.as_deref()), (&None, Some("access denied")));
        show(&mut archive, Ok(found(window.clone())), minutes(0), true);
        assert_eq!((archive.window, archive.window_error), (Some(window), None));
    }

    #[test]
    fn a_store_that_has_never_worked_is_named_at_once_and_an_outage_later_is_not() {
        let mut archive = ArchiveStatus::default();
        let refused = || Err("the bucket \"backup\" does not exist".to_owned());
        show(&mut archive, refused(), Duration::ZERO, false);
        assert_eq!(archive.first_look_error.as_deref(), Some("the bucket \"backup\" does not exist"));
        assert_eq!(archive.window_error, None);
        show(&mut archive, Ok(Found::default()), Duration::ZERO, true);
        let looked = ArchiveStatus { look: Some(Found::default().summary), ..ArchiveStatus::default() };
        assert_eq!(archive, looked);
        show(&mut archive, refused(), Duration::from_secs(30), true);
        assert_eq!(archive, looked);
    }
}
