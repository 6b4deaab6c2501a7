//! Copies the backups and the WAL of a cluster into a second store, the *mirror*, and applies the mirror's own retention there.
//!
//! Bytes and notes are copied unchanged, so no encryption identity is needed. Deletions are never copied. A run may be killed at any
//! moment: a backup becomes visible only with its last object, and the next run keeps the objects that have arrived.
//!
//! A run lists the WAL of each store once, because that is the work that grows with the archive. It passes these listings on.

mod backups;
mod error;
mod files;
mod plan;
mod progress;
mod rare;
mod wal;
mod window;

use std::{collections::BTreeSet, time::Duration};

use jiff::Timestamp;
use pgherd_core::{
    backup::{maker::Makers, mirror::KnownTime, record::ClusterLocation, retention::RetentionPolicy},
    postgres::timeline::{TimelineHistory, TimelineId},
};

use self::{
    backups::copy_chain,
    error::{in_source, in_target},
    files::{copy_branch_notes, copy_divergent},
    plan::MirrorPlan,
    progress::{Proof, prove_two_stores},
    rare::find_rare,
    wal::WalCopy,
    window::observe_window,
};
pub use self::{
    error::{MirrorError, StepError},
    window::MirrorWindow,
};
use crate::{
    prune::{PruneError, PruneOptions, find_makers, list_facts, prune_listed, read_noted_makers},
    recovery_plan::{Holdings, Inventory},
    store::ObjectStore,
    wal::{Actor, Claimant, claim_archive, read_owner, replace_owner},
};

/// A cluster's folder in one of the two stores.
#[derive(Clone, Copy, Debug)]
pub struct Side<'a> {
    pub store: &'a ObjectStore,
    pub location: &'a ClusterLocation,
}

/// What the mirror keeps.
#[derive(Clone, Debug, Default)]
pub struct MirrorOptions {
    pub actor: Actor,
    /// The mirror's retention. What it would delete is not copied in the first place.
    pub policy: RetentionPolicy,
    /// The ids of the backups that have failed a test restore.
    pub damaged: BTreeSet<String>,
    /// Tells how far encrypted WAL reaches, which can't be read here.
    pub known_time: Option<KnownTime>,
    /// While a backup is copied, new WAL is copied this often. None: only before and after it.
    pub wal_every: Option<Duration>,
    pub now: Timestamp,
}

/// What a run did, and what the mirror holds afterwards.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct MirrorOutcome {
    /// The ids of the backups that were copied.
    pub backups: Vec<String>,
    /// How many WAL files were copied.
    pub wal: usize,
    /// The ids of the backups that the mirror's retention deleted.
    pub deleted: Vec<String>,
    /// None while the mirror has no usable backup.
    pub window: Option<MirrorWindow>,
}

/// Copies what the mirror `target` lacks, and then deletes what is beyond its retention.
///
/// # Errors
/// [`MirrorError`]. What was copied until then stays, and the next run goes on from there.
pub async fn run_mirror(
    source: Side<'_>,
    target: Side<'_>,
    options: &MirrorOptions,
) -> Result<MirrorOutcome, MirrorError> {
    source.store.probe().await.map_err(in_source)?;
    target.store.probe().await.map_err(in_target)?;
    options.actor.validate(source.store, source.location).await.map_err(in_source)?;
    let offered = Holdings::observe(source.store, source.location).await.map_err(in_source)?;
    claim_mirror(source, target, &offered.inventory).await?;
    let mut present = Holdings::observe(target.store, target.location).await.map_err(in_target)?;
    // A damaged note must stop deletions, but not the copy.
    let noted = match options.policy.keep_last {
        Some(_) => read_noted_makers(source.store, source.location).await,
        None => Ok(Makers::new()),
    };
    let copied =
        copy_all(source, target, offered, &mut present, noted.as_ref().unwrap_or(&Makers::new()), options).await;
    let noted = noted.map_err(in_source)?;
    // The copy may have taken hours.
    options.actor.validate(source.store, source.location).await.map_err(in_source)?;
    // A mirror without room takes nothing more until its retention has run.
    let may_prune = copied.as_ref().err().is_none_or(MirrorError::is_mirror_full);
    let mut outcome;
    if may_prune && prove_two_stores(source, target).await? == Proof::TwoStores {
        copy_branch_notes(source, target).await?;
        let choose = |inventory: &Inventory| choose_retention(inventory, &noted, options);
        let deleted = prune_listed(target.store, target.location, &mut present, choose).await.map_err(in_target)?;
        outcome = MirrorOutcome { deleted, ..copied? };
    } else {
        outcome = copied?;
        present.refresh(target.store, target.location).await.map_err(in_target)?;
    }
    outcome.window = observe_window(target, &present, options).await.map_err(in_target)?;
    if let Some(window) = &outcome.window {
        progress::note_mirrored(source, window.end).await.map_err(in_source)?;
    }
    Ok(outcome)
}

/// The mirror gets the owner of the first store. Two copies of one database would otherwise mix their WAL there.
async fn claim_mirror(source: Side<'_>, target: Side<'_>, offered: &Inventory) -> Result<(), MirrorError> {
    let owner = read_owner(source.store, source.location).await.map_err(in_source)?;
    let owner = owner.ok_or_else(|| MirrorError::NoArchive(source.location.place()))?;
    let present = read_owner(target.store, target.location).await.map_err(in_target)?;
    if let Some(displaced) = present.filter(|present| owner.former.contains(&present.origin)) {
        return replace_owner(target.store, target.location, &displaced, &owner).await.map_err(in_target);
    }
    // Without a backup there is no history to compare, and the origin alone decides.
    let history = offered.find_history(None).unwrap_or_else(|_| TimelineHistory::root(TimelineId(1)));
    let origin = owner.origin.as_deref();
    let claimant = Claimant { origin, history: &history, cluster: &owner.cluster, was_owner: false, wal: None };
    claim_archive(target.store, target.location, &claimant).await.map_err(in_target)
}

/// The newest data comes first: the WAL after the mirror's backups, and then each missing backup with the WAL after it.
async fn copy_all(
    source: Side<'_>,
    target: Side<'_>,
    Holdings { inventory: offered, wal }: Holdings,
    present: &mut Holdings,
    noted: &Makers,
    options: &MirrorOptions,
) -> Result<MirrorOutcome, MirrorError> {
    let (mut wal, mut backups) = (WalCopy::new(source, target, wal, &offered), Vec::new());
    wal.copy_histories(&mut present.wal).await?;
    present.take_wal(target.store, target.location).await.map_err(in_target)?;
    let mut plan = MirrorPlan::decide(&offered, &present.inventory, noted, options)?;
    wal.copy_missing(&mut present.wal, plan.select_wal()).await?;
    while let Some(chain) = plan.next_chain() {
        let hold = tokio::select! {
            hold = copy_chain(source, target, &chain) => hold?,
            never = wal.follow(&mut present.wal, plan.select_wal(), options.wal_every) => match never {},
        };
        let Some(hold) = hold else { continue };
        plan.note_copied(&chain);
        backups.extend(chain.iter().map(|backup| backup.id.clone()));
        let copied = wal.catch_up(&mut present.wal, plan.select_wal()).await;
        hold.release().await;
        copied?;
    }
    wal.copy_late_histories(&mut present.wal).await?;
    let wal = wal.count + copy_divergent(source, target).await?;
    Ok(MirrorOutcome { backups, wal, ..MirrorOutcome::default() })
}

/// `present` is the mirror after the copy, because only a backup that has arrived may take the place of an older one.
fn choose_retention(present: &Inventory, noted: &Makers, options: &MirrorOptions) -> Result<PruneOptions, PruneError> {
    let MirrorOptions { actor, policy, damaged, now, .. } = options.clone();
    let mut rare = BTreeSet::new();
    if policy.keep_last.is_some() {
        rare = find_rare(&list_facts(present, &damaged)?, &find_makers(&present.found.backups, noted), &policy, now);
    }
    Ok(PruneOptions {
        actor,
        policy,
        damaged,
        now,
        pinned: rare.clone(),
        own_wal_only: rare,
        ..PruneOptions::default()
    })
}

impl Side<'_> {
    /// The key of a path below the cluster's folder.
    fn key(&self, path: &str) -> String {
        format!("{}/{path}", self.location.root())
    }
}
