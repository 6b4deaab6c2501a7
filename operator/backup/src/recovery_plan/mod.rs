//! Whether a cluster can be recovered to a target from what its store holds, before anything is given up for it: by which
//! backup, along which history, and with every WAL file in between. A plan writes nothing to the store.

mod branches;
mod choice;
mod continuity;
mod download;
mod early_end;
mod error;
mod history;
mod holdings;
mod inventory;
mod later_wal;
mod left;
mod outcome;
mod outline;
mod prepare;
mod proof;
mod reach;
mod route;
mod search;
mod search_log;
mod stop;
mod target;
#[cfg(test)]
mod tests;

use std::collections::BTreeSet;

use futures::future::join3;
use jiff::Timestamp;
use pgherd_core::{
    agent_api::{RecoveryTarget, WalJudge},
    backup::record::{BackupLocation, BackupRecord, ClusterLocation},
    postgres::{
        lsn::Lsn,
        timeline::{TimelineHistory, TimelineId},
    },
};

use self::{
    choice::{choose, refuse_tablespaces},
    prepare::Additions,
    proof::Proof,
    target::Target,
};
pub(crate) use self::{download::read_ahead, holdings::Holdings, route::Route};
pub use self::{
    early_end::{EarlyEnd, EndCause},
    error::ProofError,
    history::{end_history_at, read_history},
    inventory::Inventory,
    later_wal::prove_later_wal,
    left::Branch,
    outcome::PlannedEnd,
    outline::{SourceScan, look_at_source},
    reach::Reach,
    search::{Found, Goal, Search},
    search_log::SearchLog,
    stop::observe_last_time,
};
use crate::{
    breaks::{WalBreak, list_breaks},
    catalog::{resolve, resolve_system},
    lost::list_notes,
    store::ObjectStore,
};

/// What is asked.
#[derive(Clone, Debug)]
pub struct RecoveryQuestion {
    /// The backup; None for the newest one from before the target.
    pub backup_id: Option<String>,
    /// The ids of backups whose restore has failed. One of them is chosen only if it is named, or if no other leads to the same data.
    pub failed: BTreeSet<String>,
    /// Where an earlier attempt has ended early. The WAL is read there, as at the breaks that the store has notes of.
    pub suspected: Option<WalBreak>,
    /// Whether pgherd's reader of the WAL may refuse the recovery.
    pub judge: WalJudge,
    /// Where recovery stops.
    pub target: RecoveryTarget,
    /// Whose history it follows. None for the one that was being written at a target's time. For other targets that is the present
    /// one, or else the newest in the archive that the backup lies on.
    pub timeline: Option<TimelineId>,
    /// What the cluster is known to have written; None for whatever the archive has.
    pub present: Option<Present>,
    /// Whoever restores has a place for tablespaces. An instance has none.
    pub tablespaces: bool,
    /// Data that must stay has tablespaces, at the same paths as in the WAL.
    pub is_beside_tablespaces: bool,
    /// Free bytes for the restored data; None where that is not to be checked. If a chain of incremental backups needs more, the recovery
    /// begins with its full backup.
    pub room: Option<u64>,
    /// A recovery that seems to need more than `room` is not refused. The estimate is generous, and an attempt gives nothing up.
    pub may_lack_room: bool,
    /// The user's consents. Without one, a chain that is not trusted yields to its full backup, or is refused.
    pub accepted_losses: Vec<String>,
    pub now: Timestamp,
    /// Is told how far the search in the WAL has come.
    pub search: SearchLog,
}

impl RecoveryQuestion {
    /// Asks for a target, and leaves all else to the archive.
    #[must_use]
    pub fn new(target: RecoveryTarget, now: Timestamp) -> Self {
        let (failed, search) = Default::default();
        Self {
            backup_id: None,
            failed,
            suspected: None,
            judge: WalJudge::default(),
            target,
            timeline: None,
            present: None,
            tablespaces: false,
            is_beside_tablespaces: false,
            room: None,
            may_lack_room: false,
            accepted_losses: Vec::new(),
            now,
            search,
        }
    }
}

/// The timeline that a cluster writes, and how far its WAL goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Present {
    pub timeline: TimelineId,
    pub written: Lsn,
}

/// A recovery that lacks nothing. Restore its backup, call [`Self::prepare`], and start PostgreSQL with its target and timeline.
/// Call [`PlannedEnd::compare`] before it opens.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProvenRecovery {
    pub location: BackupLocation,
    /// The backup that it begins with.
    pub backup: BackupRecord,
    /// WAL is fetched along this history: what lies off it must not reach PostgreSQL.
    pub history: TimelineHistory,
    /// The timeline on whose history the target was looked for.
    pub followed: TimelineId,
    /// The timeline on which it ends. Told a later one, PostgreSQL would write a history whose switch points go back.
    pub timeline: TimelineId,
    /// What PostgreSQL is told. Never `immediate`, for which it needs a record behind the backup. A time only if the user lets PostgreSQL
    /// try, because it then replays all that precedes the next commit, such as the work of a `DROP DATABASE`.
    pub target: RecoveryTarget,
    /// Where the replay ends, as far as the archive shows that now.
    pub end: Lsn,
    /// What the outcome of the replay is compared with.
    pub planned: PlannedEnd,
    /// It ends with the backup, because `history` does.
    pub ends_with_backup: bool,
    /// The commit at which a recovery to a time or position ends. PostgreSQL's log names the one before it.
    pub last_commit: Option<Timestamp>,
    /// Why the restored data may be wrong.
    pub warning: Option<String>,
    additions: Additions,
}

impl ProvenRecovery {
    /// A target that leads to the same data with this backup and [`Self::followed`], and that needs no search.
    #[must_use]
    pub fn stop(&self) -> RecoveryTarget {
        if self.ends_with_backup { RecoveryTarget::Immediate } else { self.target.clone() }
    }
}

/// Proves a recovery, or names what is in its way. For a time or a name it reads the WAL from the backup to there.
pub async fn prove_recovery(
    store: &ObjectStore,
    location: &ClusterLocation,
    question: &RecoveryQuestion,
) -> Result<ProvenRecovery, ProofError> {
    let target = Target::parse(question)?;
    let reads = join3(Inventory::observe(store, location), list_notes(store, location), list_breaks(store, location));
    let (inventory, notes, breaks) = Box::pin(reads).await;
    let mut inventory = inventory?;
    // A damaged note must not stop a restore.
    match notes {
        Ok(notes) => inventory.set_foreign_aside(&notes),
        Err(error) => tracing::warn!(%error, "failed to read the notes about lost commits"),
    }
    let mut history = decide_history(&inventory, question, &target)?;
    if let (Target::Time(time), None) = (&target, question.timeline) {
        history = branches::find_live(store, location, &inventory, history, *time).await?;
    }
    let chosen = decide_backup(&inventory, question, &target, &history)?;
    let breaks = breaks.unwrap_or_else(|error| {
        tracing::warn!(%error, "failed to read the notes about breaks in the WAL");
        Vec::new()
    });
    let proof = Proof { store, location, question, inventory: &inventory, target, history, chosen: &chosen, breaks };
    Box::pin(proof.prove()).await
}

/// The history that is named, or else the present or the newest one.
fn decide_history(
    inventory: &Inventory,
    question: &RecoveryQuestion,
    target: &Target,
) -> Result<TimelineHistory, ProofError> {
    let (found, named) = (&inventory.found, question.backup_id.as_deref());
    named.map_or(Ok(()), |id| found.validate_readable(id))?;
    found.skip_unreadable()?;
    let backups = inventory.select(named);
    if let Some(id) = named.filter(|_| backups.is_empty()) {
        return Err(ProofError::NoSuchBackup(id.to_owned()));
    }
    match question.timeline.or(question.present.map(|present| present.timeline)) {
        // Without a backup no history was read.
        Some(timeline) if backups.is_empty() => Err(ProofError::NoBackup(timeline)),
        Some(timeline) => match inventory.timelines().last() {
            Some(&newest) if question.timeline > Some(newest) => Err(ProofError::NoSuchTimeline { timeline, newest }),
            _ => inventory.history(timeline),
        },
        None => inventory.choose_history(&backups, target),
    }
}

/// The backup to begin with.
fn decide_backup(
    inventory: &Inventory,
    question: &RecoveryQuestion,
    target: &Target,
    history: &TimelineHistory,
) -> Result<BackupRecord, ProofError> {
    let named = question.backup_id.as_deref();
    let mut backups = inventory.select(named);
    backups.retain(|backup| history.contains(backup.timeline, backup.stop_lsn));
    let newest = choose(&backups, named, history.timeline, target)?;
    if inventory.foreign.contains(&newest.id) && *target != Target::EndOfBackup {
        return Err(ProofError::OffHistory { id: newest.id.clone(), timeline: history.timeline });
    }
    let route = inventory.route_to(history.timeline).ok();
    // An older backup stands in for an unusable one where it leads to the same data.
    let leads_past = |backup: &&BackupRecord| {
        let reach = || route.as_ref()?.prove_reach(backup).ok();
        let has_place = question.tablespaces || refuse_tablespaces(backup).is_ok();
        let may_work = has_place && !question.failed.contains(&backup.id);
        may_work && target.is_after(backup) && reach().is_some_and(|reach| reach.end >= newest.stop_lsn)
    };
    let whole = backups.iter().rfind(leads_past).filter(|_| *target != Target::EndOfBackup);
    Ok(whole.unwrap_or(newest).clone())
}

/// Proves a recovery of another cluster's data, whose system id and backup may be left open. `from` names the backup.
pub async fn plan_recovery(
    store: &ObjectStore,
    from: &BackupLocation,
    question: RecoveryQuestion,
) -> Result<ProvenRecovery, ProofError> {
    let (cluster, backup_id) = if from.backup_id.is_empty() {
        (resolve_system(store, &from.cluster).await?, None)
    } else {
        let (location, record) = resolve(store, from).await?;
        (location.cluster, Some(record.id))
    };
    prove_recovery(store, &cluster, &RecoveryQuestion { backup_id, ..question }).await
}
