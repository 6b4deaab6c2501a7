//! What a run of the mirror writes into the first store: how far it has the WAL, and a probe that tells the two stores apart.

use bytes::Bytes;
use pgherd_core::postgres::{lsn::Lsn, timeline::TimelineId};
use uuid::Uuid;

use super::{MirrorError, Side, StepError, in_source, in_target};
use crate::{
    layout::{Deleter, ObjectKind},
    prune::{mirrored::Mirrored, put_unless_full},
    store::StoreError,
};

/// The object with which a run tells the two stores apart.
const PROBE: ObjectKind = ObjectKind::MirrorProbe;

pub(super) async fn note_mirrored(source: Side<'_>, (timeline, lsn): (TimelineId, Lsn)) -> Result<(), StepError> {
    let note = serde_json::to_vec(&Mirrored { timeline, lsn })?;
    put_unless_full(source.store, &ObjectKind::Mirrored.key(source.location), note.into()).await?;
    Ok(())
}

/// Whether the mirror's retention may delete anything.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Proof {
    TwoStores,
    /// Both stores are full, so nothing could be tried.
    Unknown,
}

/// One bucket can have two addresses. The mirror's retention would then delete the first store's backups, also the pinned ones.
pub(super) async fn prove_two_stores(source: Side<'_>, target: Side<'_>) -> Result<Proof, MirrorError> {
    let token = Bytes::from(Uuid::new_v4().to_string());
    let as_source: fn(StoreError) -> MirrorError = in_source;
    let as_target: fn(StoreError) -> MirrorError = in_target;
    // A full mirror needs its retention most, so the other direction is tried as well.
    for (writer, in_writer, reader, in_reader) in
        [(target, as_target, source, as_source), (source, as_source, target, as_target)]
    {
        let (written, read) = (PROBE.key(writer.location), PROBE.key(reader.location));
        if put_unless_full(writer.store, &written, token.clone()).await.map_err(in_writer)? {
            let seen = reader.store.get_at_most(&read, PROBE.max_bytes()).await.map_err(in_reader)?;
            Deleter::Writer.delete(writer.store, writer.location, &written).await.map_err(in_writer)?;
            return if seen == Some(token) { Err(MirrorError::SameStore) } else { Ok(Proof::TwoStores) };
        }
    }
    Ok(Proof::Unknown)
}

#[cfg(test)]
mod tests {
    use jiff::{SignedDuration, Timestamp};

    use super::*;
    use crate::{prune::mirrored::observe_mirrored, store::fake::FakeStore};

    #[tokio::test]
    async fn the_note_of_a_mirror_that_has_stopped_holds_wal_for_three_days_and_no_longer() {
        let fake = FakeStore::start();
        let (store, location) = (fake.connect().await, fake.location());
        let end = (TimelineId(2), Lsn(7 << 24));
        note_mirrored(Side { store: &store, location: &location }, end).await.unwrap();
        for (hours, expected) in [(0, Some(end)), (71, Some(end)), (73, None)] {
            let now = Timestamp::now() + SignedDuration::from_hours(hours);
            assert_eq!(observe_mirrored(&store, &location, now).await.unwrap(), expected, "after {hours} hours");
        }
    }
}
