//! Retention for a caller that has listed the WAL already, and is the only one who writes WAL there. It takes the same steps as
//! [`apply_prune`](super::apply_prune).
//!
//! That listing may be hours old, so it only names the WAL that may be deleted. What has to stay follows from the locks, the backups
//! and the notes, and those are read anew for each plan.

use pgherd_core::backup::record::ClusterLocation;

use super::{
    PruneError, PruneOptions, Readers,
    apply::{delete_backups, pin_spared},
    plan_with,
    wal::prune_wal,
};
use crate::{
    recovery_plan::{Holdings, Inventory},
    store::ObjectStore,
};

/// Returns the ids of the deleted backups, and leaves `holdings` as the store is then. `choose` gets the backups that the plan is for.
pub(crate) async fn prune_listed(
    store: &ObjectStore,
    location: &ClusterLocation,
    holdings: &mut Holdings,
    choose: impl FnOnce(&Inventory) -> Result<PruneOptions, PruneError>,
) -> Result<Vec<String>, PruneError> {
    let readers = Readers::observe(store, location).await?;
    holdings.refresh(store, location).await?;
    let options = choose(&holdings.inventory)?;
    let mut plan = plan_with(store, location, &options, readers, holdings.inventory.clone()).await?;
    let mut deleted = Vec::new();
    if plan.backups.delete.is_empty() && !holdings.inventory.has_unfinished() {
        options.actor.validate(store, location).await?;
    } else {
        let outcome = delete_backups(store, location, &options, &plan).await?;
        // A spared backup needs its WAL, and one that was made meanwhile too: this plan is made anew.
        let readers = Readers::observe(store, location).await?;
        holdings.refresh(store, location).await?;
        plan = plan_with(store, location, &pin_spared(&options, &outcome), readers, holdings.inventory.clone()).await?;
        deleted = outcome.backups;
    }
    if plan.backups.delete.is_empty() {
        prune_wal(store, location, &plan, &options.actor, Some(&mut holdings.wal)).await?;
        holdings.take_wal(store, location).await?;
    }
    Ok(deleted)
}
