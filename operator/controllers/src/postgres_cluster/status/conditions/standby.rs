//! The conditions of a standby. It has no primary on purpose, so most of the usual ones would raise a false alarm.

use std::collections::BTreeSet;

use pgherd_core::{
    agent_api::{Bootstrap, FollowerStatus, TroubleKind},
    message::join_findings,
};
use pgherd_crds::{
    Reason,
    v1alpha1::{
        conditions::{
            ARCHIVING, BACKUP_HEALTHY, CLIENTS_ADMITTED, HISTORY_COMPLETE, INSTANCES_CURRENT, PRIMARY_AVAILABLE, READY,
            READY_TO_TAKE_OVER, REPLICAS_READY, STANDBY,
        },
        postgres_cluster::{ClientLockout, MemberStatus, StandbyPhase, UpdateStrategy},
    },
};

use super::{Draft, StatusInput, Why, name_some, parameters::name_refused, ready::find_pod_problem, why};
use crate::{
    condition::Status,
    postgres_cluster::{
        observe::outdated::is_outdated_follower,
        status::standby::{find_best_stream, list_lockouts},
    },
};

/// After the source has stopped, clients wait until this WAL is replayed.
const MAX_READY_LAG: u64 = 128 << 20;

/// The conditions that take the place of the usual ones of their types.
pub(super) fn build_replacements(input: &StatusInput<'_>, members: &[MemberStatus]) -> Vec<Draft> {
    let is_promoting = input.standby_phase() == Some(StandbyPhase::Promoting);
    let waits = |type_, what: &str| match input.cluster.store {
        Some(_) => {
            Draft::new(type_, Status::Unknown, Reason::Standby, format!("a standby {what} only after its promotion"))
        }
        None => Draft::new(type_, Status::Unknown, Reason::NotConfigured, "no object store of its own is configured"),
    };
    let mut all = vec![waits(ARCHIVING, "archives WAL"), waits(BACKUP_HEALTHY, "has backups")];
    // The usual conditions say that it hibernates.
    if input.cluster.instances == 0 {
        return all;
    }
    all.extend([
        match is_promoting {
            true => Draft::new(PRIMARY_AVAILABLE, Status::False, Reason::Promoting, "the standby is being promoted"),
            false => Draft::new(PRIMARY_AVAILABLE, Status::False, Reason::Standby, "a standby takes no writes"),
        },
        match find_not_serving(input, members) {
            Some(why) => why.into_draft(REPLICAS_READY, Status::False),
            None => Draft::new(REPLICAS_READY, Status::True, Reason::Standby, "all instances serve reads"),
        },
        instances_current(input),
    ]);
    all
}

/// `kubectl wait` must not take a standby with `promote` for promoted.
pub(super) fn find_unready(input: &StatusInput<'_>, members: &[MemberStatus]) -> Option<Why> {
    let has_promotion_target = input.cluster.standby.as_ref().is_some_and(|standby| standby.promote.is_some());
    let note = input.note().unwrap_or_default();
    match input.standby_phase() {
        Some(StandbyPhase::Promoting) => Some(why(Reason::Promoting, note)),
        _ if has_promotion_target => Some(why(Reason::PromotionPending, note)),
        _ => find_not_serving(input, members),
    }
}

pub(super) fn build_ready(input: &StatusInput<'_>) -> Draft {
    let message = match input.cluster.instances {
        1 => "1 instance serves reads".to_owned(),
        instances => format!("{instances} instances serve reads"),
    };
    Draft::new(READY, Status::True, Reason::Standby, message)
}

fn find_not_serving(input: &StatusInput<'_>, members: &[MemberStatus]) -> Option<Why> {
    let (serving, wanted) = (input.ready_instances(), input.cluster.instances as usize);
    if serving >= wanted {
        return None;
    }
    let others = input.replicas().filter(|pod| !input.replica_streams(pod));
    let states = others.filter_map(|pod| members.iter().find(|member| member.pod == pod.name)).map(|member| {
        let message = member.message.as_ref().map(|message| format!(": {message}")).unwrap_or_default();
        format!("; {} is {}{message}", member.pod, member.phase)
    });
    let message = format!("{serving} of {wanted} instances serve reads{}", states.collect::<String>());
    let has_begun = input.cluster.status.standby.as_ref().is_some_and(|standby| standby.reached_time.is_some());
    Some(
        find_pod_problem(input)
            .unwrap_or_else(|| why(if has_begun { Reason::Starting } else { Reason::Restoring }, message)),
    )
}

/// The most pressing trouble of any instance. Without one it is True, however old the last commit is.
pub(super) fn standby(input: &StatusInput<'_>) -> Draft {
    let followers = input.observed.pods.iter().filter_map(|pod| Some((pod, pod.status()?.follower.as_ref()?)));
    let troubles = followers.filter_map(|(pod, follower)| Some((&pod.name, follower.trouble.as_ref()?)));
    if let Some((pod, trouble)) = troubles.min_by_key(|(_, trouble)| trouble.kind) {
        return Draft::new(STANDBY, Status::False, name_trouble(trouble.kind), format!("{pod}: {}", trouble.message));
    }
    if input.plan.stalled.as_ref().is_some_and(|stall| stall.reason == Reason::LeaseLeftOver)
        || input.ready_instances() == 0
    {
        return Draft::new(STANDBY, Status::Unknown, Reason::Waiting, "no instance follows the source at present");
    }
    let mut message = match &input.cluster.bootstrap {
        Bootstrap::Recovery { from, .. } => {
            let store = &from.cluster.store;
            let archive = format!("the archive of {} in {}", from.cluster.cluster, store.url(&store.prefix));
            match find_best_stream(input).map(|(pod, report)| (pod, &report.blocker)) {
                None => format!("it follows {archive}"),
                Some((_, None)) => format!("it streams from its source, with {archive} behind it"),
                Some((pod, Some(why))) => format!("it follows {archive}, and does not stream. {pod}: {why}"),
            }
        }
        Bootstrap::Initdb | Bootstrap::Import { .. } => "it streams from its source".to_owned(),
    };
    if !input.cluster.awaits_promotion.is_empty() {
        message.push_str(&format!(
            "; these fields take effect after the promotion: {}",
            input.cluster.awaits_promotion.join(", ")
        ));
    }
    let is_on_archive = find_best_stream(input).is_some_and(|(_, report)| report.blocker.is_some());
    Draft::new(STANDBY, Status::True, if is_on_archive { Reason::OnArchive } else { Reason::Following }, message)
}

/// Only there while an instance keeps commits that the source has discarded.
pub(super) fn kept_commits(input: &StatusInput<'_>) -> Option<Draft> {
    let pods = input.observed.pods.iter();
    let kept = pods.filter_map(|pod| Some((&pod.name, pod.status()?.follower.as_ref()?.kept_commits.as_ref()?)));
    let messages = Vec::from_iter(kept.map(|(pod, kept)| format!("{pod}: {kept}")));
    (!messages.is_empty())
        .then(|| Draft::new(HISTORY_COMPLETE, Status::False, Reason::DiscardedCommitsKept, messages.join("; ")))
}

/// Only for the standby of a running server. The condition `Standby` reports the troubles of the following.
pub(super) fn ready_to_take_over(input: &StatusInput<'_>) -> Option<Draft> {
    input.cluster.source_server_secret.as_ref()?;
    let followers = || input.observed.pods.iter().filter_map(|pod| pod.status()?.follower.as_ref());
    if let Some(found) =
        followers().filter_map(|follower| follower.readiness.as_ref()).find(|found| !found.blockers.is_empty())
    {
        return Some(Draft::new(
            READY_TO_TAKE_OVER,
            Status::False,
            Reason::TakeOverBlocked,
            found.blockers.join(". Also, "),
        ));
    }
    let is_ready = |follower: &&FollowerStatus| {
        let lag = follower.source_lsn.zip(follower.reached).map(|(end, reached)| end.bytes_since(reached.lsn));
        follower.readiness.is_some() && follower.trouble.is_none() && lag.is_some_and(|lag| lag <= MAX_READY_LAG)
    };
    let (ready, wanted) = (followers().filter(is_ready).count().min(input.ready_instances()), input.cluster.instances);
    Some(if ready < wanted as usize {
        let message =
            format!("{ready} of {wanted} instances have caught up with the source and have checked their data");
        Draft::new(READY_TO_TAKE_OVER, Status::Unknown, Reason::Waiting, message)
    } else if input.source.lockouts.is_none() && !input.was_true(READY_TO_TAKE_OVER) {
        Draft::new(READY_TO_TAKE_OVER, Status::Unknown, Reason::Waiting, "pgherd checks the source's clients")
    } else {
        // A user may replace a password on purpose, and scripts wait for this condition. So a lockout does not make it False.
        let warning = name_locked_out(input).map(|roles| format!("it would lock out {roles}, so ")).unwrap_or_default();
        let message = format!("{warning}read status.standby.differences before you stop the source");
        Draft::new(READY_TO_TAKE_OVER, Status::True, Reason::ReadyToTakeOver, message)
    })
}

fn name_locked_out(input: &StatusInput<'_>) -> Option<String> {
    let certain = list_lockouts(input).into_iter().filter(ClientLockout::is_certain);
    let roles = Vec::from_iter(certain.filter_map(|lockout| lockout.role).collect::<BTreeSet<_>>());
    (!roles.is_empty()).then(|| name_some(&roles))
}

/// Only there while it is False.
pub(super) fn clients_admitted(input: &StatusInput<'_>) -> Option<Draft> {
    input.standby_phase().filter(|_| input.cluster.instances > 0)?;
    let certain = list_lockouts(input).into_iter().filter(ClientLockout::is_certain);
    let texts: Vec<String> = certain.map(|lockout| lockout.message).collect();
    (!texts.is_empty())
        .then(|| Draft::new(CLIENTS_ADMITTED, Status::False, Reason::ClientsLockedOut, join_findings(&texts)))
}

fn name_trouble(kind: TroubleKind) -> Reason {
    match kind {
        TroubleKind::ArchiveUnreadable => Reason::SourceUnreadable,
        TroubleKind::ServerUnusable => Reason::SourceUnusable,
        TroubleKind::ServerUnreachable => Reason::SourceUnreachable,
        TroubleKind::CopyNeeded => Reason::CopyNeeded,
        TroubleKind::CopyFailing => Reason::CopyFailing,
        TroubleKind::WalMissing => Reason::SourceWalMissing,
        TroubleKind::SourceReplaced => Reason::SourceReplaced,
        TroubleKind::SourceMoved => Reason::SourceMoved,
        TroubleKind::PromotedData => Reason::PromotedData,
        TroubleKind::ReplayStalled => Reason::ReplayStalled,
        TroubleKind::CopyingAnew => Reason::CopyingAnew,
    }
}

fn instances_current(input: &StatusInput<'_>) -> Draft {
    let (cluster, observed) = (input.cluster, input.observed);
    let not_current = |reason, message: String| Draft::new(INSTANCES_CURRENT, Status::False, reason, message);
    let outdated = observed.pods.iter().filter(|pod| is_outdated_follower(observed, pod));
    let (outdated, refused) =
        (outdated.map(|pod| pod.name.as_str()).collect::<Vec<_>>().join(", "), name_refused(input));
    if !refused.is_empty() {
        not_current(Reason::ParametersRefused, join_findings(refused))
    } else if let Some(problem) = &input.applied.volumes {
        not_current(problem.reason, problem.message.clone())
    } else if !outdated.is_empty() && cluster.updates.strategy == UpdateStrategy::OnDelete {
        not_current(
            Reason::RestartNeeded,
            format!("these pods run with earlier settings, so delete them one at a time: {outdated}"),
        )
    } else if !outdated.is_empty() {
        let when = "one at a time, while all instances serve and spec.updates allows it";
        not_current(Reason::Updating, format!("these pods run with earlier settings, and restart {when}: {outdated}"))
    } else if cluster.upgrade.is_some() {
        not_current(Reason::UpdatePending, "the major upgrade waits for the promotion".to_owned())
    } else if observed.pods.iter().any(|pod| pod.volume_change.is_some()) {
        not_current(Reason::UpdatePending, "the change of the volumes waits for the promotion".to_owned())
    } else {
        Draft::new(INSTANCES_CURRENT, Status::True, Reason::Current, "")
    }
}
