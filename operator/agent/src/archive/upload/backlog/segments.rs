//! Lists the segments on the volume, and carries out what is decided for each.

use std::{collections::BTreeMap, fs, ops::Range};

use pgherd_backup::wal::{self, Destination, PushOutcome, WalError};
use pgherd_core::{
    backup::owed::{Handling, Held, InPgWal, Situation, decide_handling},
    postgres::{
        lsn::Lsn,
        segment::Segment,
        timeline::{TimelineHistory, TimelineId},
    },
};

use crate::{
    archive::{
        store_access::{connect_own, own_location},
        upload::{
            retained_wal,
            writer::{ArchiveWriter, Author, WalFile},
        },
    },
    base::{causes::describe_chain, layout::Layout},
    state::agent::Agent,
    volume::{
        VolumeError,
        folders::{list_names, may_exist},
        inherited::read_text,
        removal::SpareSegment,
        wal_scan::is_recycled,
    },
};

/// The archive is checked anew before each batch of so many segments. A full instance uploads only one batch before it deletes any: it
/// starts as soon as it has room, and must not be full again at once.
const BATCH: usize = 64;

/// One look at all segments.
pub(super) struct BacklogIteration {
    pub(super) situation: Situation,
    pub(super) author: Author,
    segment_bytes: u64,
}

impl BacklogIteration {
    /// It looks after the kept segments of a running server.
    pub(super) fn new(agent: &Agent, history: TimelineHistory, upto: Lsn, segment_bytes: u64) -> Self {
        let situation = Situation {
            has_store: agent.config().store.is_some(),
            first_timeline: find_first_timeline(&agent.layout, history.timeline),
            history,
            upto,
            has_stopped: false,
            doubtful: Lsn::ZERO..Lsn::ZERO,
            needed_from: None,
        };
        Self { situation, author: Author::Running, segment_bytes }
    }

    pub(super) fn doubting(self, doubtful: Range<Lsn>) -> Self {
        Self { situation: Situation { doubtful, ..self.situation }, ..self }
    }

    /// The names of the segments that do not stay as they are, oldest first.
    fn decide(&self, layout: &Layout) -> Result<Vec<(String, Handling)>, VolumeError> {
        let (pg_wal, is_full) = (layout.pgdata.join("pg_wal"), self.situation.needed_from.is_some());
        let mut all = BTreeMap::<String, (bool, Option<InPgWal>)>::new();
        all.extend(list_names(&pg_wal)?.into_iter().map(|name| (name, (false, Some(InPgWal::Unmarked)))));
        for name in retained_wal::observe_ready(&pg_wal)? {
            all.entry(name).and_modify(|(_, in_pg_wal)| *in_pg_wal = Some(InPgWal::Ready));
        }
        for name in retained_wal::observe(layout)? {
            all.entry(name).or_default().0 = true;
        }
        let decide = |(name, (is_kept, in_pg_wal)): (String, _)| {
            let segment = Segment::parse(&name, self.segment_bytes)?;
            let is_unused = is_full && is_recycled(&pg_wal.join(&name), segment);
            let in_pg_wal = if is_unused { Some(InPgWal::Recycled) } else { in_pg_wal };
            Some((name, decide_handling(&self.situation, Held { segment, is_kept, in_pg_wal })))
        };
        Ok(all.into_iter().filter_map(decide).filter(|(_, handling)| *handling != Handling::Stay).collect())
    }

    pub(super) fn name_uploads(&self, layout: &Layout) -> Result<Vec<String>, VolumeError> {
        let uploads = self.decide(layout)?.into_iter().filter(|(_, handling)| *handling == Handling::Upload);
        Ok(uploads.map(|(name, _)| name).collect())
    }

    pub(super) async fn run(&self, agent: &Agent) -> Result<(), String> {
        Box::pin(self.run_noting(agent, &mut Vec::new())).await
    }

    /// Adds each segment that may be deleted now to `spare`, also if a later one fails.
    pub(super) async fn run_noting(&self, agent: &Agent, spare: &mut Vec<SpareSegment>) -> Result<(), String> {
        let mut uploads = Vec::new();
        for (name, handling) in self.decide(&agent.layout).map_err(|error| describe_chain(&error))? {
            match handling {
                Handling::Upload | Handling::UploadAndDelete => uploads.push((name, handling)),
                Handling::Forget => {
                    retained_wal::forget(&agent.layout, &name).map_err(|error| describe_chain(&error))?
                }
                Handling::Delete | Handling::Stay => spare.extend(SpareSegment::prove(&name, handling, None)),
            }
        }
        if uploads.is_empty() {
            return Ok(());
        }
        let ((store, location), generation) = (connect_own(agent).await?, agent.server.postgres.generation());
        let is_full = self.situation.needed_from.is_some();
        for batch in uploads.chunks(BATCH).take(if is_full { 1 } else { usize::MAX }) {
            // A long iteration outlasts what it was planned for.
            if agent.server.postgres.generation() != generation || own_location(agent).as_ref() != Some(&location) {
                return Err("PostgreSQL has restarted, or the object store has changed".to_owned());
            }
            let writer = ArchiveWriter::open(agent, &store, &location, &self.author).await.map_err(|it| it.text)?;
            if is_full {
                writer
                    .upload_all(&Destination::Archive, &self.find_history_file(agent), |_, outcome| outcome.map(drop))
                    .await?;
            }
            let files: Vec<WalFile> = batch.iter().map(|(name, _)| locate(&agent.layout, name)).collect();
            let note = |file: &WalFile, outcome: Result<PushOutcome, WalError>| {
                let (planned, uploaded) =
                    (batch.iter().find(|(name, _)| *name == file.name), outcome.as_ref().ok().copied());
                spare.extend(planned.and_then(|(name, handling)| SpareSegment::prove(name, *handling, uploaded)));
                release(&agent.layout, file, outcome)
            };
            writer.upload_all(&Destination::Gaps, &files, note).await?;
        }
        Ok(())
    }

    /// No recovery finds the segments of a timeline without its history, which the archiver of a full instance may never have uploaded.
    fn find_history_file(&self, agent: &Agent) -> Vec<WalFile> {
        let Situation { history, upto, .. } = &self.situation;
        let file = locate(&agent.layout, &format!("{}.history", history.timeline));
        let is_reached = history.ancestors.last().is_some_and(|entry| entry.switch_lsn < *upto);
        Vec::from_iter((is_reached && may_exist(&file.path)).then_some(file))
    }
}

/// Only the history of a copy names an origin.
fn find_first_timeline(layout: &Layout, timeline: TimelineId) -> TimelineId {
    let text = read_text(&layout.pgdata.join("pg_wal").join(format!("{timeline}.history")));
    wal::find_origin(&text).map_or(TimelineId(1), |_| wal::find_first_timeline(&text, timeline))
}

/// The file of this name among the kept segments, or else in pg_wal.
fn locate(layout: &Layout, name: &str) -> WalFile {
    let path = retained_wal::find(layout, name).unwrap_or_else(|| layout.pgdata.join("pg_wal").join(name));
    WalFile { path, name: name.to_owned() }
}

/// Lets go of a segment that the archive has, or that nothing could ever bring there.
fn release(layout: &Layout, file: &WalFile, outcome: Result<PushOutcome, WalError>) -> Result<(), WalError> {
    let (name, is_kept) = (file.name.as_str(), file.path.starts_with(layout.kept_wal()));
    match outcome {
        Ok(PushOutcome::Pushed) => tracing::info!(file = name, "brought into the archive after the fact"),
        Ok(PushOutcome::AlreadyThere) => {}
        Err(error @ WalError::Foreign { .. }) if is_kept => {
            tracing::error!(error = %describe_chain(&error), "WAL that was kept for the archive is damaged");
        }
        Err(error @ WalError::File { .. }) if !may_exist(&file.path) => {
            tracing::error!(file = name, error = %describe_chain(&error), "WAL was removed before it was archived");
            return Ok(());
        }
        Err(error) => return Err(error),
    }
    if is_kept && let Err(error) = retained_wal::forget(layout, name) {
        tracing::warn!(error = %describe_chain(&error), "failed to remove WAL that is archived");
    }
    let status = layout.pgdata.join("pg_wal/archive_status");
    // Most of these segments have no such mark.
    let _ = fs::rename(status.join(format!("{name}.ready")), status.join(format!("{name}.done")));
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_uploads_no_segment_of_its_source() {
        let pgdata = tempfile::tempdir().unwrap();
        let layout = Layout { pgdata: pgdata.path().to_owned(), volume: pgdata.path().to_owned(), ..Layout::pod() };
        let write = |name: &str, text: &str| fs::write(pgdata.path().join("pg_wal").join(name), text).unwrap();
        fs::create_dir(pgdata.path().join("pg_wal")).unwrap();
        let segments = ["000000010000000000000002", "000000020000000000000003"];
        segments.iter().for_each(|name| write(name, ""));
        for (origin, uploaded) in [(String::new(), &segments[..]), (wal::render_origin("copy"), &segments[1..])] {
            let text = format!("1\t0/3000100\trestore\n{origin}2\t0/5000100\tfailover\n");
            write("00000003.history", &text);
            let situation = Situation {
                has_store: true,
                history: TimelineHistory::parse(TimelineId(3), &text).unwrap(),
                upto: Lsn(0x500_0100),
                has_stopped: false,
                doubtful: Lsn::ZERO..Lsn(0x500_0100),
                first_timeline: find_first_timeline(&layout, TimelineId(3)),
                needed_from: None,
            };
            let iteration = BacklogIteration { situation, author: Author::Running, segment_bytes: 16 << 20 };
            assert_eq!(iteration.name_uploads(&layout).unwrap(), uploaded);
        }
    }
}
