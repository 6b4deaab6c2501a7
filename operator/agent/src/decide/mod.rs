//! The next local step, as a pure function of the register, the data directory and the server process. It is asked again
//! after every step and every change, so it keeps no memory; it neither reads nor writes anything itself.
//!
//! The order of the rules is the safety argument: first what forbids being primary, then what makes it so, then following.

pub mod retries;
pub mod standby;

use pgherd_core::{
    agent_api::Defect,
    cluster::{
        register::{CheckedRestore, Holder, Register, Term},
        removal::Lineage,
        restore::is_restoring,
    },
};

use self::standby::{StandbyRequest, decide_standby};
use crate::volume::local_state::LocalState;

/// The data directory as it was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataView {
    /// There is none.
    Absent,
    /// It is our own unfinished copy, and the volume has no other data. It must not be started.
    Partial,
    /// The volume has data that can't start, and that may be the only copy.
    Unusable {
        /// Why it can't start.
        defect: Defect,
        /// Whose data PGDATA holds.
        lineage: Lineage,
    },
    /// Complete, ours, and of this database system.
    Ready {
        /// What it knows of itself.
        local: LocalState,
        /// Its database system identifier.
        system_id: String,
    },
    /// Complete, and of another major version than the image of this pod.
    OtherVersion {
        /// Its database system identifier.
        system_id: String,
        /// That of what it was upgraded from.
        upgraded_from: Option<String>,
    },
    /// It replays the archive of a standby cluster's source, and is no member.
    Followed {
        /// Its database system identifier.
        system_id: String,
    },
    /// There is something that this agent did not make.
    Foreign(String),
}

/// The server process as it was found.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PostgresView {
    /// It was not started, or was stopped on purpose.
    Stopped,
    /// It ended without being told to.
    Died,
    /// Started as a primary or, when resuming, about to become one at the end of its crash recovery.
    Primary,
    /// Started as a standby.
    Standby {
        /// It answers queries.
        ready: bool,
        /// The pod that its configuration follows; none for a standby that waits.
        upstream: Option<String>,
    },
}

/// Everything that the next step depends on.
#[derive(Clone, Copy, Debug)]
pub struct LocalInput<'a> {
    pub pod: &'a str,
    pub pod_uid: &'a str,
    /// The register as last read.
    pub register: &'a Register,
    /// The data directory.
    pub data: &'a DataView,
    /// The server.
    pub postgres: &'a PostgresView,
    /// The number of instances asked for.
    pub instances: u32,
    /// It was found that this standby can't follow the holder: the timelines part.
    pub diverged: bool,
    /// Set while the cluster is a standby.
    pub standby: Option<StandbyRequest>,
}

/// The next local step.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LocalStep {
    /// Nothing to do until something changes; for people, why.
    Wait(String),
    /// Nothing can be done; for people, why.
    Fail(String),
    /// Stop the server at once: it must not take another write.
    StopNow(String),
    /// Make the cluster's first data directory.
    Bootstrap,
    /// Make the first data of a standby's instance from the source's backup.
    CopySource,
    /// Keep replaying the source's archive.
    Follow,
    /// Have the member of an earlier cluster follow the source, or replace it by a copy.
    Adopt {
        /// Its database system identifier.
        system_id: String,
    },
    /// Promote the followed data, which ends the standby.
    TakeOver,
    /// Make the followed data a member that follows `upstream`, or move it aside.
    Join {
        /// The holder.
        upstream: String,
    },
    /// Move the data directory aside and restore a backup to the target that the register names.
    Restore(CheckedRestore),
    /// Bring the data to this major version.
    Upgrade(u32),
    /// Write `released` into the register: this holder can't serve in this term.
    Release(String),
    /// Checkpoint while serving, stop cleanly so that every replica has everything, then release.
    HandOver(String),
    /// Archive the last WAL of this stopped primary, and write the token into the register.
    Demote,
    /// Start as the primary of the term that this data directory was already promoted in.
    StartPrimary,
    /// Start as the primary of a term that goes on with the timeline of the last one, without a recovery.
    ContinueTimeline,
    /// Start as a standby that follows `upstream`, or waits.
    StartStandby {
        /// Whom to follow.
        upstream: Option<String>,
    },
    /// Follow somebody else, or (None) nobody, without a restart.
    SetUpstream {
        /// Whom to follow.
        upstream: Option<String>,
    },
    /// Fill the data directory from a backup or from an instance, to follow `upstream`.
    BuildReplica {
        /// The holder.
        upstream: String,
    },
    /// Make a data directory with a branch of its own follow `upstream` again.
    Rejoin {
        /// The holder.
        upstream: String,
    },
    /// Promote this standby in the register's term.
    Promote,
    /// Serve as primary: keep the settings and the renewals going.
    KeepPrimary,
    /// Stay a standby that follows the holder.
    KeepReplica {
        /// The holder.
        upstream: String,
    },
    /// Persist the promise of the register's seal term and cut the replication.
    Seal,
}

/// Steps during which this agent may lead its term.
#[must_use]
pub fn is_for_primaries(next: &LocalStep) -> bool {
    matches!(
        next,
        LocalStep::Bootstrap
            | LocalStep::TakeOver
            | LocalStep::Restore(_)
            | LocalStep::Upgrade(_)
            | LocalStep::StartPrimary
            | LocalStep::ContinueTimeline
            | LocalStep::KeepPrimary
            | LocalStep::Promote
            | LocalStep::StopNow(_)
            | LocalStep::Release(_)
            | LocalStep::HandOver(_)
    )
}

/// Decides the next step.
#[must_use]
pub fn decide_local(input: &LocalInput<'_>) -> LocalStep {
    if let Some(step) = decide_standby(input) {
        return step;
    }
    if let DataView::Foreign(what) = input.data {
        return LocalStep::Fail(what.clone());
    }
    if let Some(step) = decide_unusable(input) {
        return step;
    }
    if let DataView::OtherVersion { system_id, upgraded_from } = input.data {
        return decide_other_version(input, system_id, upgraded_from.as_deref());
    }
    if let DataView::Ready { local, system_id } = input.data {
        if let Some(expected) = input.register.system_id.as_ref().filter(|expected| *expected != system_id) {
            if input.register.is_former(system_id) {
                return decide_waiting(input, FORMER);
            }
            let text = format!(
                "the data directory belongs to another cluster (system identifier {system_id}, expected {expected})"
            );
            return stop_first(input, LocalStep::Fail(text));
        }
        if local.term > input.register.term {
            let text = format!(
                "the register is at term {}, but this data directory was part of term {}",
                input.register.term, local.term
            );
            // One that names nobody is being made anew, from what the instances hold.
            return match input.register.holder {
                None => stop_first(input, LocalStep::Wait(text)),
                Some(_) => stop_first(input, LocalStep::Fail(text)),
            };
        }
    }
    let sealed_above = promised(input.data).is_some_and(|promise| promise > input.register.term.0);
    if input.register.is_sealing() || sealed_above {
        return decide_sealed(input);
    }
    if let Some(step) = decide_demoted(input) {
        return step;
    }
    match &input.register.holder {
        None => LocalStep::Wait("waiting until the operator has chosen the first primary".to_owned()),
        Some(holder) if holder.pod == input.pod && holder.pod_uid == input.pod_uid => decide_holder(input, holder),
        Some(holder) if holder.pod == input.pod => {
            decide_waiting(input, "another pod of this name holds the primary role")
        }
        Some(holder) => decide_follower(input, holder),
    }
}

/// Data that can't start yields only to a copy or a restore of the same database, and never to a new one (I18). None where the rules for
/// an instance without data apply.
fn decide_unusable(input: &LocalInput<'_>) -> Option<LocalStep> {
    let DataView::Unusable { defect, lineage } = input.data else { return None };
    let register = input.register;
    let may_yield = match defect {
        // PGDATA holds nothing, and the guard decides on what lies beside it.
        Defect::MovedAside | Defect::AwaitsRestore => true,
        // A stored marker may not say which database was rewound. The guard never deletes such a directory.
        Defect::HalfRewound if lineage.system_id.is_none() => true,
        _ => lineage.belongs_to(register),
    };
    let found = format!("the data on its volume can't start, because {defect}");
    let step = match (&register.holder, &register.system_id) {
        (None, _) => LocalStep::Wait(found),
        (Some(_), Some(_)) if may_yield => return None,
        (Some(_), _) => {
            LocalStep::Fail(format!("{found}. pgherd does not replace it, because it may belong to another database"))
        }
    };
    Some(stop_first(input, step))
}

/// The holder's data stays exactly as its clean stop has left it, whichever pod has the volume.
fn decide_demoted(input: &LocalInput<'_>) -> Option<LocalStep> {
    let register = input.register;
    let is_holder = matches!(input.data, DataView::Ready { local, .. } if register.is_holder(&local.member));
    let is_down = matches!(input.postgres, PostgresView::Stopped | PostgresView::Died);
    (is_holder && is_down && register.has_stopped_for_demotion()).then(|| match register.demotion_token() {
        Some(_) => LocalStep::Wait("the cluster is demoted".to_owned()),
        None => LocalStep::Demote,
    })
}

/// What an instance says whose data is of before an upgrade.
const FORMER: &str = "its data is of before the upgrade";

/// Nothing here can be started. What is of before an upgrade is replaced by a copy of what came of it, unless it is to be kept.
fn decide_other_version(input: &LocalInput<'_>, system_id: &str, upgraded_from: Option<&str>) -> LocalStep {
    let register = input.register;
    let is_kept = register.kept().is_some_and(|kept| kept.pod == input.pod);
    // Cut off while it upgraded its data: the cluster has gone on with what the others had.
    let is_given_up =
        register.upgrade.is_none() && upgraded_from.is_some() && upgraded_from == register.system_id.as_deref();
    match &register.holder {
        Some(holder)
            if (is_given_up || register.is_former(system_id) && !is_kept)
                && holder.pod != input.pod
                && !register.is_sealing() =>
        {
            LocalStep::BuildReplica { upstream: holder.pod.clone() }
        }
        _ if register.is_former(system_id) => LocalStep::Wait(FORMER.to_owned()),
        _ if register.upgrade.is_some() => {
            LocalStep::Wait("its data waits for the image of the next version".to_owned())
        }
        _ => LocalStep::Fail("its data is of another major version than the image of this pod".to_owned()),
    }
}

fn promised(data: &DataView) -> Option<u64> {
    match data {
        DataView::Ready { local, .. } => Some(local.sealed_term.0),
        _ => None,
    }
}

/// A running primary stops before anything else is said.
fn stop_first(input: &LocalInput<'_>, otherwise: LocalStep) -> LocalStep {
    match (input.postgres, &otherwise) {
        (PostgresView::Primary, LocalStep::Fail(why) | LocalStep::Wait(why)) => LocalStep::StopNow(why.clone()),
        _ => otherwise,
    }
}

/// A failover has begun, or this data directory promised not to follow the register's term: follow nobody.
fn decide_sealed(input: &LocalInput<'_>) -> LocalStep {
    let DataView::Ready { local, .. } = input.data else {
        return LocalStep::Wait("a failover is under way".to_owned());
    };
    match input.postgres {
        PostgresView::Primary => LocalStep::StopNow("a failover has begun".to_owned()),
        _ if local.sealed_term < input.register.seal_term => LocalStep::Seal,
        PostgresView::Standby { upstream: Some(_), .. } => LocalStep::SetUpstream { upstream: None },
        PostgresView::Standby { upstream: None, .. } => {
            LocalStep::Wait("waiting until the failover has chosen a primary".to_owned())
        }
        PostgresView::Stopped | PostgresView::Died => LocalStep::StartStandby { upstream: None },
    }
}

/// A data directory that may be asked for (to be sealed, or granted the role again) but follows nobody now.
fn decide_waiting(input: &LocalInput<'_>, why: &str) -> LocalStep {
    match (input.data, input.postgres) {
        (_, PostgresView::Primary) => LocalStep::StopNow(why.to_owned()),
        (_, PostgresView::Standby { upstream: Some(_), .. }) => LocalStep::SetUpstream { upstream: None },
        // A start as a standby would empty its unlogged tables.
        (DataView::Ready { local, .. }, PostgresView::Stopped)
            if (input.instances <= 1 || input.register.awaits_restart())
                && input.register.is_holder(&local.member)
                && (input.register.can_continue() || is_newly_upgraded(input, local)) =>
        {
            LocalStep::Wait("waiting to get the primary role again".to_owned())
        }
        (DataView::Ready { .. }, PostgresView::Stopped | PostgresView::Died) => {
            LocalStep::StartStandby { upstream: None }
        }
        _ => LocalStep::Wait(why.to_owned()),
    }
}

/// pg_upgrade has made the data of a single instance, and no primary has served with it yet.
fn is_newly_upgraded(input: &LocalInput<'_>, local: &LocalState) -> bool {
    let register = input.register;
    let is_alone = input.instances <= 1 && register.sets().all(|set| set.voters.is_empty());
    is_alone && local.upgraded_from.is_some() && register.upgraded_to().is_some() && register.timeline.is_none()
}

/// The register says that this pod is primary.
fn decide_holder(input: &LocalInput<'_>, holder: &Holder) -> LocalStep {
    let register = input.register;
    // The register names the restored member once it has served. From then on, missing data is lost data, and no work that is still to be done.
    if let Some(checked) =
        register.restore_of_term().filter(|_| is_restoring(register) && !has_led(input.data, register.term))
    {
        return match input.postgres {
            PostgresView::Primary => LocalStep::StopNow("a restore replaces its data".to_owned()),
            _ if register.released => {
                LocalStep::Wait("this pod gave up the primary role before it was restored".to_owned())
            }
            _ => LocalStep::Restore(checked.clone()),
        };
    }
    if let Some(mark) = register.upgrade_of_term().filter(|_| !register.released) {
        return match input.postgres {
            PostgresView::Stopped | PostgresView::Died => LocalStep::Upgrade(mark.version),
            _ => LocalStep::StopNow("its data is upgraded".to_owned()),
        };
    }
    let DataView::Ready { local, .. } = input.data else {
        return match (&register.system_id, register.released) {
            // Never initialise twice: the data of this cluster is somewhere else, or lost.
            (Some(_), false) => {
                LocalStep::Release("this pod holds the primary role, but its data directory is gone".to_owned())
            }
            (Some(_), true) => {
                LocalStep::Fail("this pod holds the primary role, but its data directory is gone".to_owned())
            }
            (None, _) => LocalStep::Bootstrap,
        };
    };
    if holder.member.as_ref().is_some_and(|member| *member != local.member) {
        let text = "the data directory is not the one that was chosen as primary";
        return if register.released {
            LocalStep::Fail(text.to_owned())
        } else {
            stop_first(input, LocalStep::Release(text.to_owned()))
        };
    }
    if register.released {
        let is_down = matches!(input.postgres, PostgresView::Stopped | PostgresView::Died);
        return match register.awaits_upgrade() {
            // pg_upgrade takes only what a primary has shut down.
            true if is_down => LocalStep::Wait("it is about to be upgraded".to_owned()),
            _ => decide_waiting(input, "this pod gave up the primary role"),
        };
    }
    if local.term < register.term || local.promoted_term < register.term {
        return match input.postgres {
            // It led an earlier term and still runs: it must come back through recovery, onto a timeline of its own.
            PostgresView::Primary => LocalStep::StopNow("this pod got the primary role again".to_owned()),
            PostgresView::Standby { ready: true, .. } => LocalStep::Promote,
            PostgresView::Standby { ready: false, .. } => LocalStep::Wait("starting, to be promoted".to_owned()),
            PostgresView::Stopped
                if local.was_primary && (register.timeline.is_some() || is_newly_upgraded(input, local)) =>
            {
                LocalStep::ContinueTimeline
            }
            PostgresView::Stopped | PostgresView::Died => LocalStep::StartStandby { upstream: None },
        };
    }
    // Alone there is nobody to hand over to, but it may have to stop for a restore.
    let may_stop =
        input.instances > 1 || register.demotion().is_some() || register.awaits_restore() || register.awaits_upgrade();
    if let Some(handover) = register.handover.as_ref().filter(|_| may_stop) {
        return match input.postgres {
            PostgresView::Primary => LocalStep::HandOver(handover.reason.clone()),
            // It was stopped for this, or died meanwhile: it does not come back in this term.
            PostgresView::Stopped | PostgresView::Died => LocalStep::Release(handover.reason.clone()),
            PostgresView::Standby { .. } => LocalStep::StopNow(handover.reason.clone()),
        };
    }
    match input.postgres {
        PostgresView::Primary => LocalStep::KeepPrimary,
        PostgresView::Stopped => LocalStep::StartPrimary,
        PostgresView::Died if input.instances > 1 => LocalStep::Release("PostgreSQL died".to_owned()),
        PostgresView::Died => LocalStep::StartPrimary,
        PostgresView::Standby { .. } => {
            LocalStep::StopNow("this data directory is the primary's, but runs as a standby".to_owned())
        }
    }
}

/// The data directory has come out of recovery in this term.
fn has_led(data: &DataView, term: Term) -> bool {
    matches!(data, DataView::Ready { local, .. } if local.promoted_term >= term)
}

/// Another pod is primary.
fn decide_follower(input: &LocalInput<'_>, holder: &Holder) -> LocalStep {
    let upstream = holder.pod.clone();
    if *input.postgres == PostgresView::Primary {
        return LocalStep::StopNow(format!("{upstream} is primary of term {}", input.register.term));
    }
    let DataView::Ready { local, .. } = input.data else {
        return match input.register.system_id {
            Some(_) => LocalStep::BuildReplica { upstream },
            None => LocalStep::Wait(format!("waiting until {upstream} has made the first data directory")),
        };
    };
    if input.diverged || (local.was_primary && local.term < input.register.term) {
        return LocalStep::Rejoin { upstream };
    }
    // The same pod may hold a new term: its WAL must not count before that term is on disk here.
    let entered = local.term >= input.register.term;
    match input.postgres {
        PostgresView::Standby { upstream: Some(followed), .. } if *followed == upstream && entered => {
            LocalStep::KeepReplica { upstream }
        }
        PostgresView::Standby { .. } => LocalStep::SetUpstream { upstream: Some(upstream) },
        _ => LocalStep::StartStandby { upstream: Some(upstream) },
    }
}

#[cfg(test)]
mod tests;
