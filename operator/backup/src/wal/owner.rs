//! Whose archive a place is. A cluster that is made from another one's data has its system identifier and begins the same next timeline as
//! any other such copy: two of them in one place would mix their WAL. So a copy gets an *origin* of its own, a line in the `.history` of its first
//! timeline. PostgreSQL hands it on by itself: to the file of each later timeline, to each replica and into each backup. And a place
//! has an owner: `owner.json`, create-only, written before the first segment, names the origin of all that is archived there.
//!
//! A cluster that began with initdb has no such line; nor has one that was made by a version of before.
//!
//! The owner changes only by a [takeover](super::takeover).

use bytes::Bytes;
use jiff::Timestamp;
use pgherd_core::{
    backup::record::ClusterLocation,
    postgres::timeline::{TimelineHistory, TimelineId},
};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{OwnWal, WalError, read, takeover::follow_successors};
use crate::{
    catalog::CatalogError,
    layout::ObjectKind,
    notes::{self, NoteError},
    store::{ObjectStore, StoreError},
};

/// Name of the object that says whose archive a place is.
pub const OWNER_NAME: &str = "owner.json";
/// Begins the line that names an origin. To PostgreSQL it is a comment.
const MARK: &str = "# pgherd origin ";

/// `owner.json`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Owner {
    /// The origin of all that is archived here; none for a cluster that began with initdb.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<String>,
    /// Namespace and name of the cluster, for people.
    #[serde(default)]
    pub cluster: String,
    /// Since when, RFC 3339, for people.
    #[serde(default)]
    pub since: String,
    /// The origins of the owners before each takeover, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former: Vec<Option<String>>,
    /// The UID of the PostgresCluster that took over.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub uid: Option<String>,
}

impl Owner {
    pub(super) fn encode(&self) -> Bytes {
        format!("{:#}", serde_json::json!(self)).into()
    }
}

/// Who wants to archive.
#[derive(Clone, Copy, Debug)]
pub struct Claimant<'a> {
    /// The origin, as [`find_origin`] finds it.
    pub origin: Option<&'a str>,
    /// The history that it writes.
    pub history: &'a TimelineHistory,
    /// Namespace and name.
    pub cluster: &'a str,
    /// `owner.json` named it at its last look.
    pub was_owner: bool,
    /// None where it is not the primary.
    pub wal: Option<OwnWal<'a>>,
}

/// Why nothing may be archived, or why that is not known.
#[derive(Debug, thiserror::Error)]
pub enum OwnerError {
    /// It is the archive of another cluster.
    #[error(
        "{place} is the archive of another cluster with the same data, {by} (or of this one before it was made anew)"
    )]
    Taken {
        /// `s3://…`.
        place: String,
        /// Its name, and since when.
        by: String,
    },
    /// It was this cluster's archive, until another cluster took it over.
    #[error(
        "another cluster has restored this database and has taken over its archive {place}: {by}. The two may now take different writes"
    )]
    Displaced { place: String, by: String },
    /// Nobody says whose it is, and it can't be this cluster's.
    #[error("{place} holds WAL or backups of another cluster with the same data")]
    Used {
        /// `s3://…`.
        place: String,
    },
    /// `owner.json` can't be read.
    #[error("the object {key} does not say whose archive this is: {problem}")]
    Damaged { key: String, problem: String },
    /// A history could not be read.
    #[error(transparent)]
    Wal(#[from] WalError),
    /// The backups could not be read.
    #[error(transparent)]
    Catalog(#[from] CatalogError),
    /// The store failed.
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl OwnerError {
    /// The place is another cluster's: that does not pass.
    #[must_use]
    pub fn is_refusal(&self) -> bool {
        matches!(self, Self::Taken { .. } | Self::Displaced { .. } | Self::Used { .. })
    }
}

/// An origin that nobody else has.
#[must_use]
pub fn new_origin() -> String {
    Uuid::new_v4().to_string()
}

/// The line that gives a history this origin.
#[must_use]
pub fn render_origin(origin: &str) -> String {
    format!("{MARK}{origin}\n")
}

/// All origins that the text of a `.history` names, oldest first.
pub(crate) fn list_origins(history: &str) -> impl DoubleEndedIterator<Item = &str> {
    history.lines().filter_map(|line| line.strip_prefix(MARK)).map(str::trim)
}

/// The origin that the text of a `.history` names: the last one, for a copy of a copy has both.
#[must_use]
pub fn find_origin(history: &str) -> Option<&str> {
    list_origins(history).next_back()
}

/// The timeline that got the origin which the `.history` of `timeline` names.
#[must_use]
pub fn find_first_timeline(history: &str, timeline: TimelineId) -> TimelineId {
    let later = history.lines().rev().take_while(|line| !line.starts_with(MARK));
    later.filter_map(|line| line.split_whitespace().next()?.parse().ok()).min().map_or(timeline, TimelineId)
}

/// Makes sure that the archive is the claimant's, before anything is written there.
pub async fn claim_archive(
    store: &ObjectStore,
    location: &ClusterLocation,
    claimant: &Claimant<'_>,
) -> Result<(), OwnerError> {
    if let Some(owner) = read_owner(store, location).await? {
        return validate(&owner, location, claimant.origin);
    }
    // Archives of before have no owner. All of them are of clusters without an origin, unless somebody removed the object.
    if claimant.origin.is_some()
        && !claimant.was_owner
        && is_used(store, location).await?
        && !is_own(store, location, claimant).await?
    {
        return Err(OwnerError::Used { place: location.place() });
    }
    let origin = claimant.origin.map(str::to_owned);
    let owner =
        Owner { origin, cluster: claimant.cluster.to_owned(), since: Timestamp::now().to_string(), ..Owner::default() };
    let key = render_key(location);
    store.put_if_absent(&key, owner.encode()).await?;
    // Somebody else may have been first, or may have taken over before `owner.json` was removed.
    match validate_owner(store, location, claimant.origin).await? {
        true => Ok(()),
        false => Err(OwnerError::Damaged { key, problem: "it comes and goes".to_owned() }),
    }
}

/// Makes sure that an archive is of no other origin. False where it does not say whose it is. Writes nothing.
pub async fn validate_owner(
    store: &ObjectStore,
    location: &ClusterLocation,
    origin: Option<&str>,
) -> Result<bool, OwnerError> {
    match read_owner(store, location).await? {
        Some(owner) => validate(&owner, location, origin).map(|()| true),
        None => Ok(false),
    }
}

/// Makes sure that nobody archives in a place, or ever did: for a copy that is about to be made.
pub async fn refuse_used(store: &ObjectStore, location: &ClusterLocation) -> Result<(), OwnerError> {
    match read_owner(store, location).await? {
        Some(owner) => Err(render_taken(&owner, location)),
        None if is_used(store, location).await? => Err(OwnerError::Used { place: location.place() }),
        None => Ok(()),
    }
}

/// Who owns the archive now. None where it does not say so.
pub async fn read_owner(store: &ObjectStore, location: &ClusterLocation) -> Result<Option<Owner>, OwnerError> {
    let Some(named) = read_object(store, ObjectKind::Owner, &render_key(location)).await? else { return Ok(None) };
    follow_successors(store, location, named).await.map(Some)
}

pub(super) async fn read_object(store: &ObjectStore, kind: ObjectKind, key: &str) -> Result<Option<Owner>, OwnerError> {
    notes::read(store, kind, key).await.map_err(|error| match error {
        NoteError::Store(error) => error.into(),
        NoteError::Damaged(key, problem) => OwnerError::Damaged { key, problem: problem.to_string() },
        NoteError::Vanished(key) => StoreError::NoSuchObject(key).into(),
    })
}

pub(super) fn validate(owner: &Owner, location: &ClusterLocation, origin: Option<&str>) -> Result<(), OwnerError> {
    if owner.origin.as_deref() == origin {
        Ok(())
    } else if owner.former.iter().any(|former| former.as_deref() == origin) {
        Err(OwnerError::Displaced { place: location.place(), by: describe(owner) })
    } else {
        Err(render_taken(owner, location))
    }
}

fn render_taken(owner: &Owner, location: &ClusterLocation) -> OwnerError {
    OwnerError::Taken { place: location.place(), by: describe(owner) }
}

fn describe(owner: &Owner) -> String {
    format!("{} since {}", owner.cluster, owner.since)
}

pub(super) fn render_key(location: &ClusterLocation) -> String {
    ObjectKind::Owner.key(location)
}

async fn is_used(store: &ObjectStore, location: &ClusterLocation) -> Result<bool, StoreError> {
    let folders = store.list_dirs(&format!("{}/", location.root())).await?;
    Ok(folders.iter().any(|folder| ["base", "wal"].contains(&folder.as_str())))
}

/// Whether a place without an owner holds what the claimant wrote. A history says so best, then the newest segment, then the newest backup.
async fn is_own(store: &ObjectStore, location: &ClusterLocation, claimant: &Claimant<'_>) -> Result<bool, OwnerError> {
    let (history, first) = (claimant.history, claimant.wal.map_or(TimelineId(2), |wal| wal.first));
    let ancestors = history.ancestors.iter().rev().map(|entry| entry.timeline);
    for timeline in [history.timeline].into_iter().chain(ancestors).filter(|timeline| *timeline >= first) {
        match read(store, location, &format!("{timeline}.history")).await {
            Ok(Some(text)) => return Ok(find_origin(&String::from_utf8_lossy(&text)) == claimant.origin),
            Ok(None) | Err(WalError::Damaged { .. }) => {}
            Err(error) => return Err(error.into()),
        }
    }
    let Some(wal) = claimant.wal else { return Ok(false) };
    match wal.has_written_newest(store, location, history).await? {
        Some(is_own) => Ok(is_own),
        None => Ok(wal.has_newest_backup(store, location, history).await?),
    }
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::{lsn::Lsn, timeline::HistoryEntry};
    use proptest::prelude::*;

    use super::*;
    use crate::store::fake::FakeStore;

    fn second() -> TimelineHistory {
        let left = HistoryEntry { timeline: TimelineId(1), switch_lsn: Lsn(0x300_0060) };
        TimelineHistory { timeline: TimelineId(2), ancestors: vec![left] }
    }

    async fn claim(fake: &FakeStore, origin: Option<&str>) -> Result<(), OwnerError> {
        let claimant = Claimant { origin, history: &second(), cluster: "db/c", was_owner: false, wal: None };
        claim_archive(&fake.connect().await, &fake.location(), &claimant).await
    }

    #[tokio::test]
    async fn the_first_one_has_the_archive_and_keeps_it() {
        let fake = FakeStore::start();
        refuse_used(&fake.connect().await, &fake.location()).await.unwrap();
        claim(&fake, Some("a")).await.unwrap();
        claim(&fake, Some("a")).await.unwrap();
        for other in [Some("b"), None] {
            let refused = claim(&fake, other).await.unwrap_err();
            let said = "s3://bucket/c/7/ is the archive of another cluster with the same data, db/c since 2";
            assert!(refused.is_refusal() && refused.to_string().starts_with(said), "{refused}");
        }
        assert!(refuse_used(&fake.connect().await, &fake.location()).await.is_err());
    }

    #[tokio::test]
    async fn an_archive_of_before_is_of_whoever_has_no_origin() {
        for held in ["c/7/wal/00000002.history", "c/7/base/b/backup.json"] {
            let fake = FakeStore::start();
            fake.hold([held.to_owned()]);
            assert!(matches!(claim(&fake, Some("a")).await, Err(OwnerError::Used { .. })), "{held}");
            assert!(refuse_used(&fake.connect().await, &fake.location()).await.unwrap_err().is_refusal());
            claim(&fake, None).await.unwrap();
        }
    }

    #[tokio::test]
    async fn who_finds_its_own_history_there_has_the_archive_although_the_owner_was_removed() {
        let fake = FakeStore::start();
        let (store, location) = (fake.connect().await, fake.location());
        let text = "1\t0/3000060\tno recovery target specified\n# pgherd origin a\n";
        store.put(&location.wal_key("00000002.history"), Bytes::from(text)).await.unwrap();
        assert!(claim(&fake, Some("b")).await.unwrap_err().is_refusal());
        claim(&fake, Some("a")).await.unwrap();
    }

    #[tokio::test]
    async fn what_is_no_owner_is_named_and_nothing_is_written_over_it() {
        let fake = FakeStore::start();
        fake.hold(["c/7/owner.json".to_owned()]);
        let error = claim(&fake, None).await.unwrap_err();
        assert!(!error.is_refusal() && error.to_string().contains("c/7/owner.json"), "{error}");
    }

    #[test]
    fn a_copy_of_a_copy_has_the_last_origin_and_every_later_timeline_the_same() {
        let first = format!("1\t0/3000060\tno recovery target specified\n{}", render_origin(&new_origin()));
        let origin = find_origin(&first).unwrap().to_owned();
        assert_eq!(origin.len(), 36);
        // As PostgreSQL begins the next file: with the whole of the one before, and an empty line.
        let later = format!("{first}\n2\t0/5000060\tno recovery target specified\n");
        assert_eq!(find_origin(&later), Some(origin.as_str()));
        assert_eq!(TimelineHistory::parse(TimelineId(3), &later).unwrap().ancestors.len(), 2);
        assert_eq!([(&first, 2), (&later, 3)].map(|(text, own)| find_first_timeline(text, TimelineId(own)).0), [2, 2]);
        let copy = format!("{later}{}", render_origin(&new_origin()));
        assert_ne!(find_origin(&copy), Some(origin.as_str()));
        assert_eq!(find_origin("1\t0/3000060\tat restore point \"# pgherd origin x\"\n"), None);
    }

    proptest! {
        #[test]
        fn arbitrary_text_never_panics(text in "(\\PC|\n){0,80}") {
            let _ = find_origin(&text);
        }
    }
}
