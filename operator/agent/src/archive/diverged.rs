//! The divergent tail: what a former primary wrote beyond the history is kept in the object store before pg_rewind or a new
//! copy discards it, and is reported. The upload goes on only while it advances: a store that is away does not keep an instance out. A tail
//! that the store did not get is copied to a folder of the volume instead, which holds only the newest such tail.

use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use pgherd_backup::{store::ObjectStore, wal::Destination};
use pgherd_core::{
    agent_api::DivergentTail,
    cluster::register::{MemberId, Term},
    postgres::lsn::Lsn,
};
use serde::{Deserialize, Serialize};

use super::{
    lost_tail,
    shared::own_location,
    tail::name_tail,
    upload::{WalFile, open_uploader, upload_all},
};
use crate::{
    base::{causes::describe_chain, file_work, layout::Layout},
    postgres::branch::OwnEnd,
    state::agent::Agent,
    volume::{
        folders::Kind,
        local_state::{LocalState, sync_folder, write_durably},
        observe_room,
        removal::{Proof, remove},
    },
};

/// The upload is given up once the store has taken no segment for this time.
const PATIENCE: Duration = Duration::from_secs(60);
/// Such a tail may take one part in so many of the volume's free room. The instance needs the rest in order to follow.
const PARTS_OF_ROOM: u64 = 4;

/// What was done about a tail, on the volume: PGDATA itself is about to be replaced.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Record {
    member: MemberId,
    tail: DivergentTail,
}

/// Shows the last tail that was found on this volume.
pub fn show_recorded(agent: &Agent) {
    let tail = read(&agent.layout).map(|record| record.tail);
    agent.board.update(|status| status.divergent = tail);
}

fn read(layout: &Layout) -> Option<Record> {
    serde_json::from_slice(&fs::read(layout.divergent_record()).ok()?).ok()
}

/// Keeps the WAL from `fork` to this data directory's end, once, and reports it. Never fails: what could not be kept is
/// said in the report.
pub async fn keep_tail(agent: &Agent, local: &LocalState, own: &OwnEnd, fork: Lsn) {
    let mut tail = DivergentTail {
        timeline: own.history.timeline,
        from_lsn: fork,
        to_lsn: own.lsn,
        kept_at: None,
        error: None,
        lost: None,
        is_archived: false,
    };
    let same = |record: &Record| {
        let known = (record.tail.timeline, record.tail.from_lsn, record.tail.to_lsn);
        record.member == local.member && known == (tail.timeline, fork, own.lsn)
    };
    if tail.to_lsn <= fork || read(&agent.layout).as_ref().is_some_and(same) {
        return;
    }
    match upload(agent, local.term, &local.member, own, fork).await {
        Ok(prefix) => tail.kept_at = Some(prefix),
        Err(error) => tail.error = Some(format!("{error}; {}", keep_on_volume(&agent.layout, own, fork).await)),
    }
    (tail.lost, tail.is_archived) = Box::pin(lost_tail::keep_commits(agent, own, fork)).await;
    tracing::warn!(
        timeline = %tail.timeline, from = %fork, to = %tail.to_lsn, bytes = tail.to_lsn.bytes_since(fork),
        kept_at = tail.kept_at.as_deref(), error = tail.error.as_deref(),
        "this former primary had WAL that the new primary does not have"
    );
    let record = Record { member: local.member.clone(), tail };
    let written = serde_json::to_vec(&record).map_err(io::Error::other);
    if let Err(error) = written.and_then(|text| write_durably(&agent.layout.divergent_record(), &text)) {
        tracing::warn!(error = %error, "failed to write the report of WAL that only this instance had");
    }
    agent.board.update(|status| status.divergent = Some(record.tail));
}

/// Copies the tail's segments to the volume, and says what came of that.
async fn keep_on_volume(layout: &Layout, own: &OwnEnd, fork: Lsn) -> String {
    let (files, volume) = (observe_tail(layout, own, fork), layout.volume.clone());
    let free = observe_room(&volume).map_or(u64::MAX, |room| room.free);
    if (files.len() as u64).saturating_mul(own.segment_bytes) > free / PARTS_OF_ROOM {
        return "the volume has no room for a copy".to_owned();
    }
    let copied = file_work::run(move || copy_segments(&files, &volume)).await;
    match copied.map_err(io::Error::other).and_then(|copied| copied) {
        Ok(folder) => format!("a copy is on the instance's volume, in {}", folder.display()),
        Err(error) => format!("a copy on the volume failed too: {error}"),
    }
}

/// Copies, and no second names: pg_rewind writes into the files that it finds.
fn copy_segments(files: &[WalFile], volume: &Path) -> io::Result<PathBuf> {
    let folder = Kind::DivergentWal.within(volume);
    remove(&folder, Proof::Replaced).map_err(io::Error::other)?;
    fs::create_dir(&folder)?;
    for WalFile { name, path } in files {
        fs::copy(path, folder.join(name))?;
        fs::File::open(folder.join(name))?.sync_all()?;
    }
    sync_folder(&folder)?;
    sync_folder(volume)?;
    Ok(folder)
}

/// Brings every segment of the tail to the store; the key prefix under which they are.
async fn upload(agent: &Agent, term: Term, member: &MemberId, own: &OwnEnd, fork: Lsn) -> Result<String, String> {
    let Some(location) = own_location(agent) else { return Err("no object store is configured".to_owned()) };
    let store = ObjectStore::connect(&location.store).await.map_err(|error| describe_chain(&error))?;
    let (uploader, files) = (open_uploader(agent, &store, &location)?, observe_tail(&agent.layout, own, fork));
    let prefix = location.divergent_prefix(term, member);
    let destination = Destination::Divergent(prefix.clone());
    let uploaded = upload_all(&uploader, &destination, &files, PATIENCE, |_, outcome| outcome.map(drop)).await;
    uploaded.map_err(|why| format!("under {prefix}, {why}"))?;
    Ok(prefix)
}

/// The tail's segments that pg_wal still holds.
fn observe_tail(layout: &Layout, own: &OwnEnd, fork: Lsn) -> Vec<WalFile> {
    let named = name_tail(&layout.pgdata.join("pg_wal"), own, fork).into_iter();
    named.map(|segment| segment.file).filter(|file| file.path.exists()).collect()
}
