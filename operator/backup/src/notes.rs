//! The folder `notes/` of an archive. The archive is all that a source and its standbys have in common, so they leave messages here.
//! No restore needs them, and a missing note proves nothing, because its writer may have lacked the right to write.

use std::collections::BTreeMap;

use bytes::Bytes;
use pgherd_core::{
    backup::record::ClusterLocation,
    cluster::standby::following::ArchiveOutline,
    postgres::{demotion_token::DemotionToken, lsn::Lsn, timeline::TimelineId},
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};

use crate::{
    layout::{Deleter, ObjectKind},
    store::{ObjectStore, PutOutcome, StoreError},
};

/// Who has used up the token of a demotion.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "usedBy", rename_all = "camelCase")]
pub enum TokenUser {
    /// This standby was promoted with it. `cluster` is its namespace and name, which a standby in another region can have too.
    Standby { cluster: String, uid: String },
    /// The source has taken it back, in order to serve again.
    Source,
}

/// The source has stopped archiving here, when it was at this position.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    pub timeline: TimelineId,
    pub lsn: Lsn,
}

/// All notes of one archive.
#[derive(Clone, Debug, Default)]
pub struct Notes {
    /// The users of tokens, by the id of the token.
    token_users: BTreeMap<String, TokenUser>,
    departure: Option<Departure>,
}

/// Why a note could not be read or written.
#[derive(Debug, thiserror::Error)]
pub enum NoteError {
    #[error("the note {0} is damaged")]
    Damaged(String, #[source] serde_json::Error),
    #[error("the note {0} was deleted while it was being read")]
    Vanished(String),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl Notes {
    /// Reads them. It skips the kinds of notes that a later version has added.
    pub async fn observe(store: &ObjectStore, location: &ClusterLocation) -> Result<Self, NoteError> {
        let mut notes = Self::default();
        for (key, _) in store.list(&ObjectKind::TokenNote.folder(location)).await? {
            match ObjectKind::of(location, &key) {
                Some(kind @ ObjectKind::Departure) => notes.departure = read(store, kind, &key).await?,
                Some(kind @ ObjectKind::TokenNote) => {
                    let id = ObjectKind::TokenNote.find_name(location, &key).unwrap_or_default().to_owned();
                    notes.token_users.extend(read(store, kind, &key).await?.map(|user| (id, user)));
                }
                _ => {}
            }
        }
        Ok(notes)
    }

    /// Who has noted a use of this token.
    #[must_use]
    pub fn find_user(&self, token: &DemotionToken) -> Option<&TokenUser> {
        self.token_users.get(&token.id())
    }

    /// The source has noted its departure, and the archive has got no later WAL.
    #[must_use]
    pub fn has_source_left(&self, archive: &ArchiveOutline) -> bool {
        let is_last = |left: &Departure| {
            archive.newest_timeline <= left.timeline && archive.end() <= archive.segment_of(left.lsn)
        };
        self.departure.as_ref().is_some_and(is_last)
    }
}

/// Notes that `user` uses the token, unless another one was first. Returns who has it.
pub async fn claim_token(
    store: &ObjectStore,
    location: &ClusterLocation,
    token: &DemotionToken,
    user: &TokenUser,
) -> Result<TokenUser, NoteError> {
    let key = ObjectKind::TokenNote.key_of(location, &token.id());
    // Reading comes first, so that a caller who may not write still learns of an earlier user.
    if let Some(first) = read(store, ObjectKind::TokenNote, &key).await? {
        return Ok(first);
    }
    if store.put_if_absent(&key, render(user)).await? == PutOutcome::Created {
        return Ok(user.clone());
    }
    read(store, ObjectKind::TokenNote, &key).await?.ok_or(NoteError::Vanished(key))
}

/// Notes that the source archives elsewhere from now on.
pub async fn note_departure(
    store: &ObjectStore,
    location: &ClusterLocation,
    departure: &Departure,
) -> Result<(), StoreError> {
    store.put(&ObjectKind::Departure.key(location), render(departure)).await
}

/// Removes the note of a departure, if there is one.
pub async fn note_return(store: &ObjectStore, location: &ClusterLocation) -> Result<(), StoreError> {
    let key = ObjectKind::Departure.key(location);
    if store.head(&key).await?.is_some() { Deleter::Writer.delete(store, location, &key).await } else { Ok(()) }
}

pub(crate) fn render(note: &impl Serialize) -> Bytes {
    serde_json::json!(note).to_string().into()
}

/// Reads any small JSON object of the bucket. None only if the store says that it is absent: a damaged one is an error.
pub(crate) async fn read<T: DeserializeOwned>(
    store: &ObjectStore,
    kind: ObjectKind,
    key: &str,
) -> Result<Option<T>, NoteError> {
    let Some(bytes) = store.get_at_most(key, kind.max_bytes()).await? else { return Ok(None) };
    serde_json::from_slice(&bytes).map(Some).map_err(|error| NoteError::Damaged(key.to_owned(), error))
}
