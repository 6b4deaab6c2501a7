//! The real files of a tail: their end, their upload, and their copy on the volume.

use std::{fs, io, path::Path, time::Duration};

use async_trait::async_trait;
use pgherd_core::{
    backup::lost::LostBranch,
    postgres::{lsn::Lsn, rewind::DiscardedWal, version::VersionLayout},
};

use super::{discarded, lost_commits, segments::name_tail};
use crate::{
    archive::{
        store_access::connect_own,
        upload::writer::{WalFile, upload_divergent},
    },
    base::file_work,
    postgres::{binaries::Binaries, branch::OwnEnd, control::observe_control},
    state::{
        agent::Agent,
        archive::tails::{FoundEnd, Tail, TailStorage, TailUpload},
    },
    volume::{
        VolumeError,
        folders::surely_exists,
        local_state::sync_folder,
        observe_room,
        wal_dir::{observe_history, read_segment_bytes},
        wal_scan::{has_truncated_segment, read_newest_of_size},
    },
};

/// A copy may take one part in so many of the volume's free room. The instance needs the rest in order to follow.
const PARTS_OF_ROOM: u64 = 4;

/// The [`TailStorage`] of a real instance.
#[derive(Clone, Copy, Debug)]
pub struct TailFiles;

#[async_trait]
impl TailStorage for TailFiles {
    fn is_truncated(&self, directory: &Path) -> Result<bool, VolumeError> {
        has_truncated_segment(&directory.join("pg_wal"))
    }

    async fn observe_end(&self, directory: &Path) -> Option<FoundEnd> {
        let (control, pg_wal) =
            (observe_control(&Binaries::observe().ok()?, directory).await.ok(), directory.join("pg_wal"));
        let segment_bytes =
            control.as_ref().map(|it| it.segment_bytes).or_else(|| read_segment_bytes(&pg_wal).ok()?)?;
        let wal = file_work::run(move || read_newest_of_size(&pg_wal, segment_bytes).ok()?).await.ok()?;
        let (readable, known) =
            (wal.map(|wal| (wal.end, wal.timeline)), control.as_ref().map(|it| (it.lsn, it.timeline)));
        // The scan leaves out the zeros at the end of the last record, and the rest of a segment that was ended early.
        let has_all = |end: Lsn| {
            control
                .as_ref()
                .is_none_or(|it| it.checkpoint < end && it.lsn.0 <= end.0.next_multiple_of(segment_bytes.max(1)))
        };
        let is_truncated = self.is_truncated(directory).ok()?;
        let whole = readable.filter(|(end, _)| has_all(*end) && !is_truncated);
        let (lsn, timeline) = whole.or(readable.max(known))?;
        let own = OwnEnd { history: observe_history(directory, timeline), lsn, known_to: lsn, segment_bytes };
        let readable = readable.map_or(Lsn::ZERO, |(end, _)| end);
        Some(if whole.is_some() { FoundEnd::At(own) } else { FoundEnd::AtLeast { own, readable } })
    }

    async fn observe_discarded(
        &self,
        agent: &Agent,
        own: &OwnEnd,
        fork: Lsn,
        layout: VersionLayout,
    ) -> Option<DiscardedWal> {
        Box::pin(discarded::observe(agent, own, fork, layout)).await
    }

    async fn find_lost(&self, agent: &Agent, wal: &Path, tail: &Tail) -> Option<LostBranch> {
        Box::pin(lost_commits::find_lost(agent, wal, tail)).await
    }

    async fn upload(&self, agent: &Agent, wal: &Path, tail: &Tail) -> Result<TailUpload, String> {
        let ((store, location), (files, missing)) = (connect_own(agent).await?, observe_files(wal, tail));
        let prefix = location.divergent_prefix(tail.term, &tail.member);
        upload_divergent(agent, &store, &location, &prefix, &files)
            .await
            .map_err(|why| format!("under {prefix}, {why}"))?;
        Ok(TailUpload { prefix, is_complete: missing == 0 })
    }

    async fn archive(
        &self,
        agent: &Agent,
        wal: &Path,
        tail: &Tail,
        lost: &LostBranch,
        timeout: Duration,
    ) -> Result<Option<LostBranch>, String> {
        Box::pin(lost_commits::archive(agent, wal, tail, lost, timeout)).await
    }

    async fn copy(&self, agent: &Agent, wal: &Path, tail: &Tail, folder: &Path) -> Result<(), String> {
        let (mut files, missing) = observe_files(wal, tail);
        if missing > 0 {
            return Err(format!("no complete copy can be made, because {missing} of its segments are gone"));
        }
        let free = observe_room(&agent.layout.volume).map_or(u64::MAX, |room| room.free);
        if (files.len() as u64).saturating_mul(tail.segment_bytes) > free / PARTS_OF_ROOM {
            return Err("the volume has no room for a copy".to_owned());
        }
        files.extend(lost_commits::name_own_histories(wal, tail));
        let folder = folder.to_owned();
        let copied = file_work::run(move || copy_files(&files, &folder)).await.map_err(io::Error::other).flatten();
        copied.map_err(|error| format!("a copy on the volume failed too: {error}"))
    }
}

/// The tail's segments that are in the folder, and the number of those that a recovery needs and that are not there.
fn observe_files(wal: &Path, tail: &Tail) -> (Vec<WalFile>, usize) {
    let (present, absent): (Vec<_>, Vec<_>) =
        name_tail(wal, &tail.own_end(), tail.fork).into_iter().partition(|segment| surely_exists(&segment.file.path));
    let missing = absent.iter().filter(|segment| segment.is_replayed).count();
    (present.into_iter().map(|segment| segment.file).collect(), missing)
}

/// Copies, and no second names: pg_rewind writes into the files that it finds.
fn copy_files(files: &[WalFile], folder: &Path) -> io::Result<()> {
    fs::create_dir(folder)?;
    for WalFile { name, path } in files {
        fs::copy(path, folder.join(name))?;
        fs::File::open(folder.join(name))?.sync_all()?;
    }
    sync_folder(folder)
}
