//! Finds out whether the archive has another history on one of a data directory's timelines. That happens when a volume has gone back in
//! time, and its server goes on with the same timeline. A conflict of one file is not enough to prevent a mixture: the later segments have
//! free names, and so have those that retention has deleted. Reads only.

use std::{
    collections::BTreeMap,
    fs, io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
};

use jiff::Timestamp;
use pgherd_core::postgres::{
    lsn::Lsn,
    timeline::{Relation, TimelineHistory, TimelineId},
};
use tokio::task::spawn_blocking;

use super::{Uploader, WalError, WalName, history::parse_history, newest::find_last_segment, read, segment_name};
use crate::{headers::wal_page::ADDRESS_AT, recovery_plan::Branch, store::StoredObject};

/// The WAL of a data directory.
#[derive(Clone, Debug)]
pub struct VolumeWal {
    pub history: TimelineHistory,
    /// Earlier timelines came from an archive, and are not compared.
    pub first: TimelineId,
    /// It has written its newest timeline itself, so the archive can't have more of that timeline.
    pub is_writer: bool,
    pub pg_wal: PathBuf,
    /// The folder with the segments of earlier timelines that wait for the archive.
    pub kept: PathBuf,
    pub segment_bytes: u64,
}

/// The other history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rival {
    /// It begins with the segment in which the two histories part, at the latest.
    pub branch: Branch,
    /// When the store got its last file, if the store tells that.
    pub archived_at: Option<Timestamp>,
}

/// A segment on the volume.
struct Held {
    path: PathBuf,
    /// It has yet to be archived.
    is_waiting: bool,
}

/// What is held, by timeline and number.
type Holdings = BTreeMap<(TimelineId, u64), Held>;

/// Compares the newest of the timelines that the archive has segments of. If that one is the same, so are its ancestors.
///
/// # Errors
/// [`WalError`] if the store or the volume fails.
pub async fn find_rival(uploader: &Uploader, own: &VolumeWal) -> Result<Option<Rival>, WalError> {
    loop {
        let listed = own.clone();
        let held = spawn_blocking(move || observe_holdings(&listed)).await??;
        match compare_holdings(uploader, own, &held).await {
            // A checkpoint has removed this segment after the listing, so the next listing won't have it.
            Err(WalError::File { path, .. }) if !path.exists() => {}
            compared => return compared,
        }
    }
}

async fn compare_holdings(uploader: &Uploader, own: &VolumeWal, held: &Holdings) -> Result<Option<Rival>, WalError> {
    let Uploader { store, location, .. } = uploader;
    let oldest = held.keys().next().map_or(own.history.timeline, |(timeline, _)| *timeline).max(own.first);
    let left = own.history.ancestors.iter().rev().map(|entry| (entry.timeline, Some(entry.switch_lsn)));
    let timelines: Vec<_> = own.is_writer.then_some((own.history.timeline, None)).into_iter().chain(left).collect();
    for (timeline, switch) in timelines.into_iter().filter(|(timeline, _)| *timeline >= oldest) {
        let last = find_last_segment(store, location, &timeline.to_string()).await?;
        let last = last.and_then(|name| parse_segment(&name, own.segment_bytes)).map(|(_, number)| number);
        let from = match (find_namesake(uploader, own, timeline).await?, last) {
            (Some(fork), _) => Some(fork),
            (None, Some(last)) => find_difference(uploader, own, held, (timeline, last), switch).await?,
            (None, None) => continue,
        };
        let Some(from) = from else { return Ok(None) };
        let to = last.map_or(from, |last| Lsn((last + 1) * own.segment_bytes)).max(from);
        let name = last.map_or_else(|| format!("{timeline}.history"), |last| own.name(timeline, last));
        let archived_at = find_object(uploader, &name).await?.and_then(|object| object.modified);
        return Ok(Some(Rival { branch: Branch { timeline, from, to }, archived_at }));
    }
    Ok(None)
}

impl VolumeWal {
    fn name(&self, timeline: TimelineId, number: u64) -> String {
        segment_name(timeline, Lsn(number * self.segment_bytes), self.segment_bytes)
    }
}

/// Where the two histories part, if the archive has this timeline from another promotion.
async fn find_namesake(uploader: &Uploader, own: &VolumeWal, timeline: TimelineId) -> Result<Option<Lsn>, WalError> {
    let name = format!("{timeline}.history");
    let ancestors: Vec<_> = own.history.ancestors.iter().filter(|entry| entry.timeline < timeline).cloned().collect();
    if ancestors.is_empty() || !is_readable(uploader, &name).await? {
        return Ok(None);
    }
    let archived = match read(&uploader.store, &uploader.location, &name).await {
        Ok(content) => content.and_then(|content| parse_history(timeline, &content).ok()),
        Err(WalError::Damaged { .. }) => None,
        Err(error) => return Err(error),
    };
    let (mine, end) = (TimelineHistory { timeline, ancestors }, Lsn(u64::MAX));
    Ok(match archived.map(|archived| archived.compare(end, &mine, end)) {
        Some(Relation::Diverged { at }) => Some(at),
        _ => None,
    })
}

/// Where the archive's WAL of a timeline begins to differ from the volume's. `last` is the archive's last segment of that timeline, and
/// `switch` is where the data directory has left it.
async fn find_difference(
    uploader: &Uploader,
    own: &VolumeWal,
    held: &Holdings,
    (timeline, last): (TimelineId, u64),
    switch: Option<Lsn>,
) -> Result<Option<Lsn>, WalError> {
    // What a timeline has from the segment of its switch on is an ordinary branch.
    let number = switch.map_or(last, |switch| last.min((switch.0 / own.segment_bytes).saturating_sub(1)));
    let of_timeline = || held.range((timeline, 0)..=(timeline, u64::MAX)).map(|((_, number), held)| (*number, held));
    let newest = of_timeline().next_back().map(|(number, _)| number);
    let waiting = of_timeline().find(|(_, held)| held.is_waiting).map(|(number, _)| number);
    let differs = match held.get(&(timeline, number)) {
        Some(segment) => is_different(uploader, &segment.path, &own.name(timeline, number)).await?,
        None => switch.is_none() && newest.is_some_and(|newest| newest < number),
    };
    Ok(differs.then(|| Lsn(waiting.or(newest).unwrap_or(number).min(number) * own.segment_bytes)))
}

/// An old object that can't be compared must not stop the archive. The upload of each file still has its own comparison.
async fn is_different(uploader: &Uploader, file: &Path, name: &str) -> Result<bool, WalError> {
    if !is_readable(uploader, name).await? {
        return Ok(false);
    }
    match Box::pin(uploader.validate_same(file, name)).await {
        Ok(()) => Ok(false),
        Err(WalError::WalConflict { .. }) => Ok(true),
        Err(error @ (WalError::Store(_) | WalError::File { .. } | WalError::Task(_))) => Err(error),
        Err(error) => {
            tracing::warn!(file = name, %error, "failed to compare the end of the archive with this instance's WAL");
            Ok(false)
        }
    }
}

async fn is_readable(uploader: &Uploader, name: &str) -> Result<bool, WalError> {
    Ok(find_object(uploader, name).await?.is_some_and(|object| !object.is_cold))
}

/// The key of an encrypted object begins with that of the plain one.
async fn find_object(
    Uploader { store, location, .. }: &Uploader,
    name: &str,
) -> Result<Option<StoredObject>, WalError> {
    Ok(store.list_objects(&location.wal_key(name)).await?.pop())
}

/// The segments that hold WAL of their own position. A recycled file has only the name of a later one.
fn observe_holdings(own: &VolumeWal) -> Result<Holdings, WalError> {
    let mut held = Holdings::new();
    for (folder, is_kept) in [(&own.kept, true), (&own.pg_wal, false)] {
        let failed = |source| WalError::File { what: "listing", path: folder.clone(), source };
        let entries = match fs::read_dir(folder) {
            Err(error) if is_kept && error.kind() == io::ErrorKind::NotFound => continue,
            entries => entries.map_err(failed)?,
        };
        for entry in entries {
            let name = entry.map_err(failed)?.file_name().to_string_lossy().into_owned();
            let Some((timeline, number)) = parse_segment(&name, own.segment_bytes) else { continue };
            let path = folder.join(&name);
            // A kept segment of the present timeline's number is from another promotion.
            if (is_kept && timeline >= own.history.timeline) || read_position(&path) != Some(number * own.segment_bytes)
            {
                continue;
            }
            let is_waiting =
                own.kept.join(&name).exists() || own.pg_wal.join(format!("archive_status/{name}.ready")).exists();
            held.insert((timeline, number), Held { path, is_waiting });
        }
    }
    Ok(held)
}

/// `xlp_pageaddr` of the first page. None if a checkpoint has just removed the file.
fn read_position(path: &Path) -> Option<u64> {
    let mut position = [0; 8];
    fs::File::open(path).ok()?.read_exact_at(&mut position, ADDRESS_AT as u64).ok()?;
    Some(u64::from_le_bytes(position))
}

fn parse_segment(name: &str, segment_bytes: u64) -> Option<(TimelineId, u64)> {
    let WalName::Segment { timeline, log, segment, partial: false } = WalName::parse(name).ok()? else { return None };
    let per_log = (1 << 32) / segment_bytes;
    (u64::from(segment) < per_log).then(|| (timeline, u64::from(log) * per_log + u64::from(segment)))
}

#[cfg(test)]
mod tests {
    use std::ops::Range;

    use pgherd_core::backup::record::ClusterLocation;

    use super::*;
    use crate::{
        store::fake::FakeStore,
        wal::{Destination, segment_with},
    };

    const SEGMENT: u64 = 1 << 20;
    const FIRST: TimelineId = TimelineId(1);

    /// Writes segments of timeline 1. Those from `differs_from` on have another content.
    fn write(folder: &Path, numbers: Range<u64>, differs_from: u64) -> Vec<String> {
        let write = |number: u64| {
            let (name, length) =
                (segment_name(FIRST, Lsn(number * SEGMENT), SEGMENT), if number < differs_from { 32 } else { 48 });
            fs::write(folder.join(&name), segment_with(number * SEGMENT, 0, &[length])).unwrap();
            name
        };
        numbers.map(write).collect()
    }

    /// The archive has the segments 6 and 7 of timeline 1, and a timeline 3 that has left it in segment 8. Returns the rival's timeline.
    async fn find(history: TimelineHistory, held: Range<u64>, differs_from: u64) -> Option<u32> {
        find_while(history, held, differs_from, |_| ()).await
    }

    /// `change` gets the folder of the WAL, after its listing and before the first answer of the store.
    async fn find_while(
        history: TimelineHistory,
        held: Range<u64>,
        differs_from: u64,
        change: fn(&Path),
    ) -> Option<u32> {
        let (fake, old, volume) = (FakeStore::start(), tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let location = ClusterLocation { system_id: "77".to_owned(), ..fake.location() };
        let uploader = Uploader::alone(&fake.connect().await, &location);
        for name in write(old.path(), 6..8, u64::MAX) {
            uploader.push(&Destination::Archive, &old.path().join(&name), &name).await.unwrap();
        }
        uploader.store.put(&location.wal_key("00000003.history"), "1\t0/800060\tfailover\n".into()).await.unwrap();
        write(volume.path(), held, differs_from);
        let (pg_wal, kept) = (volume.path().to_owned(), volume.path().join("kept"));
        let own = VolumeWal { history, first: FIRST, is_writer: true, pg_wal, kept, segment_bytes: SEGMENT };
        let folder = own.pg_wal.clone();
        fake.before_next_answer(move || change(&folder));
        find_rival(&uploader, &own).await.unwrap().map(|rival| rival.branch.timeline.0)
    }

    #[tokio::test]
    async fn a_segment_that_a_checkpoint_removes_during_the_comparison_is_no_failure() {
        let checkpoint = |folder: &Path| {
            write(folder, 8..9, u64::MAX);
            fs::remove_file(folder.join(segment_name(FIRST, Lsn(7 * SEGMENT), SEGMENT))).unwrap();
        };
        assert_eq!(find_while(TimelineHistory::root(FIRST), 7..8, u64::MAX, checkpoint).await, None);
    }

    #[tokio::test]
    async fn a_timeline_that_has_gone_on_without_this_data_is_found_wherever_the_data_ends() {
        let first = || TimelineHistory::root(FIRST);
        assert_eq!(find(first(), 5..9, u64::MAX).await, None);
        assert_eq!(find(first(), 9..11, u64::MAX).await, None, "the archive's last segment was recycled");
        assert_eq!(find(first(), 2..4, 2).await, Some(1), "retention has deleted the segments of these names");
        assert_eq!(find(first(), 2..11, 2).await, Some(1), "the data has overtaken the archive");
    }

    #[tokio::test]
    async fn a_promotion_does_not_hide_a_shared_timeline_and_an_ordinary_branch_is_no_rival() {
        let promoted = |segment: u64, timeline| {
            TimelineHistory::root(FIRST).fork(Lsn(segment * SEGMENT + 96), TimelineId(timeline))
        };
        assert_eq!(find(promoted(7, 2), 5..8, 7).await, None);
        assert_eq!(find(promoted(9, 2), 5..10, 5).await, Some(1));
        assert_eq!(find(promoted(8, 3), 5..9, 8).await, None);
        assert_eq!(find(promoted(7, 3), 5..8, 7).await, Some(3), "another promotion has taken this number");
    }
}
