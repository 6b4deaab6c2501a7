//! WAL that a primary did not get into the archive before it went: a standby never archives, and marks what it received as
//! archived. So a former primary brings what it has kept ([`crate::archive::kept`]) once it follows again, and a new primary looks
//! after the segments that it holds from before its promotion. Only what lies on the history ever goes into the archive.
//! [`super::stranded`] does the same for an instance that can't follow.

use std::{fs, path::Path, sync::Arc, time::Duration};

use pgherd_backup::{
    store::ObjectStore,
    wal::{self, Destination, PushOutcome, WalError},
};
use pgherd_core::postgres::{
    lsn::Lsn,
    timeline::{TimelineHistory, TimelineId},
};
use tokio::time::{Instant, sleep, timeout, timeout_at};

use crate::{
    archive::{
        kept,
        left_over::keep_counting,
        owner::claim_own,
        shared::own_location,
        upload::{WalFile, open_uploader, upload_all},
    },
    base::{causes::describe_chain, file_work},
    state::agent::Agent,
    volume::{
        inherited::read_text,
        wal_dir::{list, parse_segment_name},
    },
};

/// How often an instance looks whether anything is left over.
const EVERY: Duration = Duration::from_secs(2);
/// The pause after a round that has failed.
const AFTER_FAILURE: Duration = Duration::from_secs(8);
/// A round ends once the store has taken no segment for this time.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// The archive is claimed anew before each batch of so many segments.
const BATCH: usize = 256;
/// A look at the store waits this long for the segments that it has found missing. The next look goes on with the rest.
const MENDING: Duration = Duration::from_secs(30);

/// A round of a retiring primary holds up a failover, should the retirement be withdrawn.
const RETIRING_ROUND: Duration = Duration::from_secs(20);

const TOO_SLOW: &str = "the object store did not take the WAL in time";

/// Looks after what is left over; never ends.
pub async fn keep_bringing(agent: Arc<Agent>) {
    tokio::join!(keep_counting(&agent), keep_uploading(Arc::clone(&agent)));
}

async fn keep_uploading(agent: Arc<Agent>) {
    let mut complete: Option<TimelineId> = None;
    loop {
        sleep(EVERY).await;
        if agent.config().store.is_none() {
            forget_all(&agent);
            continue;
        }
        let status = agent.board.status();
        let (Some(history), Some(sample)) = (status.history, agent.server.sample()) else { continue };
        let mut names = Vec::new();
        if status.is_primary {
            let Some(switch) = history.ancestors.last().map(|entry| entry.switch_lsn) else { continue };
            names = sort_out_kept(&agent, &history, switch, sample.segment_bytes);
            if complete != Some(history.timeline) {
                names.extend(observe_segments(&agent.layout.pgdata, &history, switch, sample.segment_bytes));
            }
        } else if status.receiver.is_some_and(|receiver| receiver.streaming) {
            names = sort_out_kept(&agent, &history, sample.replayed, sample.segment_bytes);
        }
        match bring_all(&agent, names).await {
            Ok(()) if status.is_primary => complete = Some(history.timeline),
            Ok(()) => {}
            Err(error) => {
                warn_of(&error);
                sleep(AFTER_FAILURE).await;
            }
        }
    }
}

/// Keeps the segments that a standby has received, before it is promoted. The archive may lack them, their primary may be lost, and the
/// first checkpoint would remove all but `wal_keep_size` of them. The server must get a new configuration afterwards, which stops the
/// recycling of files. A failure does not hold up the promotion.
pub async fn keep_received(agent: &Agent) {
    let (Some(history), Some(sample)) = (agent.board.status().history, agent.server.last_sample()) else { return };
    if agent.config().store.is_none() {
        return;
    }
    let layout = agent.layout.clone();
    let keep = move || {
        let names = observe_segments(&layout.pgdata, &history, sample.replayed, sample.segment_bytes);
        kept::keep_quickly(&layout, &names)
    };
    if let Ok(Err(error)) = file_work::run(keep).await {
        tracing::warn!(error = %describe_chain(&error), "failed to keep the received WAL for the archive");
    }
}

/// Without a store nothing is archived, and PostgreSQL drops such segments as well.
fn forget_all(agent: &Agent) {
    for name in kept::observe(&agent.layout) {
        if let Err(error) = kept::forget(&agent.layout, &name) {
            tracing::warn!(error = %describe_chain(&error), "failed to remove WAL that is no longer needed for the archive");
        }
    }
}

/// Brings what is marked as ready, and lies before `upto` on `history`, into the archive, until `deadline` at most.
pub async fn bring_ready(agent: &Agent, history: &TimelineHistory, upto: Lsn, segment_bytes: u64, deadline: Instant) {
    if agent.config().store.is_some() {
        let ready = kept::observe_ready(&agent.layout.pgdata.join("pg_wal"));
        let names = ready.filter(|name| is_on(history, upto, name, segment_bytes)).collect();
        bring_until(agent, names, deadline).await.unwrap_or_else(|error| warn_of(&error));
    }
}

/// Brings what pg_wal has and the archive lacks of `history`, from the segment `first` to `upto`.
pub(super) async fn bring_again(agent: &Agent, history: &TimelineHistory, first: &str, upto: Lsn, segment_bytes: u64) {
    let mut names = observe_segments(&agent.layout.pgdata, history, upto, segment_bytes);
    names.retain(|name| name.as_str() >= first);
    bring_until(agent, names, Instant::now() + MENDING).await.unwrap_or_else(|error| warn_of(&error));
}

/// The kept segments that `history` is known to hold before `upto`. Those that it will never hold are forgotten.
pub(super) fn sort_out_kept(agent: &Agent, history: &TimelineHistory, upto: Lsn, segment_bytes: u64) -> Vec<String> {
    let mut names = Vec::new();
    for name in kept::observe(&agent.layout) {
        match decide_kept(history, upto, &name, segment_bytes) {
            Kept::Bring => names.push(name),
            Kept::Wait => {}
            Kept::Forget => {
                tracing::info!(file = %name, "not on the history: it does not belong into the archive");
                let _ = kept::forget(&agent.layout, &name);
            }
        }
    }
    names
}

/// Brings all that a stopped primary may owe the archive before `upto`: what is marked as ready, what it has kept, and what it received before
/// its promotion.
///
/// # Errors
/// Why some of it is not in the archive.
pub async fn bring_rest(agent: &Agent, history: &TimelineHistory, upto: Lsn, segment_bytes: u64) -> Result<(), String> {
    let switch = history.ancestors.last().map_or(Lsn::ZERO, |entry| entry.switch_lsn);
    let mut names = observe_segments(&agent.layout.pgdata, history, switch, segment_bytes);
    let kept = kept::observe(&agent.layout).into_iter();
    names.extend(kept.filter(|name| decide_kept(history, upto, name, segment_bytes) == Kept::Bring));
    let ready = kept::observe_ready(&agent.layout.pgdata.join("pg_wal"));
    names.extend(ready.filter(|name| is_on(history, upto, name, segment_bytes)));
    bring_until(agent, names, Instant::now() + RETIRING_ROUND).await
}

fn warn_of(error: &str) {
    tracing::warn!(error, "failed to archive WAL of an earlier time as primary");
}

/// For a caller that can't wait, however well the work advances. What has arrived by then stays.
async fn bring_until(agent: &Agent, names: Vec<String>, deadline: Instant) -> Result<(), String> {
    timeout_at(deadline, Box::pin(bring_all(agent, names))).await.unwrap_or_else(|_| Err(TOO_SLOW.to_owned()))
}

async fn bring_all(agent: &Agent, mut names: Vec<String>) -> Result<(), String> {
    if names.is_empty() {
        return Ok(());
    }
    names.sort();
    names.dedup();
    let location = own_location(agent).ok_or("no object store is configured")?;
    let store = ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?;
    let generation = agent.server.postgres.generation();
    for batch in names.chunks(BATCH) {
        // A long round outlasts what it was planned for.
        if agent.server.postgres.generation() != generation || own_location(agent).as_ref() != Some(&location) {
            return Err("PostgreSQL has restarted, or the object store has changed".to_owned());
        }
        let claimed = timeout(STALL_TIMEOUT, claim_own(agent, &store, &location)).await.map_err(|_| TOO_SLOW)?;
        claimed.map_err(|refusal| refusal.text)?;
        let files: Vec<WalFile> = batch.iter().map(|name| locate(agent, name)).collect();
        let uploader = open_uploader(agent, &store, &location)?;
        upload_all(&uploader, &Destination::Gaps, &files, STALL_TIMEOUT, |file, outcome| settle(agent, file, outcome))
            .await?;
    }
    Ok(())
}

/// The file of this name among the kept segments, or else in pg_wal.
pub(super) fn locate(agent: &Agent, name: &str) -> WalFile {
    let path = kept::find(&agent.layout, name).unwrap_or_else(|| agent.layout.pgdata.join("pg_wal").join(name));
    WalFile { path, name: name.to_owned() }
}

/// Lets go of a segment that the archive has, or that nothing could ever bring there.
pub(super) fn settle(agent: &Agent, file: &WalFile, outcome: Result<PushOutcome, WalError>) -> Result<(), WalError> {
    let (name, is_kept) = (file.name.as_str(), file.path.starts_with(agent.layout.kept_wal()));
    match outcome {
        Ok(PushOutcome::Pushed) => tracing::info!(file = name, "brought into the archive after the fact"),
        Ok(PushOutcome::AlreadyThere) => {}
        Err(error @ WalError::Foreign { .. }) if is_kept => {
            tracing::error!(error = %describe_chain(&error), "WAL that was kept for the archive is damaged");
        }
        Err(error @ WalError::File { .. }) if !file.path.exists() => {
            tracing::error!(file = name, error = %describe_chain(&error), "WAL was removed before it was archived");
            return Ok(());
        }
        Err(error) => return Err(error),
    }
    if is_kept && let Err(error) = kept::forget(&agent.layout, name) {
        tracing::warn!(error = %describe_chain(&error), "failed to remove WAL that is archived");
    }
    let status = agent.layout.pgdata.join("pg_wal/archive_status");
    let _ = fs::rename(status.join(format!("{name}.ready")), status.join(format!("{name}.done")));
    Ok(())
}

/// Complete segments of `history` before `upto`, oldest first. A copy leaves out the timelines of its source, which none of its backups needs.
pub(super) fn observe_segments(pgdata: &Path, history: &TimelineHistory, upto: Lsn, segment_bytes: u64) -> Vec<String> {
    let pg_wal = pgdata.join("pg_wal");
    let text = read_text(&pg_wal.join(format!("{}.history", history.timeline)));
    let first = wal::find_origin(&text).map(|_| wal::find_first_timeline(&text, history.timeline));
    let is_own = |name: &str| parse_segment_name(name, segment_bytes).map(|(timeline, _)| timeline) >= first;
    list(&pg_wal).into_iter().filter(|name| is_own(name) && is_on(history, upto, name, segment_bytes)).collect()
}

/// A segment that is complete on the timeline it is named after, before that was left. Timeline and position must fit
/// each other: a recycled segment bears the name of a position that its timeline has not reached.
pub(super) fn is_on(history: &TimelineHistory, upto: Lsn, name: &str, segment_bytes: u64) -> bool {
    let Some((timeline, number)) = parse_segment_name(name, segment_bytes) else { return false };
    let end = Lsn(number.saturating_add(1).saturating_mul(segment_bytes));
    let begun = history.ancestors.iter().rev().find(|entry| entry.timeline < timeline).map(|entry| entry.switch_lsn);
    end <= upto && begun.is_none_or(|begun| end > begun) && history.contains(timeline, end)
}

/// What becomes of a segment that is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kept {
    /// It is on the history.
    Bring,
    /// That is not known yet: a copy that replays an older backup is on an older timeline for a while.
    Wait,
    /// It never will be.
    Forget,
}

/// It is from before a change of the primary, so only an earlier timeline than the present one can be its own. One of that very number
/// is of another promotion.
fn decide_kept(history: &TimelineHistory, upto: Lsn, name: &str, segment_bytes: u64) -> Kept {
    match parse_segment_name(name, segment_bytes) {
        Some((timeline, _)) if timeline >= history.timeline => Kept::Wait,
        Some((timeline, number)) => {
            let end = Lsn(number.saturating_add(1).saturating_mul(segment_bytes));
            match (history.contains(timeline, end), end <= upto) {
                (true, true) => Kept::Bring,
                (true, false) => Kept::Wait,
                (false, _) => Kept::Forget,
            }
        }
        None => Kept::Wait,
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::timeline::HistoryEntry;

    use super::*;

    const SEGMENT: u64 = 16 << 20;

    #[test]
    fn only_complete_segments_of_the_history_are_brought() {
        let ancestors = vec![HistoryEntry { timeline: TimelineId(1), switch_lsn: Lsn(0x300_0100) }];
        let history = TimelineHistory { timeline: TimelineId(2), ancestors };
        let is = |name: &str| is_on(&history, Lsn(0x500_0000), name, SEGMENT);
        assert!(is("000000010000000000000002"));
        assert!(is("000000020000000000000003"), "the first segment of the new timeline");
        assert!(is("000000020000000000000004"));
        assert!(!is("000000010000000000000003"), "left in its middle");
        assert!(!is("000000010000000000000004"), "a branch that was left");
        assert!(!is("000000020000000000000002"), "before its timeline began");
        assert!(!is("000000020000000000000005"), "not complete yet");
        assert!(!is("000000030000000000000004") && !is("00000002.history"));
    }

    #[test]
    fn a_copy_brings_no_segment_of_its_source() {
        let pgdata = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| fs::write(pgdata.path().join("pg_wal").join(name), text).unwrap();
        fs::create_dir(pgdata.path().join("pg_wal")).unwrap();
        let segments = ["000000010000000000000002", "000000020000000000000003"];
        segments.iter().for_each(|name| write(name, ""));
        for (origin, brought) in [(String::new(), &segments[..]), (wal::render_origin("copy"), &segments[1..])] {
            let text = format!("1\t0/3000100\trestore\n{origin}2\t0/5000100\tfailover\n");
            write("00000003.history", &text);
            let history = TimelineHistory::parse(TimelineId(3), &text).unwrap();
            assert_eq!(observe_segments(pgdata.path(), &history, Lsn(0x500_0100), SEGMENT), brought);
        }
    }

    #[test]
    fn what_is_kept_is_brought_once_its_timeline_was_left_behind_it_and_forgotten_where_it_was_left_before() {
        let ancestors = vec![HistoryEntry { timeline: TimelineId(1), switch_lsn: Lsn(0x300_0100) }];
        let history = TimelineHistory { timeline: TimelineId(3), ancestors };
        let decide = |upto, name: &str| decide_kept(&history, Lsn(upto), name, SEGMENT);
        assert_eq!(decide(0x500_0000, "000000010000000000000002"), Kept::Bring);
        assert_eq!(decide(0x2FF_FFFF, "000000010000000000000002"), Kept::Wait, "not replayed so far");
        assert_eq!(decide(0x500_0000, "000000010000000000000003"), Kept::Forget, "left in its middle");
        assert_eq!(decide(0x500_0000, "000000020000000000000002"), Kept::Forget, "a branch that was left");
        assert_eq!(decide(0x500_0000, "000000030000000000000002"), Kept::Wait, "another promotion's");
        let older = TimelineHistory::root(TimelineId(1));
        assert_eq!(decide_kept(&older, Lsn(0x500_0000), "000000010000000000000002", SEGMENT), Kept::Wait);
    }
}
