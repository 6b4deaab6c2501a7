//! Which transitions of a cluster are worth an Event: each once, when the status that shows it is written.

mod incidents;
mod moved_in;
mod upgrade;

use kube::runtime::events::EventType;
use pgherd_core::{agent_api::DataSource, quantity::render_bytes};
use pgherd_crds::{
    PostgresClusterStatus, Reason,
    v1alpha1::{
        conditions::{
            ARCHIVING, BACKUP_HEALTHY, BACKUPS_KEPT, CERTIFICATES_CURRENT, CHANGES_PROCEED, CLEANUP_PROCEEDS,
            CLIENTS_CHOSEN, COMMITS_REPLICATED, CPU_SUFFICIENT, DATA_INTACT, FAILOVER_BLOCKED, INSTANCES_CURRENT,
            LOCKS_GRANTED, MEMORY_SUFFICIENT, POOLER_AVAILABLE, POOLER_SECURE, POOLS_HAVE_ROOM, PRIMARY_AVAILABLE,
            READY, RECOVERY_SKIPPED, REPLICAS_READY, RESTORED_ON_CREATE, SCHEDULES_HEALTHY, SCRIPTS_CURRENT,
            SPEC_FOLLOWED, STALLED, STANDBY, STATEMENTS_FAST, VOLUMES_HAVE_ROOM, VOLUMES_STAY, VOTERS_GENUINE,
        },
        postgres_cluster::{LastFailover, MemberStatus, RestorePhase, SwitchoverPhase},
        shared::Condition,
    },
};

use crate::condition::Status;

/// Reasons that are a warning under their own name, by condition and with the Event's action.
const WARNINGS: [(&str, &str, &[Reason]); 25] = [
    (VOTERS_GENUINE, "Observe", &[Reason::ForeignVoter]),
    (
        STANDBY,
        "Observe",
        &[
            Reason::SourceUnreadable,
            Reason::SourceUnusable,
            Reason::CopyNeeded,
            Reason::SourceWalMissing,
            Reason::SourceReplaced,
            Reason::CopyingAnew,
            Reason::CopyFailing,
            Reason::ReplayStalled,
        ],
    ),
    (COMMITS_REPLICATED, "Observe", &[Reason::WritesAlone]),
    (REPLICAS_READY, "Observe", &[Reason::ReplayStalled]),
    (DATA_INTACT, "Observe", &[Reason::ReplicaDamaged, Reason::PrimaryDamaged, Reason::AllInstancesDamaged]),
    (
        INSTANCES_CURRENT,
        "Apply",
        &[
            Reason::VolumeExpansionRefused,
            Reason::VolumeNeedsRestart,
            Reason::VolumesLarger,
            Reason::ParametersRefused,
            Reason::AlterSystem,
        ],
    ),
    (CHANGES_PROCEED, "Apply", &[Reason::RollbackRefused]),
    (SPEC_FOLLOWED, "Apply", &[Reason::SizeTooSmall, Reason::LoadBalancerKept, Reason::PoolModeRefused]),
    (CLIENTS_CHOSEN, "Observe", &[Reason::NoClientAdmitted, Reason::OpenDespitePolicy]),
    (
        CERTIFICATES_CURRENT,
        "Apply",
        &[Reason::CertificateUnusable, Reason::CertificateExpiring, Reason::CertificateExpired],
    ),
    (VOLUMES_STAY, "Observe", &[Reason::ClaimDeleted, Reason::ReplicaClaimDeleted]),
    (VOLUMES_HAVE_ROOM, "Observe", &[Reason::VolumeNearlyFull]),
    (
        BACKUP_HEALTHY,
        "Observe",
        &[Reason::BackupGone, Reason::WalMissing, Reason::WalDamaged, Reason::EarlierDatabase, Reason::BackupStalled],
    ),
    (MEMORY_SUFFICIENT, "Observe", &[Reason::MemoryShort]),
    (BACKUPS_KEPT, "Observe", &[Reason::BackupGone]),
    (RESTORED_ON_CREATE, "Observe", &[Reason::NotRestoredOnCreate, Reason::RestNotNoted]),
    (SCHEDULES_HEALTHY, "Observe", &[Reason::BackupOverdue]),
    (CLEANUP_PROCEEDS, "Observe", &[Reason::CleanupBlocked, Reason::WraparoundNear, Reason::WraparoundReached]),
    (POOLER_AVAILABLE, "Observe", &[Reason::PoolerFailing, Reason::PoolerLoginFails]),
    (STATEMENTS_FAST, "Observe", &[Reason::Bottleneck]),
    (LOCKS_GRANTED, "Observe", &[Reason::SessionsBlocked]),
    (CPU_SUFFICIENT, "Observe", &[Reason::CpuThrottled]),
    (POOLS_HAVE_ROOM, "Observe", &[Reason::PoolFull]),
    (POOLER_SECURE, "Observe", &[Reason::PoolerVulnerable]),
    (SCRIPTS_CURRENT, "Apply", &[Reason::ScriptFailed, Reason::CopyNotMasked, Reason::OldValuesRemain]),
];

/// An Event to publish.
#[derive(Clone, Debug)]
pub struct ClusterEvent {
    /// Normal or Warning.
    pub type_: EventType,
    /// One word in CamelCase.
    pub reason: &'static str,
    /// What the operator was doing.
    pub action: &'static str,
    /// One sentence with the numbers.
    pub note: String,
}

/// The Events of the step from one status to the next.
#[must_use]
pub fn decide_events(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Vec<ClusterEvent> {
    let mut events = Vec::new();
    let mut push = |type_, reason, action, note: String| events.push(ClusterEvent { type_, reason, action, note });
    if let (None, Some(system)) = (&old.system_id, &new.system_id) {
        let primary = new.primary.as_deref().unwrap_or_default();
        let reached = new.standby.as_ref().and_then(|standby| standby.reached_time.as_ref());
        let (reason, note) = match (reached, made(new, primary)) {
            (Some(time), _) => {
                ("Promoted", format!("the standby was promoted on {primary}, with all commits up to {time}"))
            }
            (None, true) => {
                ("Bootstrapped", format!("{primary} created the cluster's database (system identifier {system})"))
            }
            (None, false) => {
                ("VolumesKept", format!("the volumes hold the cluster's database already (system identifier {system})"))
            }
        };
        push(EventType::Normal, reason, "Bootstrap", note);
    }
    if old.handover.is_none() && new.handover.is_some() {
        push(
            EventType::Normal,
            "Retired",
            "Retire",
            "the cluster has stopped for good; status.handover has the token".to_owned(),
        );
    }
    if let Some(failover) = &new.last_failover
        && old.last_failover.as_ref().is_none_or(|before| before.term != failover.term)
    {
        // A planned change that went as planned is no reason to worry.
        let planned = failover.planned == Some(true);
        let (type_, reason) = match planned {
            true => (EventType::Normal, "SwitchedOver"),
            false if failover.from == failover.to => (EventType::Normal, "PrimaryAgain"),
            false => (EventType::Warning, "FailedOver"),
        };
        push(type_, reason, "Failover", render_failover(failover));
    }
    if let Some(waiting) = new.switchover.as_ref().filter(|switchover| switchover.phase == SwitchoverPhase::Waiting)
        && old.switchover.as_ref() != Some(waiting)
    {
        let why = waiting.message.as_deref().unwrap_or_default();
        push(EventType::Normal, "SwitchoverWaiting", "Failover", format!("{}: {why}", waiting.reason));
    }
    if let Some((type_, reason, note)) = restore_changed(old, new) {
        push(type_, reason, "Restore", note);
    }
    for member in &new.members {
        if let Some(note) = diverged(old, member) {
            push(EventType::Warning, "DivergentWal", "Rejoin", note);
        }
    }
    if let Some(note) = cancelled(old, new) {
        push(EventType::Warning, "SynchronousWaitCancelled", "Observe", note);
    }
    if let Some(note) = exempted(old, new) {
        push(EventType::Warning, "CommitsExempt", "Observe", note);
    }
    for member in &new.members {
        if let Some(note) = built(old, member) {
            push(EventType::Normal, "ReplicaBuilt", "BuildReplica", note);
        }
    }
    events.extend(decide_of_conditions(old, new));
    events
}

/// The pause of a failover is known only after its Event, so the log gets another line for it.
pub(super) fn log_pause(old: &PostgresClusterStatus, new: &PostgresClusterStatus) {
    let Some(failover @ LastFailover { from, to, term, without_writes_ms: Some(pause), possible_loss_bytes, .. }) =
        &new.last_failover
    else {
        return;
    };
    if old.last_failover.as_ref().is_none_or(|before| before.term != *term || before.without_writes_ms.is_none()) {
        let loss = describe_loss(failover);
        tracing::info!(
            from,
            to,
            term,
            without_writes_ms = pause,
            possible_loss_bytes,
            "{to} takes writes after a pause of {pause} ms; {loss}"
        );
    }
}

fn decide_of_conditions(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Vec<ClusterEvent> {
    let mut events = Vec::new();
    let mut push = |type_, reason, action, note: String| events.push(ClusterEvent { type_, reason, action, note });
    for (type_, reason, action) in [
        (FAILOVER_BLOCKED, "FailoverBlocked", "Failover"),
        (STALLED, "Stalled", "Reconcile"),
        (RECOVERY_SKIPPED, RECOVERY_SKIPPED, "Bootstrap"),
    ] {
        let other = changed_reason(old, new, type_).map(|(_, now)| now).filter(|now| now.status == Status::True);
        if let Some(condition) = became(old, new, type_, Status::True).or(other) {
            push(EventType::Warning, reason, action, condition.message.clone());
        }
    }
    for (type_, action, reasons) in WARNINGS {
        if let Some((reason, condition)) =
            changed_reason(old, new, type_).filter(|(reason, _)| reasons.contains(reason))
        {
            push(EventType::Warning, reason.as_str(), action, condition.message.clone());
        }
    }
    if let Some(condition) = outage_began(old, new) {
        push(EventType::Warning, "PrimaryUnavailable", "Observe", condition.message.clone());
    }
    if let Some(condition) = became(old, new, ARCHIVING, Status::False).filter(|_| old.condition(ARCHIVING).is_some()) {
        push(EventType::Warning, "ArchivingFailed", "Observe", condition.message.clone());
    }
    for (reason, note) in
        moved_in::decide(old, new).into_iter().chain(upgrade::decide(old, new)).chain(incidents::decide(old, new))
    {
        push(EventType::Warning, reason, "Observe", note);
    }
    if let Some(condition) = became(old, new, READY, Status::True) {
        push(EventType::Normal, "Ready", "Reconcile", condition.message.clone());
    }
    events
}

/// The primary's data directory was made for this cluster, and not found on a volume.
fn made(status: &PostgresClusterStatus, primary: &str) -> bool {
    let source = status.members.iter().find(|member| member.pod == primary).and_then(|member| member.source.as_ref());
    source.is_some_and(|source| DataSource::from(source.source.clone()).is_first())
}

/// Commits that were acknowledged before a replica had them.
fn cancelled(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Option<String> {
    let waits = |status: &PostgresClusterStatus| status.synchronous.as_ref().and_then(|now| now.cancelled_waits);
    let number = waits(new).filter(|number| *number > waits(old).unwrap_or(0))?;
    Some(format!(
        "{number} commit(s) were acknowledged although their wait for replicas was cancelled: a failover could lose them"
    ))
}

/// Roles and databases that were exempted from the wait.
fn exempted(old: &PostgresClusterStatus, new: &PostgresClusterStatus) -> Option<String> {
    let known = old.synchronous.as_ref().map(|old| old.exempt.as_slice()).unwrap_or_default();
    let now = new.synchronous.as_ref().map(|now| now.exempt.as_slice()).unwrap_or_default();
    let added: Vec<&str> = now.iter().filter(|whom| !known.contains(whom)).map(String::as_str).collect();
    let names = added.join(", ");
    (!added.is_empty())
        .then(|| format!("with these settings commits wait for no replica, and a failover could lose them: {names}"))
}

/// The condition, if it has this value now and had another one before.
fn became<'a>(
    old: &PostgresClusterStatus,
    new: &'a PostgresClusterStatus,
    type_: &str,
    value: Status,
) -> Option<&'a Condition> {
    let before = old.condition(type_).is_some_and(|condition| condition.status == value);
    new.condition(type_).filter(|condition| condition.status == value && !before)
}

/// The condition, if it is new or has another reason than before.
fn changed_reason<'a>(
    old: &PostgresClusterStatus,
    new: &'a PostgresClusterStatus,
    type_: &str,
) -> Option<(Reason, &'a Condition)> {
    let now =
        new.condition(type_).filter(|now| old.condition(type_).is_none_or(|before| before.reason != now.reason))?;
    Some((Reason::parse(&now.reason)?, now))
}

/// Writes have stopped, and not for a hibernation, switchover, restart, restore or upgrade.
fn outage_began<'a>(old: &PostgresClusterStatus, new: &'a PostgresClusterStatus) -> Option<&'a Condition> {
    let planned =
        [Reason::Hibernated, Reason::SwitchingOver, Reason::PrimaryRestarting, Reason::Restoring, Reason::Upgrading];
    let now = became(old, new, PRIMARY_AVAILABLE, Status::False).filter(|_| old.is_true(PRIMARY_AVAILABLE))?;
    planned.iter().all(|reason| now.reason != *reason).then_some(now)
}

/// A step of a restore in place that is worth telling.
fn restore_changed(
    old: &PostgresClusterStatus,
    new: &PostgresClusterStatus,
) -> Option<(EventType, &'static str, String)> {
    let now = new.restore.as_ref()?;
    let before = old.restore.as_ref().filter(|before| before.id == now.id).map(|before| &before.phase);
    if before == Some(&now.phase) {
        return None;
    }
    let (id, said) = (&now.id, now.message.as_deref().unwrap_or_default());
    let backup = now.backup_id.as_deref().unwrap_or_default();
    let pod = now.pod.as_deref().unwrap_or("the primary");
    match now.phase {
        RestorePhase::Refused => Some((EventType::Warning, "RestoreRefused", format!("restore {id}: {said}"))),
        RestorePhase::Failed => Some((EventType::Warning, "RestoreRolledBack", format!("restore {id}: {said}"))),
        RestorePhase::Ignored => Some((EventType::Warning, "RestoreIgnored", format!("restore {id}: {said}"))),
        RestorePhase::Stopping => {
            Some((EventType::Normal, "RestoreStarted", format!("restore {id}: the primary stops")))
        }
        RestorePhase::Restoring => {
            Some((EventType::Normal, "Restoring", format!("restore {id}: {pod} restores backup {backup}")))
        }
        // A completed restore has a message only if the spec no longer asked for it.
        RestorePhase::Completed if now.message.is_some() => {
            Some((EventType::Warning, "RestoreNotCancelled", format!("restore {id}: {said}")))
        }
        RestorePhase::Completed => {
            let (timeline, lsn) = (now.timeline.unwrap_or_default(), now.lsn.as_deref().unwrap_or_default());
            let note = format!("restore {id}: {pod} serves what was restored, on timeline {timeline} from {lsn} on");
            Some((EventType::Normal, "Restored", note))
        }
        _ => None,
    }
}

/// A replica whose data directory was made since.
fn built(old: &PostgresClusterStatus, member: &MemberStatus) -> Option<String> {
    let source = member.source.as_ref().filter(|source| DataSource::from(source.source.clone()).is_built())?;
    let before = old.members.iter().find(|before| before.pod == member.pod).and_then(|before| before.source.as_ref());
    if before == Some(source) {
        return None;
    }
    let took = source.took_ms.map(|ms| format!(" in {ms} ms")).unwrap_or_default();
    Some(format!("{} was built from {} {}{took}: {}", member.pod, source.source, source.from, source.reason))
}

/// WAL of an earlier primary that was found since.
fn diverged(old: &PostgresClusterStatus, member: &MemberStatus) -> Option<String> {
    let tail = member.divergent.as_ref()?;
    let before =
        old.members.iter().find(|before| before.pod == member.pod).and_then(|before| before.divergent.as_ref());
    if before == Some(tail) {
        return None;
    }
    let kept = match (&tail.kept_at, &tail.error) {
        (Some(prefix), _) => format!("kept at {prefix}"),
        (None, Some(error)) => format!("not kept: {error}"),
        (None, None) => "not kept".to_owned(),
    };
    Some(format!(
        "{} had {} bytes of WAL that the new primary does not have, on timeline {} ({} to {}), {kept}",
        member.pod, tail.bytes, tail.timeline, tail.from_lsn, tail.to_lsn
    ))
}

fn describe_loss(failover: &LastFailover) -> String {
    match u64::try_from(failover.possible_loss_bytes) {
        _ if failover.loss_unknown == Some(true) => "whether commits were lost is unknown".to_owned(),
        Ok(0) => "nothing is lost".to_owned(),
        bytes => format!("up to about {} of WAL may be lost", render_bytes(bytes.unwrap_or(0))),
    }
}

fn render_failover(failover: &LastFailover) -> String {
    let candidates: Vec<String> = failover
        .candidates
        .iter()
        .map(|candidate| format!("{} at {}: {}", candidate.pod, candidate.lsn.as_deref().unwrap_or("?"), candidate.why))
        .collect();
    let loss = describe_loss(failover);
    let took_over = match failover.from == failover.to {
        true => format!("{} is primary again", failover.to),
        false => format!("{} took over from {}", failover.to, failover.from),
    };
    format!(
        "{took_over} in term {} ({}); detected in {} ms, sealed in {} ms, promoted in {} ms, routed in {} ms; {loss}; {}",
        failover.term,
        failover.reason,
        failover.detect_ms,
        failover.seal_ms,
        failover.promote_ms,
        failover.route_ms,
        candidates.join("; ")
    )
}

#[cfg(test)]
mod tests;
