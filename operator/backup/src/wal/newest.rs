//! Where the newest history of an archive ends. It needs a few requests, however large the archive is, and writes nothing.

use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::{
        content::Content,
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use super::{WalError, WalName, find_origin, history::parse_history, read};
use crate::{inventory_cache::list_histories, layout::ObjectKind, store::ObjectStore};

/// The end of the highest timeline of this origin. None if the archive has nothing of it.
///
/// # Errors
/// [`WalError`] for anything but a sure answer.
pub async fn find_archive_end(
    store: &ObjectStore,
    location: &ClusterLocation,
    origin: Option<&str>,
    segment_bytes: u64,
) -> Result<Option<Content>, WalError> {
    let Some(history) = find_newest_history(store, location, origin).await? else { return Ok(None) };
    let last = find_last_segment(store, location, &history.timeline.to_string()).await?;
    let end = match last.as_deref().map(WalName::parse).transpose()? {
        Some(WalName::Segment { log, segment, .. }) => {
            Some(Lsn((u64::from(log) << 32).saturating_add((u64::from(segment) + 1).saturating_mul(segment_bytes))))
        }
        _ => history.ancestors.last().map(|entry| entry.switch_lsn),
    };
    Ok(end.map(|lsn| Content { history, lsn }))
}

/// A displaced cluster may have added a higher timeline, which has another origin.
async fn find_newest_history(
    store: &ObjectStore,
    location: &ClusterLocation,
    origin: Option<&str>,
) -> Result<Option<TimelineHistory>, WalError> {
    for (timeline, object) in list_histories(store, location).await?.into_iter().rev() {
        let Some(content) = read(store, location, &format!("{timeline}.history")).await? else { continue };
        if find_origin(&String::from_utf8_lossy(&content)) == origin {
            let damaged = |problem| WalError::Damaged { key: object.key, problem };
            return parse_history(timeline, &content).map(Some).map_err(damaged);
        }
    }
    Ok(origin.is_none().then(|| TimelineHistory::root(TimelineId(1))))
}

/// The name of the last whole segment in the folder of a timeline.
pub(super) async fn find_last_segment(
    store: &ObjectStore,
    location: &ClusterLocation,
    timeline: &str,
) -> Result<Option<String>, WalError> {
    let folder = format!("{}{timeline}/", ObjectKind::Wal.folder(location));
    for log in store.list_dirs_even_empty(&folder).await?.iter().rev() {
        let objects = store.list(&format!("{folder}{log}/")).await?;
        let whole = objects.iter().filter(|(_, size)| *size > 0);
        let mut names = whole.filter_map(|(key, _)| key.rsplit('/').next()?.split_once(".zst"));
        if let Some((name, _)) = names.rfind(|(name, _)| name.len() == 24) {
            return Ok(Some(name.to_owned()));
        }
    }
    Ok(None)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{judge::tests::SEGMENT, store::fake::FakeStore};

    #[tokio::test]
    async fn the_end_is_that_of_the_highest_timeline_of_the_own_origin() {
        let fake = FakeStore::start();
        let (store, location) = (fake.connect().await, fake.location());
        let find = async |origin| {
            let end = find_archive_end(&store, &location, origin, SEGMENT).await.unwrap();
            end.map(|end| (end.history.timeline.0, end.lsn.0))
        };
        assert_eq!(find(None).await, None);
        fake.hold(["000000010000000000000008", "000000030000000000000004"].map(|name| location.wal_key(name)));
        assert_eq!((find(None).await, find(Some("a")).await), (Some((1, 9 * SEGMENT)), None));
        for (name, text) in [("00000002", "1\t0/3000060\tx\n# pgherd origin a\n"), ("00000003", "1\t0/4000060\tx\n")] {
            store.put(&location.wal_key(&format!("{name}.history")), text.into()).await.unwrap();
        }
        assert_eq!((find(None).await, find(Some("a")).await), (Some((3, 5 * SEGMENT)), Some((2, 0x300_0060))));
    }
}
