//! How an archive gets another owner. One create-only write decides a takeover: `successors/ORIGIN.json` names the owner after that
//! origin. `owner.json` is replaced afterwards, but it only says where to begin reading. So a newcomer that was paused, and replaces it
//! late, takes nothing away from the present owner.

use std::collections::BTreeSet;

use jiff::Timestamp;
use pgherd_core::backup::record::ClusterLocation;

use super::owner::{Owner, OwnerError, read_object, read_owner, render_key, validate};
use crate::{layout::ObjectKind, store::ObjectStore};

/// For whom something is deleted or copied.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Actor {
    /// A person, who may work on any archive.
    #[default]
    User,
    /// The cluster with this origin. Its Jobs must stop when it has been displaced.
    Cluster(Option<String>),
}

impl Actor {
    /// Refuses a cluster that does not own the archive. An archive that was never taken over refuses nobody, because it need not say
    /// which cluster has written it.
    pub async fn validate(&self, store: &ObjectStore, location: &ClusterLocation) -> Result<(), OwnerError> {
        let Self::Cluster(origin) = self else { return Ok(()) };
        let successor = read_owner(store, location).await?.filter(|owner| !owner.former.is_empty());
        successor.map_or(Ok(()), |owner| validate(&owner, location, origin.as_deref()))
    }
}

impl Owner {
    /// The owner after this one. `cluster` is its namespace and name.
    #[must_use]
    pub fn succeeded_by(&self, origin: &str, cluster: String, uid: &str) -> Self {
        Self {
            origin: Some(origin.to_owned()),
            cluster,
            since: Timestamp::now().to_string(),
            former: self.former.iter().chain([&self.origin]).cloned().collect(),
            uid: Some(uid.to_owned()),
        }
    }
}

/// Makes `next` the owner instead of `present`.
///
/// # Errors
/// A refusal if `present` has another successor already.
pub async fn replace_owner(
    store: &ObjectStore,
    location: &ClusterLocation,
    present: &Owner,
    next: &Owner,
) -> Result<(), OwnerError> {
    // The outcome can't tell a rival from a repeated request, so the object is read back.
    store.put_if_absent(&render_successor_key(location, present), next.encode()).await?;
    let winner = follow_successors(store, location, present.clone()).await?;
    validate(&winner, location, next.origin.as_deref())?;
    Ok(store.put(&render_key(location), next.encode()).await?)
}

/// The last of the owners from `owner` on.
pub(super) async fn follow_successors(
    store: &ObjectStore,
    location: &ClusterLocation,
    mut owner: Owner,
) -> Result<Owner, OwnerError> {
    let mut seen = BTreeSet::from([owner.origin.clone()]);
    loop {
        let key = render_successor_key(location, &owner);
        match read_object(store, ObjectKind::Successor, &key).await? {
            None => return Ok(owner),
            Some(next) if seen.insert(next.origin.clone()) => owner = next,
            Some(_) => {
                return Err(OwnerError::Damaged { key, problem: "it leads back to an earlier owner".to_owned() });
            }
        }
    }
}

fn render_successor_key(location: &ClusterLocation, owner: &Owner) -> String {
    ObjectKind::Successor.key_of(location, owner.origin.as_deref().unwrap_or("initdb"))
}

#[cfg(test)]
mod tests {
    use pgherd_core::postgres::timeline::{TimelineHistory, TimelineId};

    use super::*;
    use crate::{
        store::{CreateOnly, fake::FakeStore},
        wal::{Claimant, claim_archive, validate_owner},
    };

    async fn claim_without_origin(store: &ObjectStore, location: &ClusterLocation) -> Result<(), OwnerError> {
        let history = &TimelineHistory::root(TimelineId(1));
        claim_archive(store, location, &Claimant { origin: None, history, cluster: "db/c", was_owner: true, wal: None })
            .await
    }

    fn after(owner: &Owner, origin: &str) -> Owner {
        owner.succeeded_by(origin, format!("{origin}/c"), origin)
    }

    #[tokio::test]
    async fn of_two_newcomers_at_the_same_moment_only_one_owns_the_archive_in_every_kind_of_store() {
        for capability in [CreateOnly::Enforced, CreateOnly::Ignored, CreateOnly::Refused] {
            let fake = FakeStore::start();
            fake.set_create_only(capability);
            let (store, location, first) = (fake.connect().await, fake.location(), Owner::default());
            claim_without_origin(&store, &location).await.unwrap();
            let take = async |origin| replace_owner(&store, &location, &first, &after(&first, origin)).await.is_ok();
            let (a, b) = tokio::join!(take("a"), take("b"));
            assert!(capability != CreateOnly::Enforced || a != b);
            // Each newcomer reads the owner once more before it serves.
            let owns = async |origin| validate_owner(&store, &location, Some(origin)).await.is_ok();
            assert_ne!(a && owns("a").await, b && owns("b").await, "{capability:?}");
            assert!(!take("late").await, "{capability:?}");
        }
    }

    #[tokio::test]
    async fn neither_a_late_nor_a_removed_owner_json_brings_a_former_owner_back() {
        let fake = FakeStore::start();
        let (store, location, first) = (fake.connect().await, fake.location(), Owner::default());
        let second = after(&first, "a");
        let third = after(&second, "b");
        replace_owner(&store, &location, &first, &second).await.unwrap();
        replace_owner(&store, &location, &second, &third).await.unwrap();
        store.put(&render_key(&location), second.encode()).await.unwrap();
        assert_eq!(read_owner(&store, &location).await.unwrap().as_ref(), Some(&third));
        store.delete(&render_key(&location)).await.unwrap();
        assert!(matches!(claim_without_origin(&store, &location).await, Err(OwnerError::Displaced { .. })));
        store.put(&render_successor_key(&location, &third), second.encode()).await.unwrap();
        assert!(matches!(read_owner(&store, &location).await, Err(OwnerError::Damaged { .. })));
    }

    #[tokio::test]
    async fn a_job_is_stopped_only_by_a_takeover() {
        let fake = FakeStore::start();
        let (store, location) = (fake.connect().await, fake.location());
        let may = async |actor: Actor| actor.validate(&store, &location).await.is_ok();
        let of = |origin: &str| Actor::Cluster(Some(origin.to_owned()));
        assert!(may(Actor::Cluster(None)).await, "0.1.0 wrote no owner");
        let copy = Owner { origin: Some("copy".to_owned()), ..Owner::default() };
        store.put(&render_key(&location), copy.encode()).await.unwrap();
        assert!(may(Actor::Cluster(None)).await, "agents of 0.5.0 report no origin");
        replace_owner(&store, &location, &copy, &after(&copy, "a")).await.unwrap();
        assert!(!may(of("copy")).await && !may(Actor::Cluster(None)).await);
        assert!(may(of("a")).await && may(Actor::User).await);
    }
}
