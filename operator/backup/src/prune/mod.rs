//! Retention in the store: deletes the backups that [`pgherd_core::backup::retention`] gives up, and the WAL that no kept backup needs.
//!
//! It never deletes the newest good backup, one that somebody reads, the last copy of a commit, or anything of a running backup; when in doubt it
//! deletes nothing. What it plans is a list; what it deletes becomes invisible before the first of its data goes.

mod apply;
mod automatic;
mod backup;
mod listed;
mod lost;
mod makers;
pub(crate) mod mirrored;
mod wal;

use std::collections::{BTreeMap, BTreeSet};

use jiff::Timestamp;
use pgherd_core::{
    backup::{
        record::{BackupRecord, ClusterLocation},
        retention::{
            BackupFact, RetentionForecast, RetentionPlan, RetentionPolicy, WalPlan, forecast_retention, plan_retention,
            plan_wal,
        },
    },
    postgres::{lsn::Lsn, timeline::TimelineId},
};

use crate::{
    catalog::CatalogError,
    layout::ObjectKind,
    lost::list_notes,
    notes::NoteError,
    recovery_plan::{Inventory, ProofError},
    restore::observe_locks,
    store::{ObjectStore, StoreError},
    wal::{Actor, OwnerError},
};
pub use apply::apply_prune;
pub use automatic::{ArchivePosition, settle_automatic_start};
pub(crate) use backup::put_unless_full;
pub(crate) use listed::prune_listed;
use lost::{BranchWal, Evidence, LastCopies};
pub use makers::{find_makers, read_noted_makers, write_noted_makers};
use wal::lower_floor;
pub use wal::{HeldWal, WalTally, measure_held_wal, measure_wal};
pub(crate) use wal::{keeps_segment, parse_segment_end};

/// What is kept, and by which clock.
#[derive(Clone, Debug, Default)]
pub struct PruneOptions {
    /// It is checked before each backup and before each page of WAL is deleted.
    pub actor: Actor,
    /// How much.
    pub policy: RetentionPolicy,
    /// Backups that stay whatever the policy says.
    pub pinned: BTreeSet<String>,
    /// If given, all other backups count as pinned, also those that complete during the run.
    pub deletable: Option<BTreeSet<String>>,
    /// Pinned backups that need no WAL behind their end, once the policy does not keep that WAL.
    pub own_wal_only: BTreeSet<String>,
    /// Backups that pgherd made by itself. They expire, but do not count for `keep_last`.
    pub extra: BTreeSet<String>,
    /// Backups that go whatever the policy says, unless they are in use or the newest good one. A cluster can't give up the last copy of a
    /// commit in this way.
    pub doomed: BTreeSet<String>,
    /// Backups that were found unusable: they do not count as good.
    pub damaged: BTreeSet<String>,
    /// The WAL before this position stays, whether a backup needs it or not.
    pub wal_kept_before: Option<ArchivePosition>,
    /// Now. Where the store says that it is not as late yet, that counts.
    pub now: Timestamp,
}

/// What would go.
#[derive(Clone, Debug)]
pub struct PrunePlan {
    /// The decision about each backup, with reasons.
    pub backups: RetentionPlan,
    /// Ids of backups that would go, were they not being read.
    pub held: Vec<String>,
    facts: Vec<BackupFact>,
    records: BTreeMap<String, BackupRecord>,
    wal: WalPlan,
    /// It stays besides what `wal` keeps.
    branch_wal: Vec<BranchWal>,
    wal_kept_before: Option<ArchivePosition>,
}

/// What went.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PruneOutcome {
    /// Ids of the backups that were deleted.
    pub backups: Vec<String>,
    /// Ids that stayed because somebody began to read them meanwhile.
    pub spared: Vec<String>,
    /// Ids of the backups that had failed or were half deleted, and whose remains were removed.
    pub abandoned: Vec<String>,
    /// WAL objects that were deleted.
    pub wal: usize,
    /// Bytes of all that was deleted.
    pub bytes: u64,
    /// None of them was freed: see [`ObjectStore::keeps_versions`].
    pub keeps_versions: bool,
}

impl PrunePlan {
    /// What goes next by this policy.
    #[must_use]
    pub fn forecast(&self, policy: &RetentionPolicy, now: Timestamp) -> RetentionForecast {
        forecast_retention(&self.facts, policy, now)
    }
}

/// Why nothing more was deleted.
#[derive(Debug, thiserror::Error)]
pub enum PruneError {
    /// The store failed.
    #[error("deleting in the object store")]
    Store(#[from] StoreError),
    /// A backup's record cannot be read: what it needs is not known.
    #[error("reading what is there")]
    Catalog(#[from] CatalogError),
    /// What a recovery could use is not known.
    #[error(transparent)]
    Inventory(#[from] ProofError),
    /// Another cluster has taken over the archive, or that is not known.
    #[error(transparent)]
    Owner(#[from] OwnerError),
    /// It is not known which backups or which WAL are a schedule's own.
    #[error(
        "{key} is damaged, so nothing was deleted. Delete that object, and the next run of retention writes it from the Backup objects"
    )]
    DamagedMakers {
        key: String,
        #[source]
        source: serde_json::Error,
    },
    /// It is not known which lost commits must stay restorable.
    #[error("reading the notes about lost commits")]
    LostCommits(#[source] NoteError),
    /// A record has no usable time.
    #[error("the backup {id} says it stopped at \"{stopped_at}\", which is not a time")]
    Time {
        /// The backup.
        id: String,
        /// What its record says.
        stopped_at: String,
    },
    /// Another one deleted what was to stay.
    #[error("the backup {0}, which was to be kept, is no longer there")]
    KeptIsGone(String),
    /// The mark of a deletion could not be written as JSON.
    #[error("writing the mark of a deletion")]
    Mark(#[source] serde_json::Error),
}

/// Lists what would be deleted. Writes nothing.
///
/// # Errors
/// [`PruneError`]; one unreadable record is enough.
pub async fn plan_prune(
    store: &ObjectStore,
    location: &ClusterLocation,
    options: &PruneOptions,
) -> Result<PrunePlan, PruneError> {
    let readers = Readers::observe(store, location).await?;
    let inventory = Inventory::observe(store, location).await?;
    plan_with(store, location, options, readers, inventory).await
}

/// Which backups are being read, at a time by the store's clock. This is observed before the inventory, because an incremental backup
/// locks its parent only until its own record is there.
struct Readers {
    time: Timestamp,
    locks: BTreeSet<String>,
}

impl Readers {
    async fn observe(store: &ObjectStore, location: &ClusterLocation) -> Result<Self, StoreError> {
        let time = store.observe_time().await?;
        Ok(Self { time, locks: observe_locks(store, location, time).await? })
    }
}

async fn plan_with(
    store: &ObjectStore,
    location: &ClusterLocation,
    options: &PruneOptions,
    Readers { time, locks }: Readers,
    mut inventory: Inventory,
) -> Result<PrunePlan, PruneError> {
    let now = options.now.min(time);
    if let Some(unreadable) = inventory.found.unreadable.first() {
        return Err(unreadable.to_error().into());
    }
    let notes = list_notes(store, location).await.map_err(PruneError::LostCommits)?;
    inventory.set_foreign_aside(&notes);
    let has_judge = options.actor != Actor::User || store.head(&ObjectKind::Owner.key(location)).await?.is_some();
    let last_copies = LastCopies::decide(&Evidence { inventory: &inventory, notes: &notes, options, has_judge, now });
    let mut facts = list_facts(&inventory, &options.damaged)?;
    let records = inventory.found.backups;
    for fact in &mut facts {
        let is_foreign = options.deletable.as_ref().is_some_and(|ids| !ids.contains(&fact.id));
        fact.pinned = is_foreign || options.pinned.contains(&fact.id);
        fact.own_wal_only = options.own_wal_only.contains(&fact.id);
        fact.extra = options.extra.contains(&fact.id);
        fact.in_use = locks.contains(&fact.id);
        fact.doomed = options.doomed.contains(&fact.id);
        last_copies.protect(fact);
    }
    let mut backups = plan_retention(&facts, &options.policy, now);
    last_copies.explain(&mut backups);
    let held = find_held(&facts, &options.policy, now);
    let mut wal = plan_wal(&facts, &backups);
    let records = records.into_iter().map(|record| (record.id.clone(), record)).collect();
    lower_floor(&mut wal, &observe_unfinished(store, location, &records).await?);
    lower_floor(&mut wal, mirrored::observe_mirrored(store, location, time).await?.as_slice());
    Ok(PrunePlan {
        backups,
        held,
        facts,
        records,
        wal,
        branch_wal: last_copies.wal,
        wal_kept_before: options.wal_kept_before,
    })
}

/// What retention knows of these backups before it hears of pins and readers.
pub(crate) fn list_facts(inventory: &Inventory, damaged: &BTreeSet<String>) -> Result<Vec<BackupFact>, PruneError> {
    let usable = find_usable_ids(inventory);
    let describe = |record: &BackupRecord| {
        Ok(BackupFact { good: usable.contains(&record.id) && !damaged.contains(&record.id), ..build_fact(record)? })
    };
    inventory.found.backups.iter().map(describe).collect()
}

/// Ids of the backups that a recovery along the present history could begin with. No other backup may take their place. Where the
/// archive does not tell that history, every whole backup counts.
fn find_usable_ids(inventory: &Inventory) -> BTreeSet<String> {
    let history = inventory.find_history(None).ok().filter(|history| inventory.has_history(history.timeline));
    inventory.list_usable(history.as_ref()).map(|backup| backup.id.clone()).collect()
}

/// The backups that stay only because they are read.
fn find_held(facts: &[BackupFact], policy: &RetentionPolicy, now: Timestamp) -> Vec<String> {
    let in_use: BTreeSet<&str> = facts.iter().filter(|fact| fact.in_use).map(|fact| fact.id.as_str()).collect();
    let free: Vec<BackupFact> = facts.iter().map(|fact| BackupFact { in_use: false, ..fact.clone() }).collect();
    let would_go = plan_retention(&free, policy, now).delete;
    would_go.into_iter().map(|verdict| verdict.id).filter(|id| in_use.contains(id.as_str())).collect()
}

fn build_fact(record: &BackupRecord) -> Result<BackupFact, PruneError> {
    let bad = |_| PruneError::Time { id: record.id.clone(), stopped_at: record.stopped_at.clone() };
    Ok(BackupFact {
        id: record.id.clone(),
        stopped_at: record.stopped_at.parse().map_err(bad)?,
        timeline: record.timeline,
        start_lsn: record.start_lsn,
        stop_lsn: record.stop_lsn,
        parent: record.parent.as_ref().map(|parent| parent.id.clone()),
        good: true,
        pinned: false,
        own_wal_only: false,
        extra: false,
        in_use: false,
        doomed: false,
    })
}

/// Where the backups start of which no record was read: they run, are dead and not yet removed, or have become complete since.
async fn observe_unfinished(
    store: &ObjectStore,
    location: &ClusterLocation,
    records: &BTreeMap<String, BackupRecord>,
) -> Result<Vec<(TimelineId, Lsn)>, StoreError> {
    let folder = ObjectKind::BackupData.folder(location);
    // To tell which folders are empty takes a request for each.
    if store.list_dirs_even_empty(&folder).await?.iter().all(|id| records.contains_key(id)) {
        return Ok(Vec::new());
    }
    let ids = store.list_dirs(&folder).await?.into_iter();
    // A folder with a name of another form says nothing of where it starts: then nothing may go.
    let start = |id: String| parse_id(&id).unwrap_or((TimelineId(0), Lsn(0)));
    Ok(ids.filter(|id| !records.contains_key(id)).map(start).collect())
}

/// The timeline and start position in a backup's id.
fn parse_id(id: &str) -> Option<(TimelineId, Lsn)> {
    let (_, rest) = id.split_once('-')?;
    let (timeline, lsn) = rest.split_once('-')?;
    let timeline = u32::from_str_radix(timeline, 16).ok().filter(|_| timeline.len() == 8)?;
    Some((TimelineId(timeline), lsn.replacen('-', "/", 1).parse().ok()?))
}

#[cfg(test)]
mod lost_tests;
#[cfg(test)]
mod store_tests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_says_where_its_backup_starts() {
        assert_eq!(parse_id("20261122T020304Z-00000012-16-B374D848"), Some((TimelineId(18), Lsn(0x16_B374_D848))));
        for wrong in ["", "x", "20261122T020304Z-1", "a-b-c-d"] {
            assert_eq!(parse_id(wrong), None, "{wrong}");
        }
    }
}
