//! Finds out what a newcomer would restore. Its only write is the liveness probe.

use std::{collections::BTreeSet, error::Error};

use jiff::Timestamp;
use pgherd_backup::{
    catalog::ClusterFolder,
    recovery_plan::{EarlyEnd, ProofError, ProvenRecovery, RecoveryQuestion, look_at_source, prove_recovery},
    store::ObjectStore,
    wal::{OWNER_NAME, Owner, read_owner},
};
use pgherd_core::{
    agent_api::{RecoveryTarget, ResumeConfig},
    backup::{
        record::ClusterLocation,
        resume::{CurrentDatabase, Doubt, Findings, ResumeBlocker, Start, decide_start, validate_history},
    },
    cluster::standby::following::ArchiveOutline,
    postgres::lsn::Lsn,
};

use crate::{
    base::causes::describe_chain,
    state::{agent::Agent, archive::fault::find_fault},
};

/// What the former cluster has left, as it was before the restore.
pub(super) struct Estate {
    pub(super) current: CurrentDatabase,
    pub(super) systems: BTreeSet<String>,
    pub(super) owner: Owner,
    pub(super) archive: ArchiveOutline,
    pub(super) plan: ProvenRecovery,
    /// The user has agreed that the restore ends at this gap or break.
    pub(super) gap: Option<Doubt>,
}

/// None if the cluster may start empty. It passes over what earlier attempts of this agent could not restore.
pub(super) async fn run_preflight(
    folder: &ClusterFolder,
    uid: &str,
    settings: &ResumeConfig,
    agent: &Agent,
) -> Result<Option<Estate>, ResumeBlocker> {
    let systems = folder.list_systems().await.map_err(store_fails)?;
    let current = folder.read_current().await.map_err(store_fails)?;
    let mut owner = None;
    if let Some(current) = &current {
        // A newcomer that has to stall sends the probe too, so that a living owner refuses it for good.
        folder.send_liveness_probe(uid).await.map_err(store_fails)?;
        // The owner is read before the archive. So a later owner never gets a lower timeline.
        owner = read_owner(&folder.store, &folder.locate(&current.system_id)).await.map_err(store_fails)?;
    }
    let is_refused = folder.is_refused(uid).await.map_err(store_fails)?;
    let is_owner = owner.as_ref().is_some_and(|owner| owner.uid.as_deref() == Some(uid));
    let found = Findings { systems, current, is_refused, is_owner };
    let Start::Restore(current) = decide_start(settings, &found)? else { return Ok(None) };

    let location = folder.locate(&current.system_id);
    let owner =
        owner.ok_or_else(|| ResumeBlocker::Unrestorable(format!("{} has no {OWNER_NAME}", location.place())))?;
    let look = look_at_source(&folder.store, &location, None).await.map_err(unrestorable)?;
    validate_history(&look.outline)?;
    if look.notes.has_source_left(&look.outline) {
        Doubt::Moved.settle(settings)?;
    }
    let (plan, gap) = plan(&folder.store, &location, &look.outline, settings, agent).await?;
    Ok(Some(Estate { current, systems: found.systems, owner, archive: look.outline, plan, gap }))
}

/// Plans a recovery to the end of the archive or, if the user has agreed, to its first gap or break.
async fn plan(
    store: &ObjectStore,
    location: &ClusterLocation,
    archive: &ArchiveOutline,
    settings: &ResumeConfig,
    agent: &Agent,
) -> Result<(ProvenRecovery, Option<Doubt>), ResumeBlocker> {
    let attempts = &agent.archive;
    let ask = |target| RecoveryQuestion {
        failed: attempts.damaged_backups.list(),
        suspected: attempts.early_ends.last(),
        timeline: Some(archive.history.timeline),
        accepted_losses: agent.config().accepted_losses.clone(),
        ..RecoveryQuestion::new(target, Timestamp::now())
    };
    let prove = async |target| {
        let plan = Box::pin(prove_recovery(store, location, &ask(target))).await?;
        let is_met = |end: &EarlyEnd| end.at.stops(&plan.backup, &plan.history) && end.at.lsn <= plan.end;
        attempts.early_ends.repeated().filter(is_met).map_or(Ok(plan), |end| Err(ProofError::EndsEarly(end)))
    };
    let (mut target, mut doubt, mut before) = (RecoveryTarget::Latest, None, Lsn(u64::MAX));
    // A break can lie before a gap, or before another break.
    let plan = loop {
        let (found, reachable) = match prove(target.clone()).await {
            Err(ProofError::Missing { names, reachable, .. }) if doubt.is_none() => {
                (Doubt::Gap(names.into_iter().next().unwrap_or_default()), reachable)
            }
            Err(ProofError::EndsEarly(end)) if end.reachable < before => {
                (Doubt::Break(end.at.to_string()), Some(end.reachable))
            }
            proven => break proven.map_err(unrestorable)?,
        };
        found.clone().settle(settings)?;
        target = reachable.map_or(RecoveryTarget::Immediate, RecoveryTarget::Lsn);
        (doubt, before) = (Some(found), reachable.unwrap_or_default());
    };
    // The user has given up the WAL after the gap, and not the WAL before it.
    let backup_end = archive.segment_of(plan.backup.stop_lsn);
    if let (Some(gap), RecoveryTarget::Immediate) = (&doubt, &target)
        && archive.find_absent(backup_end) > backup_end + 1
    {
        return Err(ResumeBlocker::Unrestorable(format!("{gap}, and the file before it can't be read")));
    }
    Ok((plan, doubt))
}

pub(super) fn store_fails(error: impl Error + 'static) -> ResumeBlocker {
    ResumeBlocker::StoreFails(describe_chain(&error))
}

fn unrestorable(error: ProofError) -> ResumeBlocker {
    match error {
        // Its usual advice is to make a backup, which a lost cluster can't.
        ProofError::NoBackup(_) => {
            ResumeBlocker::Unrestorable("its cluster was lost before it had completed a backup".to_owned())
        }
        error if find_fault(&error).is_some() => store_fails(error),
        error => ResumeBlocker::Unrestorable(describe_chain(&error)),
    }
}
